package wgquick_test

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
	"github.com/ringtail-net/ringtail/hal/tun"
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

// A steppedTUN reports when each Write begins and ends, and waits for the test both times.
type steppedTUN struct {
	wgtun.Device
	step chan struct{}
}

func (s steppedTUN) Write(bufs [][]byte, offset int) (int, error) {
	s.step <- struct{}{}
	defer func() { s.step <- struct{}{} }()
	return s.Device.Write(bufs, offset)
}

// This tests package tun. If it were there, go mod tidy would fetch wireguard-go for all its users.
func TestWireGuardsTUNCoalescesRunsOfSegments(t *testing.T) {
	testenv.Need(t, "tap", netlab.Available())
	ns := netlab.New(t).Namespace("a")
	var d hal.Device
	step := make(chan struct{})
	if err := ns.Do(func() error {
		packets, err := wgtun.CreateTUN("rt0", 1420)
		if err == nil {
			d, err = tun.New(steppedTUN{packets, step})
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	ns.Run("ip", "link", "set", "rt0", "up")
	_, tx := netiftest.Queues(t, d)
	send := func(src netip.Addr, port uint16, segments int) {
		for i := range segments {
			frame := segmentFrame(src, port, i)
			f := netiftest.Alloc(t, tx, len(frame))
			copy(f.Data, frame)
			if _, err := tx.Tx([]hal.Frame{f}); err != nil {
				t.Fatal(err)
			}
		}
		if err := tx.Flush(); err != nil {
			t.Fatal(err)
		}
	}

	// The whole batch is queued while a first packet holds the writer. The first run exceeds 64 KiB.
	v4, v6 := netip.MustParseAddr("198.18.0.1"), netip.MustParseAddr("fd77::1")
	send(v4, 1, 1)
	<-step
	send(v4, 2, 70)
	send(v4, 3, 1)
	send(v6, 4, 20)
	send(v4, 5, 2)
	for range 3 {
		<-step
	}

	var table []byte
	if err := ns.Do(func() (err error) { table, err = os.ReadFile("/proc/thread-self/net/dev"); return err }); err != nil {
		t.Fatal(err)
	}
	_, counters, _ := strings.Cut(string(table), "rt0:")
	if got := strings.Fields(counters)[1]; got != "6" {
		t.Errorf("the kernel has received %s packets, want 6", got)
	}
}
