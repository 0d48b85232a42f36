package host_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// vmLab opens hosts on one socket of the driver vm.
type vmLab struct {
	*testing.T
	socket string
}

func newVMLab(t *testing.T) vmLab {
	dir, err := os.MkdirTemp("", "vm") // the path of t.TempDir is too long for a socket
	l := vmLab{t, filepath.Join(dir, "s")}
	l.check(err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	return l
}

func (l vmLab) check(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l vmLab) open(keys string, addrs ...string) *ringtail.Host {
	l.Helper()
	h, err := ringtail.Open(ringtail.Config{HAL: "vm:" + l.socket + "?" + keys, Addrs: prefixes(addrs...), DHCP: addrs == nil, NoAddressCheck: true})
	l.check(err)
	l.Cleanup(func() { h.Close() })
	return h
}

// echo sends more bytes than the socket holds to an echo server on ln, as fast as it can, and reads them back.
func (l vmLab) echo(guest *ringtail.Host, address string, ln net.Listener) {
	l.Helper()
	defer ln.Close()
	go serveEchoes(ln, nil)
	c, err := guest.Net().Dial("tcp", address)
	l.check(err)
	defer c.Close()
	c.SetDeadline(time.Now().Add(testenv.Patience))
	sent, got := make([]byte, 4<<20), make([]byte, 4<<20)
	rand.Read(sent)
	go c.Write(sent)
	if n, err := io.ReadFull(c, got); !bytes.Equal(got, sent) {
		l.Fatalf("the echo differs: %d bytes, %v", n, err)
	}
}

// A guest that stops reading neither blocks the host nor makes it spin. The next guest gets a fast transfer.
func TestVMOutlivesItsGuest(t *testing.T) {
	for network, keys := range map[string]string{"unix": "", "unixgram": "dgram"} {
		t.Run(network, func(t *testing.T) {
			l := newVMLab(t)
			host := l.open(keys, "10.77.0.1/24")
			paused, err := net.DialUnix(network, &net.UnixAddr{Name: l.socket + "g"}, &net.UnixAddr{Name: l.socket})
			l.check(err)
			defer paused.Close()
			paused.Write(make([]byte, 4)) // a frame that is too short, in both formats

			flood, err := host.Net().Dial("udp", "224.0.0.1:9") // it needs no answer to ARP
			l.check(err)
			defer flood.Close()
			flood.SetDeadline(time.Now().Add(testenv.Patience))
			for host.Stats().Interfaces[0].Drops["tx-stalled"] < 300 {
				for range 100 {
					_, err := flood.Write(make([]byte, 1400))
					l.check(err)
				}
			}
			awaitIdle(t)
			paused.Close()
			awaitIdle(t)

			ln, err := host.Net().Listen("tcp", ":7")
			l.check(err)
			l.echo(l.open(keys+"&connect", "10.77.0.2/24"), "10.77.0.1:7", ln)
		})
	}
}

// awaitIdle waits for a period in which the process hardly uses a processor.
func awaitIdle(t *testing.T) {
	t.Helper()
	const period = 50 * time.Millisecond
	testenv.WaitUntil(t, "the process is idle", func() bool {
		var a, b syscall.Rusage
		syscall.Getrusage(syscall.RUSAGE_SELF, &a)
		time.Sleep(period)
		syscall.Getrusage(syscall.RUSAGE_SELF, &b)
		return time.Duration(b.Utime.Nano()+b.Stime.Nano()-a.Utime.Nano()-a.Stime.Nano()) < period/10
	})
}

func TestGuestOfPasst(t *testing.T) {
	testenv.Need(t, "tap", netlab.Available())
	l, lab := newVMLab(t), netlab.New(t)
	machine, servers := lab.Namespace("machine"), lab.Namespace("servers")
	lab.Veth(netlab.Port{NS: machine, Name: "eth0", Addrs: []string{"198.51.100.1/24"}},
		netlab.Port{NS: servers, Name: "eth0", Addrs: []string{"198.51.100.7/24"}})
	machine.Run("ip", "route", "add", "default", "via", "198.51.100.254") // passt gives the guest the machine's address and route

	l.check(os.Chmod(filepath.Dir(l.socket), 0o777)) // passt runs as nobody
	passt := machine.Command("passt", "--foreground", "--ipv4-only", "--dns", "198.51.100.7", "--socket", l.socket)
	l.check(passt.Start())
	defer passt.Wait()
	defer passt.Process.Kill()
	testenv.WaitUntil(t, "passt listens", func() bool { return machine.Run("ss", "-Hx", "state", "listening", "src", l.socket) != "" })

	guest := l.open("connect&mtu=65520")
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	l.check(guest.Ready(ctx))
	if !slices.Contains(guest.Addrs(), netip.MustParsePrefix("198.51.100.1/24")) {
		t.Errorf("the guest has %v", guest.Addrs())
	}
	var ln net.Listener
	l.check(servers.Do(func() (err error) { ln, err = net.Listen("tcp", ":7"); return err }))
	l.echo(guest, "198.51.100.7:7", ln)
}
