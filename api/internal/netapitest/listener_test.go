package netapitest

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestListenerBehaviour tests listeners with many connections. The table tests single calls.
func TestListenerBehaviour(t *testing.T) {
	t.Parallel()
	everywhere(t, func(t *testing.T, w testbed) {
		for name, test := range map[string]func(*testing.T, testbed){
			"full":             testBacklogFull,
			"pending accepts":  testPendingAccepts,
			"many":             testManyAccepts,
			"closed meanwhile": testClosedMeanwhile,
			"again":            testListenAgain,
			"taken":            testListenTaken,
		} {
			t.Run(name, func(t *testing.T) { test(t, w) })
		}
	})
}

// One connection more than the backlog may wait. Further dials time out until one is accepted.
func testBacklogFull(t *testing.T, w testbed) {
	ln := must1(w.near.listen("tcp", at(w.nearAddr, 0), 2))
	defer ln.Close()
	dial := func(limit time.Duration) (net.Conn, error) {
		c, err := w.far.dial(ctx, dialOptions{timeout: limit}, "tcp", ln.Addr().String())
		if err == nil {
			t.Cleanup(func() { c.Close() })
		}
		return c, err
	}
	for i := range 3 {
		if _, err := dial(testenv.Patience); err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
	}
	waiting := 3
	c, err := dial(5 * shortWait)
	for ; err == nil && waiting < 3*testenv.Cores(); waiting++ { // each core has a backlog
		c, err = dial(5 * shortWait)
	}
	if err == nil || !err.(net.Error).Timeout() {
		t.Errorf("one too many: %v, %v", c, err)
	}
	// An accept skips a core that is busy. So every core is sure to have room only if two connections are left.
	for ; waiting > 2; waiting-- {
		must1(ln.Accept()).Close()
	}
	if _, err := dial(testenv.Patience); err != nil {
		t.Fatalf("when there is room: %v", err)
	}
	for i := range waiting + 1 {
		c, err := ln.Accept()
		if err != nil {
			t.Fatalf("Accept %d: %v", i, err)
		}
		c.Close()
	}
}

// Close ends accepts that wait, each with net.ErrClosed.
func testPendingAccepts(t *testing.T, w testbed) {
	ln := must1(w.near.listen("tcp", at(w.nearAddr, 0), 0))
	errs := make(chan error)
	for range 10 {
		go func() {
			_, err := ln.Accept()
			errs <- err
		}()
	}
	time.Sleep(time.Millisecond)
	must(ln.Close())
	for range 10 {
		if err := <-errs; !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept: %v", err)
		}
	}
}

// Several goroutines accept, and each connection is accepted by one of them.
func testManyAccepts(t *testing.T, w testbed) {
	const acceptors, dialers, each = 4, 4, 25
	ln := must1(w.near.listen("tcp", at(w.nearAddr, 0), 0))
	var accepting, dialling sync.WaitGroup
	var accepted atomic.Int64
	for range acceptors {
		accepting.Go(func() {
			for {
				c, err := ln.Accept()
				if errors.Is(err, net.ErrClosed) {
					return
				}
				if err != nil {
					t.Errorf("Accept: %v", err)
					return
				}
				accepted.Add(1)
				if _, err := c.Write([]byte("x")); err != nil {
					t.Errorf("Write: %v", err)
				}
				c.Close()
			}
		})
	}
	for range dialers {
		dialling.Go(func() {
			for range each {
				c, err := w.far.dial(ctx, dialOptions{}, "tcp", ln.Addr().String())
				if err != nil {
					t.Errorf("Dial: %v", err)
					return
				}
				if n, err := c.Read(make([]byte, 2)); n != 1 || err != nil {
					t.Errorf("Read: %d, %v", n, err)
				}
				c.Close()
			}
		})
	}
	dialling.Wait()
	must(ln.Close())
	accepting.Wait()
	if n := accepted.Load(); n != dialers*each {
		t.Errorf("%d connections were accepted, of %d", n, dialers*each)
	}
}

