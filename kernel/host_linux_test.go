package kernel

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"golang.org/x/sys/unix"
)

// openHost returns a host on 127.0.0.1, and a listener of its net API.
func openHost(t *testing.T) (*Host, *net.TCPListener) {
	h := must1(Open(netip.MustParseAddr("127.0.0.1")))
	ln := must1(h.ListenNet(t.Context(), new(net.ListenConfig), "tcp", ":0")).(*net.TCPListener)
	t.Cleanup(func() { h.Close(); ln.Close() }) // the host has weak references only
	return h, ln
}

// Linux releases a process's POSIX locks of a file when the process closes any descriptor of it, also a duplicate.
func TestStatisticsKeepLocks(t *testing.T) {
	h, _ := openHost(t)
	name := filepath.Join(t.TempDir(), "database")
	locked := must1(os.Create(name))
	defer locked.Close()
	other := must1(os.OpenFile(name, os.O_RDWR, 0))
	defer other.Close()
	must(unix.FcntlFlock(locked.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}))
	h.Conns()
	found := unix.Flock_t{Type: unix.F_WRLCK}
	must(unix.FcntlFlock(other.Fd(), unix.F_OFD_GETLK, &found)) // such a lock conflicts with those of its own process
	if found.Type != unix.F_WRLCK {
		t.Error("the lock is gone")
	}
}

// After a Drain that has run out of time, Close resets the connections that the program has accepted, and ends their calls.
func TestAbortResetsAccepted(t *testing.T) {
	for _, multipath := range []bool{false, true} {
		h, ln := openHost(t)
		var d net.Dialer
		d.SetMultipathTCP(multipath)
		far := must1(d.DialContext(t.Context(), "tcp", ln.Addr().String()))
		defer far.Close()
		c := must1(ln.Accept())
		defer c.Close()
		must1(c.Write([]byte("half")))
		must1(far.Read(make([]byte, 4)))
		ended := make(chan error, 2)
		go func() { _, err := c.Read(make([]byte, 1)); ended <- err }()
		go func() { _, err := c.Write(make([]byte, bulkSize)); ended <- err }()
		must1(far.Read(make([]byte, 1))) // the write has begun
		if n := len(h.Conns()); n != 2 {
			t.Errorf("multipath %v: %d sockets, want the listener and its connection", multipath, n)
		}
		abort(h)
		if _, err := readAll(far); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("multipath %v: the peer found %v", multipath, err)
		}
		for range 2 {
			if err := <-ended; err == nil || err == io.EOF {
				t.Errorf("multipath %v: a call of the program ended with %v", multipath, err)
			}
		}
	}
}

// The port of a listener that was closed can become the local port of a connection that has nothing to do with the
// host.
func TestHostLeavesOtherConnections(t *testing.T) {
	h, ln := openHost(t)
	other := must1(net.Listen("tcp", "127.0.0.1:0"))
	defer other.Close()
	local := ln.Addr()
	ln.Close()
	d := net.Dialer{LocalAddr: local}
	c := must1(d.DialContext(t.Context(), "tcp", other.Addr().String()))
	defer c.Close()
	if conns := h.Conns(); len(conns) > 0 {
		t.Errorf("connections of the host: %+v", conns)
	}
}

func TestDrainKeepsConnectionAfterFailedListen(t *testing.T) {
	h, ln := openHost(t)
	lib := api.New(h, api.Config{Strict: true})
	defer lib.Exit()
	r := &rig{t, lib, ln}
	qd, _ := r.pair()
	if err := lib.Listen(qd, 1); !errors.Is(err, syscall.EINVAL) {
		t.Fatalf("a listen on a connection: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	h.Drain(ctx)
	if c := r.wait(lib.Push(qd, api.SGAOf([]byte("x")))); c.Err != nil {
		t.Errorf("a push after the drain: %v", c.Err)
	}
}
