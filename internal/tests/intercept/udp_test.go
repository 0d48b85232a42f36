package intercept

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/gvisorlink"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/adapters/gonet"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	gvstack "gvisor.dev/gvisor/pkg/tcpip/stack"
)

var bySource = api.InterceptConfig{BySource: true}

// One request carries all datagrams of a socket, including those sent during the dial and those in fragments.
func TestBySource(t *testing.T) {
	eachRig(t, func(r rig) {
		in, c := r.intercept("udp", bySource), r.socket(r.udp)
		sizes := []int{0, 1, 1400, 5000, 65000, 7}
		for n, size := range sizes {
			must(c.WriteToUDPAddrPort(pattern(size), r.far(n)))
			time.Sleep(2 * time.Second) // several cores keep the order only for each destination
		}
		p := must(in.Next())
		source := netip.AddrPortFrom(r.client, c.LocalAddr().(*net.UDPAddr).AddrPort().Port())
		if p.Source() != source || p.Destination() != r.far(0) {
			r.Errorf("the request is from %v to %v", p.Source(), p.Destination())
		}
		session := must(p.Accept()).(*api.PacketConn)
		if session.LocalAddr().String() != source.String() || session.RemoteAddr() != nil {
			r.Errorf("the socket has the addresses %v and %v", session.LocalAddr(), session.RemoteAddr())
		}
		for n, size := range sizes {
			expect(r.T, session, pattern(size), r.far(n))
		}
		for n := range 60 {
			data := pattern(sizes[n%len(sizes)])
			must(c.WriteToUDPAddrPort(data, r.far(n)))
			expect(r.T, session, data, r.far(n))
			for _, from := range []netip.AddrPort{r.far(n), r.far(n), r.far(n + 100)} { // the last is a stranger
				must(session.WriteTo(data, udpAddr(from)))
				expect(r.T, c, data, from)
			}
		}
		expectNoRequest(r.T, in)

		must(r.socket(r.udp).WriteToUDPAddrPort([]byte("other"), r.far(0)))
		expect(r.T, accept(in), []byte("other"), r.far(0))
		in.Close()
		must(c.WriteToUDPAddrPort([]byte("still"), r.far(70)))
		expect(r.T, session, []byte("still"), r.far(70))
	})
}

// Batches become GSO packets where the device has them.
func TestBySourceBatches(t *testing.T) {
	eachRig(t, func(r rig) {
		in, c := r.intercept("udp", bySource), r.socket(r.udp)
		must(c.WriteToUDPAddrPort(nil, r.far(0)))
		session := accept(in)
		expect(r.T, session, nil, r.far(0))
		for _, ends := range [][2]*api.PacketConn{{c, session}, {session, c}} {
			var batch []api.Message
			for _, size := range []int{500, 500, 500, 9} {
				batch = append(batch, api.Message{Buffers: [][]byte{pattern(size)}, Addr: r.far(1)})
			}
			go ends[0].WriteBatch(slices.Clone(batch)) // it sets N
			for _, want := range batch {
				b := make([]byte, 600)
				ends[1].SetReadDeadline(time.Now().Add(time.Second))
				n, from, local, err := ends[1].ReadFromTo(b)
				if err != nil || string(b[:n]) != string(want.Buffers[0]) || from != want.Addr || local != r.client {
					r.Fatalf("read %d bytes with %v and %v: %v", n, from, local, err)
				}
			}
		}
	})
}

func TestBySourceRefusesBadAddresses(t *testing.T) {
	eachRig(t, func(r rig) {
		in, c := r.intercept("udp", bySource), r.socket(r.udp)
		must(c.WriteToUDPAddrPort(nil, r.far(0)))
		session := accept(in)
		bad := []string{"127.0.0.1", "::1", "0.0.0.0", "::", "224.0.0.1", "ff02::1", "255.255.255.255", "fe80::1"}
		for _, f := range families {
			if f != r.family {
				bad = append(bad, f.remote.String())
			}
		}
		for _, own := range r.proxyHost.Stats().Interfaces[0].Addrs {
			bad = append(bad, own.Addr().String())
		}
		for _, a := range bad {
			_, err := session.WriteToUDPAddrPort(nil, netip.AddrPortFrom(netip.MustParseAddr(a), 1))
			expectError(r.T, a, err, syscall.EADDRNOTAVAIL)
		}
		_, err := session.WriteToUDPAddrPort(nil, netip.AddrPortFrom(r.remote, 0))
		expectError(r.T, "port 0", err, syscall.EINVAL)
		_, err = session.Write([]byte("?"))
		expectError(r.T, "no address", err, syscall.EDESTADDRREQ)
		_, err = session.WriteToUDPAddrPort(make([]byte, 65528), r.far(0))
		expectError(r.T, "too long", err, syscall.EMSGSIZE)
		must(session.WriteToUDPAddrPort([]byte("good"), r.far(0)))
		expect(r.T, c, []byte("good"), r.far(0))
	})
}

