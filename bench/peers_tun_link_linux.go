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
	"gvisor.dev/gvisor/pkg/tcpip/stack/gro"
)

// A tunLink is the fastest link to a TUN that we have found for gVisor. Its own link for descriptors
// blocks a thread, so that each packet costs a switch of threads, and it can exchange whole GSO
// packets only with a packet socket.
type tunLink struct {
	*channel.Endpoint // only for its accessors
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
	go l.receive(d)
}

// receive passes packets through gVisor's GRO, which nearly doubles an upload without offloads. The
// system calls of the link are raw, as Ringtail's are.
func (l *tunLink) receive(d stack.NetworkDispatcher) {
	merger := &gro.GRO{Dispatcher: d}
	merger.Init(true)
	b := make([]byte, 66<<10)
	conn, _ := os.NewFile(uintptr(l.fd), "tun").SyscallConn() // fails only for a nil file
	conn.Read(func(fd uintptr) (done bool) {
		defer merger.Flush()
		for {
			n, _, errno := unix.RawSyscall(unix.SYS_READ, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
			if errno != 0 {
				return errno != unix.EAGAIN
			}
			p := stack.NewPacketBuffer(stack.PacketBufferOptions{Payload: buffer.MakeWithData(b[l.header:n])})
			p.NetworkProtocolNumber, p.RXChecksumValidated = ipv4.ProtocolNumber, true
			merger.Enqueue(p)
			p.DecRef()
		}
	})
}

// WritePackets implements stack.LinkEndpoint. A failure is a lost packet.
func (l *tunLink) WritePackets(packets stack.PacketBufferList) (int, tcpip.Error) {
	for _, p := range packets.AsSlice() {
		h := virtioHeaderOf(p)
		if p.Size() <= tunMTU {
			l.writeCopy(h[:l.header], p)
		} else {
			l.writePieces(h[:l.header], p)
		}
	}
	return packets.Len(), nil
}

// writeCopy is faster than writePieces for a short packet.
func (l *tunLink) writeCopy(header []byte, p *stack.PacketBuffer) {
	b := append(make([]byte, 0, len(virtioHeader{})+tunMTU), header...)
	views, unused := p.AsViewList()
	for v := views.Front(); v != nil; v = v.Next() {
		skipped := min(unused, v.Size())
		unused -= skipped
		b = append(b, v.AsSlice()[skipped:]...)
	}
	unix.RawSyscall(unix.SYS_WRITE, uintptr(l.fd), uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
}

func (l *tunLink) writePieces(header []byte, p *stack.PacketBuffer) {
	v := make([]unix.Iovec, 0, 8)
	for _, b := range append([][]byte{header}, p.AsSlices()...) {
		v = append(v, unix.Iovec{Base: unsafe.SliceData(b)})
		v[len(v)-1].SetLen(len(b))
	}
	unix.RawSyscall(unix.SYS_WRITEV, uintptr(l.fd), uintptr(unsafe.Pointer(&v[0])), uintptr(len(v)))
}

func virtioHeaderOf(p *stack.PacketBuffer) (h virtioHeader) {
	g := p.GSOOptions
	if g.Type == stack.GSONone || !g.NeedsCsum {
		return h
	}
	h[0] = unix.VIRTIO_NET_HDR_F_NEEDS_CSUM
	binary.NativeEndian.PutUint16(h[2:], uint16(p.HeaderSize()))
	binary.NativeEndian.PutUint16(h[6:], g.L3HdrLen)
	binary.NativeEndian.PutUint16(h[8:], g.CsumOffset)
	if p.Data().Size() > int(g.MSS) {
		h[1] = unix.VIRTIO_NET_HDR_GSO_TCPV4
		binary.NativeEndian.PutUint16(h[4:], g.MSS)
	}
	return h
}
