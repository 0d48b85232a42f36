package netapitest

import (
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	gvisor "gvisor.dev/gvisor/pkg/tcpip/stack"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/gvisorlink"
)

// endings are the ways in which the client ends a connection of a storm. The client has
// written some bytes, and the server answers after the end of the stream.
var endings = []func(c stream){
	func(c stream) { reset(c) },
	func(c stream) { c.Close() },
	func(c stream) { c.Write(make([]byte, 100_000)); reset(c) },
	func(c stream) { c.Write(make([]byte, 100_000)); c.Close() },
	func(c stream) { c.CloseWrite(); io.Copy(io.Discard, c); c.Close() },
	func(c stream) { c.CloseWrite(); c.Close() },
	func(c stream) { c.CloseWrite(); reset(c) },
	func(c stream) { c.CloseRead(); c.CloseWrite(); c.Close() },
	func(c stream) { io.Copy(io.Discard, c); c.Close() }, // the client sends nothing until the server's deadline
}

// storm dials from several goroutines, and ends each connection in one of the ways of endings.
func storm(f netAPI, address string, dialers, each int) {
	var wg sync.WaitGroup
	for i := range dialers {
		wg.Go(func() {
			for j := range each {
				c, err := f.dial(ctx, dialOptions{timeout: time.Minute}, "tcp", address)
				if err != nil {
					continue // too many connections at once
				}
				c.Write([]byte("hello"))
				endings[(i+j)%len(endings)](c.(stream))
			}
		})
	}
	wg.Wait()
}

// serve accepts connections, reads each to its end or for the time limit, and answers.
func serve(ln net.Listener, limit time.Duration) (stop func() (served int)) {
	var wg sync.WaitGroup
	n := 0
	wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			n++
			wg.Go(func() {
				defer c.Close()
				c.SetDeadline(time.Now().Add(limit))
				io.Copy(io.Discard, c)
				c.SetDeadline(time.Now().Add(testenv.Patience))
				c.Write(make([]byte, 10_000))
			})
		}
	})
	return func() int {
		ln.Close()
		wg.Wait()
		return n
	}
}

// TestStorm ends hundreds of connections abnormally, and checks that no goroutine, no socket
// and no connection of gVisor is left.
func TestStorm(t *testing.T) {
	testenv.FullOnly(t, "hundreds of connections at once")
	if testenv.RunInChild(t) {
		return
	}
	before := runtime.NumGoroutine()
	w, hosts := onWire(t, "10.0.0.1/24", "10.0.0.2/24")
	t.Run("wire", func(t *testing.T) { stormOver(t, w) })
	checkHostsEmpty(t, hosts[:])
	for _, h := range hosts {
		must(h.Close())
	}
	checkGoroutines(t, before)
	stormToTheKernel(t)
}

func stormOver(t *testing.T, w testbed) {
	before := runtime.NumGoroutine()
	ln := must1(w.near.listen("tcp", at(w.nearAddr, 0), 0))
	stop := serve(ln, 5*shortWait)
	storm(w.far, ln.Addr().String(), 16, 4*len(endings))
	c := must1(w.far.dial(ctx, dialOptions{}, "tcp", ln.Addr().String()))
	must(c.(stream).CloseWrite())
	if n, err := io.Copy(io.Discard, c); n != 10_000 || err != nil {
		t.Errorf("after the storm: %d bytes, %v", n, err)
	}
	c.Close()
	if n := stop(); n < 4*len(endings) {
		t.Errorf("%d connections were served", n)
	}
	checkGoroutines(t, before)
}

// checkGoroutines waits until there are no more goroutines than before.
func checkGoroutines(t *testing.T, before int) {
	t.Helper()
	end := time.Now().Add(testenv.Patience)
	for runtime.NumGoroutine() > before && time.Now().Before(end) {
		time.Sleep(time.Millisecond)
	}
	if n := runtime.NumGoroutine(); n > before {
		p := make([]byte, 1<<20)
		t.Errorf("%d goroutines, before there were %d:\n%s", n, before, p[:runtime.Stack(p, true)])
	}
}

