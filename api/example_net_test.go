package api_test

import (
	"fmt"
	"io"
	"log"
	"net/http"

	"github.com/ringtail-net/ringtail"
)

// Package net/http on the net API.
func ExampleNet() {
	host, err := ringtail.Open(ringtail.Config{}) // without a device, a host reaches only itself
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()

	ln, err := host.Net().Listen("tcp", ":80")
	if err != nil {
		log.Fatal(err)
	}
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, "Hello, world\n")
	})}
	go srv.Serve(ln)
	defer srv.Close()

	c := http.Client{Transport: &http.Transport{DialContext: host.Net().DialContext}}
	defer c.CloseIdleConnections()
	resp, err := c.Get("http://127.0.0.1/")
	if err != nil {
		log.Fatal(err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	fmt.Printf("%s", body)
	// Output: Hello, world
}

// A server reads the state of a connection, for example for its access log.
func ExampleNet_TCPInfo() {
	host, err := ringtail.Open(ringtail.Config{}) // without a device, a host reaches only itself
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()

	ln, err := host.Net().Listen("tcp", ":80")
	if err != nil {
		log.Fatal(err)
	}
	dialed, err := host.Net().Dial("tcp", "127.0.0.1:80")
	if err != nil {
		log.Fatal(err)
	}
	io.WriteString(dialed, "hello")
	dialed.Close()

	conn, err := ln.Accept()
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	io.Copy(io.Discard, conn)
	info, err := host.Net().TCPInfo(conn)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(info.State, "after", info.BytesReceived, "bytes; SACK:", info.SACK)
	// Output: CLOSE-WAIT after 5 bytes; SACK: true
}
