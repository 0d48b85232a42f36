package api_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
)

// Datagrams: each push sends one, and each pop returns one, with its sender.
func ExampleLibOS_PushTo() {
	host, err := ringtail.Open(ringtail.Config{}) // without a device, a host reaches only itself
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()
	server := host.LibOS()
	client := host.NewLibOS() // has a completion queue of its own

	// The server sends each datagram back to its sender.
	addr := netip.MustParseAddrPort("127.0.0.1:7")
	qd, err := server.Socket(api.UDP)
	if err != nil {
		log.Fatal(err)
	}
	if err := server.Bind(qd, addr); err != nil {
		log.Fatal(err)
	}
	server.Pop(qd)
	go func() {
		for c, err := range server.Completions(context.Background()) {
			switch {
			case err != nil: // net.ErrClosed, after Close
				return
			case c.Op == api.OpPop && errors.Is(c.Err, syscall.ENETDOWN): // the device has failed for good
				log.Fatal(c.Err)
			case c.Op == api.OpPop && c.Err == nil:
				server.PushTo(c.QD, c.SGA, c.From)
			default:
				c.SGA.Free()
				server.Pop(c.QD)
			}
		}
	}()

	await := func(t api.Token, err error) api.Completion {
		if err != nil { // the op has not started
			log.Fatal(err)
		}
		c, err := client.Wait(context.Background(), t)
		if err != nil {
			log.Fatal(err)
		}
		if c.Err != nil { // the op has failed
			log.Fatal(c.Err)
		}
		return c
	}

	// The client connects, so it receives from the server only. It need not bind:
	// Connect binds to a free port.
	qd, err = client.Socket(api.UDP)
	if err != nil {
		log.Fatal(err)
	}
	await(client.Connect(qd, addr))
	for _, text := range []string{"one", "", "three"} {
		await(client.Push(qd, api.SGAOf([]byte(text))))
		c := await(client.Pop(qd))
		fmt.Printf("%q from %v, EOF: %v\n", c.SGA.Append(nil), c.From, c.EOF)
		c.SGA.Free()
	}
	// Output:
	// "one" from 127.0.0.1:7, EOF: false
	// "" from 127.0.0.1:7, EOF: false
	// "three" from 127.0.0.1:7, EOF: false
}
