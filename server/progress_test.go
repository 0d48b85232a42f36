package server_test

import (
	"crypto/tls"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/server"
)

// onBothTCPs runs a test in virtual time on Ringtail's TCP and on gVisor's.
func onBothTCPs(t *testing.T, test func(t *testing.T, cfg ringtail.Config)) {
	for _, cfg := range []ringtail.Config{{TCP: "ringtail"}, {TCP: "gvisor"}} {
		t.Run(cfg.TCP, func(t *testing.T) { inVirtualTime(t, func(t *testing.T) { test(t, cfg) }) })
	}
}

// The download outlasts IdleTimeout both during a push and in TCP's own buffer.
func TestSteadyDownloadIsNotIdle(t *testing.T) {
	onBothTCPs(t, func(t *testing.T, cfg ringtail.Config) {
		cfg.Faults = "delay=20ms,rate=64kbit"
		cfg.ReadBuffer = 16 << 10 // ARP would time out behind a longer queue
		r := start(t, &server.Server{IdleTimeout: 10 * time.Second}, cfg, 0)
		c := r.dial("")
		for range 2 {
			io.WriteString(c, "big 600000\n")
			r.expect(c, string(pattern(600_000)))
		}
		begin := time.Now()
		r.expectClose(os.ErrDeadlineExceeded)
		if got := time.Since(begin); got < 10*time.Second || got > 12500*time.Millisecond {
			t.Errorf("the connection was closed after %v", got)
		}
	})
}

// failingTCPInfo is a transport whose queries for the option fail once err is set.
type failingTCPInfo struct {
	api.Transport
	err atomic.Value
}

func (t *failingTCPInfo) Submit(op *api.Op) {
	err, _ := t.err.Load().(error)
	if _, ok := op.Opt.(api.TCPInfo); ok && err != nil {
		op.Err = err
		op.Complete()
		return
	}
	t.Transport.Submit(op)
}

func startWithFailingTCPInfo(t *testing.T, s *server.Server, cfg ringtail.Config) (*rig, *failingTCPInfo) {
	r := newRig(t, cfg)
	transport := &failingTCPInfo{Transport: r.host.Transport()}
	lib := api.New(transport, api.Config{})
	t.Cleanup(func() { lib.Exit() })
	r.prepare(s)
	addr, err := s.Listen(lib, netip.AddrPortFrom(r.ip, 0))
	if err != nil {
		t.Fatal(err)
	}
	r.addr = addr.String()
	r.serve(s)
	return r, transport
}

// A query that fails, as on a closed host, does not prove that the last response has arrived.
func TestFailedQueryAcknowledgesNothing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r, transport := startWithFailingTCPInfo(t, &server.Server{}, tailConfig)
		c := r.dialSlow("big 200000\nquit\n")
		time.Sleep(2500 * time.Millisecond) // a sweep finds that the response is still on its way
		transport.err.Store(net.ErrClosed)
		reset(c)
		r.expectClose(syscall.ECONNRESET)
	})
}

// Without TCPInfo, as on rdma: and on kernel: outside Linux, each piece of the response that the
// transport takes counts as progress.
func TestSteadyDownloadIsNotIdleWithoutTCPInfo(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s := &server.Server{IdleTimeout: 10 * time.Second}
		r, transport := startWithFailingTCPInfo(t, s, ringtail.Config{ReadBuffer: 16 << 10, WriteBuffer: 16 << 10})
		transport.err.Store(syscall.ENOPROTOOPT)

		c, want := r.dial("big 1000000\n"), string(pattern(1_000_000))
		const step = 25_000
		for at := 0; at < len(want) && !t.Failed(); at += step {
			time.Sleep(time.Second)
			r.expect(c, want[at:at+step])
		}
	})
}

// The download overflows the link's queue, and only SACKs arrive until the retransmission has
// passed that queue. The client must not ask by ARP meanwhile, because the reply would wait too.
func TestLongRecoveryIsNotIdle(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := start(t, &server.Server{IdleTimeout: 10 * time.Second}, ringtail.Config{Faults: "delay=20ms,rate=64kbit", Seed: 1}, 0)
		if err := r.client.SetFaults("delay=1ms"); err != nil {
			t.Fatal(err)
		}
		c := r.dial("")
		for range 2 {
			io.WriteString(c, "big 600000\n")
			r.expect(c, string(pattern(600_000)))
		}
	})
}

func TestIdleTimeoutSendsCloseNotify(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := start(t, &server.Server{}, ringtail.Config{}, tls.VersionTLS12)
		r.expectAlert(r.dial(""))
		r.expectClose(os.ErrDeadlineExceeded)
	})
}

func TestVanishedClientsAreClosed(t *testing.T) {
	onBothTCPs(t, func(t *testing.T, cfg ringtail.Config) {
		cfg.Faults = "delay=1ms"
		r := start(t, &server.Server{IdleTimeout: -1}, cfg, 0)
		r.dial("")
		r.dial("hang\n")
		r.dial("hang\necho pipelined\n")
		closeWrite(r.dial("hang\n"))
		time.Sleep(10 * time.Minute)
		r.expectCloses(0)
		if err := r.client.SetFaults("drop=100%"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(170 * time.Second)
		r.expectCloses(4)
	})
}

// The reset arrives while no pop is pending, so the next pop has to report it.
func TestResetDuringTheHandler(t *testing.T) {
	onBothTCPs(t, func(t *testing.T, cfg ringtail.Config) {
		r := start(t, &server.Server{}, cfg, 0)
		c := r.dial("block 500\n")
		time.Sleep(100 * time.Millisecond)
		reset(c)
		r.expectClose(syscall.ECONNRESET)
	})
}

func TestResetBehindAPipelinedRequest(t *testing.T) {
	test := func(t *testing.T, cfg ringtail.Config) {
		r := start(t, &server.Server{}, cfg, 0)
		c := r.dial("echo a\nhang\necho pipelined\n")
		r.expect(c, "a\n")
		reset(c)
		r.expectClose(syscall.ECONNRESET)
	}
	onBothTCPs(t, test)
	if runtime.GOOS == "linux" {
		test(t, ringtail.Config{HAL: "kernel:"})
	}
}