// A dial to a listener that is being closed is refused, or its connection is reset.
func testClosedMeanwhile(t *testing.T, w testbed) {
	for range 10 {
		ln := must1(w.near.listen("tcp", at(w.nearAddr, 0), 0))
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				c, err := w.far.dial(ctx, dialOptions{timeout: testenv.Patience}, "tcp", ln.Addr().String())
				if err == nil {
					defer c.Close()
					must(c.SetDeadline(time.Now().Add(testenv.Patience)))
					// The kernel forgets a handshake whose listener is closed. Only the next segment of the client is answered by a reset.
					if _, err = c.Write([]byte("x")); err == nil {
						_, err = c.Read(make([]byte, 1))
					}
				}
				if !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, syscall.ECONNRESET) {
					t.Errorf("got %v", err)
				}
			})
		}
		time.Sleep(100 * time.Microsecond)
		must(ln.Close())
		wg.Wait()
	}
}

// The address of a closed listener can be used for a new one at once, also while connections
// of the first are open.
func testListenAgain(t *testing.T, w testbed) {
	err := retryIfTaken(func() error {
		address := at(w.nearAddr, 0)
		for range 5 {
			ln, err := w.near.listen("tcp", address, 0)
			if err != nil {
				return err
			}
			address = ln.Addr().String()
			far := must1(w.far.dial(ctx, dialOptions{}, "tcp", address))
			near := must1(ln.Accept())
			t.Cleanup(func() { near.Close(); far.Close() })
			must(ln.Close())
			must1(near.Write([]byte("x")))
			if n, err := far.Read(make([]byte, 2)); n != 1 || err != nil {
				t.Errorf("a connection of a closed listener: %d, %v", n, err)
			}
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}

// A second socket on the same port fails if the addresses are equal, or if one is a wildcard that includes the other.
// The wildcard of "tcp" and "udp" includes IPv4 and IPv6, and "tcp6" has IPv6 only.
func testListenTaken(t *testing.T, w testbed) {
	own := at(w.nearAddr, 0)
	family, other := "4", "6"
	if w.nearAddr.Is6() {
		family, other = "6", "4"
	}
	for _, c := range []struct {
		first, second [2]string // the family of the network, and the address
		free          bool
	}{
		{first: [2]string{"", own}, second: [2]string{"", own}},
		{first: [2]string{"", own}, second: [2]string{"", ":0"}},
		{first: [2]string{"", ":0"}, second: [2]string{"", own}},
		{first: [2]string{"", ":0"}, second: [2]string{"", ":0"}},
		{first: [2]string{family, ":0"}, second: [2]string{family, own}},
		{first: [2]string{family, own}, second: [2]string{family, ":0"}},
		{first: [2]string{family, ":0"}, second: [2]string{"", ":0"}},
		{first: [2]string{"", ":0"}, second: [2]string{family, own}},
		{first: [2]string{"", ":0"}, second: [2]string{other, ":0"}},
		{first: [2]string{family, own}, second: [2]string{other, ":0"}, free: true},
		{first: [2]string{family, ":0"}, second: [2]string{other, ":0"}, free: true},
	} {
		if c.second[0] == other { // these cases are last, so the others run without IPv6 too
			w.needBothFamilies(t)
		}
		for _, network := range []string{"tcp", "udp"} {
			open := func(family, address string) (io.Closer, net.Addr, error) {
				if network == "udp" {
					c, err := w.near.listenPacket(network+family, address)
					if err != nil {
						return nil, nil, err
					}
					return c, c.LocalAddr(), nil
				}
				ln, err := w.near.listen(network+family, address, 0)
				if err != nil {
					return nil, nil, err
				}
				return ln, ln.Addr(), nil
			}
			err := retryIfTaken(func() error {
				first, address, err := open(c.first[0], c.first[1])
				if err != nil {
					return err
				}
				defer first.Close()
				_, port, _ := net.SplitHostPort(address.String())
				host, _, _ := net.SplitHostPort(c.second[1])
				second, _, err := open(c.second[0], net.JoinHostPort(host, port))
				if c.free && err != nil { // another process may have the port in the other family
					return fmt.Errorf("%s%s, and then %s%s: %w", network, c.first, network, c.second, err)
				}
				call := (*os.SyscallError)(nil)
				if !c.free && (!errors.Is(err, syscall.EADDRINUSE) || !errors.As(err, &call) || call.Syscall != "bind") {
					t.Errorf("%s%s, and then %s%s: %v", network, c.first, network, c.second, err)
				}
				if err == nil {
					second.Close()
				}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		}
	}
}
