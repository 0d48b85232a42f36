package api_test

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/netip"

	"github.com/ringtail-net/ringtail"
)

// A reverse proxy on several cores is fastest if it dials on the core of each client.
func ExampleNet_Near() {
	host, err := ringtail.Open(ringtail.Config{
		HAL:   "loopback:cores",
		Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")},
		Cores: 2,
	})
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()
	n := host.Net()
	ln, err := n.Listen("tcp", ":80")
	if err != nil {
		log.Fatal(err)
	}
	relay := func(client net.Conn) {
		defer client.Close()
		backend, err := n.Near(client).Dial("tcp", "10.0.0.2:8080")
		if err != nil {
			log.Print(err)
			return
		}
		defer backend.Close()
		io.Copy(client, backend)
	}
	go func() {
		for client, err := ln.Accept(); err == nil; client, err = ln.Accept() {
			go relay(client)
		}
	}()

	// Another host is both the client and the backend.
	client, err := ringtail.Open(ringtail.Config{
		HAL:   "loopback:cores",
		Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.2/24")},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	backend, err := client.Net().Listen("tcp", ":8080")
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		if conn, err := backend.Accept(); err == nil {
			io.WriteString(conn, "hello")
			conn.Close()
		}
	}()
	conn, err := client.Net().Dial("tcp", "10.0.0.1:80")
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	greeting, err := io.ReadAll(conn)
	fmt.Println(string(greeting), err)
	// Output: hello <nil>
}
