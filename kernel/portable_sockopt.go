//go:build !js

package kernel

import (
	"runtime"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// systemOptions has this system's numbers of the options that package syscall does not define
// everywhere. Zero means that the option is not available.
var systemOptions = map[string]struct{ keepIdle, keepInterval, keepCount, reusePort int }{
	"darwin":  {0x10, 0x101, 0x102, 0x200},
	"freebsd": {0x100, 0x200, 0x400, 0x200},
	"ios":     {0x10, 0x101, 0x102, 0x200},
	"linux":   {4, 5, 6, 15}, // for tests
	"windows": {keepCount: 16},
}[runtime.GOOS]

// setOption sets an option that has passed checkPortable.
func (r rawSocket) setOption(n api.Network, o api.Option) error {
	switch o := o.(type) {
	case api.KeepAlive:
		return r.setKeepAlive(o)
	case api.Linger:
		return r.setLinger(n, time.Duration(o))
	case api.ReuseAddr:
		return r.setReuseAddr(n, bool(o))
	}
	value, names := sockopts(o)
	err := r.set(names[0], value)
	if len(names) > 1 && r.set(names[1], value) == nil {
		return nil
	}
	return err
}

// sockopts returns the value and the names of an option. TTLs have a name for each family: a
// socket of both families needs both, and an IPv4 socket refuses the second.
func sockopts(o api.Option) (value int, names []sockopt) {
	switch o := o.(type) {
	case api.ReadBuffer:
		return max(int(o), 1), []sockopt{{syscall.SOL_SOCKET, syscall.SO_RCVBUF}}
	case api.WriteBuffer:
		return max(int(o), 1), []sockopt{{syscall.SOL_SOCKET, syscall.SO_SNDBUF}}
	case api.TTL:
		return int(o), []sockopt{{syscall.IPPROTO_IP, syscall.IP_TTL}, {syscall.IPPROTO_IPV6, syscall.IPV6_UNICAST_HOPS}}
	case api.MulticastTTL:
		return int(o), []sockopt{{syscall.IPPROTO_IP, syscall.IP_MULTICAST_TTL}, {syscall.IPPROTO_IPV6, syscall.IPV6_MULTICAST_HOPS}}
	case api.NoDelay:
		return boolInt(bool(o)), []sockopt{{syscall.IPPROTO_TCP, syscall.TCP_NODELAY}}
	case api.Broadcast:
		value = boolInt(bool(o))
	}
	return value, []sockopt{{syscall.SOL_SOCKET, syscall.SO_BROADCAST}}
}

func (r rawSocket) setKeepAlive(k api.KeepAlive) error {
	if err := r.setKeepAliveTimes(k.Idle, k.Interval); err != nil {
		return err
	}
	if err := r.setKeepAliveField(systemOptions.keepCount, k.Count); err != nil {
		return err
	}
	return r.set(sockopt{syscall.SOL_SOCKET, syscall.SO_KEEPALIVE}, boolInt(k.On))
}

// setKeepAliveField sets a TCP option of systemOptions. The value zero keeps the present value.
func (r rawSocket) setKeepAliveField(name, value int) error {
	switch {
	case value == 0:
		return nil
	case name == 0:
		return syscall.ENOPROTOOPT
	}
	return r.set(sockopt{syscall.IPPROTO_TCP, name}, value)
}

func (r rawSocket) setLinger(n api.Network, d time.Duration) error {
	if !n.Stream() {
		return nil // it has no effect there, and Windows refuses it
	}
	linger := syscall.Linger{Onoff: int32(boolInt(d >= 0)), Linger: int32(seconds(max(d, 0)))}
	return r.control(func(fd uintptr) error {
		return syscall.SetsockoptLinger(toHandle(syscall.Stdin, fd), syscall.SOL_SOCKET, syscall.SO_LINGER, &linger)
	})
}

// setReuseAddr gives api.ReuseAddr the meaning that it has on Linux.
func (r rawSocket) setReuseAddr(n api.Network, on bool) error {
	if n.Stream() && runtime.GOOS == "windows" {
		return nil // TIME-WAIT blocks no bind there, and the option would take over a listener's port
	}
	if !n.Stream() && systemOptions.reusePort != 0 { // the BSDs need it to share a wildcard address
		if err := r.set(sockopt{syscall.SOL_SOCKET, systemOptions.reusePort}, boolInt(on)); err != nil {
			return err
		}
	}
	return r.set(sockopt{syscall.SOL_SOCKET, syscall.SO_REUSEADDR}, boolInt(on))
}

// seconds rounds up to whole seconds, which Linux counts.
func seconds(d time.Duration) int { return int((d + time.Second - 1) / time.Second) }

func boolInt(on bool) int {
	if on {
		return 1
	}
	return 0
}
