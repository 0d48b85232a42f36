package host_test

import (
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The kernel floods a closed port from several sockets, so that the flood arrives at every queue.
// Meanwhile both ends open connections and use them.
func TestKernelClientsAreServedBesideAFlood(t *testing.T) {
	testenv.FullOnly(t, "a flood")
	for _, cores := range []int{1, 2} {
		t.Run(fmt.Sprint(cores, " cores"), func(t *testing.T) {
			l := newCoresLab(t, "packet", cores, ringtail.Config{Cores: cores})
			var senders sync.WaitGroup
			defer senders.Wait()
			for i := range 4 {
				var c *net.UDPConn
				l.check(l.kernel.Do(func() (err error) { c, err = net.ListenUDP("udp", nil); return err }))
				defer c.Close()
				closed := &net.UDPAddr{IP: net.ParseIP(hostIPs[i%2]), Port: 81}
				senders.Go(func() { flood(c, closed) })
			}
			testenv.WaitUntil(t, "the flood has begun", func() bool {
				return l.host.Counters().UDP.UnknownPort > 2000
			})
			l.echo(l.connect(), 1000)
		})
	}
}

// flood sends empty datagrams until c is closed.
//
// The race detector slows the host down, but not the kernel. An unlimited flood would then overflow
// the device's ring, which drops most of the clients' segments before the host sees them. So the
// flood then comes in bursts.
func flood(c *net.UDPConn, to *net.UDPAddr) {
	for sent := 1; ; sent++ {
		if _, err := c.WriteToUDP(nil, to); err != nil {
			return
		}
		if testenv.Race && sent%2048 == 0 {
			time.Sleep(time.Second)
		}
	}
}
