package packet

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/afpacket"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
	"github.com/ringtail-net/ringtail/hal/internal/netwatch"
	"github.com/ringtail-net/ringtail/internal/base/conntrack"
)

// inspect checks an interface for the conditions in the package comment.
func inspect(c Config) (facts []hal.Fact, err error) {
	err = netif.InNetNS(c.NetNS, func() error {
		nl, err := netif.NewHandle()
		if err != nil {
			return err
		}
		defer nl.Close()
		link, err := find(nl, c.Name)
		if err != nil {
			return err
		}
		i := inspection{Config: c, nl: nl, link: link, LinkAttrs: link.Attrs()}
		for _, check := range []func() hal.Fact{i.state, i.kind, i.port, i.macAddress, i.mtu, i.gsoPackets, i.order, i.addrs, i.route, i.forwarding, i.proxyARP, i.capabilities, i.kernel, i.buffer} {
			facts = append(facts, check())
		}
		if c.sharesAddr {
			facts = append(facts, i.tracking(), marksFact(), netif.ReuseportFact())
		}
		return nil
	})
	return facts, err
}

// inspection is an interface that is being inspected.
type inspection struct {
	Config
	*netlink.LinkAttrs
	nl   *netlink.Handle
	link netlink.Link
}

// macAddress reports our MAC address, and the kernel's.
func (i *inspection) macAddress() hal.Fact {
	f := hal.Fact{Name: "MAC address", Value: i.HardwareAddr.String() + ", the kernel's too"}
	if i.Config.MAC != (hal.MAC{}) {
		f.Value = fmt.Sprintf("%v (the kernel's is %v)", i.Config.MAC, i.HardwareAddr)
	}
	return f
}

func (i *inspection) kind() hal.Fact {
	f := hal.Fact{Name: "kind", Value: i.link.Type()}
	if err := i.checkReceives(i.link); err != nil {
		f.Problem = err.Error()
	}
	return f
}

func (i *inspection) mtu() hal.Fact {
	return hal.Fact{Name: "MTU", Value: fmt.Sprint(i.LinkAttrs.MTU)}
}

// tracking reports whether the kernel tracks connections. That costs speed, but is no problem: all clients are served.
func (i *inspection) tracking() hal.Fact {
	counter := conntrack.Open()
	defer counter.Close()
	conntrack.Probe()
	f := hal.Fact{Name: "conntrack", Value: "off"}
	switch err := counter.Check(); {
	case err == nil:
	case i.ignoresTracking:
		f.Value = "ignored: " + err.Error()
	default:
		f.Value = "the kernel will serve all clients instead of the host: " + err.Error()
	}
	return f
}

// marksFact reports whether the kernel routes by marks. Like tracking, that only costs speed.
func marksFact() hal.Fact {
	f := hal.Fact{Name: "routing by fwmark", Value: "off"}
	switch isOn, err := netwatch.RoutesByMark(); {
	case err != nil:
		f.Value = "not known: " + err.Error()
	case isOn:
		f.Value = "the kernel will serve all clients instead of the host: ip rule lists a rule with fwmark"
	}
	return f
}

// gsoPackets reports how long the packets are that the kernel merges from received ones (GRO).
func (i *inspection) gsoPackets() hal.Fact {
	const most = ringBlock - 1024 // the ring's headers share the block
	longest := max(i.GROMaxSize, i.GROIPv4MaxSize)
	f := hal.Fact{Name: "GRO packets", Value: fmt.Sprintf("up to %d bytes", longest)}
	switch {
	case longest == 0:
		f.Value = "this kernel does not report their maximum size"
	case longest > most && i.Ring:
		f.Problem = ringTooShort
	}
	return f
}

func (i *inspection) order() hal.Fact {
	return afpacket.CheckOrder(i.LinkAttrs)
}

func (i *inspection) capabilities() hal.Fact {
	f := hal.Fact{Name: "capabilities", Value: "all that are needed"}
	err := probe()
	if err == nil {
		return f
	}
	f.Problem = err.Error()
	f.Value = "not known without a packet socket"
	if errors.Is(err, unix.EPERM) {
		f.Value = "without CAP_NET_RAW"
	}
	return f
}

// kernel reports the features that an older kernel lacks. The device works without them.
func (i *inspection) kernel() hal.Fact {
	f := hal.Fact{Name: "kernel features", Value: "all that the driver uses"}
	switch {
	case i.udpStallsRing():
		f.Value = "no UDP GSO, and the default receive ring only with --addr kernel (both need Linux 6.2)"
	case afpacket.Offloads()&hal.USO == 0:
		f.Value = "no UDP GSO (it needs Linux 6.2)"
	}
	return f
}

func (i *inspection) state() hal.Fact {
	f := hal.Fact{Name: "link", Value: stateOf(i.RawFlags).String()}
	switch {
	case i.RawFlags&unix.IFF_UP == 0:
		f.Problem = fmt.Sprintf("the interface is down: ip link set %s up", i.LinkAttrs.Name)
	case i.RawFlags&unix.IFF_RUNNING == 0:
		f.Problem = "it has no carrier: check the cable and its other end"
	}
	return f
}

