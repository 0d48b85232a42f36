package netwatch

import (
	"net"
	"net/netip"
	"testing"
)

func TestForwardingReadsOnlyItsInterface(t *testing.T) {
	m := newMachine(t)
	m.ip(`addr add 10.0.0.2/24 dev eth0
		addr add fd00::2/64 dev eth0 nodad
		addr add 10.96.0.1/32 dev eth1`)
	var addrs []kernelAddr
	err := m.ns.Do(func() error {
		eth0, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		f, err := OpenForwarding()
		if err != nil {
			return err
		}
		defer f.Close()
		addrs = f.addrs4(eth0.Index)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if want := netip.MustParsePrefix("10.0.0.2/24"); len(addrs) != 1 || addrs[0].prefix != want {
		t.Errorf("the kernel has listed %v, want only %v", addrs, want)
	}
}
