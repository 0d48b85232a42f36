// Command program reads the gauge of waiting requests of package server, as programs did at commit
// bec2c041. It is never edited, and prints output.txt.
//
// No request waits here, because a later release may share the server's memory in another way.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http/httptest"
	"net/netip"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/debug"
	"github.com/ringtail-net/ringtail/server"
)

func main() {
	time.AfterFunc(2*time.Minute, func() { panic("the program hangs") })
	host := openHost("10.0.0.1/24")
	defer host.Close()
	client := openHost("10.0.0.2/24")
	defer client.Close()

	s := &server.Server{Handler: func(c *server.Conn, in []byte) (int, error) { return c.Write(in) }}
	addr := must(s.Listen(host.LibOS(), netip.MustParseAddrPort("10.0.0.1:7")))
	go s.Serve(context.Background())

	conn := must(client.Net().Dial("tcp", addr.String()))
	defer conn.Close()
	must(io.WriteString(conn, "hello"))
	must(io.ReadFull(conn, make([]byte, 5)))

	var waiting int = host.Stats().Server.Waiting
	fmt.Println("Stats:", waiting)
	fmt.Println("Counters:", host.Counters().Server.Waiting)

	var fields map[string]json.RawMessage
	check(json.Unmarshal(must(json.Marshal(host.Stats().Server)), &fields))
	fmt.Printf("JSON: %s\n", fields["waiting"])

	page := httptest.NewRecorder()
	debug.Metrics(host).ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
	for line := range strings.Lines(page.Body.String()) {
		if strings.HasPrefix(strings.TrimPrefix(line, "# TYPE "), "ringtail_server_waiting ") {
			fmt.Print(line)
		}
	}
}

func openHost(addr string) *ringtail.Host {
	host := must(ringtail.Open(ringtail.Config{
		HAL:   "loopback:program",
		Addrs: []netip.Prefix{netip.MustParsePrefix(addr)},
	}))
	check(host.Ready(context.Background()))
	return host
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
