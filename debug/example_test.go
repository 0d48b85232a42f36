package debug_test

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/debug"
)

func Example() {
	host, err := ringtail.Open(ringtail.Config{Name: "shop"})
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()
	if _, err := host.Net().Listen("tcp", "127.0.0.1:80"); err != nil {
		log.Fatal(err)
	}
	w := httptest.NewRecorder()
	debug.Handler(host).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
	_, table, _ := strings.Cut(w.Body.String(), "\n\n") // after the version
	fmt.Print(table)
	// Output:
	// NET  STATE   RECV-Q  SEND-Q  LOCAL         PEER  RTT  CWND  RETRANS  DROPPED
	// tcp  LISTEN  0       0       127.0.0.1:80  *:*   -    -     -        -
}

func ExampleServe() {
	host, err := ringtail.Open(ringtail.Config{Name: "shop"})
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()
	dir, err := os.MkdirTemp("", "")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "shop.sock")
	stop, err := debug.Serve(host, path)
	if err != nil {
		log.Fatal(err)
	}
	defer stop()

	c, err := net.Dial("unix", path)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	io.WriteString(c, "GET / HTTP/1.0\r\n\r\n")
	answer, err := io.ReadAll(c)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(strings.Contains(string(answer), "host shop"))
	// Output: true
}

func ExampleMetrics() {
	host, err := ringtail.Open(ringtail.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()
	mux := http.NewServeMux()
	mux.Handle("/metrics", debug.Metrics(host))

	w := httptest.NewRecorder()
	mux.ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	for line := range strings.Lines(w.Body.String()) {
		if strings.HasPrefix(line, "ringtail_sockets") {
			fmt.Print(line)
		}
	}
	// Output: ringtail_sockets 0
}
