package api_test

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/netip"

	"github.com/ringtail-net/ringtail"
)

// On the net API, a listener on each core accepts more connections than a single listener can.
func ExampleLibOS_PerCore() {
	host, err := ringtail.Open(ringtail.Config{
		HAL:   "loopback:cores",
		Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")},
		Cores: 2,
	})
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()
	lib := host.LibOS()
	serve := func(ln net.Listener) {
		for {
			conn, err := ln.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil {
				log.Fatal(err)
			}
			io.WriteString(conn, "hello")
			conn.Close()
		}
	}

	for _, core := range lib.PerCore() {
		ln, err := core.Net().Listen("tcp", ":80")
		if err != nil {
			log.Fatal(err)
		}
		go serve(ln)
	}

	client, err := ringtail.Open(ringtail.Config{
		HAL:   "loopback:cores",
		Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.2/24")},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	conn, err := client.Net().Dial("tcp", "10.0.0.1:80")
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	greeting, err := io.ReadAll(conn)
	fmt.Println(string(greeting), err)
	// Output: hello <nil>
}
