package main

import (
	"encoding/binary"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/link/channel"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// A tunLink is the fastest link to a TUN that we have found for gVisor. Its own link for descriptors
// blocks a thread, so that each packet costs a switch of threads, and it can exchange whole GSO
// packets only with a packet socket.
type tunLink struct {
	*channel.Endpoint // only for its accessors, and to receive
	fd                int
	header            int // the length of the virtioHeader; 0 without offloads
}

// A virtioHeader precedes each packet of a TUN with IFF_VNET_HDR.
type virtioHeader [10]byte

func newTUNLink(fd int, hasOffloads bool) (stack.LinkEndpoint, error) {
	l := &tunLink{Endpoint: channel.New(1, tunMTU, ""), fd: fd}
	l.LinkEPCapabilities, l.SupportedGSOKind = stack.CapabilityRXChecksumOffload, stack.GVisorGSOSupported
	if err := unix.SetNonblock(fd, true); err != nil || !hasOffloads {
		return l, err
	}
	l.header, l.SupportedGSOKind = len(virtioHeader{}), stack.HostGSOSupported
	return l, unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4)
}

// GSOMaxSize implements stack.GSOEndpoint.
func (l *tunLink) GSOMaxSize() uint32 { return 65000 }

// Attach implements stack.LinkEndpoint. The link receives until the process exits.
func (l *tunLink) Attach(d stack.NetworkDispatcher) {
	l.Endpoint.Attach(d)
	go func() {
		for f, b := os.NewFile(uintptr(l.fd), "tun"), make([]byte, 66<<10); ; {
			n, err := f.Read(b)
			if err != nil {
				return
			}
			p := stack.NewPacketBuffer(stack.PacketBufferOptions{Payload: buffer.MakeWithData(b[l.header:n])})
			l.InjectInbound(ipv4.ProtocolNumber, p)
			p.DecRef()
		}
	}()
}

// WritePackets implements stack.LinkEndpoint. It writes in the sender's goroutine.
func (l *tunLink) WritePackets(packets stack.PacketBufferList) (int, tcpip.Error) {
	for _, p := range packets.AsSlice() {
		var h virtioHeader
		if g := p.GSOOptions; g.Type != stack.GSONone && g.NeedsCsum {
			h[0] = unix.VIRTIO_NET_HDR_F_NEEDS_CSUM
			binary.NativeEndian.PutUint16(h[2:], uint16(p.HeaderSize()))
			binary.NativeEndian.PutUint16(h[6:], g.L3HdrLen)
			binary.NativeEndian.PutUint16(h[8:], g.CsumOffset)
			if p.Data().Size() > int(g.MSS) {
				h[1] = unix.VIRTIO_NET_HDR_GSO_TCPV4
				binary.NativeEndian.PutUint16(h[4:], g.MSS)
			}
		}
		var room [8]unix.Iovec
		v := room[:0]
		for _, b := range append([][]byte{h[:l.header]}, p.AsSlices()...) {
			v = append(v, unix.Iovec{Base: unsafe.SliceData(b)})
			v[len(v)-1].SetLen(len(b))
		}
		// The call is raw, as Ringtail's are. A failure is a lost packet.
		unix.RawSyscall(unix.SYS_WRITEV, uintptr(l.fd), uintptr(unsafe.Pointer(&v[0])), uintptr(len(v)))
	}
	return packets.Len(), nil
}
