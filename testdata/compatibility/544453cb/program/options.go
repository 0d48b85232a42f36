package main

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/server"
)

func showOptions() {
	fmt.Println("Options")
	s := &server.Server{Handler: echo}
	v := newService(s)

	s.Options = []api.Option{api.Broadcast(true)} // an option that TCP never has
	_, err := s.Listen(serverHost.LibOS(), anyPort)
	fmt.Println("  Listen:", describe(err))
	fmt.Println("  the error names the option:", strings.Contains(fmt.Sprint(err), "Broadcast"))

	var ports []netip.AddrPort
	for _, algorithm := range []api.Congestion{"reno", "bbr"} {
		s.Options = []api.Option{algorithm}
		ports = append(ports, must(s.Listen(serverHost.LibOS(), anyPort)))
	}
	v.serve(s)
	defer v.stop()
	for _, port := range ports {
		c := dial(port)
		defer c.Close()
		printCongestion(<-v.opened)
	}
}

func printCongestion(c *server.Conn) {
	for _, socket := range serverHost.Stats().Conns {
		if socket.Local == c.LocalAddr() && socket.Peer == c.RemoteAddr() {
			fmt.Println("  a connection uses", socket.Congestion)
		}
	}
}