// TestStormWithLostPeers runs in virtual time, because only timers end these connections:
// some peers become unreachable, and some handshakes are never finished. synctest fails if a
// goroutine is left.
func TestStormWithLostPeers(t *testing.T) {
	testenv.Slow(t, "hundreds of connections at once")
	synctest.Test(t, func(t *testing.T) {
		wire := must1(loopback.New(loopback.Config{}))
		device := func() *wrap.Injector {
			return wrap.Inject(must1(wire.Device(loopback.Config{})), wrap.InjectOptions{
				Faults: wrap.Faults{Delay: 100 * time.Microsecond, Dir: wrap.Tx},
			})
		}
		near, far := device(), device()
		w, hosts := onDevices(t, "10.0.0.1/24", "10.0.0.2/24", near, far)
		ln := must1(w.near.listen("tcp", at(w.nearAddr, 80), 4096/testenv.Cores()))
		stop := serve(ln, time.Minute)

		flood := newFlooder(must1(wire.Device(loopback.Config{})))
		var wg sync.WaitGroup
		wg.Go(func() {
			for port := uint16(1); port <= 5000; port++ {
				flood.syn(near.Info().MAC, addrs{w.silent, w.nearAddr}, port)
				if port%100 == 0 {
					time.Sleep(time.Millisecond)
				}
			}
		})
		wg.Go(func() { storm(w.far, ln.Addr().String(), 8, len(endings)) })
		// Some connections lose all further frames, so neither end is notified.
		dead := map[uint16]bool{}
		for range 50 {
			c := must1(w.far.dial(ctx, dialOptions{}, "tcp", ln.Addr().String()))
			must1(c.Write([]byte("x")))
			dead[addrPort(c.LocalAddr()).Port()] = true
			defer c.Close()
		}
		time.Sleep(time.Second)
		far.Add(func(p []byte, dir wrap.Dir, _ time.Time, _ *rand.Rand) wrap.Verdict {
			from, to := binary.BigEndian.Uint16(p[34:]), binary.BigEndian.Uint16(p[36:])
			if p[23] == 6 && (dir == wrap.Tx && dead[from] || dir == wrap.Rx && dead[to]) {
				return wrap.Drop
			}
			return wrap.Pass
		})
		wg.Wait()
		// The listener repeats the SYN-ACKs of the handshakes that it has kept. The rest of the flood has got cookies.
		time.Sleep(10 * time.Second)
		if s := hosts[0].Stats().TCP; s.SegmentsOut < 5000+4000 {
			t.Errorf("it was no storm: %+v", s)
		}
		time.Sleep(time.Hour)
		if n := stop(); n < len(dead)+len(endings) {
			t.Errorf("%d connections were served", n)
		}
		if s := hosts[0].Stats(); s.TCP.PassiveOpens < 50 || s.TCP.Timeouts == 0 || s.TCP.FailedOpens > 100 {
			t.Errorf("it was no storm: %+v", s.TCP)
		}
		checkStackEmpty(t, hosts[0])
	})
}

// checkStackEmpty checks that a host has no socket left, and gVisor no endpoint.
func checkStackEmpty(t *testing.T, h *stack.Host) {
	t.Helper()
	if s := h.Stats(); s.Sockets != 0 || s.Waiting != 0 || s.PeerConns != 0 {
		t.Errorf("left: %d sockets, %d ops, %d connections of peers", s.Sockets, s.Waiting, s.PeerConns)
	}
	must(gvisorlink.Do(h, func(st *gvisor.Stack) {
		if a, b := len(st.RegisteredEndpoints()), len(st.CleanupEndpoints()); a+b != 0 {
			t.Errorf("left below: %d endpoints, %d of them closed", a+b, b)
		}
		tcp := st.Stats().TCP
		if a, b := tcp.CurrentEstablished.Value(), tcp.CurrentConnected.Value(); a+b != 0 {
			t.Errorf("counted below: %d established, %d connected", a, b)
		}
	}))
}

// A flooder sends SYN segments without a TCP/IP stack.
type flooder struct {
	tx hal.TxQueue
	fs []hal.Frame
}

type addrs struct{ from, to netip.Addr }

func newFlooder(dev hal.Device) *flooder {
	_, tx := must2(dev.Queue(0))
	return &flooder{tx, make([]hal.Frame, dev.Info().MaxChain)}
}

// syn sends a SYN with the link address of the silent host.
func (f *flooder) syn(to hal.MAC, a addrs, port uint16) {
	const ether, ip, tcp = 14, 20, 20
	n := must1(f.tx.Alloc(f.fs, ether+ip+tcp))
	if n != 1 {
		panic("no frame")
	}
	p := f.fs[0].Data
	clear(p)
	copy(p, to[:])
	copy(p[6:], []byte{2, 0, 0, 0, 0, silentHost, 0x08, 0x00})
	h, s := p[ether:ether+ip], p[ether+ip:]
	copy(h, []byte{0x45, 0, 0, ip + tcp, 0, 0, 0x40, 0, 64, 6})
	copy(h[12:], a.from.AsSlice())
	copy(h[16:], a.to.AsSlice())
	var sum offload.Sum
	sum.Add(h)
	binary.BigEndian.PutUint16(h[10:], ^sum.Fold())
	binary.BigEndian.PutUint16(s, port)
	binary.BigEndian.PutUint16(s[2:], 80)
	copy(s[12:], []byte{5 << 4, 0x02, 0xff, 0xff}) // SYN
	sum = offload.Sum{}
	sum.Add(h[12:])
	sum.AddUint16(6)
	sum.AddUint16(tcp)
	sum.Add(s)
	binary.BigEndian.PutUint16(s[16:], ^sum.Fold())
	must1(f.tx.Tx(f.fs[:1]))
	must(f.tx.Flush())
}
