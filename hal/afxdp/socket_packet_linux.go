package afxdp

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
	"github.com/ringtail-net/ringtail/hal/internal/rawcall"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/bigtcp"
)

// copyRef marks the loans of copies (hal.Frame.Ref). Their memory is not shared with the
// kernel.
const copyRef = 1 << 63

// copyBuffer is how many bytes of copies the kernel holds for us. It has room for the window of an
// upload whose packets miss the XDP program.
const copyBuffer = 8 << 20

// packetSocket receives the frames for both: the kernel keeps the frame, and the packet socket
// gives us a copy. Its filter is the same program as the interface's, so the two always agree.
// Rx queue 0 owns it, and returns copies when its ring is empty, or every packetSocketEvery calls.
// An XDP program cannot copy a frame, and a traffic classifier (tc) cannot copy one into an AF_XDP
// socket. So broadcasts and shared groups cost as much as on a packet socket.
//
// The socket also receives our own frames if they miss the XDP program or arrive in a queue without
// a socket, except for those with the verdict forEither. These frames may be GSO packets, which rx
// segments, because the device announces none.
//
// The socket has a second use. While it is open, the card receives frames to the link addresses
// in memberships. Most of these are groups that the kernel has not joined.
type packetSocket struct {
	iface       *iface
	fd          int           // readable when there are copies; close-on-exec, non-blocking
	pool        devqueue.Pool // its limit is set by the rx queue
	memberships map[hal.MAC]bool

	buf        []byte          // the packet that was read last, behind its virtio-net header
	parts      bigtcp.Splitter // the rest of that packet, if it is one of BIG TCP
	packet     [1][]byte       // the packet or part in buf, as segments takes it
	segments   offload.Cutter  // the frames of that packet that rx has not returned yet
	backlog    int             // an eventfd, readable while hasBacklog is true
	hasBacklog bool            // segments or parts had frames when rx returned

	tooLong, badHeader, full atomic.Uint64
}

// openPacketSocket opens the packet socket on an interface. It has to be called in the
// interface's namespace.
func openPacketSocket(i *iface, filter *ebpf.Program) (*packetSocket, error) {
	// With protocol 0 no frame arrives before the filter is attached and bind is called.
	fd, err := netif.RawSocket(unix.AF_PACKET, unix.SOCK_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("packet socket: %w", denied(err))
	}
	backlog, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("eventfd: %w", err)
	}
	c := &packetSocket{
		iface:       i,
		fd:          fd,
		pool:        devqueue.Pool{Size: i.maxPacket()},
		memberships: map[hal.MAC]bool{},
		buf:         make([]byte, offload.VirtioLen+bigtcp.MaxPacket+1),
		backlog:     backlog,
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, copyBuffer) // if it fails, the default size holds
	for _, o := range []struct {
		level, name, value int
	}{
		{unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1},
		{unix.SOL_PACKET, unix.PACKET_VNET_HDR, 1},
		{unix.SOL_SOCKET, unix.SO_ATTACH_BPF, filter.FD()},
	} {
		if err == nil {
			err = unix.SetsockoptInt(fd, o.level, o.name, o.value)
		}
	}
	if err == nil {
		err = unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: uint16(be16(unix.ETH_P_ALL)), Ifindex: i.index})
	}
	if err != nil {
		return nil, fmt.Errorf("packet socket on interface %s: %w", i.name, errors.Join(err, c.close()))
	}
	return c, nil
}

// rx fills fs with copies, one frame each, whose Ref has the bit copyRef. It does not block, but
// makes a system call for each packet. 0 means that there are none now, that all were lost, or
// that no more may be on loan. In the last two cases the socket may still be readable. rx fails
// if the interface is gone, or the socket reports another error.
func (c *packetSocket) rx(fs []hal.Frame) (int, error) {
	defer c.updateBacklog()
	n := 0
	for range fs {
		if !c.segments.More() {
			more, err := c.read()
			if !more {
				return n, err
			}
		}
		if !c.segments.More() {
			continue // the packet is lost
		}
		ref, buf, ok := c.pool.Get()
		if !ok {
			break
		}
		fs[n] = hal.NewFrame(buf, 0, c.segments.Len(), uint64(ref)|copyRef)
		c.segments.Next(fs[n : n+1])
		n++
	}
	return n, nil
}

// read reads the next packet into c.segments, or counts why the packet is lost. It reports whether
// the socket may have more packets.
func (c *packetSocket) read() (more bool, err error) {
	if c.parts.More() {
		c.startPart()
		return true, nil
	}
	size, err := rawcall.Read(c.fd, c.buf)
	switch err {
	case nil:
		c.startPacket(size)
	case unix.EINTR:
	case unix.EINVAL: // the kernel has dropped a packet that the header cannot describe
		c.badHeader.Add(1)
	case unix.EAGAIN:
		return false, nil
	case unix.ENETDOWN: // reported once; the interface may come up again
		return false, c.iface.checkExists()
	default:
		return false, fmt.Errorf("copies of frames of interface %s: %w", c.iface.name, err)
	}
	return true, nil
}

