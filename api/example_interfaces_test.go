package api_test

import (
	"fmt"
	"io"
	"log"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
)

// A client ends its stream, and then reads the answer. The code is the same for a connection of package net.
func ExampleHalfCloser() {
	host, err := ringtail.Open(ringtail.Config{}) // without a device, a host reaches only itself
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()

	ln, err := host.Net().Listen("tcp", ":7")
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		request, _ := io.ReadAll(c)
		fmt.Fprintf(c, "%d bytes", len(request))
	}()

	conn, err := host.Net().Dial("tcp", "127.0.0.1:7")
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "request")
	if c, ok := conn.(api.HalfCloser); ok {
		c.CloseWrite()
	}
	answer, err := io.ReadAll(conn)
	fmt.Printf("%s %v\n", answer, err)
	// Output: 7 bytes <nil>
}
