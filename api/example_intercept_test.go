package api_test

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
)

// A gateway that answers at port 80 of every address.
func ExampleNet_Intercept() {
	gateway, err := ringtail.Open(ringtail.Config{
		HAL:   "loopback:intercept",
		Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer gateway.Close()
	client, err := ringtail.Open(ringtail.Config{
		HAL:      "loopback:intercept",
		Addrs:    []netip.Prefix{netip.MustParsePrefix("10.0.0.2/24")},
		Gateways: []netip.Addr{netip.MustParseAddr("10.0.0.1")},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	in, err := gateway.Net().Intercept("tcp", api.InterceptConfig{})
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		for {
			p, err := in.Next()
			if err != nil { // net.ErrClosed, after Close
				return
			}
			if p.Destination().Port() != 80 {
				p.Refuse()
				continue
			}
			if conn, err := p.Accept(); err == nil {
				fmt.Fprint(conn, "this is ", conn.LocalAddr())
				conn.Close()
			}
		}
	}()

	for _, to := range []string{"192.0.2.1:80", "198.51.100.7:80", "198.51.100.7:81"} {
		conn, err := client.Net().Dial("tcp", to)
		if err != nil {
			fmt.Println(to, "is refused:", errors.Is(err, syscall.ECONNREFUSED))
			continue
		}
		text, err := io.ReadAll(conn)
		fmt.Println(string(text), err)
		conn.Close()
	}
	// Output:
	// this is 192.0.2.1:80 <nil>
	// this is 198.51.100.7:80 <nil>
	// 198.51.100.7:81 is refused: true
}
