package plainnet

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/stack"
	"golang.org/x/sys/unix"
)

// A groupLab has a host whose sockets listen on port 9, and a neighbor that sends to two groups.
type groupLab struct {
	*testing.T
	h      *Host
	sender *socket
	groups map[string]netip.Addr // by the names a and b
	size   int                   // of a datagram
	all    optionName            // IP_MULTICAST_ALL or IPV6_MULTICAST_ALL
}

// eachGroupLab runs a test for both IP versions, and for both paths through the stack: the fast path
// takes no fragments.
func eachGroupLab(t *testing.T, test func(*groupLab)) {
	for prefix, all := range map[string]optionName{
		"239.0.0.": {unix.SOL_IP, unix.IP_MULTICAST_ALL},
		"ff05::1:": {unix.SOL_IPV6, unix.IPV6_MULTICAST_ALL},
	} {
		for _, size := range []int{1, 2000} {
			t.Run(fmt.Sprint(prefix, " ", size), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					near, far, err := loopback.Pair(loopback.Config{})
					wantError(t, "Pair", err, nil)
					start := func(device hal.Device, v4, v6 string) *Host {
						addrs := []netip.Prefix{netip.MustParsePrefix(v4), netip.MustParsePrefix(v6)}
						return hostOf(t, stack.Interface{Name: "tap:" + testLink.Name, Device: device, Addrs: addrs})
					}
					h, neighbor := start(near, "10.0.0.1/24", "fd00::1/64"), start(far, "10.0.0.2/24", "fd00::2/64")
					groups := map[string]netip.Addr{"a": netip.MustParseAddr(prefix + "1"), "b": netip.MustParseAddr(prefix + "2")}
					test(&groupLab{t, h, listen(t, neighbor, "udp", "[::]:8"), groups, size, all})
				})
			})
		}
	}
}

// socket returns a socket that is not open yet, and that shares its port by an option.
func (l *groupLab) socket(reuse int) *socket {
	s := newSocket(l.h, "udp", "[::]:9", "")
	wantError(l.T, "sharing the port", setInt(s, unix.SOL_SOCKET, reuse, 1), nil)
	return s
}

func (l *groupLab) setAll(s *socket, value int32) {
	wantError(l.T, "MULTICAST_ALL", setInt(s, l.all.level, l.all.name, value), nil)
}

// membership joins a group on the host's interface, or leaves it.
func (l *groupLab) membership(s *socket, group string, join bool) error {
	return s.changeMembership(membership{l.groups[group], linkChoice{index: loopbackIndex + 1}, join})
}

// want sends a datagram to a and one to b, and checks which of them each socket receives.
func (l *groupLab) want(sockets []*socket, want ...string) {
	l.Helper()
	for _, group := range []string{"a", "b"} {
		must(l.sender.Send([]byte(strings.Repeat(group, l.size)), nil, netip.AddrPortFrom(l.groups[group], 9)))
	}
	synctest.Wait()
	for i, s := range sockets {
		s.SetReadDeadline(time.Now().Add(time.Second))
		got, p := "", make([]byte, l.size+1)
		for n, err := s.Read(p); err == nil; n, err = s.Read(p) {
			got += string(p[:n])
		}
		got = strings.NewReplacer(strings.Repeat("a", l.size), "a", strings.Repeat("b", l.size), "b").Replace(got)
		if got != want[i] {
			l.Errorf("socket %d has received the groups %q, want %q", i, got, want[i])
		}
	}
}

func TestWithoutMulticastAllASocketGetsOnlyItsGroups(t *testing.T) {
	for name, reuse := range map[string]int{"SO_REUSEADDR": unix.SO_REUSEADDR, "SO_REUSEPORT": unix.SO_REUSEPORT} {
		t.Run(name, func(t *testing.T) {
			eachGroupLab(t, func(l *groupLab) {
				sockets := []*socket{l.socket(reuse), l.socket(reuse), l.socket(reuse)}
				early, late, ordinary := sockets[0], sockets[1], sockets[2]
				l.setAll(early, 0)
				wantError(l.T, "joining a", l.membership(early, "a", true), nil)
				for _, s := range sockets {
					open(l.T, s)
				}
				wantError(l.T, "joining b", l.membership(late, "b", true), nil)
				otherVersion := optionName{unix.SOL_IP, unix.IP_MULTICAST_ALL}
				if l.all == otherVersion {
					otherVersion = optionName{unix.SOL_IPV6, unix.IPV6_MULTICAST_ALL}
				}
				setInt(ordinary, otherVersion.level, otherVersion.name, 0)
				l.want(sockets, "a", "ab", "ab")

				l.setAll(late, 0)
				l.want(sockets, "a", "b", "ab")

				l.setAll(early, 1)
				wantError(l.T, "leaving b", l.membership(late, "b", false), nil)
				l.want(sockets, "a", "", "a")
				wantError(l.T, "joining b again", l.membership(ordinary, "b", true), nil)
				l.want(sockets, "ab", "", "ab")
			})
		})
	}
}

func TestSharedPortLeavesAGroupWithItsLastMember(t *testing.T) {
	eachGroupLab(t, func(l *groupLab) {
		first, second := open(l.T, l.socket(unix.SO_REUSEPORT)), open(l.T, l.socket(unix.SO_REUSEPORT))
		wantError(l.T, "the first join", l.membership(first, "a", true), nil)
		wantError(l.T, "leaving the other's group", l.membership(second, "a", false), unix.EADDRNOTAVAIL)
		wantError(l.T, "the second join", l.membership(second, "a", true), nil)
		wantError(l.T, "the leave", l.membership(first, "a", false), nil)
		l.want([]*socket{first, second}, "a", "a")
		second.Close()
		l.want([]*socket{first}, "")
	})
}
