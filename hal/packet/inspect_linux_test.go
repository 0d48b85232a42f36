package packet

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/afpacket"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
)

// facts inspects a target in a namespace through the registered driver.
func facts(t *testing.T, ns *netlab.Namespace, spec string) map[string]hal.Fact {
	t.Helper()
	list, err := inspectIn(ns, spec)
	if err != nil {
		t.Fatal(err)
	}
	m := map[string]hal.Fact{}
	for _, f := range list {
		if f.Name != strings.TrimSpace(f.Name) || f.Value == "" || strings.Contains(f.Problem+f.Value, "\n") || m[f.Name].Name != "" {
			t.Errorf("%+v", f)
		}
		m[f.Name] = f
	}
	return m
}

func inspectIn(ns *netlab.Namespace, spec string) ([]hal.Fact, error) {
	s, err := hal.ParseSpec(netiftest.SpecIn(ns, spec))
	if err != nil {
		return nil, err
	}
	for _, d := range hal.Drivers() {
		if d.Name == s.Driver {
			return d.Inspect(s)
		}
	}
	return nil, errors.New("not registered")
}

func TestInspect(t *testing.T) {
	ours, theirs := cable(t)
	all := facts(t, ours, "packet:veth0")
	for name, f := range all {
		if f.Problem != "" {
			t.Errorf("%s: %s", name, f.Problem)
		}
	}
	for name, want := range map[string]string{
		"kind": "veth", "MAC address": "the kernel's too", "MTU": "1500", "GRO packets": "up to 65536", "link": "up", "bridge or bond": "none",
		"the kernel's addresses": "10.78.0.1/24, fd78::1/64", "default route": "none", "forwarding": "off", "proxy ARP": "off",
		"capabilities": "all", "receive buffer": "8192 KiB",
	} {
		if !strings.Contains(all[name].Value, want) {
			t.Errorf("%s: %+v, want %q", name, all[name], want)
		}
	}
	for _, c := range []struct {
		commands, spec, name, value, problem string
	}{
		{"ip route add default via 10.78.0.9", "packet:veth0", "default route", "via 10.78.0.9", ""},
		{"sysctl -qw net.ipv4.conf.veth0.proxy_arp=1", "packet:veth0", "proxy ARP", "on", "sysctl -w net.ipv4.conf.veth0.proxy_arp=0"},
		{"sysctl -qw net.ipv4.ip_forward=1", "packet:veth0", "forwarding", "on", "sysctl -w net.ipv4.conf.veth0.forwarding=0"},
		{"sysctl -qw net.ipv6.conf.all.forwarding=1", "packet:veth0", "forwarding", "on", "net.ipv6.conf.all.forwarding=0"},
		{"true", "packet:veth0?mac=02:00:00:00:07:07", "forwarding", "on", ""},
		{"true", "packet:veth0?mac=02:00:00:00:07:07", "MAC address", "02:00:00:00:07:07 (the kernel's is", ""},
		{"ip link set veth0 gro_max_size 196608", "packet:veth0", "GRO packets", "196608", ""},
		{"true", "packet:veth0?ring", "GRO packets", "196608", "leave out ring=on"},
		{"true", "packet:veth0?ring", "receive buffer", "ring", ""},
		{"true", "packet:veth0?addr=kernel", "conntrack", "off", ""},
		{"true", "packet:veth0?addr=kernel", "routing by fwmark", "off", ""},
		{"ip rule add fwmark 1 table 1", "packet:veth0?addr=kernel", "routing by fwmark", "the kernel will serve", ""},
		{"true", "packet:veth0?addr=kernel", "the kernel's addresses", "the host shares them", ""},
		{"true", "packet:veth0", "the kernel's addresses", "the host needs a different address", ""},
		{"ip link add br0 type bridge && ip link set veth0 master br0", "packet:veth0", "bridge or bond", "br0, a bridge", "packet:br0"},
		{"ip link set veth0 down", "packet:veth0", "link", "down", "ip link set veth0 up"},
	} {
		ours.Run("sh", "-c", c.commands)
		f := facts(t, ours, c.spec)[c.name]
		if !strings.Contains(f.Value, c.value) || !strings.Contains(f.Problem, c.problem) || (c.problem == "") != (f.Problem == "") {
			t.Errorf("after %s: %+v, want %q with %q", c.commands, f, c.value, c.problem)
		}
	}
	if f := facts(t, theirs, "packet:veth0")["link"]; !strings.Contains(f.Problem, "carrier") {
		t.Errorf("without a carrier: %+v", f)
	}
	if _, err := inspectIn(ours, "packet:veth9"); !errors.Is(err, unix.ENODEV) {
		t.Errorf("an interface that is not there: %v", err)
	}
	if got := sysctlName("net/ipv4/conf/eth0.5/forwarding"); got != "net.ipv4.conf.eth0/5.forwarding" {
		t.Error(got)
	}
}

