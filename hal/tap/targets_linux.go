package tap

import (
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// targets lists the TAP interfaces of the calling thread's network namespace.
func targets() []hal.Fact {
	links, err := netif.LinkList()
	if err != nil {
		return []hal.Fact{{Name: "interfaces", Value: "unknown: " + err.Error()}}
	}
	var facts []hal.Fact
	for _, link := range links {
		tap, ok := link.(*netlink.Tuntap)
		if !ok || tap.Mode != netlink.TUNTAP_MODE_TAP {
			continue
		}
		fact := hal.Fact{Name: tap.Name, Value: "exists, with one queue"}
		if tap.Flags&netlink.TUNTAP_MULTI_QUEUE != 0 {
			fact.Value = "exists, with multi_queue"
			program, err := loadSocketFilter(steeringProgram())
			if err != nil {
				fact.Warning = steeringFailed(tap.Name, err)
			} else {
				unix.Close(program)
			}
		}
		facts = append(facts, fact)
	}
	return facts
}
