package runner

import "time"

// minStop is the shortest stop of this process that watchStops is sure to notice. It is well below every time limit of a
// child. A test shortens it.
var minStop = 4 * time.Second

// watchStops watches whether the process stands still, until the caller asks wasStopped, which it must do once. It looks
// for a gap between ticks, because the freezer of a container sends no signal, unlike Ctrl-Z.
func watchStops() (wasStopped func() bool) {
	result := make(chan bool)
	end := make(chan struct{})
	last := time.Now()
	go func() {
		ticks := time.NewTicker(minStop / 4)
		defer ticks.Stop()
		stopped := false
		for ended := false; !ended; {
			select {
			case <-ticks.C:
			case <-end:
				ended = true
			}
			now := time.Now()
			stopped = stopped || now.Sub(last) >= minStop
			last = now
		}
		result <- stopped
	}()
	return func() bool {
		close(end)
		return <-result
	}
}
