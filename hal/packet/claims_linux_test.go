package packet

import (
	"errors"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
)

// An address belongs to one device of an interface, until that device drops it or is closed.
func TestAddressOfAnotherDevice(t *testing.T) {
	_, ours, theirs := hosts(t)
	ours.Run("ip", "link", "add", "veth0", "index", "70", "type", "veth", "peer", "name", "veth1")
	theirs.Run("ip", "link", "add", "veth0", "index", "70", "type", "veth", "peer", "name", "veth1")
	set := func(dev hal.Device, want error, addrs ...string) {
		t.Helper()
		var l hal.Local
		for _, a := range addrs {
			l.Addrs = append(l.Addrs, netip.MustParseAddr(a))
		}
		if err := hal.SetLocal(dev, l); !errors.Is(err, want) {
			t.Errorf("SetLocal of %v: %v, want %v", addrs, err, want)
		}
	}
	first, second := netiftest.Open(t, ours, "packet:veth0"), netiftest.Open(t, ours, "packet:veth0?mac=02:00:00:00:07:07")
	set(first, nil, "10.78.0.2", "fd78::2", "fe80::2")
	set(second, nil, "10.78.0.3", "fe80::2")
	for _, a := range []string{"10.78.0.2", "::ffff:10.78.0.2", "fd78::2"} {
		set(second, unix.EADDRINUSE, "10.78.0.3", "10.78.0.4", a)
	}
	set(first, unix.EADDRINUSE, "10.78.0.3")  // a refused call keeps the earlier addresses
	set(first, nil, "10.78.0.2", "10.78.0.4") // and claims no new ones

	set(netiftest.Open(t, ours, "packet:veth1"), nil, "10.78.0.2")
	set(netiftest.Open(t, theirs, "packet:veth0"), nil, "10.78.0.2")

	set(second, nil, "fd78::2")
	first.Close()
	set(second, nil, "10.78.0.2")
}
