// A program for "ringtail build", as it was written for commit 17d2687. It is never edited.
// It runs in this directory with the variables of environment.txt, and prints output.txt.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
)

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func main() {
	// RINGTAIL_HAL and RINGTAIL_ADDR
	for _, address := range []string{"10.77.0.2:80", "[fd77::2]:80"} {
		ln := must(net.Listen("tcp", address)).(*net.TCPListener)
		_, err := ln.File()
		fmt.Println("listening on", ln.Addr(), "without a file:", errors.Is(err, errors.ErrUnsupported))
		go http.Serve(ln, http.HandlerFunc(printLocalAddr))
	}

	// RINGTAIL_MTU
	for _, ifc := range must(net.Interfaces()) {
		if ifc.Flags&net.FlagLoopback == 0 {
			fmt.Println("MTU:", ifc.MTU)
		}
	}

	// RINGTAIL_GATEWAY: without a route the dial fails. It sends nothing.
	routed := must(net.Dial("udp", "198.51.100.1:9"))
	fmt.Println("source of the default route:", routed.LocalAddr().(*net.UDPAddr).IP)

	// RINGTAIL_HOSTS, RINGTAIL_DNS and RINGTAIL_SEARCH
	go serveDNS(must(net.ListenPacket("udp", "10.77.0.2:53")))
	for _, name := range []string{"listed.test", "shop"} {
		resp := must(http.Get("http://" + name))
		fmt.Printf("%s is served by %s\n", name, must(io.ReadAll(resp.Body)))
	}

	// RINGTAIL_DEBUG and RINGTAIL_FAULTS
	dialDebug := func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("unix", os.Getenv("RINGTAIL_DEBUG"))
	}
	debug := http.Client{Transport: &http.Transport{DialContext: dialDebug}}
	var state struct{ Faults string }
	body := must(io.ReadAll(must(debug.Get("http://localhost/faults")).Body))
	if err := json.Unmarshal(body, &state); err != nil {
		log.Fatal(err)
	}
	fmt.Println("faults:", state.Faults)
}

func printLocalAddr(w http.ResponseWriter, r *http.Request) {
	fmt.Fprint(w, r.Context().Value(http.LocalAddrContextKey))
}

// serveDNS answers a query for the A record of shop.lab.test. Other responses have no record.
func serveDNS(c net.PacketConn) {
	const (
		headerSize = 12
		question   = "\x04shop\x03lab\x04test\x00" + "\x00\x01\x00\x01"
		answer     = "\xc0\x0c\x00\x01\x00\x01\x00\x00\x00\x3c\x00\x04" + "\x0a\x4d\x00\x02"
	)
	for {
		query := make([]byte, 512)
		_, from, err := c.ReadFrom(query)
		if err != nil {
			log.Fatal(err)
		}
		end := headerSize
		for query[end] != 0 {
			end += 1 + int(query[end])
		}
		response := query[:end+5] // the name's last byte, the type and the class
		copy(response[2:], "\x81\x80\x00\x01\x00\x00\x00\x00\x00\x00")
		if string(response[headerSize:]) == question {
			response[7] = 1 // the number of answers
			response = append(response, answer...)
		}
		must(c.WriteTo(response, from))
	}
}
