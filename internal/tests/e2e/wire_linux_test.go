package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A wire is a device of the server, and the way to the kernel's clients. With a TAP both are in
// one namespace, whose kernel is the other end. Otherwise the server uses an interface of its
// namespace, beside that namespace's kernel, with another address and the same MAC address. The
// clients are then at the other end of a cable.
type wire struct {
	driver   string
	target   string // of the spec; if it is empty, the target is the interface; otherwise the key iface is
	keys     string // of the spec
	mode     string // that the ready line reports; empty: any
	queues   int
	variant  bool // like the wire before it, with other keys: fewer tests use it, and only at full size
	whole    bool // the driver needs packets without offloads: the clients complete checksums and segment
	prepared bool // root has made the TAP or TUN for the server's user
}

var tapWire = wire{driver: "tap", keys: "host=10.77.0.1/24&host=fd77::1/64", mode: "vnet"}

// wires are all wires, the TAP first.
var wires = []wire{
	tapWire,
	{driver: "packet", mode: "vnet"},
	{driver: "packet", keys: "ring=on", mode: "vnet, ring", variant: true},
	{driver: "afxdp", mode: "native, copy, gso"},
	{driver: "afxdp", keys: "gso=off", mode: "native, copy", queues: 2, variant: true},
}

func (w wire) String() string {
	switch {
	case w.target != "":
		return w.driver + ":" + w.target
	case w == tapWire || w.keys == "":
		return w.driver
	}
	return w.driver + "?" + w.keys
}

// isTap reports whether the server has a TAP or TUN, in the namespace of the clients.
func (w wire) isTap() bool { return w.driver == "tap" || w.driver == "tun" || w.target == "net_tap0" }

// spec returns the value of --hal.
func (w wire) spec(iface string) string {
	if w.target != "" {
		return w.driver + ":" + w.target + "?iface=" + iface + "&" + w.keys
	}
	s := w.driver + ":" + iface
	if w.keys != "" {
		s += "?" + w.keys
	}
	return s
}

// eachWire runs a test on some wires, all at the same time.
func eachWire(t *testing.T, wires []wire, f func(t *testing.T, w wire)) {
	for _, w := range wires {
		t.Run(w.String(), func(t *testing.T) {
			t.Parallel()
			w.needs(t)
			f(t, w)
		})
	}
}

// needs skips the test if the machine cannot have a lab, or lacks a program. In a plain go test
// it skips every test but TestTransfers.
func needs(t *testing.T, programs ...string) {
	t.Helper()
	tapWire.needs(t, programs...)
}

func (w wire) needs(t *testing.T, programs ...string) {
	t.Helper()
	if test, _, _ := strings.Cut(t.Name(), "/"); test != "TestTransfers" {
		testenv.FullOnly(t, "the command's long suite against the kernel")
	}
	feature := strings.Replace(w.driver, "tun", "tap", 1) // the kernel has one driver for both
	testenv.Need(t, feature, errors.Join(netlab.Available(), works()(w.driver)))
	testenv.Programs(t, feature, append(programs, "curl")...)
}

// works returns a function that reports why a driver does not work on this machine, as the
// command under test does.
var works = sync.OnceValue(func() func(driver string) error {
	out, err := exec.Command(binary, "drivers", "--json").Output()
	var rows []struct {
		Name, Why string
		Works     bool
	}
	if err == nil {
		err = json.Unmarshal(out, &rows)
	}
	return func(driver string) error {
		for _, r := range rows {
			switch {
			case r.Name != driver:
			case r.Works:
				return nil
			default:
				return errors.New(r.Why)
			}
		}
		return errors.Join(fmt.Errorf("the command has no driver %s", driver), err)
	}
})

// lab makes the namespaces for a server, and does not start it. The clients are
// 10.77.0.1 and fd77::1, the server's kernel, if it has one of its own, is
// 10.77.0.3 and fd77::3.
func (w wire) lab(t *testing.T) *server {
	t.Helper()
	lab, n := netlab.New(t), servers.Add(1)
	own := lab.Namespace(fmt.Sprint(n))
	s := &server{t: t, wire: w, own: own, ns: own, iface: fmt.Sprintf("rt%d", os.Getpid())}
	if w.isTap() {
		return s
	}
	s.ns = lab.Namespace(fmt.Sprint(n, "c"))
	s.iface = "veth0"
	lab.Veth(
		netlab.Port{NS: own, Name: s.iface, Addrs: []string{"10.77.0.3/24", "fd77::3/64"}, Queues: w.queues},
		netlab.Port{NS: s.ns, Name: "veth1", Addrs: []string{"10.77.0.1/24", "fd77::1/64"}, Queues: w.queues},
	)
	if w.whole {
		s.ns.Run("ethtool", "-K", "veth1", "tx", "off", "tso", "off", "gso", "off")
	}
	return s
}

// serve starts a server on the wire, like start.
func (w wire) serve(t *testing.T, args ...string) *server {
	t.Helper()
	s := w.lab(t)
	s.run(nil, "serve", append(addrArgs, args...)...)
	return s
}

// offloadsOn checks that the kernel leaves checksums and segmentation to an interface. Otherwise
// a transfer does not test them. (With a native XDP program at the other end of the cable the
// kernel segments in any case.)
func offloadsOn(t *testing.T, ns *netlab.Namespace, iface string) {
	t.Helper()
	states := ns.Run("ethtool", "-k", iface)
	for _, must := range []string{"tx-checksumming", "tcp-segmentation-offload", "generic-segmentation-offload"} {
		if !strings.Contains(states, must+": on") {
			t.Errorf("%s has %s off", iface, must)
		}
	}
}
