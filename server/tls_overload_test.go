package server_test

import (
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/netip"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/server"
)

// partOfHello is a whole record, which begins a ClientHello of 60,000 bytes.
const partOfHello = "\x16\x03\x01\x00\x04\x01\x00\xea\x60"

// signingTime is just below the time after which a handshake loses its CPU.
const signingTime = 19 * time.Millisecond

// A slowKey takes virtual time for each signature.
type slowKey struct {
	crypto.Signer
	begun atomic.Int32
}

func (k *slowKey) Sign(r io.Reader, digest []byte, o crypto.SignerOpts) ([]byte, error) {
	k.begun.Add(1)
	time.Sleep(signingTime)
	return k.Signer.Sign(r, digest, o)
}

// A signingRig is a TLS server with a slowKey.
type signingRig struct {
	*rig
	key    *slowKey
	config *tls.Config
}

// startSigning starts a server that sees so many CPUs. change may be nil.
func startSigning(t *testing.T, cpus int, change func(*tls.Config)) signingRig {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(cpus))
	r := signingRig{rig: newRig(t, ringtail.Config{Faults: "delay=5ms"})}
	r.config, r.tls = tlsConfigs(tls.VersionTLS13)
	r.tls.CurvePreferences = []tls.CurveID{tls.X25519}
	certificate, _ := r.config.GetCertificate(new(tls.ClientHelloInfo))
	r.key = &slowKey{Signer: certificate.PrivateKey.(crypto.Signer)}
	certificate.PrivateKey = r.key
	r.config = &tls.Config{Certificates: []tls.Certificate{*certificate}}
	if change != nil {
		change(r.config)
	}
	s := new(server.Server)
	r.prepare(s)
	addr, err := s.ListenTLS(r.host.LibOS(), netip.AddrPortFrom(r.ip, 0), r.config)
	if err != nil {
		t.Fatal(err)
	}
	r.addr = addr.String()
	r.serve(s)
	return r
}

// try reports whether a client gets its greeting in time.
func (r signingRig) try(patience time.Duration) bool {
	raw, err := r.client.Net().Dial("tcp", r.addr)
	if err != nil {
		return false
	}
	defer raw.Close()
	raw.SetDeadline(time.Now().Add(patience))
	_, err = tls.Client(raw, r.tls).Read(make([]byte, 10))
	return err == nil
}

// tryAll starts clients at an interval, and returns how many were served.
func (r signingRig) tryAll(count int, interval, patience time.Duration) int {
	var served atomic.Int32
	var clients sync.WaitGroup
	for range count {
		clients.Go(func() {
			if r.try(patience) {
				served.Add(1)
			}
		})
		time.Sleep(interval)
	}
	clients.Wait()
	return int(served.Load())
}

func TestTooManyHandshakes(t *testing.T) {
	for _, load := range []int{2, 10} {
		for _, retries := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				r := startSigning(t, 2, nil)
				if retries {
					r.config.CurvePreferences = []tls.CurveID{tls.CurveP256}
					r.tls.CurvePreferences = []tls.CurveID{tls.X25519, tls.CurveP256}
				}
				capacity := testenv.Size(60, 60, 1000)
				served := r.tryAll(load*capacity, signingTime/time.Duration(load), 250*time.Millisecond)
				if served < capacity*4/5 {
					t.Errorf("load %d, HelloRetryRequest %v: %d clients were served, and the CPU can sign for %d", load, retries, served, capacity)
				}
			})
		}
	}
}

// Without overload, a few clients that keep the CPU busy take turns.
func TestHandshakesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startSigning(t, 2, nil)
		var clients sync.WaitGroup
		for range 10 {
			clients.Go(func() {
				for range 10 {
					if !r.try(20 * signingTime) {
						t.Error("a client has waited for more than two rounds")
					}
				}
			})
		}
		clients.Wait()
	})
}

func TestNoSignatureForAClientThatHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startSigning(t, 2, nil)
		r.tryAll(20, 0, time.Millisecond)
		time.Sleep(time.Second)
		if n := r.key.begun.Load(); n != 1 {
			t.Errorf("%d signatures were begun", n)
		}
		if stats := r.host.Counters().Server; stats.FailedHandshakes != 20 || stats.Handshakes != 0 {
			t.Errorf("the counters are %+v", stats)
		}
	})
}

func TestHandshakesLeaveACPUToTheLoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startSigning(t, 4, nil)
		r.tryAll(10, 0, time.Millisecond)
		time.Sleep(time.Second)
		if n := r.key.begun.Load(); n != 3 {
			t.Errorf("%d handshakes run on 4 CPUs", n)
		}
	})
}

// A callback that kept its CPU would double the time of each handshake.
func TestWaitingCallbacksNeedNoCPU(t *testing.T) {
	wait := func() error {
		time.Sleep(signingTime)
		return nil
	}
	getCertificate := func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return nil, wait() }
	for name, change := range map[string]func(*tls.Config){
		"GetCertificate": func(c *tls.Config) { c.GetCertificate = getCertificate },
		"GetConfigForClient": func(c *tls.Config) {
			other := &tls.Config{Certificates: c.Certificates, GetCertificate: getCertificate}
			c.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return other, wait() }
		},
		"VerifyConnection": func(c *tls.Config) { c.VerifyConnection = func(tls.ConnectionState) error { return wait() } },
		"VerifyPeerCertificate": func(c *tls.Config) {
			c.ClientAuth = tls.RequestClientCert
			c.VerifyPeerCertificate = func([][]byte, [][]*x509.Certificate) error { return wait() }
		},
		"WrapSession": func(c *tls.Config) {
			c.WrapSession = func(tls.ConnectionState, *tls.SessionState) ([]byte, error) { return []byte("a"), wait() }
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := startSigning(t, 2, change)
			r.tls.ClientSessionCache = tls.NewLRUClientSessionCache(1)
			if served := r.tryAll(20, 0, 28*signingTime); served != 20 {
				t.Errorf("%s: %d of 20 clients were served", name, served)
			}
		})
	}
}

