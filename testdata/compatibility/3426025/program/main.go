// Command program serves on the kernel's addresses with both APIs, as programs did at commit 3426025.
// It is never edited. It runs with the flags of arguments.txt, and prints output.txt.
//
// It needs a network namespace whose interface rt0 has the addresses 10.77.0.2/24 and fd77::2/64.
// The variable PEER names the file of a second namespace, which has 10.77.0.1 and fd77::1 on that link.
//
// Its output does not show whether the host or the kernel carries UDP.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func main() {
	time.AfterFunc(2*time.Minute, func() { log.Fatal("the program hangs") })
	if len(os.Args) == 4 && os.Args[1] == "client" {
		fmt.Print(ask(net.Dial, os.Args[2], os.Args[3]))
		return
	}

	var cfg ringtail.Config
	cfg.RegisterAllFlags("", flag.CommandLine)
	flag.Parse()
	fmt.Println("KernelAddrs:", cfg.KernelAddrs)
	host := must(ringtail.Open(cfg))
	check(host.Ready(context.Background()))

	go serveTCP(must(host.Net().Listen("tcp", ":80")), "the net API")
	go serveUDP(must(host.Net().ListenPacket("udp", ":80")))
	go serveQueue(host.LibOS(), listenQueue(host.LibOS(), "10.77.0.2:81"))
	go serveTCP(must(net.Listen("tcp", ":22")), "package net")

	fmt.Println("remote clients:")
	askFromPeer("tcp", "10.77.0.2:80")
	askFromPeer("tcp", "[fd77::2]:80")
	askFromPeer("tcp", "10.77.0.2:81")
	fmt.Println("the host has carried TCP connections:", host.Stats().TCP.PassiveOpens > 0)
	askFromPeer("udp", "10.77.0.2:80")
	askFromPeer("udp", "[fd77::2]:80")

	fmt.Println("the kernel's ports:")
	askFromPeer("tcp", "10.77.0.2:22")
	askFromPeer("tcp", "10.77.0.2:23")
	_, err := host.Net().Listen("tcp", ":22")
	fmt.Println("a port of the kernel is in use:", errors.Is(err, syscall.EADDRINUSE))

	fmt.Println("local clients:")
	fmt.Print(ask(net.Dial, "tcp", "127.0.0.1:80"))
	fmt.Print(ask(net.Dial, "tcp", "10.77.0.2:81"))
	fmt.Print(ask(net.Dial, "udp", "127.0.0.1:80"))

	fmt.Println("a dial of the host:")
	fmt.Print(ask(host.Net().Dial, "tcp", "127.0.0.1:22"))
	check(host.Close())
}

// askFromPeer runs this program as a client in the second namespace.
func askFromPeer(network, address string) {
	client := exec.Command("nsenter", "--net="+os.Getenv("PEER"), must(os.Executable()), "client", network, address)
	client.Stdout, client.Stderr = os.Stdout, os.Stderr
	check(client.Run())
}

// ask returns a line with the greeting of a server.
func ask(dial func(network, address string) (net.Conn, error), network, address string) string {
	c, err := dial(network, address)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Sprintf("  %s %s: refused\n", network, address)
	}
	check(err)
	defer c.Close()
	var greeting []byte
	if network == "udp" {
		must(io.WriteString(c, "hello"))
		greeting = make([]byte, 100)
		greeting = greeting[:must(c.Read(greeting))]
	} else {
		greeting = must(io.ReadAll(c))
	}
	return fmt.Sprintf("  %s %s: %s\n", network, address, greeting)
}

func greet(server string, client net.Addr) []byte {
	ip, _, err := net.SplitHostPort(client.String())
	check(err)
	return []byte(server + " greets " + ip)
}

func serveTCP(ln net.Listener, server string) {
	for {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		c.Write(greet(server, c.RemoteAddr()))
		c.Close()
	}
}

func serveUDP(c net.PacketConn) {
	for {
		_, client, err := c.ReadFrom(make([]byte, 100))
		if err != nil {
			return
		}
		c.WriteTo(greet("the net API", client), client)
	}
}

func listenQueue(lib *api.LibOS, address string) api.QD {
	listener := must(lib.Socket(api.TCP))
	check(lib.Bind(listener, netip.MustParseAddrPort(address)))
	check(lib.Listen(listener, 8))
	return listener
}

func serveQueue(lib *api.LibOS, listener api.QD) {
	wait := func(token api.Token, err error) (api.Completion, error) {
		if err != nil {
			return api.Completion{}, err
		}
		c, err := lib.Wait(context.Background(), token)
		return c, errors.Join(err, c.Err)
	}
	for {
		accepted, err := wait(lib.Accept(listener))
		if err != nil {
			return
		}
		wait(lib.Push(accepted.New, api.SGAOf([]byte("the queue API greets its client"))))
		lib.Close(accepted.New)
	}
}
