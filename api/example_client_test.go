package api_test

import (
	"context"
	"fmt"
	"log"
	"net/netip"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
)

// A client has one thing to do at a time, so it waits for one token at a time.
func ExampleLibOS_Connect() {
	host, err := ringtail.Open(ringtail.Config{}) // without a device, a host reaches only itself
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()
	lib := host.LibOS()

	ln, err := host.Net().Listen("tcp", ":7")
	if err != nil {
		log.Fatal(err)
	}
	go func() { // upper case, by the net API
		c, err := ln.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		buf := make([]byte, 16)
		n, _ := c.Read(buf)
		for i := range buf[:n] {
			buf[i] -= 'a' - 'A'
		}
		c.Write(buf[:n])
	}()

	await := func(t api.Token, err error) api.Completion {
		if err != nil { // the op has not started
			log.Fatal(err)
		}
		c, err := lib.Wait(context.Background(), t)
		if err != nil {
			log.Fatal(err)
		}
		if c.Err != nil { // the op has failed
			log.Fatal(c.Err)
		}
		return c
	}
	qd, err := lib.Socket(api.TCP)
	if err != nil {
		log.Fatal(err)
	}
	await(lib.Connect(qd, netip.MustParseAddrPort("127.0.0.1:7")))

	s := lib.Alloc(5)
	copy(s.Segs[0], "queue")
	await(lib.Push(qd, s)).SGA.Free() // the completion of a push returns its SGA

	for {
		c := await(lib.Pop(qd))
		if c.EOF {
			break
		}
		fmt.Printf("%s\n", c.SGA.Append(nil))
		c.SGA.Free()
	}
	fmt.Println(lib.Close(qd))
	// Output:
	// QUEUE
	// <nil>
}

// One wait for the first of several ops of different kinds.
func ExampleLibOS_WaitAny() {
	host, err := ringtail.Open(ringtail.Config{}) // without a device, a host reaches only itself
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()
	lib := host.LibOS()

	tcp, _ := lib.Socket(api.TCP)
	lib.Bind(tcp, netip.MustParseAddrPort("127.0.0.1:7"))
	lib.Listen(tcp, 1)
	udp, _ := lib.Socket(api.UDP)
	lib.Bind(udp, netip.MustParseAddrPort("127.0.0.1:7"))
	accept, err := lib.Accept(tcp)
	if err != nil {
		log.Fatal(err)
	}
	pop, err := lib.Pop(udp)
	if err != nil {
		log.Fatal(err)
	}
	tokens := []api.Token{accept, pop}

	send := func(network, text string) {
		c, err := host.Net().Dial(network, "127.0.0.1:7")
		if err != nil {
			log.Fatal(err)
		}
		defer c.Close()
		fmt.Fprint(c, text)
	}
	send("udp", "a datagram")
	i, c, err := lib.WaitAny(context.Background(), tokens)
	fmt.Printf("%d: %s %q %v\n", i, c.Op, c.SGA.Append(nil), err)
	c.SGA.Free()

	tokens = append(tokens[:i], tokens[i+1:]...) // a token is valid for one completion
	send("tcp", "")
	i, c, err = lib.WaitAny(context.Background(), tokens)
	fmt.Printf("%d: %s from %v, %v\n", i, c.Op, c.From.Addr(), err)
	// Output:
	// 1: pop "a datagram" <nil>
	// 0: accept from 127.0.0.1, <nil>
}
