package gateway

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A resolverConfig is the configuration of the machine's resolver: resolv.conf(5), and the line "hosts" of nsswitch.conf(5).
type resolverConfig struct {
	servers  []string // addresses with ports
	search   []string
	ndots    int
	timeout  time.Duration // of one query to one server
	attempts int
	useTCP   bool
	trustAD  bool
	sources  []string // of addresses, such as "files" and "dns"
}

// readResolverConfig returns the present configuration. It is read for each query, because a VPN or DHCP can change it
// at any time. A missing file leaves the defaults.
func readResolverConfig(ctx context.Context) *resolverConfig {
	resolv, _ := os.ReadFile("/etc/resolv.conf")
	nsswitch, _ := os.ReadFile("/etc/nsswitch.conf")
	hostname, _ := os.Hostname()
	c := parseResolverConfig(string(resolv), string(nsswitch), hostname)
	if len(c.servers) == 0 {
		c.servers = serversOfGo(ctx)
	}
	if runtime.GOOS == "darwin" || runtime.GOOS == "windows" { // they choose servers by the name, as VPNs need
		c.sources = []string{"files", runtime.GOOS}
	}
	return c
}

// maxServers is how many name servers the C library uses.
const maxServers = 3

func parseResolverConfig(resolv, nsswitch, hostname string) *resolverConfig {
	c := &resolverConfig{ndots: 1, timeout: 5 * time.Second, attempts: 2, sources: []string{"files", "dns"}}
	if _, domain, ok := strings.Cut(hostname, "."); ok {
		c.search = []string{domain}
	}
	for line := range strings.Lines(resolv) {
		switch words := wordsOf(line); {
		case len(words) < 2:
		case words[0] == "nameserver" && len(c.servers) < maxServers:
			if addr, err := netip.ParseAddr(words[1]); err == nil {
				c.servers = append(c.servers, netip.AddrPortFrom(addr, 53).String())
			}
		case words[0] == "search" || words[0] == "domain":
			c.search = words[1:]
		case words[0] == "options":
			for _, option := range words[1:] {
				c.setOption(option)
			}
		}
	}
	for line := range strings.Lines(nsswitch) {
		if words := wordsOf(strings.Replace(line, ":", " ", 1)); len(words) > 1 && words[0] == "hosts" {
			c.sources = slices.DeleteFunc(words[1:], func(w string) bool { return strings.ContainsAny(w, "[=]") })
		}
	}
	return c
}

// wordsOf returns the words of a line, without its comment.
func wordsOf(line string) []string {
	if i := strings.IndexAny(line, "#;"); i >= 0 {
		line = line[:i]
	}
	return strings.Fields(line)
}

// setOption applies an option of resolv.conf, within the bounds of the C library.
func (c *resolverConfig) setOption(option string) {
	name, value, _ := strings.Cut(option, ":")
	switch n, _ := strconv.Atoi(value); name {
	case "ndots":
		c.ndots = min(max(n, 0), 15)
	case "timeout":
		c.timeout = time.Duration(min(max(n, 1), 30)) * time.Second
	case "attempts":
		c.attempts = min(max(n, 1), 5)
	case "use-vc":
		c.useTCP = true
	case "trust-ad":
		c.trustAD = true
	}
}

// serversOfGo returns the name servers that Go's resolver would ask, and sends nothing. On Windows these are the servers
// of the network adapters.
func serversOfGo(ctx context.Context) (servers []string) {
	r := net.Resolver{PreferGo: true, Dial: func(_ context.Context, _, server string) (net.Conn, error) {
		if !slices.Contains(servers, server) {
			servers = append(servers, server)
		}
		return nil, errors.ErrUnsupported
	}}
	r.LookupTXT(ctx, "invalid.")
	return servers
}

// needsSystem reports whether the addresses of a name may come from another source than the hosts file and the name
// servers, such as systemd-resolved or multicast DNS.
func (c *resolverConfig) needsSystem(name string) bool {
	return !slices.Contains(c.sources, "dns") || slices.ContainsFunc(c.sources, func(source string) bool {
		if strings.HasPrefix(source, "mdns") {
			return strings.HasSuffix(name, ".local")
		}
		return source != "files" && source != "dns"
	})
}

// hasHostsLast reports whether the name servers take precedence over the hosts file.
func (c *resolverConfig) hasHostsLast() bool {
	i := slices.Index(c.sources, "dns")
	return i >= 0 && i < slices.Index(c.sources, "files")
}

// completions returns a name in wire format with each domain of the search list that gives a valid name.
func (c *resolverConfig) completions(name []byte) (names [][]byte) {
	for _, domain := range c.search {
		wire, valid := slices.Clone(name[:len(name)-1]), true
		for label := range strings.SplitSeq(strings.TrimSuffix(domain, "."), ".") {
			valid = valid && len(label) > 0 && len(label) <= maxLabel
			wire = append(append(wire, byte(len(label))), label...)
		}
		if valid && len(wire) < maxName {
			names = append(names, lowerASCII(append(wire, 0)))
		}
	}
	return names
}
