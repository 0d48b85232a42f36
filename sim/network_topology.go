package sim

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"sync"
)

// A topology has the hosts and switches of a world, with their addresses and names.
type topology struct {
	hosts      []*Host
	switches   []*Switch                  // by number; the first is the world's own
	hostPorts  map[netip.Addr]*switchPort // by the address of the host
	routed     bool                       // there is a router between the networks
	nameServer netip.Addr                 // of World.DNS; zero: there is none
	cables     int                        // how many were created

	mu    sync.Mutex // guards names, which any goroutine may look up; a leaf lock
	names map[string][]netip.Addr
}

// maxHosts is the number of host addresses in a /16 network, less one for the gateway.
const maxHosts = 1<<16 - 3

// completePort checks a port of a host or a NAT, and returns it with its switch and its addresses.
func (t *topology) completePort(owner string, c Port) (Port, error) {
	c.Net = cmp.Or(c.Net, t.switches[0])
	if c.Net.number >= len(t.switches) || t.switches[c.Net.number] != c.Net {
		return c, fmt.Errorf("sim: switch %q of host %q belongs to another world", c.Net.name, owner)
	}
	if err := c.Link.check(); err != nil {
		return c, err
	}
	c.Net.hosts++
	n := c.Net.hosts
	if n > maxHosts {
		return c, fmt.Errorf("sim: host %q gets no address: there are addresses for only %d hosts", owner, maxHosts)
	}
	if len(c.Addrs) == 0 {
		c.Addrs = []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(c.Net.number), byte(n >> 8), byte(n)}), 16)}
	}
	for _, a := range c.Addrs {
		if at := t.hostPorts[a.Addr()]; at != nil && at.owner() != owner {
			return c, fmt.Errorf("sim: %v is the address of host %q already", a.Addr(), at.owner())
		}
	}
	return c, nil
}

// checkName returns an error if a new host or NAT cannot have a name.
func (t *topology) checkName(what, name string) error {
	if name == "" {
		return fmt.Errorf("sim: a %s without a name", what)
	}
	if taken := t.lookup(strings.ToLower(name)); taken != nil {
		at, kind := t.hostPorts[taken[0]], "host"
		if at.nat != nil {
			kind = "NAT"
		}
		return fmt.Errorf("sim: there is a %s %q already", kind, at.owner())
	}
	return nil
}

// lookup returns the addresses of the name of a host or a NAT. All hosts use it, unless the world has a
// [DNS].
func (t *topology) lookup(name string) []netip.Addr {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.names[name]
}

// addNames adds addresses to those that lookup finds for a name.
func (t *topology) addNames(name string, addrs []netip.Prefix) {
	t.mu.Lock()
	defer t.mu.Unlock()
	name = strings.ToLower(name)
	for _, a := range addrs {
		t.names[name] = append(t.names[name], a.Addr())
	}
}
