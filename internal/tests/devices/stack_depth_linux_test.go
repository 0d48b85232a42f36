package devices

import (
	"context"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/plainnet"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/stackdepth"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A server runs each connection on a new goroutine, and Go copies that goroutine's stack if the first
// write goes too deep. Package plainnet is what package net calls under "ringtail build".
func TestFirstWriteNeedsLittleStack(t *testing.T) {
	testenv.FullOnly(t, "a measurement on five devices")
	if testenv.Race || testing.CoverMode() != "" || runtime.GOARCH != "amd64" {
		t.Skip("the limits are for the plain frames of amd64")
	}
	onEachDevice(t, func(t *testing.T, config ringtail.Config, peer string) {
		n := open(t, config).Net()
		onNet, plainly := listenOnNet(n, ":7"), listenPlainly(t, n, "[::]:8")
		for _, test := range []struct {
			name, address string
			accept        func() io.ReadWriteCloser
			size, limit   int // in bytes; package net needs 600
		}{
			{"the net API", "10.9.0.1:7", onNet, 100, 1280},
			{"the net API", "[fd09::1]:7", onNet, 4096, 1440},
			{"ringtail build", "[fd09::1]:8", plainly, 100, 1360},
			{"ringtail build", "10.9.0.1:8", plainly, 4096, 1520},
		} {
			need := depthOfFirstWrite(test.size, test.accept, func() (c net.Conn) {
				must(netlab.DoIn(peer, func() (err error) { c, err = net.Dial("tcp", test.address); return err }))
				return c
			})
			if t.Logf("%s needs %d bytes of stack to write %d", test.name, need, test.size); need > test.limit {
				t.Errorf("that is more than %d", test.limit)
			}
		}
		opens := strings.Fields(string(must1(exec.Command("nstat", "-asz", "TcpPassiveOpens").Output())))
		if byKernel := opens[len(opens)-2]; (byKernel == "0") == (config.HAL == "kernel:") {
			t.Errorf("the kernel has accepted %s of the connections", byKernel)
		}
	})
}

func listenOnNet(n *api.Net, address string) (accept func() io.ReadWriteCloser) {
	ln := must1(n.Listen("tcp", address))
	return func() io.ReadWriteCloser { return must1(ln.Accept()) }
}

func listenPlainly(t *testing.T, n *api.Net, address string) (accept func() io.ReadWriteCloser) {
	h := &plainnet.Host{
		Net:   func(context.Context) (*api.Net, error) { return n, nil },
		Links: func() []plainnet.Link { return nil },
		Now:   time.Now,
		Enter: func() func() { return func() {} },
	}
	t.Cleanup(h.CloseAll)
	ln := must1(h.Socket("tcp", netip.MustParseAddrPort(address), netip.AddrPort{}, 0)).(interface {
		Open(context.Context) error
		Accept() (any, error)
	})
	must(ln.Open(t.Context()))
	return func() io.ReadWriteCloser { return must1(ln.Accept()).(io.ReadWriteCloser) }
}

// depthOfFirstWrite returns the bytes of stack that a response of size bytes to a new client needs.
func depthOfFirstWrite(size int, accept func() io.ReadWriteCloser, dial func() net.Conn) int {
	p := make([]byte, size)
	wanted, conns, written := make(chan struct{}), make(chan io.Writer), make(chan error)
	defer close(wanted)
	go func() { // on a stack that doesn't count
		for range wanted {
			client := dial()
			must1(client.Write(p[:1]))
			c := accept()
			must1(c.Read(p[:1]))
			time.Sleep(time.Millisecond) // a busy host would defer the write, which takes less stack
			conns <- c
			must(<-written)
			must1(io.ReadFull(client, p))
			client.Close()
			c.Close()
			written <- nil
		}
	}()
	return stackdepth.Of(func() {
		wanted <- struct{}{}
		_, err := (<-conns).Write(p)
		written <- err
		<-written
	})
}
