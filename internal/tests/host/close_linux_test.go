package host_test

import (
	"io"
	"net"
	"runtime"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Clients of the kernel all learn of a Close, although the FINs do not fit into the device at once.
func TestCloseReachesKernelClients(t *testing.T) {
	testenv.FullOnly(t, "500 clients")
	const clients = 500
	for _, driver := range []string{"packet", "tun"} {
		t.Run(driver, func(t *testing.T) {
			l := newCoresLab(t, driver, 1, ringtail.Config{})
			ln := orPanic(l.host.Net().Listen("tcp", ":80"))
			conns, accepted := make([]net.Conn, clients), make([]net.Conn, clients)
			defer runtime.KeepAlive(accepted) // or the garbage collector would close them
			l.check(l.kernel.Do(func() (err error) {
				for i := 0; i < clients && err == nil; i++ {
					if conns[i], err = net.Dial("tcp", net.JoinHostPort(hostIPs[i%2], "80")); err == nil {
						t.Cleanup(func() { conns[i].Close() })
						accepted[i], err = ln.Accept()
					}
				}
				return err
			}))
			if driver == "packet" {
				l.own.Run("tc", "qdisc", "add", "dev", "rt0", "root", "tbf", "rate", "1mbit", "burst", "2k", "limit", "1m")
			}
			l.check(l.host.Close())
			missed, limit := 0, testenv.Patience
			for _, c := range conns {
				c.SetReadDeadline(time.Now().Add(limit))
				if _, err := c.Read(make([]byte, 1)); err != io.EOF {
					missed, limit = missed+1, time.Millisecond
				}
			}
			if missed > 0 {
				t.Errorf("%d of %d clients have not read EOF", missed, clients)
			}
		})
	}
}
