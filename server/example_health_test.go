package server_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/netip"
	"sync"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/server"
)

// Each Server has its own memory limit. A second Server therefore answers health checks at once,
// even while the requests of the first one wait for memory.
func Example_healthChecks() {
	host, err := ringtail.Open(ringtail.Config{HAL: "loopback:health", Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")}})
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()

	echo := &server.Server{Handler: (*server.Conn).Write}
	health := &server.Server{
		MaxBufferedBytes: 8 << 20,
		Handler: func(c *server.Conn, in []byte) (int, error) {
			io.WriteString(c, "ok")
			return len(in), io.EOF
		},
	}
	ctx, stop := context.WithCancel(context.Background())
	var servers sync.WaitGroup
	for addr, s := range map[string]*server.Server{"[::]:7000": echo, "[::]:7001": health} {
		if _, err := s.Listen(host.LibOS(), netip.MustParseAddrPort(addr)); err != nil {
			log.Fatal(err)
		}
		servers.Go(func() {
			if err := s.Serve(ctx); err != nil {
				log.Print(err)
			}
		})
	}

	client, err := host.Net().Dial("tcp", "10.0.0.1:7001")
	if err != nil {
		log.Fatal(err)
	}
	io.WriteString(client, "?")
	response, err := io.ReadAll(client)
	fmt.Println(string(response), err)
	client.Close()

	stop()
	servers.Wait()
	// Output: ok <nil>
}
