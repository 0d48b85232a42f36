package host_test

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A tc program reads a packet's headers in place, where Linux's own stack always puts them.
func TestJumboFramesShowTheirHeaders(t *testing.T) {
	for driver, feature := range map[string]string{"packet": "packet", "tap": "tap", "tun": "tap"} {
		t.Run(driver, func(t *testing.T) {
			testenv.Need(t, feature, netlab.Available())
			lab := netlab.New(t)
			ours := lab.Namespace("ours")
			theirs, spec, hook := ours, driver+":rt0?host=10.77.0.1/24&mtu=9001&", ebpf.AttachTCXIngress
			if driver == "packet" {
				theirs, spec, hook = lab.Namespace("theirs"), "packet:rt0?", ebpf.AttachTCXEgress
				lab.Veth(netlab.Port{NS: ours, Name: "rt0", MTU: 9001}, netlab.Port{NS: theirs, Name: "rt0", MTU: 9001, Addrs: []string{"10.77.0.1/24"}})
			}
			host, err := ringtail.Open(ringtail.Config{HAL: spec + "netns=" + ours.Path(), Addrs: prefixes("10.77.0.2/24"), NoAddressCheck: true})
			if err != nil {
				t.Fatal(err)
			}
			defer host.Close()
			dropHiddenHeaders(t, ours, "rt0", hook)

			var server net.PacketConn
			if err := theirs.Do(func() (err error) { server, err = net.ListenPacket("udp", ":7"); return err }); err != nil {
				t.Fatal(err)
			}
			defer server.Close()
			client, err := host.Net().Dial("udp", "10.77.0.1:7")
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			server.SetDeadline(time.Now().Add(testenv.Patience))
			for _, size := range []int{1, 3000, 5000, 8973} {
				_, writeErr := client.Write(make([]byte, size))
				if n, _, err := server.ReadFrom(make([]byte, 9000)); n != size {
					t.Fatalf("%d of %d bytes have arrived: %v", n, size, errors.Join(writeErr, err))
				}
			}
		})
	}
}

// dropHiddenHeaders drops the long packets whose headers it can't read, as a firewall that fails closed does.
func dropHiddenHeaders(t *testing.T, ns *netlab.Namespace, name string, hook ebpf.AttachType) {
	const pass, drop, headers = 0, 2, 14 + 40 + 60
	const length, data, dataEnd = 0, 76, 80 // in struct __sk_buff
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.SchedCLS, Instructions: asm.Instructions{
		asm.Mov.Imm(asm.R0, pass),
		asm.LoadMem(asm.R2, asm.R1, length, asm.Word),
		asm.JLT.Imm(asm.R2, headers, "end"),
		asm.LoadMem(asm.R2, asm.R1, data, asm.Word),
		asm.LoadMem(asm.R3, asm.R1, dataEnd, asm.Word),
		asm.Add.Imm(asm.R2, headers),
		asm.JLE.Reg(asm.R2, asm.R3, "end"),
		asm.Mov.Imm(asm.R0, drop),
		asm.Return().WithSymbol("end"),
	}})
	testenv.Need(t, "tcx", err)
	defer program.Close()
	var attached link.Link
	err = ns.Do(func() error {
		iface, err := net.InterfaceByName(name)
		if err == nil {
			attached, err = link.AttachTCX(link.TCXOptions{Interface: iface.Index, Program: program, Attach: hook})
		}
		return err
	})
	testenv.Need(t, "tcx", err) // Linux 6.6
	t.Cleanup(func() { attached.Close() })
}
