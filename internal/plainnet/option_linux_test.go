package plainnet

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"golang.org/x/sys/unix"
)

// ints encodes the value of an option that consists of ints of C.
func ints(values ...int32) []byte { return must(binary.Append(nil, binary.NativeEndian, values)) }

func setInt(s *socket, level, name int, value int32) error {
	return s.Setsockopt(level, name, ints(value))
}

// wantOption checks the value that an option has in the host.
func wantOption(t *testing.T, s *socket, want api.Option) {
	t.Helper()
	got, err := s.endpoint.(api.OptionSetter).Option(want)
	if got != want || err != nil {
		t.Errorf("the host has %T %v, %v, want %v", want, got, err, want)
	}
}

func TestOptionsReachTheHost(t *testing.T) {
	tests := []struct {
		network     string
		level, name int
		value       []byte
		want        api.Option
	}{
		{"udp", unix.SOL_SOCKET, unix.SO_RCVBUF, ints(50000), api.ReadBuffer(50000)},
		{"tcp", unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, ints(60000), api.WriteBuffer(60000)},
		{"udp", unix.SOL_SOCKET, unix.SO_REUSEADDR, ints(1), api.ReuseAddr(true)},
		{"udp", unix.SOL_SOCKET, unix.SO_BROADCAST, ints(0), api.Broadcast(false)},
		{"tcp", unix.SOL_SOCKET, unix.SO_LINGER, ints(1, 5), api.Linger(5 * time.Second)},
		{"tcp", unix.SOL_SOCKET, unix.SO_LINGER, ints(0, 5), api.Linger(-1)},
		{"udp", unix.IPPROTO_IP, unix.IP_TOS, ints(0xb9), api.DSCP(46)},
		{"tcp", unix.IPPROTO_IP, unix.IP_TTL, ints(9), api.TTL(9)},
		{"udp", unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, ints(unix.IP_PMTUDISC_DO), api.DontFragment(true)},
		{"tcp", unix.IPPROTO_TCP, unix.TCP_NODELAY, ints(0), api.NoDelay(false)},
		{"tcp", unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, ints(2000), api.UserTimeout(2 * time.Second)},
		{"tcp", unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, ints(200000), api.UnsentLimit(200000)},
		{"tcp", unix.IPPROTO_TCP, unix.TCP_CONGESTION, []byte("reno\x00\x00"), api.Congestion("reno")},
	}
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		listen(t, h, "tcp", "10.0.0.1:80")
		for _, test := range tests {
			early := newSocket(h, test.network, "", "10.0.0.1:80")
			wantError(t, "Setsockopt before Open", early.Setsockopt(test.level, test.name, test.value), nil)
			wantOption(t, open(t, early), test.want)

			late := dial(t, h, test.network, "10.0.0.1:80")
			wantError(t, "Setsockopt after Open", late.Setsockopt(test.level, test.name, test.value), nil)
			wantOption(t, late, test.want)
		}
	})
}

// Linux has four options where the host has one.
func TestKeepAliveOptionsCombine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := connect(t, newHost(t), "tcp")
		setInt(s, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, 30)
		setInt(s, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, 5)
		setInt(s, unix.IPPROTO_TCP, unix.TCP_KEEPCNT, 3)
		wantOption(t, s, api.KeepAlive{Idle: 30 * time.Second, Interval: 5 * time.Second, Count: 3})

		setInt(s, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1)
		setInt(s, unix.IPPROTO_TCP, unix.TCP_KEEPCNT, 4)
		wantOption(t, s, api.KeepAlive{On: true, Idle: 30 * time.Second, Interval: 5 * time.Second, Count: 4})
	})
}

func TestOptionThatTheHostRefusesDoesNotFailADial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		listen(t, h, "tcp", "10.0.0.1:80")
		s := newSocket(h, "tcp", "", "10.0.0.1:80")
		s.Setsockopt(unix.IPPROTO_TCP, unix.TCP_CONGESTION, []byte("vegas"))
		setInt(s, unix.IPPROTO_IP, unix.IP_TTL, 9)
		wantOption(t, open(t, s), api.TTL(9))
	})
}

