package main

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail/debug"
	"github.com/ringtail-net/ringtail/server"
	"github.com/ringtail-net/ringtail/stack"
)

// reasons are those of this release. A later release may add others.
var reasons = strings.Fields("client service stop network panic idle too_large stalled no_memory")

func showCounters() {
	fmt.Println("counters")
	fmt.Println("  before the first server:", serverHost.Counters().Server)
	closeByRequests()
	closeByIdleTimeout()
	shakeHands()

	var stats *stack.ServerStats = serverHost.Stats().Server
	for _, reason := range reasons {
		fmt.Println("  Closes:", reason, stats.Closes[reason])
	}
	fmt.Println("  Handshakes:", stats.Handshakes)
	fmt.Println("  FailedHandshakes:", stats.FailedHandshakes)

	page := httptest.NewRecorder()
	debug.Metrics(serverHost).ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	printLines(page.Body.String(), "# TYPE ringtail_server_closes_total ")
	for _, reason := range reasons {
		printLines(page.Body.String(), fmt.Sprintf("ringtail_server_closes_total{reason=%q} ", reason))
	}
	for _, name := range []string{"ringtail_server_handshakes_total ", "ringtail_server_failed_handshakes_total "} {
		printLines(page.Body.String(), "# TYPE "+name)
		printLines(page.Body.String(), name)
	}
}

func printLines(text, prefix string) {
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, prefix) {
			fmt.Print("  ", line)
		}
	}
}

// obey does what a line asks for.
func obey(c *server.Conn, in []byte) (int, error) {
	line, _, isComplete := bytes.Cut(in, []byte("\n"))
	if !isComplete {
		return 0, nil
	}
	var err error
	switch string(line) {
	case "quit":
		err = io.EOF
	case "abort":
		c.Abort(nil)
	case "panic":
		panic("on request")
	case "huge":
		_, err = c.Write(make([]byte, 32<<20))
	}
	return len(line) + 1, err
}

// closeByRequests ends connections for every reason but idle and stalled. The reason stalled stays
// at zero, because it depends on real time and on how the server shares its memory.
func closeByRequests() {
	v := start(&server.Server{Handler: obey, MaxRequestBytes: 100, MaxBufferedBytes: 8 << 20})
	defer v.stop()
	for _, request := range []string{"quit\n", "abort\n", "panic\n", "huge\n", strings.Repeat("x", 101)} {
		c, _ := v.connect()
		c.send(request)
		c.awaitEnd()
		<-v.closed
	}

	c, _ := v.connect()
	c.Close()
	<-v.closed

	c, _ = v.connect()
	check(c.Conn.(interface{ SetLinger(int) error }).SetLinger(0))
	c.Close()
	<-v.closed

	c, _ = v.connect()
	v.cancel()
	c.awaitEnd()
}

func closeByIdleTimeout() {
	v := start(&server.Server{Handler: echo, IdleTimeout: 100 * time.Millisecond})
	defer v.stop()
	// On a busy machine, the server may close the connection before the dial returns.
	if conn, err := clientHost.Net().Dial("tcp", v.addr.String()); err == nil {
		defer conn.Close()
	}
	<-v.closed
}

// shakeHands fails one TLS handshake, and completes two. Their clients then close.
func shakeHands() {
	const name = "server.example"
	public, private, err := ed25519.GenerateKey(rand.Reader)
	check(err)
	template := &x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().Add(time.Hour)}
	der := must(x509.CreateCertificate(rand.Reader, template, template, public, private))
	certificate := tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}
	roots := x509.NewCertPool()
	roots.AddCert(must(x509.ParseCertificate(der)))

	s := &server.Server{Handler: echo}
	v := newService(s)
	config := &tls.Config{Certificates: []tls.Certificate{certificate}}
	v.addr = must(s.ListenTLS(serverHost.LibOS(), anyPort, config))
	v.serve(s)
	defer v.stop()

	c := dial(v.addr)
	c.send("This is not TLS.\n")
	c.awaitEnd()

	for range 2 {
		conn := tls.Client(dial(v.addr).Conn, &tls.Config{RootCAs: roots, ServerName: name})
		check(conn.Handshake())
		check(conn.CloseWrite())
		must(io.ReadAll(conn))
		conn.Close()
		<-v.closed
	}
}
