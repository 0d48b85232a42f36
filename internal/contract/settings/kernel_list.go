package settings

import (
	"flag"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ringtail-net/ringtail/internal/base/spelling"
)

// A KernelList is the value of --kernel: the local ports and the prefixes whose sockets stay on the kernel.
type KernelList struct {
	Ports    []uint16
	Prefixes []netip.Prefix
}

// Flag returns the value of a repeatable flag for l. Its first use replaces the list.
func (l *KernelList) Flag() flag.Value { return &kernelFlag{list: l} }

type kernelFlag struct {
	list *KernelList
	used bool
}

func (f *kernelFlag) String() string {
	if f.list == nil {
		return ""
	}
	return f.list.String()
}

func (f *kernelFlag) Set(text string) error {
	var after KernelList
	if f.used {
		after = *f.list
	}
	for _, item := range spelling.List(text) {
		if port, ok := spelling.Port(item); ok {
			after.Ports = append(after.Ports, port)
			continue
		}
		prefix, ok := parsePrefix(item)
		if !ok {
			return fmt.Errorf("%q is neither a port nor a prefix; an example is 9090,192.168.1.0/24", item)
		}
		after.Prefixes = append(after.Prefixes, prefix)
	}
	*f.list = after
	f.used = true
	return nil
}

// parsePrefix parses a prefix or a single address. It rejects those that no socket could match.
func parsePrefix(text string) (prefix netip.Prefix, ok bool) {
	if ip, err := netip.ParseAddr(text); err == nil {
		if ip.IsUnspecified() {
			return prefix, false
		}
		text += "/" + strconv.Itoa(ip.BitLen())
	}
	prefix, err := netip.ParsePrefix(text)
	return prefix, err == nil && !prefix.Addr().Is4In6()
}

// String returns the list as the flag accepts it.
func (l *KernelList) String() string {
	var items []string
	for _, port := range l.Ports {
		items = append(items, strconv.Itoa(int(port)))
	}
	for _, prefix := range l.Prefixes {
		items = append(items, prefix.String())
	}
	return strings.Join(items, ",")
}

// Keeps reports whether a socket that is bound to local stays on the kernel. A socket on every address is
// in no prefix.
func (l *KernelList) Keeps(local netip.AddrPort) bool {
	hasAddr := func(p netip.Prefix) bool { return p.Contains(local.Addr()) }
	return slices.Contains(l.Ports, local.Port()) || !local.Addr().IsUnspecified() && slices.ContainsFunc(l.Prefixes, hasAddr)
}
