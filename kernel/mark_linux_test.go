package kernel

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"golang.org/x/sys/unix"
)

// accepted returns both ends of a connection to a listener.
func accepted(t *testing.T, ln net.Listener) (near, far *net.TCPConn) {
	far = must1(net.Dial("tcp", ln.Addr().String())).(*net.TCPConn)
	near = must1(ln.Accept()).(*net.TCPConn)
	t.Cleanup(func() { near.Close(); far.Close() })
	return near, far
}

// drainNow is Drain with a limit that is over.
func drainNow(h *Host) error {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return h.Drain(ctx)
}

// In a reload the next server listens on the same address. The old host waits for its own connections, and resets only
// those.
func TestHostLeavesNextServer(t *testing.T) {
	for _, addr := range []string{"127.0.0.1", "::1"} {
		for _, next := range []string{"host", "package net"} {
			t.Run(addr+" "+next, func(t *testing.T) {
				testenv.NeedLoopback(t, addr)
				old := must1(Open(netip.Addr{}))
				defer old.Close()
				ln := must1(old.ListenNet(t.Context(), new(net.ListenConfig), "tcp", net.JoinHostPort(addr, "0")))
				own, ownPeer := accepted(t, ln)
				ln.Close()
				if next == "host" {
					h := must1(Open(netip.Addr{}))
					defer h.Close()
					ln = must1(h.ListenNet(t.Context(), new(net.ListenConfig), "tcp", ln.Addr().String()))
				} else {
					ln = must1(net.Listen("tcp", ln.Addr().String()))
				}
				defer ln.Close()
				other, otherPeer := accepted(t, ln)

				if conns := old.Conns(); len(conns) != 1 || conns[0].Peer.String() != own.RemoteAddr().String() {
					t.Errorf("connections of the old host: %+v", conns)
				}
				if err := drainNow(old); !errors.Is(err, context.Canceled) {
					t.Errorf("with a connection of its own: %v", err)
				}
				must(old.Close())
				if _, err := readAll(ownPeer); !errors.Is(err, syscall.ECONNRESET) {
					t.Errorf("the client of the old host: %v", err)
				}
				if _, err := other.Write([]byte("x")); err != nil {
					t.Fatalf("the next server: %v", err)
				}
				must1(io.ReadFull(otherPeer, make([]byte, 1)))
			})
		}
	}
}

// A host finds its connections if it cannot read /proc/self/fd, also those with high descriptors. Each case changes the
// whole process, so it has one of its own.
func TestDrainWithoutProc(t *testing.T) {
	testenv.Slow(t, "other processes")
	for name, hide := range map[string]func(*testing.T){
		"chroot": func(t *testing.T) { must(unix.Chroot(os.Getenv("KERNEL_TEST_ROOT"))) },
		"no_descriptor_left": func(*testing.T) {
			must(unix.Setrlimit(unix.RLIMIT_NOFILE, new(unix.Rlimit)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "chroot" {
				testenv.Need(t, "mount", unix.Chroot("/"))
			}
			if os.Getenv("KERNEL_TEST_ROOT") == "" {
				child := exec.Command(must1(os.Executable()), "-test.run=^TestDrainWithoutProc$/^"+name+"$")
				child.Env = append(os.Environ(), "KERNEL_TEST_ROOT="+t.TempDir())
				if out, err := child.CombinedOutput(); err != nil {
					t.Fatalf("%v\n%s", err, out)
				}
				return
			}
			h, ln := openHost(t)
			c, _ := accepted(t, ln)
			var high int
			must(must1(c.SyscallConn()).Control(func(fd uintptr) { high = must1(unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 2048)) }))
			c.Close()
			hide(t)
			if err := drainNow(h); !errors.Is(err, context.Canceled) {
				t.Errorf("with a connection: %v", err)
			}
			unix.Close(high)
			if err := drainNow(h); err != nil {
				t.Errorf("without one: %v", err)
			}
		})
	}
}
