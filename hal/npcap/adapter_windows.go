package npcap

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/windows"

	"github.com/ringtail-net/ringtail/hal"
)

// An adapter is a network adapter, as Windows describes it.
type adapter struct {
	name        string // the friendly name: "Ethernet 2"
	description string // the name of the hardware
	guid        string // in braces
	luid        uint64
	mac         hal.MAC      // zero if the adapter carries no Ethernet frames
	addrs       []netip.Addr // Windows' own
}

// findAdapter returns the Ethernet adapter that has target as one of its names. As on Windows, case does not matter.
func findAdapter(target string) (adapter, error) {
	if target == "" {
		return adapter{}, fmt.Errorf("%w: the adapter's name is missing, as in npcap:Ethernet (ringtail drivers npcap lists the adapters)", hal.ErrSpec)
	}
	all, err := listAdapters()
	if err != nil {
		return adapter{}, err
	}
	is := func(name string) bool { return strings.EqualFold(name, target) }
	i := slices.IndexFunc(all, func(a adapter) bool { return is(a.name) })
	if i < 0 {
		i = slices.IndexFunc(all, func(a adapter) bool { return is(a.description) || is(a.guid) || is(a.device()) })
	}
	switch {
	case i < 0:
		return adapter{}, fmt.Errorf("there is no adapter %q (ringtail drivers npcap lists the adapters): %w", target, windows.ERROR_FILE_NOT_FOUND)
	case !all[i].isEthernet():
		return adapter{}, fmt.Errorf("adapter %q carries no Ethernet frames (ringtail drivers npcap lists the adapters that do): %w", target, hal.ErrNotSupported)
	}
	return all[i], nil
}

func (a *adapter) isEthernet() bool { return a.mac != hal.MAC{} }

// device returns Npcap's name for the adapter.
func (a *adapter) device() string { return `\Device\NPF_` + a.guid }

// state returns the present state of the adapter's link, and its MTU. It fails if the adapter is gone.
func (a *adapter) state() (link hal.Link, mtu int, err error) {
	row := windows.MibIfRow2{InterfaceLuid: a.luid}
	if err := windows.GetIfEntry2Ex(windows.MibIfEntryNormalWithoutStatistics, &row); err != nil {
		return hal.LinkDown, 0, fmt.Errorf("state of adapter %q: %w", a.name, err)
	}
	if row.OperStatus != windows.IfOperStatusUp {
		return hal.LinkDown, int(row.Mtu), nil
	}
	return hal.LinkUp, int(row.Mtu), nil
}

// targets describes each Ethernet adapter in one line.
func targets() (facts []hal.Fact) {
	all, err := listAdapters()
	if err != nil {
		return []hal.Fact{{Name: "adapters", Value: "unknown", Problem: err.Error()}}
	}
	for _, a := range all {
		if link, mtu, err := a.state(); err == nil && a.isEthernet() {
			facts = append(facts, hal.Fact{Name: a.name, Value: fmt.Sprintf("%v, %v, MTU %d, %s", link, a.mac, mtu, a.description)})
		}
	}
	return facts
}

// inspect returns facts about the adapter of a spec.
func inspect(s hal.Spec) ([]hal.Fact, error) {
	a, err := findAdapter(s.Target)
	if err != nil {
		return nil, err
	}
	link, mtu, err := a.state()
	if err != nil {
		return nil, err
	}
	library := hal.Fact{Name: "wpcap.dll", Value: "installed"}
	if err := load(); err != nil {
		library.Value, library.Problem = "missing", err.Error()
	}
	return []hal.Fact{
		library,
		{Name: "description", Value: a.description},
		{Name: "device", Value: a.device()},
		{Name: "link", Value: link.String()},
		{Name: "MAC address", Value: a.mac.String()},
		{Name: "MTU", Value: fmt.Sprint(mtu)},
		{Name: "addresses of Windows", Value: fmt.Sprint(a.addrs)},
	}, nil
}
