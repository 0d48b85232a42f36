package netiftest

import (
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// PersistsWithoutOffloads checks that the driver tap or tun leaves no offloads on a persistent
// interface. whileOpen is their state until Close, "on" or "off". The device sends GSO packets in any case.
func PersistsWithoutOffloads(t *testing.T, ns *netlab.Namespace, driver, whileOpen string) {
	testenv.Programs(t, "tap", "ethtool")
	ns.Run("ip", "tuntap", "add", "dev", "rt2", "mode", driver)
	expect := func(name, when, want string) {
		if !strings.Contains(ns.Run("ethtool", "-k", name), "tx-checksumming: "+want) {
			t.Errorf("%s %s: the checksum offload isn't %s", name, when, want)
		}
	}
	Open(t, ns, driver+":rt0")
	expect("rt0", "while open", "on")
	for _, target := range []string{"rt1?persist", "rt2"} {
		dev := Open(t, ns, driver+":"+target)
		info := dev.Info()
		if info.TxOffloads&hal.TSO4 == 0 {
			t.Errorf("%s: the device sends no GSO packets", target)
		}
		expect(info.Name, "while open", whileOpen)
		dev.Close()
		expect(info.Name, "after Close", "off")
	}
}