// startPacket passes the size bytes in c.buf to c.segments, or counts why the packet is lost.
func (c *packetSocket) startPacket(size int) {
	if size <= offload.VirtioLen || size == len(c.buf) {
		c.tooLong.Add(1)
		return
	}
	packet := c.buf[offload.VirtioLen:size]
	switch meta, err := offload.ReadVirtio(c.buf[:offload.VirtioLen], packet); {
	case err != nil:
		c.badHeader.Add(1)
	case c.parts.Reset(packet, meta):
		c.startPart()
	default:
		c.startSegments(packet, meta)
	}
}

// startPart passes the next part of a packet of BIG TCP to c.segments.
func (c *packetSocket) startPart() {
	part := c.parts.Next()
	c.startSegments(part.Data, part.Meta)
}

// startSegments passes a packet to c.segments, or counts why the packet is lost.
func (c *packetSocket) startSegments(packet []byte, meta hal.Meta) {
	c.packet[0] = packet
	switch err := c.segments.Reset(c.packet[:], meta, hal.Csum); {
	case err != nil:
		c.badHeader.Add(1)
	case c.segments.Len() > c.pool.Size: // no segment is longer than the first one
		c.segments = offload.Cutter{}
		c.tooLong.Add(1)
	}
}

// updateBacklog keeps c.backlog readable while a packet has frames left, so that the queue's user does
// not sleep on them.
func (c *packetSocket) updateBacklog() {
	hasBacklog := c.segments.More() || c.parts.More()
	if hasBacklog == c.hasBacklog {
		return
	}
	c.hasBacklog = hasBacklog
	var count [8]byte
	binary.NativeEndian.PutUint64(count[:], 1)
	// Neither call can fail, because the counter alternates between 0 and 1.
	if c.hasBacklog {
		_, _ = rawcall.Write(c.backlog, count[:])
	} else {
		_, _ = rawcall.Read(c.backlog, count[:])
	}
}

// release ends the loan of a frame whose Ref has the bit copyRef.
func (c *packetSocket) release(ref uint64) { c.pool.Put(int(ref &^ copyRef)) }

// The reasons why copies are lost: the queue of the packet socket was full; the copy or its segments
// were longer than the MTU allows; or the virtio-net header could not describe it.
const (
	copyFull      = "rx-copy-queue-full"
	copyTooLong   = "rx-copy-too-long"
	copyBadHeader = "rx-copy-bad-header"
)

// drops adds the lost copies to the reasons of hal.Stats. It may run beside rx, but not beside
// close.
func (c *packetSocket) drops(into map[string]uint64) {
	if s, err := rawcall.PacketStats(c.fd); err == nil {
		c.full.Add(uint64(s.Drops)) // since the last call
	}
	into[copyFull] += c.full.Load()
	into[copyTooLong] += c.tooLong.Load()
	into[copyBadHeader] += c.badHeader.Load()
}

// setMemberships makes the card receive frames to these link addresses. New ones are added
// before old ones are removed.
func (c *packetSocket) setMemberships(macs map[hal.MAC]bool) error {
	for m := range macs {
		if !c.memberships[m] {
			if err := c.changeMembership(unix.PACKET_ADD_MEMBERSHIP, m); err != nil {
				return err
			}
			c.memberships[m] = true
		}
	}
	for m := range c.memberships {
		if !macs[m] {
			delete(c.memberships, m)
			if err := c.changeMembership(unix.PACKET_DROP_MEMBERSHIP, m); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *packetSocket) changeMembership(change int, m hal.MAC) error {
	kind := uint16(unix.PACKET_MR_UNICAST)
	if m.IsMulticast() {
		kind = unix.PACKET_MR_MULTICAST
	}
	r := unix.PacketMreq{Ifindex: int32(c.iface.index), Type: kind, Alen: uint16(len(m))}
	copy(r.Address[:], m[:])
	err := unix.SetsockoptPacketMreq(c.fd, unix.SOL_PACKET, change, &r)
	if errors.Is(err, unix.ENODEV) && change == unix.PACKET_DROP_MEMBERSHIP {
		return nil // the membership has ended with the interface
	}
	if err != nil {
		return fmt.Errorf("making interface %s receive for %v: %w", c.iface.name, m, err)
	}
	return nil
}

func (c *packetSocket) close() error { return errors.Join(unix.Close(c.fd), unix.Close(c.backlog)) }

// newEpoll returns a descriptor that is readable when one of fds is.
func newEpoll(fds ...int) (int, error) {
	ep, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return -1, fmt.Errorf("epoll: %w", err)
	}
	for _, fd := range fds {
		if err := unix.EpollCtl(ep, unix.EPOLL_CTL_ADD, fd, &unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(fd)}); err != nil {
			unix.Close(ep)
			return -1, fmt.Errorf("epoll: %w", err)
		}
	}
	return ep, nil
}
