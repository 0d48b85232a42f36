package server_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/friend"
	"github.com/ringtail-net/ringtail/internal/base/logqueue"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/server"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var errRefused = errors.New("the service has refused the request")

// lines is the service of the tests. A request is a line with a verb, a space and an argument.
func lines(c *server.Conn, in []byte) (int, error) {
	line, _, isComplete := bytes.Cut(in, []byte("\n"))
	if !isComplete {
		return 0, nil
	}
	verb, arg, _ := bytes.Cut(line, []byte(" "))
	var err error
	switch string(verb) {
	case "echo":
		_, err = c.Write(append(append(c.AvailableBuffer(), arg...), '\n'))
	case "slow":
		c.Write([]byte("slow:"))
		c.Go(func(_ context.Context, w io.Writer) error {
			time.Sleep(time.Second)
			_, err := fmt.Fprintf(w, "%s\n", arg)
			return err
		})
	case "big":
		_, err = c.Write(pattern(number(arg)))
	case "stream":
		c.Go(func(_ context.Context, w io.Writer) error { _, err := w.Write(pattern(number(arg))); return err })
	case "hang":
		c.Go(func(ctx context.Context, _ io.Writer) error { <-ctx.Done(); return nil })
	case "block":
		time.Sleep(time.Duration(number(arg)) * time.Millisecond)
	case "port":
		fmt.Fprintln(c, c.LocalAddr().Port(), c.RemoteAddr().Addr(), c.TLS() != nil)
	case "panic":
		c.Write([]byte("half a response"))
		panic("in the handler")
	case "gopanic":
		c.Go(func(context.Context, io.Writer) error { panic("in Go") })
	case "refuse":
		c.Write([]byte("no\n"))
		err = errRefused
	case "quit":
		err = io.EOF
	}
	return len(line) + 1, err
}

func number(arg []byte) int {
	n, _ := strconv.Atoi(string(arg))
	return n
}

func pattern(size int) []byte {
	period := make([]byte, 251)
	for i := range period {
		period[i] = byte(i)
	}
	return bytes.Repeat(period, size/len(period)+1)[:size]
}

// A rig is a running server, and a host for its clients.
type rig struct {
	*testing.T
	host, client *ringtail.Host
	ip           netip.Addr
	addr         string
	tls          *tls.Config // of the clients, or nil

	log    lockedBuffer // of the server's host
	stop   func() error
	result chan error // from Serve, until stop has taken it
	closed chan error // from OnClose
	open   atomic.Int32

	mayLeak bool // the host or a loop ends while a request is being handled
}

type lockedBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// newRig opens the hosts.
func newRig(t *testing.T, cfg ringtail.Config) *rig {
	r := &rig{T: t, closed: make(chan error, 10_000), result: make(chan error, 1)}
	cfg.Logger = slog.New(slog.NewTextHandler(&r.log, nil))
	if cfg.HAL == "kernel:" {
		r.ip = netip.MustParseAddr("127.0.0.1")
		r.host = r.openHost(cfg, "127.0.0.1/8")
		r.client = r.host
		return r
	}
	cfg.HAL = "loopback:" + t.Name()
	r.ip = netip.MustParseAddr("10.0.0.1")
	r.host = r.openHost(cfg, "10.0.0.1/24")
	cfg.Seed, cfg.Cores, cfg.Logger = cfg.Seed+1000, 0, nil
	r.client = r.openHost(cfg, "10.0.0.2/24")
	return r
}

func (r *rig) openHost(cfg ringtail.Config, addr string) *ringtail.Host {
	cfg.Addrs = []netip.Prefix{netip.MustParsePrefix(addr)}
	cfg.Strict = true
	if strings.Contains(r.Name(), "/"+unseeded) { // Open seeds no host whose device is open already
		device, err := hal.Open(cfg.HAL)
		if err != nil {
			r.Fatal(err)
		}
		cfg.HAL, cfg.Device = "", device
	}
	host, err := ringtail.Open(cfg)
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() { host.Close() })
	return host
}

// start starts s on one port. version is the version of TLS, or 0.
func start(t *testing.T, s *server.Server, cfg ringtail.Config, version uint16) *rig {
	r := newRig(t, cfg)
	r.prepare(s)
	r.listen(s, version)
	r.serve(s)
	return r
}

// prepare makes s greet its clients, and report its closes.
func (r *rig) prepare(s *server.Server) {
	if s.Handler == nil {
		s.Handler = lines
	}
	s.OnOpen = func(c *server.Conn) error {
		r.open.Add(1)
		_, err := c.Write([]byte("hello\n"))
		return err
	}
	s.OnClose = func(_ *server.Conn, err error) {
		r.open.Add(-1)
		select {
		case r.closed <- err:
		default: // a crowd has more closes, and reads none
		}
	}
}

// listen opens a port, which the later dials use.
func (r *rig) listen(s *server.Server, version uint16) {
	addr := netip.AddrPortFrom(r.ip, 0)
	var err error
	if r.tls = nil; version == 0 {
		addr, err = s.Listen(r.host.LibOS(), addr)
	} else {
		var config *tls.Config
		config, r.tls = tlsConfigs(version)
		addr, err = s.ListenTLS(r.host.LibOS(), addr, config)
	}
	if err != nil {
		r.Fatal(err)
	}
	r.addr = addr.String()
}

