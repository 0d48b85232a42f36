package examples_test

import (
	"fmt"
	"log"
	"net"
	"net/netip"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/tun"
)

// docs/guides/proxy.md shows how a proxy gets all DNS queries.
func Example_answerDNS() {
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	dev, end, _ := tun.Pipe(1500)
	proxy, err := ringtail.Open(ringtail.Config{Device: dev})
	check(err)
	defer proxy.Close()
	dev, _ = tun.New(end)
	machine, err := ringtail.Open(ringtail.Config{Device: dev, Addrs: []netip.Prefix{netip.MustParsePrefix("198.18.0.1/32")}})
	check(err)
	defer machine.Close()

	n := proxy.Net()
	config := api.InterceptConfig{BySource: true, LocalPorts: []uint16{53}}
	queries, err := n.ListenPacket("udp", ":53")
	check(err)
	go serveDNS(queries) // with miekg/dns: dns.ActivateAndServe(nil, queries, handler)
	in, err := n.Intercept("udp", config)
	check(err)
	defer in.Close()

	c, _ := machine.Net().Dial("udp", "203.0.113.53:53")
	c.Write([]byte("query"))
	buf := make([]byte, 100)
	size, err := c.Read(buf)
	fmt.Println(string(buf[:size]), err)
	// Output: response to query <nil>
}

// serveDNS stands for a DNS library.
func serveDNS(c net.PacketConn) {
	buf := make([]byte, 1500)
	for n, client, err := c.ReadFrom(buf); err == nil; n, client, err = c.ReadFrom(buf) {
		c.WriteTo(fmt.Appendf(nil, "response to %s", buf[:n]), client)
	}
}
