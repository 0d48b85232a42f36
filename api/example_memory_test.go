package api_test

import (
	"context"
	"fmt"
	"log"
	"net/netip"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
)

// A memory queue passes work of other goroutines to the loop that serves the sockets: one stream of
// completions, and no lock.
func ExampleLibOS_MemoryQueue() {
	host, err := ringtail.Open(ringtail.Config{}) // without a device, a host reaches only itself
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()
	lib := host.LibOS()

	socket, err := lib.Socket(api.UDP)
	if err != nil {
		log.Fatal(err)
	}
	if err := lib.Bind(socket, netip.MustParseAddrPort("127.0.0.1:7")); err != nil {
		log.Fatal(err)
	}
	orders, err := lib.MemoryQueue(api.MemoryLimit{})
	if err != nil {
		log.Fatal(err)
	}
	lib.Pop(socket)
	lib.Pop(orders)

	// A datagram of the peer, and then an order of this program to stop.
	c, err := host.Net().Dial("udp", "127.0.0.1:7")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Fprint(c, "hello")
	c.Close()
	stop := func() {
		t, err := lib.Push(orders, api.SGAOf([]byte("stop")))
		if err != nil {
			log.Fatal(err)
		}
		lib.Drop(t) // its completion is not needed
	}

	for c, err := range lib.Completions(context.Background()) {
		if err != nil {
			log.Fatal(err)
		}
		text := string(c.SGA.Append(nil))
		c.SGA.Free()
		switch c.QD {
		case socket:
			fmt.Println("a datagram:", text)
			go stop()
		case orders:
			fmt.Println("an order:", text)
			return
		}
	}
	// Output:
	// a datagram: hello
	// an order: stop
}