// A callback may refuse a client. GetConfigForClient keeps the port's configuration by returning nil.
func TestResultsOfCallbacks(t *testing.T) {
	for _, result := range []error{nil, errRefused} {
		for name, change := range map[string]func(*tls.Config){
			"GetCertificate": func(c *tls.Config) {
				c.GetCertificate = func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return nil, result }
			},
			"GetConfigForClient with nil": func(c *tls.Config) {
				c.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return nil, result }
			},
			"GetConfigForClient alone": func(c *tls.Config) {
				other := &tls.Config{Certificates: c.Certificates}
				c.Certificates = nil
				c.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return other, result }
			},
			"VerifyConnection": func(c *tls.Config) {
				c.VerifyConnection = func(tls.ConnectionState) error { return result }
			},
			"VerifyPeerCertificate": func(c *tls.Config) {
				c.ClientAuth = tls.RequestClientCert
				c.VerifyPeerCertificate = func([][]byte, [][]*x509.Certificate) error { return result }
			},
		} {
			synctest.Test(t, func(t *testing.T) {
				if isServed := startSigning(t, 2, change).try(time.Second); isServed != (result == nil) {
					t.Errorf("%s returns the error %v, and the client is served: %v", name, result, isServed)
				}
			})
		}
	}
}

func TestSessionTickets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startSigning(t, 2, nil)
		r.tls.ClientSessionCache = tls.NewLRUClientSessionCache(1)
		for key := range byte(3) { // the first round has the automatic keys
			for _, want := range []bool{false, true} {
				if got := r.dial("").(*tls.Conn).ConnectionState().DidResume; got != want {
					t.Errorf("key %d: DidResume is %v", key, got)
				}
			}
			r.config.SetSessionTicketKeys([][32]byte{{key}})
		}
		if n := r.host.Counters().Server.Handshakes; n != 6 {
			t.Errorf("%d handshakes were counted", n)
		}
	})
}

func TestStalledHandshakeGivesUpItsPlace(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r, s := newRig(t, ringtail.Config{}), new(server.Server)
		r.prepare(s)
		r.listen(s, tls.VersionTLS13)
		s.LimitHandshakes(2)
		r.serve(s)
		begin := time.Now()
		r.stall(10, "\x16\x03\x01") // these need no place
		oldest := r.stall(1, partOfHello)[0]
		time.Sleep(1500 * time.Millisecond)
		r.stall(1, partOfHello)
		r.expect(r.dial("echo a\n"), "a\n")
		r.expectLast(oldest, "")
		if got := time.Since(begin).Round(time.Second); got != 4*time.Second {
			t.Errorf("the client was served after %v", got)
		}
		r.expectLog("handshake has stalled", 1)
	})
}

// A handshake that has waited for a place still gets its ten seconds. The timer that has begun with its
// connection ends during the wait for the older client, and after the wait for the younger one.
func TestWaitForAPlaceIsNoPartOfTheTimeout(t *testing.T) {
	for _, isOlder := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			r, s := newRig(t, ringtail.Config{}), new(server.Server)
			r.prepare(s)
			r.listen(s, tls.VersionTLS13)
			s.LimitHandshakes(1)
			r.serve(s)
			waiter := r.dialTCP()
			time.Sleep(time.Second)
			begin := time.Now()
			go tls.Client(r.dialTCP(), &tls.Config{ServerName: "blocks"}).Handshake() // holds the place for 10 s
			time.Sleep(time.Second)
			if !isOlder {
				waiter = r.dialTCP()
			}
			io.WriteString(waiter, partOfHello)
			r.expectLast(waiter, "")
			if got := time.Since(begin).Round(time.Second); got != 20*time.Second {
				t.Errorf("older: %v; the handshake has ended after %v", isOlder, got)
			}
		})
	}
}

func TestLongHandshakesHaveABound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, &server.Server{}, ringtail.Config{}, tls.VersionTLS13)
		long := partOfHello + strings.Repeat("\x16\x03\x01\x40\x00"+strings.Repeat("x", 16<<10), 3)
		isOpen := func(c net.Conn) bool {
			info, _ := r.client.Net().TCPInfo(c)
			return info.State == "ESTABLISHED"
		}
		r.stall(8<<20/(len(long)-8<<10), long)
		time.Sleep(time.Second)
		r.expectLog("handshake has failed", 0)
		early := r.stall(1, long)[0]
		r.expect(r.dial("echo a\n"), "a\n")
		time.Sleep(4 * time.Second)
		late := r.stall(1, long)[0]
		time.Sleep(time.Second)
		if failed := r.host.Counters().Server.FailedHandshakes; isOpen(early) || !isOpen(late) || failed != 2 {
			t.Errorf("open before the others had stalled: %v; afterwards: %v; %d have failed", isOpen(early), isOpen(late), failed)
		}
	})
}
