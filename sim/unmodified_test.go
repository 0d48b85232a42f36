package sim

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"io"
	"log"
	"math/big"
	"net/http"
	"net/rpc"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// certificate makes a certificate for a name. It is valid for an hour of the world's time.
func certificate(name string) (tls.Certificate, *x509.CertPool) {
	key := must1(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{
		SerialNumber: must1(rand.Int(rand.Reader, big.NewInt(1<<62))),
		Subject:      pkix.Name{CommonName: name},
		DNSNames:     []string{name},
		NotBefore:    time.Now(),
		NotAfter:     time.Now().Add(time.Hour),
		IsCA:         true, BasicConstraintsValid: true,
	}
	der := must1(x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key))
	pool := x509.NewCertPool()
	pool.AddCert(must1(x509.ParseCertificate(der)))
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, pool
}

// https is crypto/tls under net/http, with a certificate that expires. Keys, hellos and signatures
// come from crypto/rand. It is HTTP/1.1: see TestHTTP2.
func https(w *World) {
	pool := secureWeb(w, w.Host("server"))
	w.At(2*time.Hour, func() {
		_, err := secure(w.topology.hosts[1], pool).Get("https://server/")
		w.Logf("two hours later: %v", err)
		if invalid := (x509.CertificateInvalidError{}); !errors.As(err, &invalid) || invalid.Reason != x509.Expired {
			w.T.Errorf("with a certificate that has expired: %v", err)
		}
	})
	var all sync.WaitGroup
	for i := range 3 {
		h := w.NewHost(fmt.Sprintf("client%d", i), HostConfig{Ports: []Port{{Link: badLink}}})
		all.Go(func() {
			c := secure(h, pool)
			for n := range 3 {
				ask(w, c, fmt.Sprintf("https://server/%d/%d", i, n), 5000*n)
				if n == 1 {
					c.CloseIdleConnections() // the next one resumes the session
				}
			}
		})
	}
	all.Wait()
	time.Sleep(3 * time.Hour)
}

// secureWeb starts a web server on a host, and returns the certificates that clients have to trust.
func secureWeb(w *World, h *Host) *x509.CertPool {
	cert, pool := certificate(h.Name())
	ln := must1(h.Net().Listen("tcp", ":443"))
	s := &http.Server{Handler: http.HandlerFunc(answer), ReadTimeout: time.Minute}
	s.ErrorLog = log.New(io.Discard, "", 0) // it would log that a client refused the certificate
	s.TLSConfig = &tls.Config{Certificates: []tls.Certificate{cert}}
	go s.ServeTLS(ln, "", "")
	return pool
}

func secure(h *Host, roots *x509.CertPool) *http.Client {
	c := client(h)
	c.Transport.(*http.Transport).TLSClientConfig = &tls.Config{RootCAs: roots, ClientSessionCache: tls.NewLRUClientSessionCache(4)}
	return c
}

func http2(h *Host, roots *x509.CertPool) *http.Client {
	c := secure(h, roots)
	c.Transport.(*http.Transport).ForceAttemptHTTP2 = true
	return c
}

// HTTP/2 works. Its identity is not tested, because it is not always the same: the server has
// several goroutines for a connection, and the scheduler decides which frames share a record. Of
// 1,219 runs on a busy machine one was different.
func TestHTTP2(t *testing.T) {
	run(t, 1, func(w *World) {
		pool := secureWeb(w, w.Host("server"))
		c := http2(w.NewHost("client", HostConfig{Ports: []Port{{Link: badLink}}}), pool)
		ask(w, c, "https://server/", 5000)
		resp, err := c.Get("https://server/again")
		if err != nil {
			w.T.Fatal(err)
		}
		defer resp.Body.Close()
		if body := must1(io.ReadAll(resp.Body)); resp.ProtoMajor != 2 || string(body) != "GET /again 0" {
			w.T.Errorf("%s: %q", resp.Proto, body)
		}
		c.CloseIdleConnections()
	})
}

// A Store is a service of net/rpc.
type Store struct {
	mu   sync.Mutex
	kept map[string]int
}

// An Item is a value in a Store.
type Item struct {
	Name  string
	Value int
}

func (s *Store) Put(i Item, was *int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	*was = s.kept[i.Name]
	s.kept[i.Name] = i.Value
	return nil
}

// Wait answers later.
func (s *Store) Wait(d time.Duration, _ *int) error {
	time.Sleep(d)
	return nil
}

// remoteCalls is net/rpc with several calls at a time on a connection, which end in another order
// than they began.
func remoteCalls(w *World) {
	server := w.Host("server")
	ln := must1(server.Net().Listen("tcp", ":1234"))
	s := rpc.NewServer()
	must(s.Register(&Store{kept: map[string]int{}}))
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return // s.Accept would log it
			}
			go s.ServeConn(c)
		}
	}()
	var all sync.WaitGroup
	for i := range 4 {
		h := w.NewHost(fmt.Sprintf("client%d", i), HostConfig{Ports: []Port{{Link: badLink}}})
		all.Go(func() {
			qd, err := dial(h, "server:1234")
			if err != nil {
				w.T.Error(err)
				return
			}
			c := rpc.NewClient(qd)
			late := c.Go("Store.Wait", time.Duration(i+1)*50*time.Millisecond, new(int), nil)
			for n := range 10 {
				was := 0
				if err := c.Call("Store.Put", Item{fmt.Sprint(i), n + 1}, &was); err != nil || was != n {
					w.T.Errorf("%d, %d: %d, %v", i, n, was, err)
				}
			}
			<-late.Done
			w.Logf("%d: %v, %v", i, late.Error, c.Close())
		})
	}
	all.Wait()
}

// If goroutines draw from crypto/rand before any call on the network, their order decides about the
// result: see the comment of package sim.
func TestCryptoRandInOrder(t *testing.T) {
	draw := func(order []int) string {
		return run(t, 1, func(w *World) {
			for _, i := range order { // in an order that a scheduler could choose
				done := make(chan struct{})
				go func() {
					w.Logf("%d drew %s", i, rand.Text())
					close(done)
				}()
				<-done
			}
		}).Identity()
	}
	if draw([]int{1, 2}) == draw([]int{2, 1}) {
		t.Error("crypto/rand gives everyone the same")
	}
	if one, again := draw([]int{1, 2}), draw([]int{1, 2}); one != again {
		t.Error("crypto/rand does not come from the seed")
	}
}

// In a handshake goroutines draw from crypto/rand one after the other. So clients that begin at the
// same moment get the same bytes in every run.
func TestHandshakesAtOneMoment(t *testing.T) {
	program := func(w *World) {
		cert, pool := certificate("server")
		ln := tls.NewListener(must1(w.Host("server").Net().Listen("tcp", ":443")), &tls.Config{Certificates: []tls.Certificate{cert}})
		go func() {
			for {
				c, err := ln.Accept()
				if err != nil {
					return
				}
				go func() {
					c.Write([]byte("hello"))
					c.Close()
				}()
			}
		}()
		var all sync.WaitGroup
		for i := range 8 {
			h := w.Host(fmt.Sprint("client", i))
			all.Go(func() {
				c := tls.Client(must1(h.Net().DialContext(context.Background(), "tcp", "server:443")), &tls.Config{RootCAs: pool, ServerName: "server"})
				if err := c.Handshake(); err != nil {
					w.T.Error(err)
				}
				c.Close()
			})
		}
		all.Wait()
	}
	want := run(t, 1, program)
	for range testenv.Size(1, 5, 5) {
		if got := run(t, 1, program); got.Identity() != want.Identity() {
			t.Fatal(difference(want, got, 2))
		}
	}
}
