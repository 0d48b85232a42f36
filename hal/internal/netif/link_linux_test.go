package netif

import (
	"testing"

	"github.com/vishvananda/netlink"
)

// Many kernels lack ipvlan, so these interfaces are made up. Package packet tests macvlan with the kernel.
func TestIPVlanReceivesForTheKernelOnly(t *testing.T) {
	for _, link := range []netlink.Link{&netlink.IPVlan{}, &netlink.IPVtap{}} {
		if CheckReceives(link, true, false) == nil || CheckReceives(link, false, true) == nil {
			t.Errorf("%s: accepted with addresses that are not the kernel's", link.Type())
		}
		if err := CheckReceives(link, false, false); err != nil {
			t.Error(err)
		}
	}
}