func TestV6OnlyListenerRefusesIPv4(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		s := newSocket(h, "tcp", "[::]:80", "")
		setInt(s, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 1)
		open(t, s)
		dial(t, h, "tcp", "[::1]:80")
		wantError(t, "Open", newSocket(h, "tcp", "", "10.0.0.1:80").Open(t.Context()), syscall.ECONNREFUSED)
	})
}

func TestGetsockoptInt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		stream, _ := connect(t, h, "tcp")
		packets := listen(t, h, "udp", "[::]:53")
		setInt(stream, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 0)
		setInt(stream, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1)
		setInt(packets, unix.SOL_SOCKET, unix.SO_RCVBUF, 50000)
		setInt(packets, unix.SOL_SOCKET, unix.SO_SNDBUF, 60000)
		for _, test := range []struct {
			socket     *socket
			name, want int
		}{
			{stream, unix.SO_KEEPALIVE, 1},
			{stream, unix.SO_ERROR, 0},
			{stream, unix.SO_TYPE, unix.SOCK_STREAM},
			{stream, unix.SO_DOMAIN, unix.AF_INET},
			{stream, unix.SO_PROTOCOL, unix.IPPROTO_TCP},
			{packets, unix.SO_PROTOCOL, unix.IPPROTO_UDP},
			{packets, unix.SO_TYPE, unix.SOCK_DGRAM},
			{packets, unix.SO_DOMAIN, unix.AF_INET6},
			{packets, unix.SO_RCVBUF, 100000},
			{packets, unix.SO_SNDBUF, 120000},
		} {
			got, err := test.socket.GetsockoptInt(unix.SOL_SOCKET, test.name)
			if got != test.want || err != nil {
				t.Errorf("%s, option %d: got %d, %v, want %d", test.socket.network, test.name, got, err, test.want)
			}
		}
	})
}

func TestParseMembership(t *testing.T) {
	v4, v6 := netip.MustParseAddr("224.0.0.251"), netip.MustParseAddr("ff02::fb")
	// A struct group_req of a 64-bit system has a socket address at offset 8.
	groupRequest := func(sockaddr any) []byte {
		return must(binary.Append(ints(2, 0), binary.NativeEndian, sockaddr))
	}
	request4 := groupRequest(unix.RawSockaddrInet4{Family: unix.AF_INET, Addr: v4.As4()})
	request6 := groupRequest(unix.RawSockaddrInet6{Family: unix.AF_INET6, Addr: v6.As16()})
	second := linkChoice{index: 2}
	for _, test := range []struct {
		level, join, leave int
		value              []byte
		group              netip.Addr
		link               linkChoice
	}{
		{unix.SOL_IP, unix.IP_ADD_MEMBERSHIP, unix.IP_DROP_MEMBERSHIP, append(v4.AsSlice(), 10, 0, 0, 1), v4, linkChoice{address: [4]byte{10, 0, 0, 1}}},
		{unix.SOL_IP, unix.IP_ADD_MEMBERSHIP, unix.IP_DROP_MEMBERSHIP, append(v4.AsSlice(), ints(0, 2)...), v4, second},
		{unix.SOL_IPV6, unix.IPV6_JOIN_GROUP, unix.IPV6_LEAVE_GROUP, append(v6.AsSlice(), ints(2)...), v6, second},
		{unix.SOL_IP, unix.MCAST_JOIN_GROUP, unix.MCAST_LEAVE_GROUP, request4, v4, second},
		{unix.SOL_IPV6, unix.MCAST_JOIN_GROUP, unix.MCAST_LEAVE_GROUP, request6, v6, second},
		{unix.SOL_IPV6, unix.MCAST_JOIN_GROUP, unix.MCAST_LEAVE_GROUP, request6[:10], netip.Addr{}, linkChoice{}},
	} {
		for _, name := range []int{test.join, test.leave} {
			got, _ := parseMembership(optionName{test.level, name}, test.value)
			if want := (membership{test.group, test.link, name == test.join}); got != want {
				t.Errorf("level %d, option %d: got %v, want %v", test.level, name, got, want)
			}
		}
	}
}

