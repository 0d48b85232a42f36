package plainnet

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/kernel"
	"github.com/ringtail-net/ringtail/stack"
	"golang.org/x/sys/unix"
)

// Each option that is a number fails, and reads back, as on the kernel.
func TestValuesOfOptionsAreThoseOfLinux(t *testing.T) {
	testenv.NeedLoopback(t, "::1")
	others := regexp.MustCompile(`BUF|BINDTO|_IF$|MEMBERSHIP|GROUP|CONGESTION|LINGER`)
	values := [][]byte{{1}}
	for _, v := range []int32{-2, -1, 0, 1, 2, 3, 5, 6, 87, 88, 127, 128, 255, 256, 32767, 32768} {
		values = append(values, ints(v))
	}
	h := hostWithoutDevice()
	recordWarnings(h)
	for _, network := range []string{"tcp", "udp"} {
		for _, local := range []string{"10.0.0.1:80", "[::]:80"} {
			for level, options := range levels {
				for _, o := range options {
					if o.support != effective || others.MatchString(o.name) {
						continue
					}
					for _, value := range values {
						s := newSocket(h, network, local, "")
						fd := must(unix.Socket(s.family, choose(s.isTCP(), unix.SOCK_STREAM, unix.SOCK_DGRAM), 0))
						got, want := s.Setsockopt(level, o.number, value), unix.SetsockoptString(fd, level, o.number, string(value))
						call := fmt.Sprintf("%s %s: %s = %d in %d bytes", network, local, o.name, integer(value), len(value))
						if got != want {
							t.Errorf("%s returns %v, and %v on the kernel", call, got, want)
						}
						isDefault := integer(value) == -1 || o.name == "TCP_MAXSEG" && integer(value) == 0 // it varies
						if want == nil && !isDefault {
							got, _ := s.GetsockoptInt(level, o.number)
							if want := must(unix.GetsockoptInt(fd, level, o.number)); got != want {
								t.Errorf("%s reads as %d, and as %d on the kernel", call, got, want)
							}
						}
						unix.Close(fd)
					}
				}
			}
		}
	}
}

// quic-go reads a buffer's size to learn whether the kernel has capped it, and then forces the size.
func TestBuffersOfAKernelSocketAreThoseOfLinux(t *testing.T) {
	testenv.Need(t, "packet", netlab.Available())
	ns := netlab.New(t).Namespace("n")
	lib := api.New(kernel.New(), api.Config{})
	defer lib.Exit()
	h := hostWithoutDevice()
	h.Net = func(context.Context) (*api.Net, error) { return lib.Net(), nil }
	h.Machine = &Machine{Policy: func() *Policy { return &Policy{SharesAddrs: true} }, Warn: func(err error) { t.Error(err) }}
	defer h.CloseAll()
	const size = 900 << 20
	create := func() *socket {
		return &socket{h: h, network: "udp4", local: addrPort("127.0.0.1:0"), family: unix.AF_INET}
	}
	for name, force := range map[int]int{unix.SO_RCVBUF: unix.SO_RCVBUFFORCE, unix.SO_SNDBUF: unix.SO_SNDBUFFORCE} {
		for _, option := range []int{name, force} {
			fd := must(unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0))
			defer unix.Close(fd)
			wantError(t, "setsockopt", unix.SetsockoptInt(fd, unix.SOL_SOCKET, option, size), nil)
			want := must(unix.GetsockoptInt(fd, unix.SOL_SOCKET, name))

			early, late := create(), open(t, create())
			for _, s := range []*socket{early, late} {
				wantError(t, "Setsockopt", setInt(s, unix.SOL_SOCKET, option, size), nil)
			}
			for _, s := range []*socket{open(t, early), late} {
				if got := must(s.GetsockoptInt(unix.SOL_SOCKET, name)); got != want {
					t.Errorf("after the option %d, the size is %d, and %d on the kernel", option, got, want)
				}
			}
		}
		err := ns.DoWithout(unix.CAP_NET_ADMIN, func() error { return setInt(create(), unix.SOL_SOCKET, force, size) })
		wantError(t, "Setsockopt without the capability", err, unix.EPERM)
	}
}