// Traffic in either direction keeps a socket. After it has expired, the client's next datagram is a new request.
func TestBySourceExpires(t *testing.T) {
	eachRig(t, func(r rig) {
		in, c := r.intercept("udp", api.InterceptConfig{BySource: true, Idle: 4 * time.Second}), r.socket(r.udp)
		must(c.WriteToUDPAddrPort(nil, r.far(0)))
		session := accept(in)
		expect(r.T, session, nil, r.far(0))
		for _, ends := range [][2]*api.PacketConn{{c, session}, {session, c}} {
			for _, size := range []int{1, 1, 1, 1, 3000, 3000, 3000, 3000} {
				time.Sleep(3 * time.Second)
				must(ends[0].WriteToUDPAddrPort(pattern(size), r.far(1)))
				expect(r.T, ends[1], pattern(size), r.far(1))
			}
		}
		_, _, err := read(session)
		expectError(r.T, "a read", err, syscall.ETIMEDOUT)
		_, err = session.WriteToUDPAddrPort(nil, r.far(1))
		expectError(r.T, "a write", err, syscall.ETIMEDOUT)

		must(c.WriteToUDPAddrPort(nil, r.far(2)))
		next := accept(in)
		expect(r.T, next, nil, r.far(2))
		session.Close()
		must(c.WriteToUDPAddrPort(nil, r.far(3)))
		expect(r.T, next, nil, r.far(3))
	})
}

// "Port unreachable" ends no socket, but a stream that the client refuses does not keep one.
func TestPortUnreachable(t *testing.T) {
	eachRig(t, func(r rig) {
		in := r.intercept("udp", bySource)
		c := must(r.machine.Dial("udp", r.far(0).String())).(*api.PacketConn)
		must(c.Write([]byte("?")))
		session := accept(in)
		expect(r.T, session, []byte("?"), r.far(0))
		for range 10 {
			must(session.WriteToUDPAddrPort(nil, r.far(1))) // the socket refuses a stranger, but is still open
			time.Sleep(119 * time.Second)
			must(session.WriteToUDPAddrPort([]byte("!"), r.far(0)))
			expect(r.T, c, []byte("!"), r.far(0))
			must(c.Write([]byte("?")))
			expect(r.T, session, []byte("?"), r.far(0))
		}
		c.Close()
		var err error
		start := time.Now()
		for ; err == nil && time.Since(start) < time.Hour; time.Sleep(time.Second) {
			_, err = session.WriteToUDPAddrPort(nil, r.far(0))
		}
		expectError(r.T, "a stream to a closed socket", err, syscall.ETIMEDOUT)
		if d := time.Since(start); d < 2*time.Minute || d > 5*time.Minute {
			r.Errorf("the socket has expired after %v", d)
		}
	})
}

func TestBySourceRefusal(t *testing.T) {
	eachRig(t, func(r rig) {
		in := r.intercept("udp", bySource)
		c := must(r.machine.Dial("udp", r.far(0).String())).(*api.PacketConn)
		must(c.Write([]byte("?")))
		must(in.Next()).Refuse()
		_, _, err := read(c)
		expectError(r.T, "Refuse", err, syscall.ECONNREFUSED)

		must(c.Write([]byte("?")))
		session := accept(in)
		must(0, session.SetOption(api.Linger(0)))
		session.Close()
		_, _, err = read(c)
		expectError(r.T, "a linger of 0", err, syscall.ECONNREFUSED)
	})
}