// port reports the bridge or bond that the interface belongs to.
func (i *inspection) port() hal.Fact {
	f := hal.Fact{Name: "bridge or bond", Value: "none"}
	if i.MasterIndex == 0 {
		return f
	}
	f.Value = fmt.Sprintf("interface %d", i.MasterIndex)
	if m, err := i.nl.LinkByIndex(i.MasterIndex); err == nil {
		f.Value = m.Attrs().Name + ", a " + m.Type()
		f.Problem = fmt.Sprintf("received packets belong to %s, which also forwards them: open packet:%s instead", m.Attrs().Name, m.Attrs().Name)
	}
	if warning := netif.MemberWarning(i.nl, i.LinkAttrs); warning != "" {
		f.Problem = warning
	}
	return f
}

func (i *inspection) addrs() hal.Fact {
	f := hal.Fact{Name: "the kernel's addresses", Value: "none", Warning: i.localRoutesWarning()}
	list, err := netif.AddrList(i.nl, i.link)
	if err != nil {
		f.Value = "not known: " + err.Error()
		return f
	}
	var text []string
	for _, a := range list {
		text = append(text, a.IPNet.String())
	}
	switch {
	case text != nil && i.sharesAddr:
		f.Value = strings.Join(text, ", ") + " (the host shares them)"
	case text != nil:
		f.Value = strings.Join(text, ", ") + " (the host needs a different address, or --addr kernel)"
	}
	return f
}

// route reports the default route over the interface. The kernel keeps it, so it is no problem. It
// helps to find the right interface.
func (i *inspection) route() hal.Fact {
	f := hal.Fact{Name: "default route", Value: "none"}
	switch route, err := netif.DefaultRoute(i.nl, i.LinkAttrs); {
	case err != nil:
		f.Value = "not known: " + err.Error()
	case route != "":
		f.Value = route + " (the kernel keeps it)"
	}
	return f
}

// forwarding reports whether the kernel forwards what arrives at the interface.
func (i *inspection) forwarding() hal.Fact {
	return i.sysctls("forwarding", "the kernel would forward this host's packets",
		"net/ipv4/conf/"+i.LinkAttrs.Name+"/forwarding", "net/ipv6/conf/all/forwarding",
		"net/ipv6/conf/"+i.LinkAttrs.Name+"/force_forwarding")
}

// proxyARP reports whether the kernel answers ARP requests for other stations.
func (i *inspection) proxyARP() hal.Fact {
	var files []string
	for _, name := range []string{"all", i.LinkAttrs.Name} {
		files = append(files, "net/ipv4/conf/"+name+"/proxy_arp", "net/ipv4/conf/"+name+"/proxy_arp_pvlan")
	}
	return i.sysctls("proxy ARP", "the kernel may answer ARP requests for the host's addresses", files...)
}

// sysctls returns a fact about settings that must be off if we share the kernel's MAC address. A
// setting that does not exist counts as off.
func (i *inspection) sysctls(name, harm string, files ...string) hal.Fact {
	f := hal.Fact{Name: name, Value: "off"}
	var off []string
	for _, file := range files {
		data, err := os.ReadFile(filepath.Join("/proc/sys", file))
		if v := strings.TrimSpace(string(data)); err == nil && v != "0" {
			off = append(off, sysctlName(file)+"=0")
		}
	}
	if off == nil {
		return f
	}
	f.Value = "on"
	if i.Config.MAC == (hal.MAC{}) && !i.sharesAddr {
		f.Problem = fmt.Sprintf("%s: sysctl -w %s, or use --addr kernel, or give the host its own MAC address with mac=", harm, strings.Join(off, " "))
	}
	return f
}

// sysctlName returns the name by which sysctl(8) knows a file of /proc/sys. Dots and slashes are
// exchanged, because an interface's name may have dots.
func sysctlName(file string) string {
	return strings.NewReplacer("/", ".", ".", "/").Replace(file)
}

// buffer reports the size of a socket's receive buffer.
func (i *inspection) buffer() hal.Fact {
	f := hal.Fact{Name: "receive buffer", Value: "in the ring"}
	if i.Ring {
		return f
	}
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		f.Value = "not known: " + err.Error()
		return f
	}
	defer unix.Close(fd)
	unprivileged := requestBuffer(fd, receiveBuffer)
	return bufferFact(growBuffer(fd, receiveBuffer), unprivileged)
}

// bufferFact describes the buffers, in bytes, that this process and one without CAP_NET_ADMIN get.
// The second matters because operators run the check as root, but not their service.
func bufferFact(own, unprivileged int) hal.Fact {
	f := hal.Fact{Name: "receive buffer", Value: fmt.Sprintf("%d KiB", own>>10)}
	switch {
	case own < receiveBuffer:
		f.Problem = "bursts of long packets will be lost: " + bufferRemedy
	case unprivileged < receiveBuffer:
		f.Value += fmt.Sprintf(", but %d KiB for a service that lacks CAP_NET_ADMIN", unprivileged>>10)
		f.Warning = "such a service will lose bursts of long packets: " + bufferRemedy
	}
	return f
}
