package script

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack"
)

// A family selects the addresses that an ellipsis means.
type family uint8

const (
	familyIPv4 family = 4
	familyIPv6 family = 6
)

// settings are the values that a script can set.
type settings struct {
	family family

	tcps       []string // a run for each; none: gVisor's, for which scripts were written before they had this setting
	congestion string   // empty: the TCP's default

	local4, local6   netip.Prefix // the host's
	remote4, remote6 netip.Addr   // of the script's end
	localMAC         hal.MAC
	remoteMAC        hal.MAC
	localPort        uint16
	remotePort       uint16

	mtu        int
	mss        int // of the host's sockets; 0: derived from the MTU
	rcvbuf     int // 0: defaultRcvbuf
	sndbuf     int
	rack       bool
	acked      bool
	neighbors  bool   // the runner answers ARP and neighbor discovery
	isn        uint32 // the script's initial sequence number
	seed       uint64
	tolerance  time.Duration
	allowEarly bool // packets may come at any time before that of their line
}

// defaults returns the default settings, which script/README.md lists: addresses from the blocks for
// documentation (RFC 5737, RFC 3849), and Demikernel's ports.
func defaults() settings {
	return settings{
		family:     familyIPv4,
		local4:     netip.MustParsePrefix("192.0.2.1/24"),
		local6:     netip.MustParsePrefix("2001:db8::1/64"),
		remote4:    netip.MustParseAddr("192.0.2.2"),
		remote6:    netip.MustParseAddr("2001:db8::2"),
		localMAC:   hal.MAC{2, 0, 0, 0, 0, 1},
		remoteMAC:  hal.MAC{2, 0, 0, 0, 0, 2},
		localPort:  12345,
		remotePort: 23456,
		mtu:        1500,
		neighbors:  true,
		isn:        1_000_000,
		seed:       1,
		tolerance:  10 * time.Microsecond,
	}
}

// A setting has a name in scripts, and a function that parses its value.
type setting struct {
	name string
	take func(*settings, *cursor)
}

func parseNumber[T ~int | ~uint16 | ~uint32 | ~uint64](f func(*settings) *T, lo, hi int64) func(*settings, *cursor) {
	return func(s *settings, c *cursor) { *f(s) = T(c.integer("the value", lo, hi)) }
}

func parseBool(f func(*settings) *bool) func(*settings, *cursor) {
	return func(s *settings, c *cursor) { *f(s) = c.oneOf("on", "off") == "on" }
}

// oneOf parses a word that must be one of some.
func (c *cursor) oneOf(words ...string) string {
	at, want := c.at(), strings.Join(words, " or ")
	w := c.expectWord(want)
	if !slices.Contains(words, w) {
		c.fail(at, "expected %s", want)
	}
	return w
}

var settingTable = []setting{
	{"tcp", parseTCP},
	{"congestion", parseCongestion},
	{"family", parseFamily},
	{"local", parseLocal},
	{"remote", parseRemote},
	{"local_mac", func(s *settings, c *cursor) { s.localMAC = c.mac() }},
	{"remote_mac", func(s *settings, c *cursor) { s.remoteMAC = c.mac() }},
	{"local_port", parseNumber(func(s *settings) *uint16 { return &s.localPort }, 1, 65535)},
	{"remote_port", parseNumber(func(s *settings) *uint16 { return &s.remotePort }, 1, 65535)},
	{"mtu", parseNumber(func(s *settings) *int { return &s.mtu }, 68, 65521)},
	{"mss", parseNumber(func(s *settings) *int { return &s.mss }, 1, 65535)},
	{"rcvbuf", parseNumber(func(s *settings) *int { return &s.rcvbuf }, 1, 1<<30)},
	{"sndbuf", parseNumber(func(s *settings) *int { return &s.sndbuf }, 1, 1<<30)},
	{"rack", parseBool(func(s *settings) *bool { return &s.rack })},
	{"acked", parseBool(func(s *settings) *bool { return &s.acked })},
	{"neighbors", parseBool(func(s *settings) *bool { return &s.neighbors })},
	{"isn", parseNumber(func(s *settings) *uint32 { return &s.isn }, 0, 1<<32-1)},
	{"seed", parseNumber(func(s *settings) *uint64 { return &s.seed }, 0, 1<<62)},
	{"tolerance", parseTolerance},
}

// parse parses a setting after the word set.
func (s *settings) parse(c *cursor) {
	at := c.at()
	name := c.expectWord("the name of a setting")
	i := slices.IndexFunc(settingTable, func(t setting) bool { return t.name == name })
	if i < 0 {
		var names []string
		for _, t := range settingTable {
			names = append(names, t.name)
		}
		c.fail(at, "there is no setting %q: there are %s", name, strings.Join(names, ", "))
	}
	settingTable[i].take(s, c)
	if s.mtu < 1280 && s.family == familyIPv6 {
		c.fail(at, "IPv6 takes an MTU of 1280 at least")
	}
	if s.congestion == "bbr" && !slices.Equal(s.tcps, []string{stack.TCPRingtail}) {
		c.fail(at, "gVisor's TCP has no bbr: begin with the line \"set tcp ringtail\"")
	}
}

func parseTCP(s *settings, c *cursor) {
	s.tcps = nil
	for s.tcps == nil || c.rest() != "" {
		s.tcps = append(s.tcps, c.oneOf(stack.TCPRingtail, stack.TCPGVisor))
	}
}

func parseCongestion(s *settings, c *cursor) { s.congestion = c.oneOf("cubic", "bbr", "reno") }

func parseFamily(s *settings, c *cursor) {
	s.family = familyIPv4
	if c.oneOf("ipv4", "ipv6") == "ipv6" {
		s.family = familyIPv6
	}
}

func parseLocal(s *settings, c *cursor) {
	at := c.at()
	text := c.takeWhile(func(b byte) bool { return isWord(b) || strings.IndexByte(".:/", b) >= 0 })
	p, err := netip.ParsePrefix(text)
	switch {
	case err != nil || p.Addr().IsUnspecified() || p.Addr().IsMulticast() || p.Addr().IsLoopback():
		c.fail(at, "expected an address of a host with its prefix, as 192.0.2.1/24")
	case p.Addr().Is4():
		s.local4 = p
	default:
		s.local6 = p
	}
}

func parseRemote(s *settings, c *cursor) {
	at := c.at()
	a := c.endpoint()
	switch {
	case a.Port() != 0 || a.Addr().IsUnspecified() || a.Addr().IsMulticast():
		c.fail(at, "expected the address of a host, without a port (that is remote_port)")
	case a.Addr().Is4():
		s.remote4 = a.Addr()
	default:
		s.remote6 = a.Addr()
	}
}

func parseTolerance(s *settings, c *cursor) {
	if s.allowEarly = c.acceptWord("any"); !s.allowEarly {
		s.tolerance = c.seconds()
	}
}

// local returns the host's default address of a family.
func (s *settings) local(f family) netip.Addr {
	if f == familyIPv6 {
		return s.local6.Addr()
	}
	return s.local4.Addr()
}

func (s *settings) remote(f family) netip.Addr {
	if f == familyIPv6 {
		return s.remote6
	}
	return s.remote4
}
