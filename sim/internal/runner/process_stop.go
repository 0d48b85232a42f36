package runner

import "time"

// minStop is the shortest suspension of this process that watchStops is sure to notice. It is well
// below every time limit of a child. It is a variable so that a test can shorten it.
var minStop = 4 * time.Second

// watchStops detects whether this process is suspended between now and the call of wasStopped. The
// caller must call wasStopped exactly once. watchStops looks for a gap between the ticks of a
// timer, because a container's freezer, unlike Ctrl-Z, sends no signal.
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
