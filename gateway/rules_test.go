package gateway

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
)

func TestRules(t *testing.T) {
	for _, c := range []struct{ allow, permitted, denied string }{
		{
			permitted: "198.51.100.7 2001:db8::7 64:ff9b::198.51.100.7 2002:c633:6407::1",
			denied: `0.0.0.0 :: 127.0.0.53 ::1 ::ffff:127.0.0.1 169.254.169.254 168.63.129.16 100.100.100.200 fd00:ec2::254
				10.0.0.7 172.31.0.1 192.168.1.1 fe80::1%eth0 224.0.0.251 ff02::1 255.255.255.255
				198.51.100.1 198.51.100.255 2001:db8::1 64:ff9b::198.51.100.1 64:ff9b::169.254.169.254 2002:a00:7::1`,
		},
		{allow: "10.0.0.0/8 fd01::/64", permitted: "10.0.0.7 fd01::7", denied: "10.0.0.1 fd02::7 192.168.1.1"},
		{allow: "10.0.0.1/32", permitted: "10.0.0.1", denied: "10.0.0.7"},
		{allow: "0.0.0.0/0 ::/0", denied: "127.0.0.1 169.254.169.254 fd00:ec2::254"},
	} {
		r := rules{interfaceAddrs: func() (own []net.Addr, _ error) {
			for _, a := range []string{"10.0.0.1/24", "198.51.100.1/24", "2001:db8::1/64"} {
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
