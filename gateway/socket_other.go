//go:build !linux

package gateway

import (
	"net"
	"syscall"
)

func socketHasUnacked(syscall.Conn) bool { return false }

func shortenFinWait(net.Conn) {}

func withLocalAddrs(pc net.PacketConn) net.PacketConn { return pc }

func machineTarget(c *net.UDPConn, _ refuser) packetSocket {
	return packetSocketOf(c)
}
