package netif

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestChangingAddresses reads lists while they change. Entries that do not change are never
// missing, and there is no error.
func TestChangingAddresses(t *testing.T) {
	testenv.Need(t, "packet", netlab.Available())
	ns := netlab.New(t).Namespace("n")
	ns.Run("ip", "link", "add", "d0", "type", "bridge")
	ns.Run("ip", "link", "set", "d0", "up")
	ns.Run("bash", "-c", "for i in {1..250}; do for j in 1 2 3 4; do echo address add 10.$j.$i.1/32 dev d0; done; done | ip -batch -")
	ns.Run("ip", "route", "add", "default", "dev", "d0")
	var nl, other *netlink.Handle
	err := ns.Do(func() (err error) {
		if nl, err = netlink.NewHandle(unix.NETLINK_ROUTE); err == nil {
			other, err = netlink.NewHandle(unix.NETLINK_ROUTE)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	defer nl.Close()
	defer other.Close()
	link, err := nl.LinkByName("d0")
	if err != nil {
		t.Fatal(err)
	}
	stop := make(chan struct{})
	var changing sync.WaitGroup
	defer changing.Wait()
	defer close(stop)
	changing.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-stop:
				return
			default:
			}
			a, err := netlink.ParseAddr(fmt.Sprintf("10.9.0.%d/32", i%200+1))
			if err == nil {
				err = errors.Join(other.AddrAdd(link, a), other.AddrDel(link, a))
			}
			if err != nil {
				t.Error(err)
				return
			}
		}
	})
	for interrupted := false; !interrupted; { // until a read is interrupted, as the test needs it
		_, err := nl.AddrList(nil, netlink.FAMILY_ALL)
		interrupted = errors.Is(err, netlink.ErrDumpInterrupted)
	}
	for range 20 {
		has, err := Addresses(nl, link.Attrs().Index)
		if err != nil {
			t.Fatal(err)
		}
		for i := range 250 {
			if a := netip.AddrFrom4([4]byte{10, 4, byte(i + 1), 1}); has[a] == 0 {
				t.Errorf("%v is missing", a)
			}
		}
		if route, err := DefaultRoute(nl, link.Attrs()); route == "" || err != nil {
			t.Errorf("default route %q, %v", route, err)
		}
	}
}

// TestListThatAlwaysChanges: if the list changes during every read, the entries of all reads are
// returned.
func TestListThatAlwaysChanges(t *testing.T) {
	n := 0
	list, err := ReadList(func() ([]int, error) { n++; return []int{n}, netlink.ErrDumpInterrupted })
	if err != nil || len(list) != maxReads || !slices.Contains(list, 1) {
		t.Errorf("%v, %v", list, err)
	}
	broken := errors.New("broken")
	if _, err := ReadList(func() ([]int, error) { return nil, broken }); err != broken {
		t.Error(err)
	}
}