func TestOptionsThatTheHostLacksAreReported(t *testing.T) {
	for _, test := range []struct {
		level, name int
		value       []byte
		err         error
		warning     string
	}{
		{unix.SOL_TCP, unix.TCP_ULP, []byte("tls"), unix.ENOPROTOOPT, "setting TCP_ULP fails"},
		{unix.SOL_IP, unix.IP_MINTTL, ints(255), unix.ENOPROTOOPT, "setting IP_MINTTL fails"},
		{unix.SOL_IP, unix.IP_MINTTL, ints(0), nil, ""},
		{unix.SOL_SOCKET, unix.SO_BINDTODEVICE, []byte("absent0"), unix.ENODEV, ""},
		{unix.SOL_SOCKET, unix.SO_BINDTODEVICE, []byte("lo"), unix.ENODEV, "setting SO_BINDTODEVICE fails"},
		{unix.SOL_SOCKET, unix.SO_BINDTODEVICE, []byte("eth0\x00"), nil, ""},
		{unix.SOL_SOCKET, unix.SO_BINDTODEVICE, nil, nil, ""},
		{unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX, ints(2), nil, ""},
		{unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX, ints(3), unix.ENODEV, "fails"},
		{unix.SOL_SOCKET, unix.SO_MARK, ints(1), nil, "SO_MARK has no effect"},
		{unix.SOL_IP, unix.IP_TRANSPARENT, ints(1), nil, "IP_TRANSPARENT has no effect"},
		{unix.SOL_TCP, 999, ints(1), nil, "999 of level 6 has no effect"},
		{unix.SOL_TCP, unix.TCP_QUICKACK, ints(0), nil, ""},
		{unix.SOL_SOCKET, unix.SO_TYPE, ints(1), unix.ENOPROTOOPT, ""},
	} {
		h := hostWithoutDevice()
		warnings := recordWarnings(h)
		for range 2 {
			err := newSocket(h, "tcp", "0.0.0.0:80", "").Setsockopt(test.level, test.name, test.value)
			wantError(t, describe(optionName{test.level, test.name}).name, err, test.err)
		}
		wantWarning(t, warnings(), test.warning)
	}
}

func TestOptionsThatMissTheHostAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		warnings := recordWarnings(h)
		s := newSocket(h, "tcp", "10.0.0.1:80", "")
		s.Setsockopt(unix.SOL_TCP, unix.TCP_CONGESTION, []byte("vegas"))
		open(t, s)
		wantWarning(t, warnings(), "TCP_CONGESTION has no effect")
		setInt(s, unix.SOL_TCP, unix.TCP_MAXSEG, 700)
		wantWarning(t, warnings(), "set it in Control")
	})
}

func TestAcceptedConnectionHasTheOptionsOfItsListener(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		listener := newSocket(h, "tcp", "10.0.0.1:80", "")
		setInt(listener, unix.SOL_IP, unix.IP_TTL, 9)
		listener.Setsockopt(unix.SOL_SOCKET, unix.SO_LINGER, ints(1, 5))
		listener.Setsockopt(unix.SOL_TCP, unix.TCP_CONGESTION, []byte("reno"))
		open(t, listener)
		dial(t, h, "tcp", "10.0.0.1:80")
		s := must(listener.Accept()).(*socket)
		for name, want := range map[optionName][]byte{
			{unix.SOL_IP, unix.IP_TTL}:          ints(9),
			{unix.SOL_SOCKET, unix.SO_LINGER}:   ints(1, 5),
			{unix.SOL_TCP, unix.TCP_CONGESTION}: []byte("reno\x00"),
		} {
			got := make([]byte, 16)
			n, err := s.getsockopt(name, got)
			if !bytes.Equal(got[:n], want) || err != nil {
				t.Errorf("%s is %v, %v, want %v", describe(name).name, got[:n], err, want)
			}
		}
	})
}
