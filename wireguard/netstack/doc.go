// Package netstack is a drop-in replacement for golang.zx2c4.com/wireguard/tun/netstack, which
// runs a WireGuard tunnel inside your program. Change the import, and keep the rest of your code:
//
//	import "github.com/ringtail-net/ringtail/wireguard/netstack"
//
//	tun, tnet, err := netstack.CreateNetTUN(addrs, dnsServers, 1420)
//	tunnel := device.NewDevice(tun, conn.NewDefaultBind(), logger)
//	…
//	c, err := tnet.Dial("tcp", "wiki.corp.example:80")
//
// Connections then run on Ringtail's TCP, whose packets reach wireguard-go in batches. If you
// are starting from a wg-quick file, use [github.com/ringtail-net/ringtail/hal/wgquick] instead.
// For a fork of wireguard-go, see [github.com/ringtail-net/ringtail/hal/tun.End]. The build tag
// ringtail_nodrivers keeps Ringtail's other drivers out of your program.
//
// # Differences
//
// Sockets are [*api.Conn], [*api.Listener] and [*api.PacketConn] instead of gonet's TCPConn,
// TCPListener and UDPConn. A listener has no Shutdown, so call Close. They follow package net
// where gonet doesn't:
//
//   - Errors have other texts, and work with [errors.Is], as in errors.Is(err, syscall.ECONNREFUSED).
//   - After Close, calls fail with [net.ErrClosed]. That includes a pending Read, for which gonet
//     returns io.EOF, and a second Close.
//   - WriteTo fails on a connected UDP socket, so use Write. On a connected [PingConn], it accepts
//     only the remote address.
//   - You can listen on 0.0.0.0 and ::, but not on an address that the tunnel doesn't have.
//   - A name may end with a dot. A dial races its IPv6 and IPv4 addresses (RFC 8305).
//   - localhost and the loopback addresses reach the Net's own listeners.
//   - A PingConn has write deadlines.
//   - As with Linux's WireGuard, the checksums of packets from the tunnel are not verified.
//
// [CreateNetTUN] refuses an MTU below 68, including 0, and ignores IPv6 addresses if the MTU is
// below 1280. The device's name is "ringtail". Its host has the default limits, such as 65,536
// connections; see [github.com/ringtail-net/ringtail/stack.Limits].
//
// wireguard-go queues up to 1,024 batches for a slow uplink, and reserves 64 KiB for each packet.
// Uploads can therefore take more memory than with the original, whose batches have one packet
// instead of up to 16.
package netstack
