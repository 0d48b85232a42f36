package api_test

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/netip"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack"
)

// On the net API, a listener on each core accepts more connections than a single listener can.
func ExampleLibOS_PerCore() {
	dev, err := hal.Open("loopback:cores")
	if err != nil {
		log.Fatal(err)
	}
	host, err := stack.New(stack.Config{TCP: stack.TCPRingtail, Cores: 2, Interfaces: []stack.Interface{
		{Device: dev, Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")}},
	}})
	if err != nil {
		log.Fatal(err)
	}
	lib := api.New(host, api.Config{})
	defer lib.Exit()
	serve := func(ln net.Listener) {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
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

	client := open("cores", "10.0.0.2/24")
	defer client.Exit()
	conn, err := client.Net().Dial("tcp", "10.0.0.1:80")
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	greeting, err := io.ReadAll(conn)
	fmt.Println(string(greeting), err)
	// Output: hello <nil>
}
