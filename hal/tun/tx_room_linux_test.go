package tun

import (
	"encoding/binary"
	"net/netip"
	"os"
	"strings"
	"testing"

	wgtun "golang.zx2c4.com/wireguard/tun"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// segmentFrame returns the frame of the i-th full segment of the connection from a port.
func segmentFrame(src netip.Addr, port uint16, i int) []byte {
	const payload = 1000
	from, to := tcpip.AddrFromSlice(src.AsSlice()), tcpip.AddrFromSlice(src.Next().AsSlice())
	tcp := make(header.TCP, header.TCPMinimumSize+payload)
	tcp.Encode(&header.TCPFields{SrcPort: port, DstPort: 9, SeqNum: uint32(i * payload), DataOffset: header.TCPMinimumSize, Flags: header.TCPFlagAck})
	tcp.SetChecksum(^checksum.Checksum(tcp, header.PseudoHeaderChecksum(header.TCPProtocolNumber, from, to, uint16(len(tcp)))))

	frame := make([]byte, hal.EthernetHeaderLen-2)
	if src.Is4() {
		ip := make(header.IPv4, header.IPv4MinimumSize)
		ip.Encode(&header.IPv4Fields{TotalLength: uint16(len(ip) + len(tcp)), TTL: 64, Protocol: 6, SrcAddr: from, DstAddr: to})
		ip.SetChecksum(^ip.CalculateChecksum())
		frame = append(binary.BigEndian.AppendUint16(frame, uint16(header.IPv4ProtocolNumber)), ip...)
	} else {
		ip := make(header.IPv6, header.IPv6MinimumSize)
		ip.Encode(&header.IPv6Fields{PayloadLength: uint16(len(tcp)), HopLimit: 64, TransportProtocol: 6, SrcAddr: from, DstAddr: to})
		frame = append(binary.BigEndian.AppendUint16(frame, uint16(header.IPv6ProtocolNumber)), ip...)
	}
	return append(frame, tcp...)
}

func TestWireGuardCoalescesRunsOfSegments(t *testing.T) {
	testenv.Need(t, "tap", netlab.Available())
	ns := netlab.New(t).Namespace("a")
	var d *device
	if err := ns.Do(func() error {
		packets, err := wgtun.CreateTUN("rt0", 1420)
		if err == nil {
			d, err = newDevice(packets)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	ns.Run("ip", "link", "set", "rt0", "up")

	// The whole batch is queued before the writer starts. The first run exceeds 64 KiB.
	_, tx := netiftest.Queues(t, d)
	v4, v6 := netip.MustParseAddr("198.18.0.1"), netip.MustParseAddr("fd77::1")
	for port, run := range []struct {
		src      netip.Addr
		segments int
	}{{v4, 70}, {v4, 1}, {v6, 20}, {v4, 2}} {
		for i := range run.segments {
			frame := segmentFrame(run.src, uint16(port+1), i)
			f := netiftest.Alloc(t, tx, len(frame))
			copy(f.Data, frame)
			must(tx.Tx([]hal.Frame{f}))
		}
	}
	written := make(chan struct{})
	go d.DrainBuffers(func(refs []int) error {
		defer close(written)
		return d.write(refs)
	})
	<-written

	var table []byte
	if err := ns.Do(func() (err error) { table, err = os.ReadFile("/proc/thread-self/net/dev"); return err }); err != nil {
		t.Fatal(err)
	}
	_, counters, _ := strings.Cut(string(table), "rt0:")
	if got := strings.Fields(counters)[1]; got != "5" {
		t.Errorf("the kernel has received %s packets, want 5", got)
	}
}
