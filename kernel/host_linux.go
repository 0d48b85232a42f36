package kernel

import (
	"net"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"golang.org/x/sys/unix"
)

// SetNetOption implements api.NetSockets.
func (h *Host) SetNetOption(c syscall.RawConn, network string, o api.Option) error {
	n, ok := api.ParseNetwork(network)
	if !ok {
		return syscall.EINVAL
	}
	var err error
	closed := c.Control(func(fd uintptr) {
		var domain int
		if domain, err = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_DOMAIN); err != nil {
			return
		}
		if l, ok := o.(api.Linger); ok { // package net closes with close(2), which uses SO_LINGER
			linger := unix.Linger{Onoff: int32(boolInt(l >= 0)), Linger: int32(seconds(time.Duration(max(l, 0))))}
			err = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &linger)
			return
		}
		s := socket{fd: int(fd), network: n, family: uint16(domain)}
		err = s.setOption(o)
	})
	if closed != nil {
		return closed
	}
	return err
}

// NetTCPInfo returns the state of a connection of package net, for [api.Net.TCPInfo].
func (h *Host) NetTCPInfo(c *net.TCPConn) (info api.TCPInfo, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return info, err
	}
	if raw.Control(func(fd uintptr) { info, err = tcpInfo(int(fd)) }) != nil {
		return info, net.ErrClosed
	}
	return info, err
}

func connOf(s netSocket) (Conn, error) {
	c, err := s.SyscallConn()
	if err != nil {
		return Conn{}, err
	}
	return Info(c)
}
