package e2e

import (
	"net"
	"strings"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// tagAll adds a VLAN tag to all frames that the clients' kernel sends over an interface. VLAN 0
// is a tag with a priority only.
func (s *server) tagAll(iface string, vlan int32) {
	s.t.Helper()
	const type8021Q = 0x0081 // 0x8100 in network order
	p, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.SchedCLS, Instructions: asm.Instructions{
		asm.Mov.Imm(asm.R2, type8021Q),
		asm.Mov.Imm(asm.R3, 3<<13|vlan),
		asm.FnSkbVlanPush.Call(),
		asm.Mov.Imm(asm.R0, 0),
		asm.Return(),
	}})
	if err != nil {
		s.t.Fatal(err)
	}
	defer p.Close()
	var l link.Link
	err = s.ns.Do(func() error {
		i, err := net.InterfaceByName(iface)
		if err != nil {
			return err
		}
		l, err = link.AttachTCX(link.TCXOptions{Interface: i.Index, Program: p, Attach: ebpf.AttachTCXEgress})
		return err
	})
	testenv.Need(s.t, "tcx", err) // Linux 6.6
	s.t.Cleanup(func() { l.Close() })
}

// TestPriorityTag checks that frames with a priority tag are handled like those without a tag,
// as by the kernel.
func TestPriorityTag(t *testing.T) {
	t.Parallel()
	eachWire(t, wires, func(t *testing.T, w wire) {
		w.needs(t, "ping")
		s := w.serve(t)
		iface := s.iface
		if !w.isTap() {
			iface = "veth1"
			s.ns.Run("ethtool", "-K", iface, "txvlan", "off") // otherwise the tag is not in the frame
		}
		s.tagAll(iface, 0)
		s.ns.Run("ip", "neigh", "flush", "dev", iface)
		path, sum := randomFile(t, 3_000_000)
		for _, a := range []string{"10.77.0.2", "fd77::2"} {
			s.ns.Ping(3, a)
			if strings.Contains(a, ":") {
				a = "[" + a + "]"
			}
			s.transfer("http://"+a, path, sum, 3_000_000)
		}
	})
}

// TestForeignVLAN checks that a host without a VLAN drops the frames of a VLAN. AF_XDP does not
// get a tag that the other end of a veth keeps outside of the frame.
func TestForeignVLAN(t *testing.T) {
	t.Parallel()
	eachWire(t, wires, func(t *testing.T, w wire) {
		w.needs(t, "ping")
		s := w.serve(t)
		iface := s.iface
		if !w.isTap() {
			iface = "veth1"
		}
		if w.driver == "afxdp" {
			s.ns.Run("ethtool", "-K", iface, "txvlan", "off")
		}
		addrs := []string{"10.77.0.2", "fd77::2"}
		for _, a := range addrs {
			s.sh("ping -c 1 -W " + testenv.PatienceSeconds + " " + a)
		}
		s.tagAll(iface, 5)
		for _, a := range addrs {
			if out, err := s.ns.Command("ping", "-c", "1", "-W", "1", a).CombinedOutput(); err == nil {
				t.Errorf("a ping in VLAN 5 is answered:\n%s", out)
			}
		}
	})
}
