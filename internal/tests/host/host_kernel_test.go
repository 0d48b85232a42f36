package host_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// openKernel opens the operating system's sockets on 127.0.0.1.
func openKernel(t *testing.T, cfg ringtail.Config) *ringtail.Host {
	t.Helper()
	cfg.HAL, cfg.Addrs = "kernel:", prefixes("127.0.0.1/8")
	h, err := ringtail.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := h.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := h.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	return h
}

// The net API returns package net's own types, bound to the configured address.
func TestKernelIsPackageNet(t *testing.T) {
	h := openKernel(t, ringtail.Config{})
	ln, err := h.Net().Listen("tcp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	l, ok := ln.(*net.TCPListener)
	if !ok || !l.Addr().(*net.TCPAddr).IP.Equal(net.IPv4(127, 0, 0, 1)) {
		t.Fatalf("a %T at %v", ln, ln.Addr())
	}
	pc, err := h.Net().ListenPacket("udp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	if _, ok := pc.(*net.UDPConn); !ok {
		t.Errorf("a %T", pc)
	}
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	d := api.Dialer{Net: h.Net(), Options: []api.Option{api.NoDelay(true)}, Timeout: testenv.Patience}
	c, err := d.Dial("tcp", "localhost:"+port) // a name of the machine
	if err != nil {
		t.Fatal(err)
	}
	if _, ok := c.(*net.TCPConn); !ok {
		t.Errorf("a %T", c)
	}
	d.Options = []api.Option{api.TTL(256)}
	if _, err := d.Dial("tcp", ln.Addr().String()); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("a dial with a wrong option: %v", err)
	}
	lc := api.ListenConfig{Net: h.Net(), Options: d.Options}
	if _, err := lc.Listen(t.Context(), "tcp", ":0"); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("a listener with a wrong option: %v", err)
	}
	if got := h.Net().Resolver(); got != net.DefaultResolver {
		t.Error("the resolver is not the machine's")
	}
}

// With an address of its own, a host listens nowhere else, also if the program names no address.
func TestKernelListensOnItsAddress(t *testing.T) {
	h := openKernel(t, ringtail.Config{})
	own := netip.MustParseAddr("127.0.0.1")
	ln, err := h.Net().Listen("tcp", "")
	if err != nil {
		t.Fatal(err)
	}
	if got := ln.Addr().(*net.TCPAddr).AddrPort().Addr().Unmap(); got != own {
		t.Errorf("a listener listens on %v", got)
	}
	pc, err := h.Net().ListenPacket("udp", "")
	if err != nil {
		t.Fatal(err)
	}
	if got := pc.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap(); got != own {
		t.Errorf("a datagram socket receives on %v", got)
	}
	lib := h.LibOS()
	qd, err := lib.Socket(api.TCP)
	if err != nil {
		t.Fatal(err)
	}
	if err := lib.Listen(qd, 1); err != nil {
		t.Fatal(err)
	}
	if got, err := lib.LocalAddr(qd); err != nil || got.Addr().Unmap() != own || got.Port() == 0 {
		t.Errorf("a queue listens on %v, %v", got, err)
	}

	testenv.NeedLoopback(t, "::1")
	other, err := lib.Socket(api.TCP6) // one that is bound stays where it is, also with an address of the other family
	if err != nil {
		t.Fatal(err)
	}
	if err := lib.Bind(other, netip.MustParseAddrPort("[::1]:0")); err != nil {
		t.Fatal(err)
	}
	if err := lib.Listen(other, 1); err != nil {
		t.Error(err)
	}
}

