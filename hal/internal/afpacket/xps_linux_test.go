package afpacket

import (
	"net"
	"os"
	"testing"
	"testing/fstest"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

func TestSeparates(t *testing.T) {
	for _, test := range []struct {
		mask    string
		allowed []int
		want    bool
	}{
		{"", []int{0, 1}, false},
		{"0\n", []int{0, 1}, false},
		{"1\n", []int{0, 1}, true},
		{"3\n", []int{0, 1}, false},
		{"1\n", []int{0}, false},
		{"c\n", []int{0, 1}, false},
		{"02,00000000\n", []int{1, 33}, true},
		{"02,00000002\n", []int{1, 33}, false},
		{"02,00000000\n", []int{0, 1}, false},
	} {
		var allowed unix.CPUSet
		for _, cpu := range test.allowed {
			allowed.Set(cpu)
		}
		if got := separates(test.mask, &allowed); got != test.want {
			t.Errorf("mask %q with CPUs %v: got %v, want %v", test.mask, test.allowed, got, test.want)
		}
	}
}

func TestShowsRejectsANamesake(t *testing.T) {
	interfaces := t.TempDir()
	err := os.CopyFS(interfaces, fstest.MapFS{
		"eth0/ifindex": {Data: []byte("2\n")},
		"eth0/address": {Data: []byte("02:00:00:00:00:01\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name     string
		index    int
		lastByte byte // of the MAC address
		want     bool
	}{
		{"eth0", 2, 1, true},
		{"eth0", 3, 1, false},
		{"eth0", 2, 2, false},
		{"eth1", 2, 1, false},
	} {
		link := &netlink.LinkAttrs{Name: test.name, Index: test.index, HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, test.lastByte}}
		if got := shows(interfaces, link); got != test.want {
			t.Errorf("%s with index %d and address %v: got %v", link.Name, link.Index, link.HardwareAddr, got)
		}
	}
}
