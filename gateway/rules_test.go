package gateway

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRules(t *testing.T) {
	for _, c := range []struct{ allow, permitted, denied string }{
		{
			permitted: "198.51.100.7 2001:db8::7 64:ff9b::198.51.100.7 2002:c633:6407::1 203.0.113.1",
			denied: `0.0.0.0 :: 127.0.0.53 ::1 ::ffff:127.0.0.1 169.254.169.254 168.63.129.16 100.100.100.200 fd00:ec2::254
				10.0.0.7 172.31.0.1 192.0.0.192 192.168.1.1 64:ff9b:1::7 fe80::1%eth0 224.0.0.251 ff02::1 255.255.255.255
				198.51.100.1 198.51.100.255 203.0.113.7 2001:db8::1 64:ff9b::198.51.100.1 64:ff9b::169.254.169.254 2002:a00:7::1`,
		},
		{allow: "10.0.0.0/8 fd01::/64", permitted: "10.0.0.7 fd01::7", denied: "10.0.0.1 fd02::7 192.168.1.1"},
		{allow: "10.0.0.1/32", permitted: "10.0.0.1", denied: "10.0.0.7"},
		{allow: "0.0.0.0/0 ::/0", denied: "127.0.0.1 169.254.169.254 fd00:ec2::254"},
	} {
		r := rules{interfaceAddrs: func() (own []net.Addr, _ error) {
			for _, a := range []string{"10.0.0.1/24", "198.51.100.1/24", "203.0.113.0/31", "203.0.113.5/30", "2001:db8::1/64", "3fff::1/20"} {
				ip, network, _ := net.ParseCIDR(a)
				own = append(own, &net.IPNet{IP: ip, Mask: network.Mask})
			}
			return own, nil
		}}
		for _, p := range strings.Fields(c.allow) {
			r.allowed = append(r.allowed, netip.MustParsePrefix(p))
		}
		for want, ips := range map[error]string{nil: c.permitted, ErrDenied: c.denied} {
			for _, ip := range strings.Fields(ips) {
				if err := r.check(netip.MustParseAddr(ip)); !errors.Is(err, want) {
					t.Errorf("%s with Allow %q: got %v, want %v", ip, c.allow, err, want)
				}
			}
		}
	}
}

// A new address of the machine is denied within 100 ms. While the addresses are unknown, all destinations are.
func TestRulesFollowTheMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var own []net.Addr
		var failure error
		r := rules{interfaceAddrs: func() ([]net.Addr, error) { return own, failure }}
		want := func(to string, want error) {
			t.Helper()
			time.Sleep(100 * time.Millisecond)
			if err := r.check(netip.MustParseAddr(to)); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", to, err, want)
			}
		}
		want("198.51.100.1", nil)
		own = append(own, &net.IPNet{IP: net.IPv4(198, 51, 100, 1), Mask: net.CIDRMask(24, 32)})
		want("198.51.100.1", ErrDenied)
		failure = errors.New("no netlink")
		want("198.51.100.7", failure)
	})
}