// Configured names replace the machine's. They have no effect on sockets without IP.
func TestKernelDialsUnixSocketsWithNames(t *testing.T) {
	h := openKernel(t, ringtail.Config{Names: api.Names{Servers: []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:53")}}})
	ln, err := h.Net().Listen("unix", testenv.SocketPath(t))
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	c, err := h.Net().Dial("unix", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
}

// Configured names replace the machine's.
func TestKernelNames(t *testing.T) {
	h := openKernel(t, ringtail.Config{Names: api.Names{Hosts: map[string][]netip.Addr{"shop": {netip.MustParseAddr("127.0.0.1")}}}})
	ln := listenAnywhere(t, h)
	defer ln.Close()
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	c, err := h.Net().Dial("tcp", "shop:"+port)
	if err != nil {
		t.Fatal(err)
	}
	if _, ok := c.(*net.TCPConn); !ok {
		t.Errorf("a %T", c)
	}
	if _, err := h.Net().Dial("tcp", "nobody.example:"+port); !errors.As(err, new(*net.DNSError)) {
		t.Errorf("a name that is not given: %v", err)
	}
	if _, err := h.Net().Listen("tcp", "nobody.example:0"); !errors.As(err, new(*net.DNSError)) {
		t.Errorf("a listener on that name: %v", err)
	}
	if _, err := h.Net().ListenPacket("udp", "nobody.example:0"); !errors.As(err, new(*net.DNSError)) {
		t.Errorf("a datagram socket on that name: %v", err)
	}
}

func listenAnywhere(t *testing.T, h *ringtail.Host) net.Listener {
	t.Helper()
	ln, err := h.Net().Listen("tcp", ":0")
	if err != nil {
		t.Fatal(err)
	}
	return ln
}

// Shutdown refuses new connections, and waits until the program has closed those that it has accepted.
// It does not wait for an idle connection that the program has dialed.
func TestKernelShutdownWaits(t *testing.T) {
	accepts := map[string]func(*testing.T, *ringtail.Host) (string, func() error){"queue": acceptQueue}
	if runtime.GOOS == "linux" { // on other systems a host does not see what package net accepts
		accepts["net"] = acceptConn
	}
	for name, accept := range accepts {
		t.Run(name, func(t *testing.T) {
			h := openKernel(t, ringtail.Config{})
			addr, closeAccepted := accept(t, h)
			other := listenAnywhere(t, openKernel(t, ringtail.Config{}))
			if _, err := h.Net().Dial("tcp", other.Addr().String()); err != nil {
				t.Fatal(err)
			}
			down := make(chan error, 1)
			go func() { down <- h.Shutdown(t.Context()) }()
			select {
			case err := <-down:
				t.Fatalf("it did not wait: %v", err)
			case <-time.After(50 * time.Millisecond):
			}
			if err := errors.Join(closeAccepted(), <-down); err != nil {
				t.Error(err)
			}
			if c, err := net.Dial("tcp", addr); err == nil {
				c.Close()
				t.Error("the listener is open")
			}
		})
	}
}

// acceptConn accepts a client through the net API. It returns the listener's address, and a function
// that closes the connection.
func acceptConn(t *testing.T, h *ringtail.Host) (string, func() error) {
	ln := listenAnywhere(t, h)
	connectClient(t, ln.Addr().String())
	c, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	return ln.Addr().String(), c.Close
}

// acceptQueue is acceptConn for the queue API.
func acceptQueue(t *testing.T, h *ringtail.Host) (string, func() error) {
	lib := h.LibOS()
	ln, err := lib.Socket(api.TCP)
	if err != nil {
		t.Fatal(err)
	}
	if err := lib.Listen(ln, 1); err != nil {
		t.Fatal(err)
	}
	addr, err := lib.LocalAddr(ln)
	if err != nil {
		t.Fatal(err)
	}
	connectClient(t, addr.String())
	token, err := lib.Accept(ln)
	if err != nil {
		t.Fatal(err)
	}
	c, err := lib.Wait(t.Context(), token)
	if err := errors.Join(err, c.Err); err != nil {
		t.Fatal(err)
	}
	return addr.String(), func() error { return lib.Close(c.New) }
}

// connectClient keeps a connection of package net to addr until the test ends.
func connectClient(t *testing.T, addr string) {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
}

// The connections of an HTTP server end before the host.
func TestKernelShutdown(t *testing.T) {
	h := openKernel(t, ringtail.Config{})
	ln := listenAnywhere(t, h)
	served := make(chan error, 1)
	entered, leave := make(chan struct{}), make(chan struct{})
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		close(entered)
		<-leave
		io.WriteString(w, "done")
	})}
	go func() { served <- server.Serve(ln) }()
	answer := make(chan string, 1)
	go func() {
		client := &http.Client{Transport: &http.Transport{DialContext: new(net.Dialer).DialContext}}
		defer client.CloseIdleConnections()
		r, err := client.Get("http://" + ln.Addr().String())
		if err != nil {
			answer <- err.Error()
			return
		}
		defer r.Body.Close()
		b, _ := io.ReadAll(r.Body)
		answer <- string(b)
	}()
	<-entered
	if runtime.GOOS == "linux" { // on other systems a host does not track accepted connections
		if s := h.Stats(); len(s.Conns) != 2 || s.Conns[1].RTT == 0 {
			t.Errorf("the listener and one connection: %+v", s.Conns)
		}
	}
	down := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), testenv.Patience)
		defer cancel()
		down <- errors.Join(server.Shutdown(ctx), h.Shutdown(ctx))
	}()
	close(leave)
	if got := <-answer; got != "done" {
		t.Errorf("the answer is %q", got)
	}
	if err := <-down; err != nil {
		t.Error(err)
	}
	if err := <-served; !errors.Is(err, http.ErrServerClosed) {
		t.Error(err)
	}
	if _, err := h.Net().Listen("tcp", ":0"); !errors.Is(err, net.ErrClosed) {
		t.Errorf("listening at a host that was shut down: %v", err)
	}
}

