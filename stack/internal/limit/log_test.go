package limit

import (
	"log/slog"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestEveryKindHasAMessage(t *testing.T) {
	for kind, message := range messages {
		if !strings.Contains(message, "limit") {
			t.Errorf("kind %d has the message %q", kind, message)
		}
	}
}

// The command prints a message up to inGo, and its user can't change the program.
func TestRemediesInGoComeLast(t *testing.T) {
	otherNamesOfAFlag := regexp.MustCompile(`(--[a-z-]+) \(.*?\)`)
	needsGo := regexp.MustCompile(`\w\.[A-Z]|Set[A-Z]|faster|handlers`)
	for _, message := range messages {
		forAll, forGo, _ := strings.Cut(message, inGo)
		if needsGo.MatchString(otherNamesOfAFlag.ReplaceAllString(forAll, "$1")) || strings.Contains(forGo, ";") {
			t.Errorf("the command would print a remedy in Go: %q", message)
		}
	}
}

func TestRecorderDoesNotAllocate(t *testing.T) {
	log := NewLog(LogConfig{Logger: slog.New(slog.NewTextHandler(new(strings.Builder), nil)), Simulated: true})
	r := log.Recorder(time.Now)
	peer := netip.MustParseAddr("10.0.0.1")
	allocs := testing.AllocsPerRun(100, func() {
		r.AddPeer(PeerConns, peer)
		r.Poll()
	})
	if allocs > 0 {
		t.Errorf("%v allocations for each event", allocs)
	}
}

// Many requests cause one poll, which logs the growth of a counter. Stop cancels a poll.
func TestPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output strings.Builder
		var polls uint64
		log := NewLog(LogConfig{
			Logger: slog.New(slog.NewTextHandler(&output, nil)),
			Now:    time.Now,
			Totals: func() map[Kind]uint64 {
				polls++
				return map[Kind]uint64{RxQueue: 7 * polls}
			},
		})
		r := log.Recorder(time.Now)
		for range 2 {
			r.Poll()
			r.Poll()
			time.Sleep(time.Hour)
			synctest.Wait()
		}
		r.Poll()
		log.Stop()
		if polls != 2 || strings.Count(output.String(), "count=7") != 2 {
			t.Errorf("after %d polls the log is:\n%s", polls, &output)
		}
	})
}
