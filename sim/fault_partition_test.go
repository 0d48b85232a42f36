package sim

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/stack"
)

// reached lists which of the hosts can reach which. All of them run an echo server.
func reached(w *World, hosts ...*Host) string {
	var pairs []string
	for _, from := range hosts {
		for _, to := range hosts {
			if from != to && probe(w, from, to.Name()+":7").ask(1) != 0 {
				pairs = append(pairs, from.Name()+">"+to.Name())
			}
		}
	}
	return strings.Join(pairs, " ")
}

// Clients reach both halves of a cluster whose halves do not reach each other.
func TestPartitionGroups(t *testing.T) {
	Test(t, func(w *World) {
		a, b, c, d := w.Host("a"), w.Host("b"), w.Host("c"), w.Host("client")
		hosts := []*Host{a, b, c, d}
		for _, h := range hosts {
			echo(w, h)
		}
		heal := w.PartitionGroups([]*Host{a, b}, []*Host{c})
		if got, want := reached(w, hosts...), "a>b a>client b>a b>client c>client client>a client>b client>c"; got != want {
			w.T.Errorf("these reach each other: %s, want %s", got, want)
		}
		if w.Stats().Lost["partition"] == 0 {
			w.T.Error("the partition has lost nothing")
		}
		heal()
		if got := reached(w, hosts...); strings.Count(got, ">") != 12 {
			w.T.Errorf("afterwards these reach each other: %s", got)
		}
	})
}

// A router joins the groups that it forwards between, unless it is in one of them.
func TestPartitionGroupsAndRouter(t *testing.T) {
	Test(t, func(w *World) {
		left, right := w.Switch("left"), w.Switch("right")
		r := w.NewHost("router", HostConfig{Ports: []Port{{Net: left}, {Net: right}}, Stack: stack.Config{Forward: true}})
		on := func(name string, s *Switch, port int) *Host {
			to := stack.Route{To: netip.MustParsePrefix("0.0.0.0/0"), Via: r.ports[port].addrs[0].Addr()}
			return w.NewHost(name, HostConfig{Ports: []Port{{Net: s}}, Stack: stack.Config{Routes: []stack.Route{to}}})
		}
		a, b := on("a", left, 0), on("b", right, 1)
		echo(w, a)
		echo(w, b)
		heal := w.PartitionGroups([]*Host{a}, []*Host{b})
		if got := reached(w, a, b); got != "a>b b>a" {
			w.T.Errorf("over a router in no group these reach each other: %q", got)
		}
		heal()
		w.PartitionGroups([]*Host{a, r}, []*Host{b})
		if got := reached(w, a, b); got != "" {
			w.T.Errorf("over a router in a group these reach each other: %q", got)
		}
	})
}
