// A program for "ringtail build", as it was written for commit 3426025. It is never edited.
// It runs with the variables of environment.txt, and prints output.txt.
//
// It needs a network namespace whose interface rt0 has the addresses 10.77.0.2/24 and fd77::2/64,
// whose interface eth1 has 192.168.9.2/24, and whose resolv.conf names 127.0.0.53. The variable PEER
// names the file of a second namespace, which has 10.77.0.1 and fd77::1 on the link of rt0.
//
// Its output does not show whether the host or the kernel carries UDP.
package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"time"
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
	switch {
	case len(os.Args) == 1:
		onKernelAddress()
	case os.Args[1] == "own":
		onOwnAddress()
	case os.Args[1] == "lookup":
		fmt.Println("  shop.test:", must(net.LookupHost("shop.test.")))
	case os.Args[1] == "client":
		ask(os.Args[2], os.Args[3])
	}
}

func onKernelAddress() {
	fmt.Println("on the kernel's address:")
	listen(":80")
	listen("10.77.0.2:81")
	listen(":9090")        // a port in RINGTAIL_KERNEL
	listen("[fd77::2]:82") // an address in RINGTAIL_KERNEL
	listen("127.0.0.1:83")
	dial("127.0.0.1:80")
	go serveUDP(must(net.ListenPacket("udp", ":80")))
	go serveUDP(must(net.ListenPacket("udp", ":9090")))

	fmt.Println("remote clients:")
	for _, address := range []string{"10.77.0.2:80", "[fd77::2]:80", "10.77.0.2:81", "10.77.0.2:9090", "[fd77::2]:82"} {
		askFromPeer("tcp", address)
	}
	for _, address := range []string{"10.77.0.2:80", "[fd77::2]:80", "10.77.0.2:9090"} {
		askFromPeer("udp", address)
	}
	fmt.Println("local clients:")
	ask("tcp", "127.0.0.1:80")
	ask("tcp", "192.168.9.2:80")
	ask("udp", "127.0.0.1:80")

	go serveDNS(must(net.ListenPacket("udp", "127.0.0.53:53")), 53)
	go serveDNS(must(net.ListenPacket("udp", "127.0.0.54:53")), 54)
	fmt.Println("without RINGTAIL_DNS:")
	fmt.Println("  shop.test:", must(net.LookupHost("shop.test.")))

	fmt.Println("on an address of its own:")
	runOnOwnAddress("own")
	for _, variable := range []string{"RINGTAIL_DNS=kernel", "RINGTAIL_DNS=127.0.0.54"} {
		fmt.Println("with " + variable + ":")
		runOnOwnAddress("lookup", variable)
	}
}

func onOwnAddress() {
	listen(":8080")
	listen("192.168.9.2:8081") // in a prefix of RINGTAIL_KERNEL
	dial("10.88.0.2:8080")
	dial("192.168.9.2:8081")
	ask("tcp", "127.0.1.1:8080")
}

// runOnOwnAddress runs a part of this program on another device, with further variables.
func runOnOwnAddress(part string, variables ...string) {
	c := exec.Command(must(os.Executable()), part)
	c.Env = append(os.Environ(), "RINGTAIL_HAL=loopback:wire", "RINGTAIL_ADDR=10.88.0.2/24", "RINGTAIL_NO_ADDRESS_CHECK=true")
	c.Env = append(c.Env, variables...)
	c.Stdout, c.Stderr = os.Stdout, os.Stderr
	check(c.Run())
}

// askFromPeer runs this program as a client in the second namespace, without a host.
func askFromPeer(network, address string) {
	c := exec.Command("nsenter", "--net="+os.Getenv("PEER"), must(os.Executable()), "client", network, address)
	c.Env = []string{}
	c.Stdout, c.Stderr = os.Stdout, os.Stderr
	check(c.Run())
}

// owner tells the TCP sockets of the host from those of the kernel, which have a file.
func owner(socket interface{ File() (*os.File, error) }) string {
	f, err := socket.File()
	if errors.Is(err, errors.ErrUnsupported) {
		return "the host"
	}
	check(err)
	f.Close()
	return "the kernel"
}

// listen starts a TCP server that greets its clients.
func listen(address string) {
	ln := must(net.Listen("tcp", address))
	fmt.Printf("  listener on %s: %s\n", address, owner(ln.(*net.TCPListener)))
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			fmt.Fprint(c, "hello, ", c.RemoteAddr().(*net.TCPAddr).IP)
			c.Close()
		}
	}()
}

func dial(address string) {
	c := must(net.Dial("tcp", address))
	defer c.Close()
	fmt.Printf("  dial to %s: %s\n", address, owner(c.(*net.TCPConn)))
	must(io.ReadAll(c))
}

func serveUDP(c net.PacketConn) {
	for {
		_, client, err := c.ReadFrom(make([]byte, 100))
		if err != nil {
			return
		}
		c.WriteTo([]byte("hello, "+client.(*net.UDPAddr).IP.String()), client)
	}
}

// ask prints the greeting of a server.
func ask(network, address string) {
	c := must(net.Dial(network, address))
	defer c.Close()
	var greeting []byte
	if network == "udp" {
		must(io.WriteString(c, "hello"))
		greeting = make([]byte, 100)
		greeting = greeting[:must(c.Read(greeting))]
	} else {
		greeting = must(io.ReadAll(c))
	}
	fmt.Printf("  %s %s: %s\n", network, address, greeting)
}

// serveDNS answers a query for the A record of shop.test with 192.0.2.number. Other responses have no record.
func serveDNS(c net.PacketConn, number byte) {
	const (
		headerSize = 12
		question   = "\x04shop\x04test\x00" + "\x00\x01\x00\x01"
		answer     = "\xc0\x0c\x00\x01\x00\x01\x00\x00\x00\x3c\x00\x04"
	)
	for {
		query := make([]byte, 512)
		_, from, err := c.ReadFrom(query)
		if err != nil {
			return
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
			response = append(response, 192, 0, 2, number)
		}
		c.WriteTo(response, from)
	}
}