// A program that raises a buffer only if it is too small must not see twice the default.
func TestOnlyABufferThatWasSetReadsDoubled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		want := func(s *socket, name, size int) {
			t.Helper()
			if got := must(s.GetsockoptInt(unix.SOL_SOCKET, name)); got != size {
				t.Errorf("the option %d reads as %d, want %d", name, got, size)
			}
		}
		s := listen(t, h, "udp", "10.0.0.1:9")
		read, _ := hostOption[api.ReadBuffer](s)
		write, _ := hostOption[api.WriteBuffer](s)
		want(s, unix.SO_RCVBUF, int(read))
		setInt(s, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 50000)
		want(s, unix.SO_RCVBUF, 100000)
		want(s, unix.SO_SNDBUF, int(write))

		listener := newSocket(h, "tcp", "10.0.0.1:80", "")
		setInt(listener, unix.SOL_SOCKET, unix.SO_SNDBUF, 50000)
		open(t, listener)
		dial(t, h, "tcp", "10.0.0.1:80")
		want(must(listener.Accept()).(*socket), unix.SO_SNDBUF, 100000)
	})
}

var bothVersions = []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24"), netip.MustParsePrefix("fd00::1/64")}

func TestConnectionHasTheOptionsOfItsIPVersion(t *testing.T) {
	for _, tcp := range []string{stack.TCPRingtail, stack.TCPGVisor} {
		synctest.Test(t, func(t *testing.T) {
			device, far, err := loopback.Pair(loopback.Config{})
			wantError(t, "Pair", err, nil)
			defer far.Close()
			h := hostWith(t, stack.Config{TCP: tcp, Interfaces: []stack.Interface{{Device: device, Addrs: bothVersions}}})
			configure := func(s *socket) *socket {
				setInt(s, unix.SOL_IP, unix.IP_TTL, 4)
				setInt(s, unix.SOL_IPV6, unix.IPV6_UNICAST_HOPS, 6)
				setInt(s, unix.SOL_IPV6, unix.IPV6_TCLASS, 6<<2)
				setInt(s, unix.SOL_IP, unix.IP_TOS, 4<<2)
				return s
			}
			listener := open(t, configure(newSocket(h, "tcp", "[::]:80", "")))
			for version, address := range map[int]string{4: "10.0.0.1:80", 6: "[fd00::1]:80"} {
				client := open(t, configure(newSocket(h, "tcp", "", address)))
				for _, s := range []*socket{client, must(listener.Accept()).(*socket)} {
					for range 2 {
						wantOption(t, s, api.TTL(version))
						wantOption(t, s, api.DSCP(version))
						configure(s)
					}
				}
			}
		})
	}
}

func TestMulticastLoopIsSeparateForEachIPVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		device, far, err := loopback.Pair(loopback.Config{})
		wantError(t, "Pair", err, nil)
		defer far.Close()
		h := hostOf(t, stack.Interface{Device: device, Addrs: bothVersions})
		sender, member := listen(t, h, "udp", "[::]:8"), listen(t, h, "udp", "[::]:9")
		for _, group := range []string{"239.0.0.1:9", "[ff05::1:1]:9"} {
			to, connected := addrPort(group), dial(t, h, "udp", group)
			wantError(t, "joining", member.packets.JoinGroup(to.Addr()), nil)
			for loops4 := range int32(2) {
				for s, address := range map[*socket]netip.AddrPort{sender: to, connected: {}} {
					setInt(s, unix.SOL_IP, unix.IP_MULTICAST_LOOP, loops4)
					setInt(s, unix.SOL_IPV6, unix.IPV6_MULTICAST_LOOP, 1-loops4)
					must(s.Send([]byte{1}, nil, address))
					member.SetReadDeadline(time.Now().Add(time.Second))
					if err := receive(member); (err == nil) != (to.Addr().Is4() == (loops4 == 1)) {
						t.Errorf("%s, connected: %t, IP_MULTICAST_LOOP %d: the read returned %v", group, s == connected, loops4, err)
					}
				}
			}
		}
	})
}

func TestKeepAliveOfAListenerSurvivesANewInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		listener := newSocket(h, "tcp", "10.0.0.1:80", "")
		setInt(listener, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1)
		open(t, listener)
		dial(t, h, "tcp", "10.0.0.1:80")
		s := must(listener.Accept()).(*socket)
		setInt(s, unix.SOL_TCP, unix.TCP_KEEPINTVL, 5)
		if k, _ := hostOption[api.KeepAlive](s); !k.On || k.Interval != 5*time.Second {
			t.Errorf("the connection has %+v", k)
		}
	})
}
