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
		if l, ok := o.(api.Linger); ok {
			err = setLinger(int(fd), time.Duration(l))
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

// setLinger sets api.Linger for a descriptor of package net, which closes it with a plain close(2).
func setLinger(fd int, d time.Duration) error {
	linger := unix.Linger{Onoff: int32(boolInt(d >= 0)), Linger: int32(seconds(max(d, 0)))}
	return unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &linger)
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
