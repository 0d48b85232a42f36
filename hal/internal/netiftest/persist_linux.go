package netiftest

import (
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// PersistsWithoutOffloads checks that the driver tap or tun turns the kernel's offloads on only if the
// interface goes away with the device. It sends GSO packets in any case.
func PersistsWithoutOffloads(t *testing.T, ns *netlab.Namespace, driver string) {
	testenv.Programs(t, "tap", "ethtool")
	ns.Run("ip", "tuntap", "add", "dev", "rt2", "mode", driver)
	for target, want := range map[string]string{"rt0": "on", "rt1?persist": "off", "rt2": "off"} {
		info := Open(t, ns, driver+":"+target).Info()
		if !strings.Contains(ns.Run("ethtool", "-k", info.Name), "tx-checksumming: "+want) {
			t.Errorf("%s: the checksum offload isn't %s", target, want)
		}
		if info.TxOffloads&hal.TSO4 == 0 {
			t.Errorf("%s: the device sends no GSO packets", target)
		}
	}
}
