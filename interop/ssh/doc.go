// Package ssh tests the server and client of golang.org/x/crypto/ssh on Ringtail hosts, and
// OpenSSH's client over a TAP device. Both the server and the client accept an existing connection:
//
//	ln, err := host.Net().Listen("tcp", ":22")
//	conn, err := ln.Accept()
//	server, channels, requests, err := ssh.NewServerConn(conn, serverConfig)
//
//	conn, err := host.Net().Dial("tcp", "10.0.0.1:22")
//	c, channels, requests, err := ssh.NewClientConn(conn, "10.0.0.1:22", clientConfig)
//	client := ssh.NewClient(c, channels, requests)
//
// ssh.Dial uses the kernel's network instead.
package ssh