// Root learns what the same check says to a service without CAP_NET_ADMIN.
func TestInspectReportsTheBufferOfAService(t *testing.T) {
	_, ours, _ := hosts(t)
	var service hal.Fact
	err := ours.DoWithout(unix.CAP_NET_ADMIN, func() error {
		service = new(inspection).buffer()
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	root := new(inspection).buffer()
	if !strings.Contains(root.Value, service.Value) || (root.Warning == "") != (service.Problem == "") {
		t.Errorf("root is told %+v, but the service %+v", root, service)
	}
}

// A test must not change net.core.rmem_max, which applies to the whole machine.
func TestBufferFact(t *testing.T) {
	for _, c := range []struct {
		own, unprivileged int
		value             string
		problem, warning  bool
	}{
		{8 << 20, 8 << 20, "8192 KiB", false, false},
		{8 << 20, 208 << 10, "8192 KiB, but 208 KiB for a service that lacks CAP_NET_ADMIN", false, true},
		{208 << 10, 208 << 10, "208 KiB", true, false},
	} {
		f := bufferFact(c.own, c.unprivileged)
		if f.Value != c.value || (f.Problem != "") != c.problem || (f.Warning != "") != c.warning {
			t.Errorf("got %+v, want %+v", f, c)
		}
	}
}

func TestInspectReportsTracking(t *testing.T) {
	ours, _ := cable(t)
	const rules = "table inet t { chain c { type filter hook input priority filter; ct state established accept; }; }"
	ours.Run("nft", rules)
	for keys, want := range map[string]string{"": "the kernel will serve all clients", "&ignore-conntrack": "ignored"} {
		if f := facts(t, ours, "packet:veth0?addr=kernel"+keys)["conntrack"]; !strings.Contains(f.Value, want) || f.Problem != "" {
			t.Errorf("%+v, want %q", f, want)
		}
	}
}

// XPS reorders the packets of a packet socket, also if the socket is on an interface above the NIC.
func TestWarnsOfXPS(t *testing.T) {
	ours, _ := cable(t)
	netiftest.Shell(ours, `ip link add nic0 numtxqueues 2 numrxqueues 2 type veth peer name far0 numtxqueues 2 numrxqueues 2
		ip link set far0 up; ip link set nic0 up`)
	check := func(spec, want string) {
		t.Helper()
		order := facts(t, ours, spec)["packet order"]
		netiftest.CheckWarning(t, netiftest.Open(t, ours, spec), []hal.Fact{order}, want)
	}
	check("packet:nic0", "")
	remedy := netiftest.EnableXPS(t, ours, "nic0")
	check("packet:nic0", remedy)
	netiftest.Shell(ours, "ip link add link nic0 name upper0 up type macvlan")
	check("packet:upper0", remedy)
	netiftest.Shell(ours, remedy)
	check("packet:nic0", "")
	check("packet:upper0", "")
}

// In the child process, /sys shows an interface of another namespace with the same name, index and MAC address.
func TestXPSCheckIgnoresAClone(t *testing.T) {
	const variable = "RINGTAIL_TEST_XPS_NAMESPACE"
	if path := os.Getenv(variable); path != "" {
		var order hal.Fact
		err := netlab.DoIn(path, func() error {
			link, err := netlink.LinkByName("nic0")
			if err == nil {
				order = afpacket.CheckOrder(link.Attrs())
			}
			return err
		})
		if order.Value != "not kept (XPS)" {
			t.Errorf("got %+v, %v, want a warning of XPS", order, err)
		}
		return
	}
	if mode, _ := unix.PrctlRetInt(unix.PR_GET_SECCOMP, 0, 0, 0, 0); mode > 0 {
		t.Skip("under a seccomp filter, the check trusts such a clone")
	}
	_, ours, clone := hosts(t)
	for _, ns := range []*netlab.Namespace{ours, clone} {
		netiftest.Shell(ns, "ip link add nic0 index 50 address 02:00:00:00:00:01 numtxqueues 2 numrxqueues 2 type veth peer name far0")
	}
	netiftest.EnableXPS(t, ours, "nic0")
	child := exec.Command("ip", "netns", "exec", clone.Name(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), variable+"="+ours.Path())
	if out, err := child.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}
