// Package proxy joins two networks, such as the kernel's and that of a host, for
// programs that cannot be rebuilt to use the host themselves. It forwards ports in
// either direction, TCP and UDP, and is a SOCKS server (RFC 1928).
//
//	p, err := proxy.New(proxy.Config{
//		Host:    host.Net(),
//		Forward: []proxy.Route{{Network: "tcp", Listen: "127.0.0.1:8080", Target: "10.77.0.1:80"}}, // kernel → host
//		Publish: []proxy.Route{{Network: "tcp", Listen: ":80", Target: "127.0.0.1:8000"}},          // host → kernel
//		Socks:   []string{"127.0.0.1:1080"},
//	})
//	if err != nil { … }
//	err = p.Serve(ctx)                    // until ctx ends
//	err = errors.Join(err, p.Shutdown(…)) // lets connections end
//
// Each direction of a connection ends by itself. A reset is passed on as a reset, so
// that no program takes a part of the data for the whole. Datagrams of one client to one
// target are a conversation, which ends after Config.Idle without a datagram. If the address from
// which a conversation sends changes, the conversation goes on from a new socket.
//
// Note: a client that reaches a SOCKS listener reaches all that the host reaches, and a
// client that reaches the listener of a route reaches its target. On the kernel's side the
// proxy therefore listens on loopback addresses only, unless Config.Public is set. Two things
// are not passed on: ICMP errors, and the address of a client, since the target sees the
// proxy's. With Route.SendProxy the target gets the client's address by the PROXY protocol.
package proxy
