package kernel

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// abort closes a host as Shutdown does with an expired context, and returns the error of Drain.
func abort(h *Host) error {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	err := h.Drain(ended)
	must(h.Close())
	return err
}

// A closeCase is a connection of a host, and its peer on package net.
type closeCase struct {
	h        *Host
	own      tcpConn
	far      *net.TCPConn
	sockets  string
	isClient bool
}

type tcpConn interface {
	net.Conn
	CloseWrite() error
	SetLinger(int) error
}

// forEachConn calls f with an accepted and a dialed connection of each kind of socket.
func forEachConn(t *testing.T, f func(t *testing.T, c closeCase)) {
	for _, sockets := range []string{"package net", "ops", "portable ops"} {
		for role, isClient := range map[string]bool{"accepted": true, "dialed": false} {
			t.Run(sockets+"/"+role, func(t *testing.T) {
				c := closeCase{h: must1(Open(netip.MustParseAddr("127.0.0.1"))), sockets: sockets, isClient: isClient}
				var transport api.Transport = c.h
				if sockets != "package net" {
					transport = struct{ api.Transport }{c.h}
				}
				if sockets == "portable ops" {
					c.h.Transport = newPortable()
				}
				lib := api.New(transport, api.Config{})
				defer lib.Exit()
				listen, dial := net.Listen, lib.Net().Dial
				if isClient {
					listen, dial = lib.Net().Listen, net.Dial
				}
				ln := must1(listen("tcp", "127.0.0.1:0"))
				defer ln.Close()
				own := must1(dial("tcp", ln.Addr().String()))
				far := must1(ln.Accept())
				if isClient {
					own, far = far, own
				}
				defer own.Close()
				defer far.Close()
				own.SetDeadline(time.Now().Add(testenv.Patience))
				far.SetDeadline(time.Now().Add(testenv.Patience))
				c.own, c.far = own.(tcpConn), far.(*net.TCPConn)
				f(t, c)
			})
		}
	}
}

// unsentSize is more than the window of a peer that does not read, and less than a send buffer on loopback.
const unsentSize = 512 << 10

// The peer reads only after Close has returned, so Close cannot have waited for it.
func TestCloseLeavesDeliveryToTheKernel(t *testing.T) {
	for _, state := range []string{"open", "half-closed", "lingering"} {
		t.Run(state, func(t *testing.T) {
			forEachConn(t, func(t *testing.T, c closeCase) {
				must1(c.own.Write(make([]byte, unsentSize)))
				switch state {
				case "half-closed":
					must(c.own.CloseWrite())
				case "lingering":
					must(c.own.SetLinger(3600))
				}
				read := make(chan error)
				go func() { _, err := c.own.Read(make([]byte, 1)); read <- err }()
				must(c.h.Close())
				if _, err := c.own.Write([]byte("x")); err == nil {
					t.Error("a write succeeds after Close")
				}
				if n, err := readAll(c.far); n != unsentSize || err != nil {
					t.Errorf("the peer reads %d bytes, and %v", n, err)
				}
				if err := <-read; err == nil || err == io.EOF || errors.Is(err, os.ErrDeadlineExceeded) {
					t.Errorf("the pending read returns %v", err)
				}
				testenv.WaitUntil(t, "the peer's writes fail", func() bool {
					_, err := c.far.Write([]byte("x"))
					return err != nil
				})
			})
		})
	}
}

// Windows would discard the unread response at a reset. A process usually exits before resetDelay ends.
func TestCloseResetsNoClientAtFirst(t *testing.T) {
	forEachConn(t, func(t *testing.T, c closeCase) {
		must1(c.own.Write([]byte("response")))
		began := time.Now()
		must(c.h.Close())
		if n, err := readAll(c.far); n != len("response") || err != nil {
			t.Errorf("the peer reads %d bytes, and %v", n, err)
		}
		// Only a stall of this test can let the delay pass, and a reset is then right.
		if _, err := c.far.Write([]byte("x")); err != nil && time.Since(began) < resetDelay {
			t.Errorf("the peer was reset: %v", err)
		}
	})
}

func TestCloseResetsAsAtExit(t *testing.T) {
	for _, cause := range []string{"unread data", "linger of zero", "abort"} {
		t.Run(cause, func(t *testing.T) {
			forEachConn(t, func(t *testing.T, c closeCase) {
				switch cause {
				case "unread data":
					must1(c.far.Write([]byte("xy")))
					must1(c.own.Read(make([]byte, 1)))
				case "linger of zero":
					must(c.own.SetLinger(0))
				case "abort":
					if err := abort(c.h); errors.Is(err, context.Canceled) != c.isClient {
						t.Errorf("Drain returns %v", err)
					}
				}
				must(c.h.Close())
				if _, err := readAll(c.far); !errors.Is(err, syscall.ECONNRESET) {
					t.Errorf("the peer's stream ends with %v", err)
				}
			})
		})
	}
}

// The reset for an unfinished write must not discard the finished ones, unless the peer is a client.
func TestCloseInTheMiddleOfAWrite(t *testing.T) {
	forEachConn(t, func(t *testing.T, c closeCase) {
		must1(c.own.Write(make([]byte, unsentSize)))
		written := make(chan int)
		go func() {
			n, _ := c.own.Write(make([]byte, bulkSize))
			written <- unsentSize + n
		}()
		if c.sockets != "portable ops" { // which do not report their send queue
			testenv.WaitUntil(t, "the write has begun", func() bool {
				return slices.ContainsFunc(c.h.Conns(), func(c Conn) bool { return c.SendQueue > unsentSize })
			})
		}
		must(c.h.Close())
		accepted := <-written
		n, err := readAll(c.far)
		if err == nil && n != accepted || !c.isClient && n < unsentSize {
			t.Errorf("the peer reads %d of %d bytes, and %v", n, accepted, err)
		}
		if c.sockets == "ops" && !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("half a push ends with %v", err)
		}
	})
}

// Drain waits for the program to close a client's connection, and never for a response.
func TestDrainWaitsForClientsOnly(t *testing.T) {
	forEachConn(t, func(t *testing.T, c closeCase) {
		must1(c.own.Write([]byte("request")))
		must(c.own.CloseWrite())
		must1(c.far.Write([]byte("unread")))
		ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
		defer cancel()
		var isClosed atomic.Bool
		if c.isClient {
			time.AfterFunc(20*time.Millisecond, func() { isClosed.Store(true); c.own.Close() })
		}
		if err := c.h.Drain(ctx); err != nil || isClosed.Load() != c.isClient {
			t.Errorf("Drain returns %v; the connection is closed: %v", err, isClosed.Load())
		}
	})
}