func TestOpenBySource(t *testing.T) {
	eachRig(t, func(r rig) {
		in, c := r.intercept("udp", bySource), r.socket(r.udp)
		source := netip.AddrPortFrom(r.client, c.LocalAddr().(*net.UDPAddr).AddrPort().Port())
		session := must(in.Open(source, r.far(0))).(*api.PacketConn)
		must(session.WriteToUDPAddrPort([]byte("!"), r.far(1)))
		expect(r.T, c, []byte("!"), r.far(1))
		must(c.WriteToUDPAddrPort([]byte("?"), r.far(2)))
		expect(r.T, session, []byte("?"), r.far(2))
		_, err := in.Open(source, r.far(3))
		expectError(r.T, "a second Open", err, syscall.EADDRINUSE)
	})
}

func TestMulticastAndBroadcastAreNotIntercepted(t *testing.T) {
	eachRig(t, func(r rig) {
		in, c := r.intercept("udp", bySource), r.socket(r.udp)
		must(c.WriteToUDPAddrPort(nil, r.far(0)))
		session := accept(in)
		expect(r.T, session, nil, r.far(0))
		group := netip.MustParseAddrPort("[ff05::c]:1900")
		if r.client.Is4() {
			group = netip.MustParseAddrPort("239.255.255.250:1900")
			must(c.WriteToUDPAddrPort(nil, netip.MustParseAddrPort("255.255.255.255:9")))
		}
		member := must(r.proxy.ListenPacket(r.udp, ":1900")).(*api.PacketConn)
		must(0, member.JoinGroup(group.Addr()))
		must(c.WriteToUDPAddrPort([]byte("search"), group))
		if got, _, err := read(member); string(got) != "search" {
			r.Errorf("the member reads %q, %v", got, err)
		}
		must(c.WriteToUDPAddrPort([]byte("unicast"), r.far(1)))
		expect(r.T, session, []byte("unicast"), r.far(1))
	})
}

// The limits count a socket once, however many destinations it has.
func TestBySourceLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		machine, proxy := onTUN(t, stack.Config{Limits: stack.Limits{ConnsPerPeer: 2}})
		r := newRig(t, families[0], machine, proxy)
		in := r.intercept("udp", bySource)
		var sessions []*api.PacketConn
		for range 3 {
			c := r.socket(r.udp)
			for n := range 5 {
				must(c.WriteToUDPAddrPort(nil, r.far(n)))
			}
			synctest.Wait()
			sessions = append(sessions, accept(in))
		}
		_, _, err := read(sessions[0])
		expectError(t, "the oldest socket", err, syscall.ETIMEDOUT)
		expect(t, sessions[1], nil, r.far(0))
		expect(t, sessions[2], nil, r.far(0))
	})
}

// A full backlog evicts the request of the client that has the most.
func TestBySourceBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f := newWire(t), families[0]
		in := must(w.proxy.Intercept("udp", api.InterceptConfig{BySource: true, Backlog: 3}))
		var requests []*api.PendingConn
		for _, from := range []string{"192.0.2.7:1", "192.0.2.7:2", "192.0.2.7:3", "192.0.2.8:1"} {
			w.send(packet(netip.MustParseAddrPort(from), f.far(0), protoUDP, nil))
			requests = append(requests, must(in.Next()))
		}
		synctest.Wait()
		_, err := requests[0].Accept()
		expectError(t, "the oldest request", err, syscall.ECONNABORTED)
	})
}

// With Foreign, other goroutines fill the queues of the host's sockets at any time. This test is for the race detector,
// and runs in real time because gVisor's own goroutines would stop a bubble's clock.
func TestBySourceWithForeignGoroutines(t *testing.T) {
	machine, proxy := onTUN(t, stack.Config{Foreign: true})
	r := newRig(t, families[0], machine, proxy)
	in, c := r.intercept("udp", bySource), r.socket(r.udp)
	own := must(r.proxy.ListenPacket("udp4", "127.0.0.1:9"))
	defer own.Close()
	var foreign net.Conn
	var err error
	must(0, gvisorlink.Do(proxy, func(st *gvstack.Stack) {
		foreign, err = gonet.DialUDP(st, nil, &tcpip.FullAddress{Addr: tcpip.AddrFrom4([4]byte{127, 0, 0, 1}), Port: 9}, ipv4.ProtocolNumber)
	}))
	defer must(foreign, err).Close()
	var sending sync.WaitGroup
	defer sending.Wait()
	var session *api.PacketConn
	for n := range 100 {
		sending.Go(func() { foreign.Write([]byte("foreign")) })
		must(c.WriteToUDPAddrPort(pattern(n), r.far(n)))
		if n == 0 {
			session = accept(in)
		}
		expect(t, session, pattern(n), r.far(n))
		must(session.WriteToUDPAddrPort(pattern(n), r.far(n)))
		expect(t, c, pattern(n), r.far(n))
	}
}

func TestBySourceOnQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		machine, proxy := onTUN(t, stack.Config{})
		r := rig{T: t, family: families[0], machine: api.New(machine, api.Config{}).Net()}
		lib, c := api.New(proxy, api.Config{Strict: true}), r.socket(r.udp)
		wait := func(token api.Token, err error) api.Completion {
			done, _ := lib.Wait(t.Context(), must(token, err))
			return done
		}
		qd := must(lib.Intercept(api.UDP, bySource))
		must(c.WriteToUDPAddrPort([]byte("?"), r.far(0)))
		request := wait(lib.Accept(qd))
		must(0, wait(lib.Connect(request.New, request.From)).Err)
		pop := wait(lib.Pop(request.New))
		if pop.From != r.far(0) {
			t.Errorf("the pop is from %v", pop.From)
		}
		must(0, wait(lib.PushTo(request.New, pop.SGA, r.far(1))).Err)
		pop.SGA.Free()
		expect(t, c, []byte("?"), r.far(1))
		expectError(t, "a second Connect", wait(lib.Connect(request.New, r.far(2))).Err, syscall.EISCONN)
		expectError(t, "Bind", lib.Bind(request.New, netip.MustParseAddrPort("0.0.0.0:7")), syscall.EISCONN)
	})
}

// Without BySource, a session behaves like any connected socket of the queue API.
func TestConnectedSession(t *testing.T) {
	eachRig(t, func(r rig) {
		in := must(r.lib.Intercept(api.UDP, api.InterceptConfig{}))
		do := func(token api.Token, err error) api.Completion {
			return must(r.lib.Wait(r.Context(), must(token, err)))
		}
		c, other := r.socket(r.udp), r.socket(r.udp)
		must(c.WriteToUDPAddrPort(nil, r.far(0)))
		request := do(r.lib.Accept(in))
		qd := request.New
		must(0, do(r.lib.Connect(qd, request.From)).Err)

		for range 3 { // the second round finds cached routes
			must(0, do(r.lib.Push(qd, api.SGAOf([]byte("peer")))).Err)
			must(0, do(r.lib.PushTo(qd, api.SGAOf([]byte("other")), r.addressOf(other))).Err)
			expect(r.T, c, []byte("peer"), r.far(0))
			expect(r.T, other, []byte("other"), r.far(0))
		}
		must(0, r.lib.Shutdown(qd, api.ShutWrite))
		expectError(r.T, "after ShutWrite", do(r.lib.Push(qd, api.SGAOf(nil))).Err, syscall.EPIPE)
	})
}

// The datagrams of a batch have their own sources, although the host reuses the headers of the last one.
func TestBatchFromManySources(t *testing.T) {
	eachRig(t, func(r rig) {
		in, c := r.intercept("udp", bySource), r.socket(r.udp)
		must(c.WriteToUDPAddrPort(nil, r.far(0)))
		session := accept(in)
		otherPort, ownAddress := netip.AddrPortFrom(r.remote, 9), netip.AddrPortFrom(r.client, 9)
		sources := []netip.AddrPort{r.far(0), r.far(0), otherPort, otherPort, r.far(1), r.far(0), r.far(0)}
		for range 2 {
			var batch []api.Message
			for _, source := range sources {
				batch = append(batch, api.Message{Buffers: [][]byte{fmt.Appendf(nil, "%50v", source)}, Addr: source})
			}
			must(session.WriteBatch(batch))
			for range sources { // each source may have another queue of the device
				if got, from, err := read(c); string(got) != fmt.Sprintf("%50v", from) {
					r.Fatalf("read %q from %v: %v", got, from, err)
				}
			}
		}
		// The client drops a datagram from its own address, which must not redirect the next one.
		must(session.WriteToUDPAddrPort(nil, ownAddress))
		must(session.WriteToUDPAddrPort([]byte("next"), r.far(2)))
		for got, from, err := read(c); string(got) != "next" || from != r.far(2); got, from, err = read(c) {
			must(0, err)
		}
	})
}
