package ringtailtest_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/ringtail-net/ringtail/httpclient"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/ringtailtest"
	"github.com/ringtail-net/ringtail/server"
)

// The programs use the default timeouts of package httpclient, and never retry.
func TestCorrectProgramsPass(t *testing.T) {
	testenv.Slow(t, "a sweep over seeds")
	for name, program := range map[string]func(*testing.T, *ringtailtest.Network){
		"keep-alives":    website{hasKeepAlives: true}.test,
		"no keep-alives": website{}.test,
		"HTTP2":          website{hasKeepAlives: true, isHTTP2: true}.test,
		"server":         testServer,
		"resolver":       testResolver,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if !testenv.Long() {
				ringtailtest.Run(t, program)
				return
			}
			for _, link := range ringtailtest.UsualLinks {
				link.Seeds = 1000
				t.Run(link.Name, func(t *testing.T) { link.Run(t, program) })
			}
		})
	}
}

// fromTwoGoroutines lets each goroutine send a short message, and one of several packets.
func fromTwoGoroutines(t *testing.T, echo func(message string) (string, error)) {
	var all sync.WaitGroup
	for _, letter := range []string{"a", "b"} {
		all.Go(func() {
			for _, size := range []int{10, 4000} {
				message := strings.Repeat(letter, size) + "\n"
				if got, err := echo(message); got != message || err != nil {
					t.Errorf("the echo of %d bytes is %.20q, %v", len(message), got, err)
				}
			}
		})
	}
	all.Wait()
}

type website struct{ hasKeepAlives, isHTTP2 bool }

func (w website) test(t *testing.T, network *ringtailtest.Network) {
	ln, err := network.Host("example.com").Net().Listen("tcp", ":8080") // the name in httptest's certificate
	check(t, err)
	site := &httptest.Server{Listener: ln, EnableHTTP2: w.isHTTP2, Config: &http.Server{
		ErrorLog: log.New(t.Output(), "", 0), // Close may interrupt the handshake of a spare connection
		Handler: http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
			if (r.ProtoMajor == 2) != w.isHTTP2 {
				t.Error("the protocol is", r.Proto)
			}
			body, _ := io.ReadAll(r.Body)
			out.Write(body)
		}),
	}}
	defer site.Close()
	web, url := httpclient.New(network.Host("client").Net()), "http://example.com:8080/"
	transport := web.Transport.(*http.Transport)
	transport.DisableKeepAlives = !w.hasKeepAlives
	if w.isHTTP2 {
		site.StartTLS()
		url = "https://example.com:8080/"
		transport.TLSClientConfig = &tls.Config{RootCAs: site.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs}
	} else {
		site.Start()
	}
	fromTwoGoroutines(t, func(message string) (string, error) {
		response, err := web.Post(url, "text/plain", strings.NewReader(message))
		if err != nil {
			return "", err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		return string(body), err
	})
}

// echoLine sends one line on a new connection, and returns the response.
func echoLine(dial func(network, addr string) (net.Conn, error), addr, line string) (string, error) {
	c, err := dial("tcp", addr)
	if err != nil {
		return "", err
	}
	defer c.Close()
	io.WriteString(c, line)
	return bufio.NewReader(c).ReadString('\n')
}

func testServer(t *testing.T, network *ringtailtest.Network) {
	s := &server.Server{Handler: func(c *server.Conn, in []byte) (int, error) {
		return c.Write(in[:bytes.IndexByte(in, '\n')+1])
	}}
	_, err := s.Listen(network.Host("server").LibOS(), netip.MustParseAddrPort("[::]:7"))
	check(t, err)
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- s.Serve(ctx) }()
	client := network.Host("client").Net()
	fromTwoGoroutines(t, func(line string) (string, error) { return echoLine(client.Dial, "server:7", line) })
	stop()
	check(t, <-served)
}

func testResolver(t *testing.T, network *ringtailtest.Network) {
	serveEcho(t, network.Host("db.example.com"))
	client := network.Host("client").Net()
	fromTwoGoroutines(t, func(line string) (string, error) {
		addrs, err := client.Resolver().LookupIPAddr(t.Context(), "db.example.com.")
		if err != nil {
			return "", err
		}
		return echoLine(client.Dial, fmt.Sprint(addrs[0].IP, ":7"), line)
	})
}
