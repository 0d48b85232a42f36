package examples_test

import (
	"fmt"
	"log"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/tun"
)

// answerDNS is the handler that docs/guides/proxy.md shows for a request to port 53.
func answerDNS(p *api.PendingConn, resolve func(query []byte, server net.Addr) (response []byte)) {
	c, err := p.Accept()
	if err != nil {
		return
	}
	defer c.Close()
	var queries sync.WaitGroup
	defer queries.Wait()
	for client := c.(net.PacketConn); ; {
		query := make([]byte, 1500)
		n, server, err := client.ReadFrom(query)
		if err != nil || server.(*net.UDPAddr).Port != 53 {
			return // the client's next datagram is a new request
		}
		queries.Go(func() { client.WriteTo(resolve(query[:n], server), server) })
		client.SetReadDeadline(time.Now().Add(time.Second)) // an AAAA query may follow
	}
}

func Example_answerDNS() {
	dev, end, _ := tun.Pipe(1500)
	proxy, err := ringtail.Open(ringtail.Config{Device: dev})
	if err != nil {
		log.Fatal(err)
	}
	defer proxy.Close()
	dev, _ = tun.New(end)
	machine, err := ringtail.Open(ringtail.Config{Device: dev, Addrs: []netip.Prefix{netip.MustParsePrefix("198.18.0.1/32")}})
	if err != nil {
		log.Fatal(err)
	}
	defer machine.Close()

	in, _ := proxy.Net().Intercept("udp", api.InterceptConfig{BySource: true})
	c, _ := machine.Net().Dial("udp", "203.0.113.53:53")
	c.Write([]byte("query"))
	p, _ := in.Next()
	go answerDNS(p, func(query []byte, _ net.Addr) []byte { return fmt.Appendf(nil, "response to %s", query) })

	buf := make([]byte, 100)
	n, err := c.Read(buf)
	fmt.Println(string(buf[:n]), err)
	// Output: response to query <nil>
}
