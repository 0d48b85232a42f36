// Package gateway makes a host the network of guests: virtual machines, sandboxes, or the clients of a subnet. It is
// their router and name server, and gives them addresses. Their connections and datagrams go on from the machine's own
// sockets, so it needs neither root nor NAT.
//
//	host, err := ringtail.Open(ringtail.Config{
//		HAL:   "vm:/tmp/net.sock",
//		Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.2.2/24"), netip.MustParsePrefix("fd00::2/64")},
//	})
//	…
//	g := gateway.Gateway{DHCP: true, RA: true}
//	err = g.Serve(ctx, host)
//
// The program decides where each flow leads by [Gateway].Dial, and what each name means by Gateway.Lookup or
// Gateway.Resolve.
//
// A [Forwarder] forwards one port instead: from the machine to a guest, or between a host and a program that takes an
// address and no listener. [Join] is the copy loop of both.
//
// # Flows
//
// The gateway dials first and accepts then. So a guest's connect fails if the target is dead, with ECONNREFUSED for all
// causes. The end of each direction, resets, empty datagrams and "port unreachable" are passed on. Pings are not, and
// only the host's own addresses answer them. A side that stops reading stops its sender. [Join] describes resets and
// half-closed connections.
//
// The host's limits bound the flows: 4096 connections and 4096 UDP conversations of a guest, unless
// [stack.Limits].ConnsPerPeer is another number. Over IPv6 all guests of a /64 count as one. At the limit the conversation
// that has been idle for longest ends. 1024 flows of each kind can wait for their dial. Each flow takes at most one
// descriptor of the machine. While its receivers do not read, it also holds up to 320 KiB that the host's limits of memory do not count.
//
// # UDP
//
// On Linux the gateway is a NAT with endpoint-independent mapping (RFC 4787), unless Dial gets the UDP flows. All
// destinations see one socket of a guest at the same port of the machine, until its last conversation has been idle for
// three minutes. Every peer that the guest may reach can send to that port, so TFTP, STUN and hole punching work. Peers
// can begin 64 conversations with a socket that the guest has not replied to. Gateway.AllowUDP narrows the peers.
//
// On other systems, and with Dial, each conversation has a socket of its own, which receives only from its target.
//
// # DNS
//
// Without Lookup a guest gets the answers of the machine's resolver, for all types of records. The gateway consults the
// hosts file, and relays the replies of the name servers in /etc/resolv.conf. It applies the search list itself, so
// guests need none. It has no cache, and follows a change of resolv.conf at once. The details:
//
//   - On macOS and Windows, and if /etc/nsswitch.conf has further sources such as systemd-resolved, the system's resolver
//     looks up the addresses. Those answers have a TTL of 0 and no CNAME records.
//   - If Dial is set, guests get no HTTPS and SVCB records. With them a client would encrypt the server's name in its
//     ClientHello.
//   - Zone transfers are refused.
//   - 1024 queries of a guest, and 4096 of all guests, can wait for their answers. Further queries are dropped.
//
// # DHCP
//
// A lease lasts an hour. On a device of package [github.com/ringtail-net/ringtail/hal/vm] it also ends when the next
// virtual machine connects. So each machine gets the first free address of the prefix, such as 10.0.2.1, and a Forwarder
// can have that as its target.
//
// # Denied destinations
//
// The gateway connects with the rights of the machine. So it refuses these destinations, unless Gateway.Allow,
// Gateway.AllowPorts or Gateway.Loopback opens them:
//
//   - the machine's own addresses, as of 100 ms ago at most, and the broadcast addresses of its networks;
//   - 0.0.0.0/8, 127.0.0.0/8 and ::/96, which lead to the machine;
//   - private and link-local networks, with the metadata services of clouds: 10.0.0.0/8, 100.64.0.0/10, 169.254.0.0/16,
//     172.16.0.0/12, 192.0.0.0/24, 192.168.0.0/16, 168.63.129.16, 64:ff9b:1::/48, fc00::/7 and fe80::/9;
//   - multicast and 240.0.0.0/4;
//   - these IPv4 addresses within those of NAT64 (64:ff9b::/96) and 6to4 (2002::/16).
//
// The address of each flow is checked, so a name that points to a denied address opens nothing.
//
// # Traps
//
// Lookup and Resolve are no filters by themselves. A guest can dial an address without a query, or ask a public name server.
// A program that allows names records the addresses that it has returned, and refuses all others in Dial and AllowUDP.
//
// Guests of one link are not isolated from each other, and each can claim the address of another. Give each guest that
// you do not trust a host of its own. A public address that a NAT leads to the machine is not known as its own.
package gateway