// tlsConfigs returns the configurations of both sides. The server name "blocks" blocks a callback.
func tlsConfigs(version uint16) (ofServer, ofClient *tls.Config) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{DNSNames: []string{"test"}, NotAfter: time.Now().Add(24 * time.Hour)}
	der, _ := x509.CreateCertificate(rand.NewChaCha8([32]byte{}), template, template, key.Public(), key)
	leaf, _ := x509.ParseCertificate(der)
	ofClient = &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "test", MaxVersion: version}
	ofClient.RootCAs.AddCert(leaf)
	ofServer = &tls.Config{GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if hello.ServerName == "blocks" {
			<-hello.Context().Done()
		}
		return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
	}}
	return ofServer, ofClient
}

func (r *rig) serve(s *server.Server) {
	if strings.Contains(r.Name(), "/"+onlyQueues) {
		s.UseOnlyQueues()
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		r.result <- s.Serve(ctx)
		close(r.result)
	}()
	r.stop = sync.OnceValue(func() error {
		cancel()
		return <-r.result
	})
	r.Cleanup(func() {
		r.stop()
		if n := r.open.Load(); n != 0 {
			r.Errorf("OnClose is missing for %d connections", n)
		}
		logqueue.Of(friend.Of(r.host.Net()).Config().Logger).Wait()
		if log := r.log.String(); strings.Contains(log, "SGA") && !r.mayLeak {
			r.Errorf("the server has misused or leaked memory:\n%s", log)
		}
	})
}

func (r *rig) dialTCP() net.Conn {
	c, err := r.client.Net().Dial("tcp", r.addr)
	if err != nil {
		r.Fatal(err)
	}
	c.SetDeadline(time.Now().Add(time.Hour))
	r.Cleanup(func() { c.Close() })
	return c
}

// dial connects, reads the greeting, and sends a text.
func (r *rig) dial(text string) net.Conn {
	r.Helper()
	c := r.dialTCP()
	if r.tls != nil {
		c = tls.Client(c, r.tls)
	}
	r.expect(c, "hello\n")
	io.WriteString(c, text)
	return c
}

func closeWrite(c net.Conn) { c.(interface{ CloseWrite() error }).CloseWrite() }

func reset(c net.Conn) {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	c.(interface{ SetLinger(int) error }).SetLinger(0)
	c.Close()
}

func (r *rig) expect(c io.Reader, want string) {
	r.Helper()
	got := make([]byte, len(want))
	if n, err := io.ReadFull(c, got); err != nil || string(got) != want {
		r.Errorf("got %d bytes %.40q, %v; want %d bytes %.40q", n, got, err, len(want), want)
	}
}

// expectLast expects a text and then EOF, and closes the connection.
func (r *rig) expectLast(c net.Conn, want string) {
	r.Helper()
	r.expect(c, want)
	if rest, err := io.ReadAll(c); len(rest) > 0 || err != nil {
		r.Errorf("got %.40q, %v; want EOF", rest, err)
	}
	c.Close()
}

// expectReset reads until the connection is reset.
func (r *rig) expectReset(c net.Conn) {
	r.Helper()
	if n, err := io.Copy(io.Discard, c); !errors.Is(err, syscall.ECONNRESET) {
		r.Errorf("got %d bytes, %v; want a reset", n, err)
	}
}

// expectClose waits for the next call of OnClose.
func (r *rig) expectClose(want error) {
	r.Helper()
	select {
	case err := <-r.closed:
		if !errors.Is(err, want) {
			r.Errorf("OnClose got %v, want %v", err, want)
		}
	case <-time.After(time.Minute):
		r.Fatalf("no connection was closed, want %v", want)
	}
}

func (r *rig) expectCloses(want int) {
	r.Helper()
	if got := len(r.closed); got != want {
		r.Fatalf("%d connections are closed, want %d", got, want)
	}
}

func (r *rig) expectLog(text string, count int) {
	r.Helper()
	synctest.Wait() // a client sees its close before the server logs it
	if log := r.log.String(); strings.Count(log, text) != count {
		r.Errorf("want %q %d times in the log:\n%s", text, count, log)
	}
}

// These names of subtests change the rig.
const (
	unseeded   = "unseeded" // openHost opens hosts without a seed
	onlyQueues = "queues"   // the server makes no direct calls, as on kernel: and in sim
)

// inVirtualTime runs a test three times: on hosts with a seed, as in the tests of users; on hosts
// without one, which defer work and reuse sockets as in production; and on the queue API alone.
func inVirtualTime(t *testing.T, test func(t *testing.T)) {
	names := []string{unseeded, onlyQueues, "seeded"}
	if testenv.Race {
		names = names[:2] // each run takes ten times as long
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
	}
}

// forEachVersion runs a test in virtual time, without TLS and with both of its versions.
func forEachVersion(t *testing.T, test func(t *testing.T, version uint16)) {
	for _, version := range []uint16{0, tls.VersionTLS12, tls.VersionTLS13} {
		name := "plain"
		if version != 0 {
			name = tls.VersionName(version)
		}
		t.Run(name, func(t *testing.T) { inVirtualTime(t, func(t *testing.T) { test(t, version) }) })
	}
}
