package host_test

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A device that shares an interface with the kernel must learn of the new addresses too.
func TestSetAddrsBesideLinux(t *testing.T) {
	for _, driver := range []string{"tap", "tun", "packet", "afxdp"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			l := newCoresLab(t, driver, 1, ringtail.Config{})
			setAddrs(t, l.host, "10.77.0.3/24", "fd77::3/64")
			for _, address := range []string{"10.77.0.3:7", "[fd77::3]:7"} {
				c := dialFrom(l, l.kernel, address)
				l.check(passByte(c, c))
				c.Close()
			}
		})
	}
}

func TestSetAddrsFindsDuplicatesOfLinux(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "packet", netlab.Available())
	lab := netlab.New(t)
	own, other := lab.Namespace("own"), lab.Namespace("other")
	lab.Veth(netlab.Port{NS: own, Name: "rt0"}, netlab.Port{NS: other, Name: "rt0", Addrs: []string{"10.77.0.1/24", "fd77::1/64"}})
	var h *ringtail.Host
	if err := own.Do(func() (err error) {
		h, err = ringtail.Open(ringtail.Config{HAL: "packet:rt0", Addrs: prefixes("10.77.0.1/24")})
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	for _, taken := range []string{"fd77::1/64", "10.77.0.1/24"} { // the first call interrupts Open's check
		if err := errors.Join(h.SetAddrs(prefixes(taken)...), h.Ready(t.Context())); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("%s: got %v, want EADDRINUSE", taken, err)
		}
	}
	setAddrs(t, h, "10.77.0.2/24", "fd77::2/64")
	listen(t, h)
	for _, address := range []string{"10.77.0.2:80", "[fd77::2]:80"} {
		if err := other.Do(func() error {
			c, err := net.DialTimeout("tcp", address, testenv.Patience)
			if err != nil {
				return err
			}
			return c.Close()
		}); err != nil {
			t.Error(err)
		}
	}
}
