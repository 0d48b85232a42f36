package steer

import (
	"errors"
	"net/netip"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

func TestViewsDivideTheQueues(t *testing.T) {
	const queues = 3
	for cores := 1; cores <= queues+1; cores++ {
		d, _ := newWire(t, queues)
		views := NewGroup(cores, nil).Views(d)
		for q := range queues {
			want, _, _ := d.Queue(q)
			if got, _, err := views[q%cores].Queue(q / cores); got != want {
				t.Errorf("%d cores: core %d does not have queue %d: %v", cores, q%cores, q, err)
			}
		}
		total := 0
		for k, v := range slices.Backward(views) {
			total += v.Info().Queues
			if IsRelayed(v) != (k >= queues) {
				t.Errorf("%d cores: IsRelayed is %v for core %d", cores, IsRelayed(v), k)
			}
			must(t, v.Close())
			if _, _, err := d.Queue(0); errors.Is(err, hal.ErrClosed) != (k == 0) {
				t.Errorf("%d cores: after core %d has closed its view, the device returns %v", cores, k, err)
			}
		}
		if want := max(queues, cores); total != want {
			t.Errorf("%d cores have %d queues together, want %d", cores, total, want)
		}
	}
}

// A sharedDevice is a hal.Steerer that cannot receive for any address, like a device that has the kernel's MAC address.
type sharedDevice struct {
	hal.Device
	local hal.Local
}

func (d *sharedDevice) SetLocal(l hal.Local) error {
	if l.AnyAddr {
		return hal.ErrNotSupported
	}
	d.local = l
	return nil
}

func TestDeviceReceivesTheGroupsOfAllCores(t *testing.T) {
	wire, _ := newWire(t, 2)
	d := &sharedDevice{Device: wire}
	views := NewGroup(2, nil).Views(d)
	own, groups := []netip.Addr{netip.MustParseAddr("10.0.0.1")}, []netip.Addr{netip.MustParseAddr("224.0.0.8"), netip.MustParseAddr("224.0.0.9")}
	must(t, hal.SetLocal(views[1], hal.Local{Groups: groups[:1]}))
	if err := hal.SetLocal(views[1], hal.Local{AnyAddr: true}); !errors.Is(err, hal.ErrNotSupported) {
		t.Errorf("SetLocal returned %v, want the device's error", err)
	}
	must(t, hal.SetLocal(views[0], hal.Local{Addrs: own, Groups: groups[1:]})) // the failed call has changed nothing
	if !slices.Equal(d.local.Addrs, own) || !slices.Equal(d.local.Groups, groups) {
		t.Errorf("the device receives for %v and %v, want %v and %v", d.local.Addrs, d.local.Groups, own, groups)
	}
}

func TestAllCoresGetTheFirstErrorOfADevice(t *testing.T) {
	n, first := newNetwork(t, 2, 2), errors.New("unplugged")
	if a, b := n.cores[1].Fail(nic, first), n.cores[0].Fail(nic, hal.ErrClosed); a != first || b != first {
		t.Errorf("Fail returned %v and %v, want %v", a, b, first)
	}
}