// Close ends blocked calls.
func TestKernelCloseEndsCalls(t *testing.T) {
	h := openKernel(t, ringtail.Config{})
	ln := listenAnywhere(t, h)
	c, err := h.Net().Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	errs := make(chan error, 2)
	go func() { _, err := c.Read(make([]byte, 1)); errs <- err }()
	peer, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	go func() { _, err := ln.Accept(); errs <- err }()
	time.Sleep(time.Millisecond)
	if err := h.Close(); err != nil {
		t.Error(err)
	}
	for range 2 {
		if err := <-errs; !errors.Is(err, net.ErrClosed) {
			t.Errorf("a call that waited: %v", err)
		}
	}
}

// One goroutine waits for the operating system, for a host on a wire, and for a memory queue.
func TestWaitForSeveralHosts(t *testing.T) {
	h := openKernel(t, ringtail.Config{})
	other, _ := openPair(t, ringtail.Config{})
	lib := h.LibOS()
	var at [2]netip.AddrPort
	var pops []api.Token
	for i, transport := range []api.Transport{h.Transport(), other.Transport()} {
		qd, err := lib.SocketOn(transport, api.UDP4)
		if err != nil {
			t.Fatal(err)
		}
		if err := lib.Bind(qd, netip.AddrPortFrom(netip.IPv4Unspecified(), 0)); err != nil {
			t.Fatal(err)
		}
		if at[i], err = lib.LocalAddr(qd); err != nil {
			t.Fatal(err)
		}
		pop, err := lib.Pop(qd)
		if err != nil {
			t.Fatal(err)
		}
		pops = append(pops, pop)
	}
	memory, err := lib.MemoryQueue(api.MemoryLimit{Messages: 1})
	if err != nil {
		t.Fatal(err)
	}
	pop, err := lib.Pop(memory)
	if err != nil {
		t.Fatal(err)
	}
	pops = append(pops, pop)

	send := []func(){
		func() { sendTo(t, h, at[0].String()) },
		func() { sendTo(t, other, netip.AddrPortFrom(netip.MustParseAddr("10.0.0.1"), at[1].Port()).String()) },
		func() {
			if _, err := lib.Push(memory, api.SGAOf([]byte("hello"))); err != nil {
				t.Error(err)
			}
		},
	}
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	for _, f := range send {
		time.AfterFunc(time.Millisecond, f)
		i, c, err := lib.WaitAny(ctx, pops)
		if err != nil || c.Err != nil || c.SGA.Len() != 5 {
			t.Fatalf("token %d: %+v, %v", i, c, err)
		}
		c.SGA.Free()
		pops = append(pops[:i], pops[i+1:]...)
	}
}

func sendTo(t *testing.T, h *ringtail.Host, address string) {
	c, err := h.Net().Dial("udp", address)
	if err != nil {
		t.Error(err)
		return
	}
	defer c.Close()
	if _, err := c.Write([]byte("hello")); err != nil {
		t.Error(err)
	}
}

// A closed host has no connections. Those of another host that now listens on its port are not its own.
func TestKernelAfterClose(t *testing.T) {
	first, second := openKernel(t, ringtail.Config{}), openKernel(t, ringtail.Config{})
	at := listenAnywhere(t, first).Addr().String()
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	ln, err := second.Net().Listen("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	peer, err := net.Dial("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	accepted, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := first.Shutdown(ended); err != nil {
		t.Errorf("the shutdown of a closed host: %v", err)
	}
	if _, err := accepted.Write([]byte("x")); err != nil {
		t.Errorf("a connection of the other host: %v", err)
	}
}
