package ringtailtest_test

import (
	"io"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/ringtailtest"
)

// Two events of one host at the same instant must not leave their order to Go's scheduler. This test
// provokes the usual ties: both ends repeat their handshake after one second, and the program acts
// after whole seconds.
func TestTiesRepeat(t *testing.T) {
	link := ringtailtest.Link{Faults: "drop=30%,delay=1ms", Seeds: testenv.Size(20, 60, 2000)}
	var durations [2][]time.Duration
	for i := range durations {
		link.Run(t, func(t *testing.T, network *ringtailtest.Network) {
			start := time.Now()
			serveEcho(t, network.Host("server"))
			client := network.Host("client")
			time.Sleep(time.Duration(len(durations[i])%3) * time.Second)
			for range 3 {
				c, err := client.Net().Dial("tcp", "server:7")
				check(t, err)
				c.Write([]byte("hello"))
				_, err = io.ReadFull(c, make([]byte, 5))
				check(t, err)
			}
			durations[i] = append(durations[i], time.Since(start))
		})
	}
	for i, first := range durations[0] {
		if second := durations[1][i]; first != second {
			t.Errorf("seed %d takes %v, and then %v", i+1, first, second)
		}
	}
}
