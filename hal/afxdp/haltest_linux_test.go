package afxdp

import (
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/hal/haltest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestDevice(t *testing.T) {
	if testenv.RunInChild(t) {
		return
	}
	variants := []variant{
		{spec: ""},
		{spec: "?mode=generic"},
		{spec: "?queues=2&frames=1024", queues: 2, mtu: 9000},
		{spec: "?gso=on&queues=2", queues: 2},
	}
	if testenv.Long() {
		variants = append(variants,
			variant{spec: "?queues=2", queues: 2},
			variant{spec: "?frames=256", mtu: 9000},
			variant{spec: "", mtu: 3500},
			variant{spec: "?gso=on", mtu: 9000},
			variant{spec: "?gso=on&mode=generic"},
			variant{spec: "?mode=generic", mtu: 9000},
			variant{spec: "?trust-checksum=on&wait=coalesce"},
			variant{spec: "?trust-checksum=off&wait=spin&copy=zero"},
			variant{spec: "?queues=4&wait=busy-poll&filter=all", queues: 4, mtu: 1280},
		)
	}
	for _, v := range variants[:testenv.FullSize(1, len(variants))] {
		t.Run(v.String(), func(t *testing.T) {
			t.Parallel() // the rules wait for the kernel most of the time
			haltest.Run(t, func(t *testing.T) haltest.Link {
				c := v.cable(t)
				if strings.Contains(v.spec, "gso=on") { // only a queueing discipline makes a packet socket full
					c.near.Run("tc", "qdisc", "add", "dev", "veth0", "root", "tbf", "rate", "100mbit", "burst", "128k", "limit", "8m")
				}
				return haltest.Link{Dev: c.open(t, v.spec), Far: c.far.PacketSocket(t, "eth0")}
			})
		})
	}
}
