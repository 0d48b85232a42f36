package sim

import (
	"fmt"
	"io"
	"net/netip"
	"sync"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/echotest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

// More clients than a host can have neighbors call a server at the same moment. They are on
// networks of their own, behind a router. The short form has fewer.
func TestManyHosts(t *testing.T) {
	clients := testenv.Size(20, 60, 1000)
	run(t, 7, func(w *World) {
		nets := []*Switch{w.Switch("a"), w.Switch("b"), w.Switch("c"), w.Switch("d")}
		ports := []Port{{}}
		for _, s := range nets {
			ports = append(ports, Port{Net: s})
		}
		router := w.NewHost("router", HostConfig{Ports: ports, Stack: stack.Config{Forward: true}})
		behind := func(port int) HostConfig {
			way := stack.Route{To: netip.MustParsePrefix("0.0.0.0/0"), Via: router.ports[port].addrs[0].Addr()}
			return HostConfig{Ports: []Port{ports[port]}, Stack: stack.Config{Routes: []stack.Route{way}}}
		}
		ln := must1(w.NewHost("server", behind(0)).Net().Listen("tcp", ":7"))
		go echotest.Serve(ln)
		var all sync.WaitGroup
		for i := range clients {
			h := w.NewHost(fmt.Sprint("client", i), behind(1+i%len(nets)))
			all.Go(func() {
				c, err := h.Net().Dial("tcp", "server:7")
				if err != nil {
					w.T.Errorf("client %d: %v", i, err)
					return
				}
				defer c.Close()
				p := []byte("hello")
				c.Write(p)
				if _, err := io.ReadFull(c, p); err != nil || string(p) != "hello" {
					w.T.Errorf("client %d: %q, %v", i, p, err)
				}
			})
		}
		all.Wait()
	})
}
