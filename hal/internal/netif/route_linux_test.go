package netif

import (
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestDefaultRouteOverStack: the default route of an interface is also that of the interfaces
// below it, and of no others.
func TestDefaultRouteOverStack(t *testing.T) {
	testenv.Need(t, "packet", netlab.Available())
	for _, test := range []struct {
		name  string
		setup []string // commands of ip; v0 and v1 are the ends of a cable
		over  string   // the interface of the route
		below string   // those that carry it
	}{
		{"itself", nil, "v0", "v0"},
		{"macvlan", []string{"link add link v0 name x type macvlan"}, "x", "v0 x"},
		{"macvlan beside it", []string{"link add link v0 name x type macvlan", "link set x up"}, "v0", "v0"},
		{"bridge", []string{"link add x type bridge", "link set v0 master x"}, "x", "v0 x"},
		{"macvlan on a bridge", []string{"link add y type bridge", "link set y up", "link set v0 master y", "link add link y name x type macvlan"}, "x", "v0 x y"},
		{"macvlan in a bridge", []string{"link add link v0 name y type macvlan", "link add x type bridge", "link set y master x"}, "x", "v0 x y"},
	} {
		t.Run(test.name, func(t *testing.T) {
			ns := netlab.New(t).Namespace("n")
			ns.Run("ip", "link", "add", "v0", "type", "veth", "peer", "name", "v1")
			ns.Run("ip", "link", "set", "v0", "up")
			ns.Run("ip", "link", "set", "v1", "up")
			for _, command := range test.setup {
				ns.Run("ip", strings.Fields(command)...)
			}
			ns.Run("ip", "link", "set", test.over, "up")
			ns.Run("ip", "route", "add", "default", "dev", test.over)
			err := ns.Do(func() error {
				for _, name := range []string{"v0", "v1", "x", "y"} {
					route, err := DefaultRouteOf(name)
					if err != nil {
						return err
					}
					if want := strings.Contains(test.below, name); (route != "") != want {
						t.Errorf("%s: default route %q, want one: %v", name, route, want)
					}
				}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
}
