package packet

import (
	"fmt"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal/offload"
)

const (
	// slotSize has room for the kernel's headers and a packet of 1,500 bytes. It is an odd number of
	// cache lines, so that the slots do not compete for the same sets of the cache.
	slotSize = 1600

	// slotBlock is the unit in which the kernel allocates slots. It is a multiple of every page size.
	slotBlock = 64 << 10

	// The most memory for the slots of one queue, which then has 10,240, and of all queues together.
	queueSlotBytes  = 16 << 20
	deviceSlotBytes = 32 << 20
)

// A slotLayout is the size of a ring and of its slots.
type slotLayout struct {
	bytes int // of the ring
	width int // of a slot, in units of slotSize
}

// layoutFor returns the layout of each queue's ring. bufferSize is the size of a socket's receive buffer in bytes.
//
// A request of two segments, such as a TLS ClientHello, usually arrives as one GSO packet. A small buffer holds
// only about 150 of those, so the slots are then wide enough for them.
func layoutFor(queues, bufferSize int) slotLayout {
	width := 1
	if bufferSize < smallBuffer {
		width = 2
	}
	return slotLayout{bytes: min(width*queueSlotBytes, deviceSlotBytes/queues) / slotBlock * slotBlock, width: width}
}

func (l slotLayout) slotBytes() int { return l.width * slotSize }

// A slotRing is a TPACKET_V2 ring (Documentation/networking/packet_mmap.rst). The kernel writes each packet
// into the next slot, and hands that slot over at once. If a packet is too long for a slot, the kernel also
// queues the whole packet in the socket, in the order of the slots.
//
// The slots thus give the order of all packets, and a sleeper can check the ring instead of calling
// epoll_wait. Slots for 64 KiB would take forty times the memory.
type slotRing struct {
	slotLayout
	mem   []byte // nil after unmap
	slots int
	head  int // the number of the oldest slot that has not been read
}

// mapSlots gives a socket a ring, and discards the packets that the socket has queued. After an error, the
// socket receives without a ring.
func mapSlots(fd int, l slotLayout) (slotRing, error) {
	if err := unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_VERSION, unix.TPACKET_V2); err != nil {
		return slotRing{}, fmt.Errorf("TPACKET_V2: %w", err)
	}
	if err := unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_COPY_THRESH, 1); err != nil {
		return slotRing{}, fmt.Errorf("PACKET_COPY_THRESH: %w", err)
	}
	blocks := l.bytes / slotBlock
	slots := blocks * (slotBlock / l.slotBytes())
	req := unix.TpacketReq{Block_size: slotBlock, Block_nr: uint32(blocks), Frame_size: uint32(l.slotBytes()), Frame_nr: uint32(slots)}
	if err := unix.SetsockoptTpacketReq(fd, unix.SOL_PACKET, unix.PACKET_RX_RING, &req); err != nil {
		return slotRing{}, fmt.Errorf("PACKET_RX_RING: %w", err)
	}
	mem, err := mapRing(fd, l.bytes)
	if err != nil {
		_ = removeSlots(fd) // the ring is not mapped
		return slotRing{}, fmt.Errorf("mmap: %w", err)
	}
	return slotRing{slotLayout: l, mem: mem, slots: slots}, nil
}

// removeSlots frees a socket's ring. It fails while the ring is mapped.
func removeSlots(fd int) error {
	return unix.SetsockoptTpacketReq(fd, unix.SOL_PACKET, unix.PACKET_RX_RING, &unix.TpacketReq{})
}

// replace gives the socket a new, empty ring. After an error, the ring is unmapped.
func (r *slotRing) replace(fd int) error {
	if err := r.unmap(); err != nil {
		return err
	}
	if err := removeSlots(fd); err != nil {
		return err
	}
	var err error
	*r, err = mapSlots(fd, r.slotLayout)
	return err
}

// at returns the slot that is i places behind the head. i is less than the number of slots.
func (r *slotRing) at(i int) slot {
	const perBlock = slotBlock / slotSize // a multiple of every width
	i += r.head
	if i >= r.slots {
		i -= r.slots
	}
	i *= r.width
	start := i/perBlock*slotBlock + i%perBlock*slotSize
	end := start + r.slotBytes()
	return r.mem[start:end:end]
}

// advance returns the oldest n slots to the kernel.
func (r *slotRing) advance(n int) {
	for range n {
		atomic.StoreUint32(&r.at(0).header().Status, unix.TP_STATUS_KERNEL)
		r.head++
		if r.head == r.slots {
			r.head = 0
		}
	}
}

func (r *slotRing) unmap() error {
	mem := r.mem
	if mem == nil {
		return nil
	}
	r.mem = nil
	return unmapRing(mem)
}

// A slot is the memory for one packet: the kernel's header, then a virtio-net header, then the packet.
type slot []byte

// isFilled reports whether the kernel has handed the slot over. Only then may its contents be read.
func (s slot) isFilled() bool { return atomic.LoadUint32(&s.header().Status)&unix.TP_STATUS_USER != 0 }

// isInSocket reports whether the slot stands for a long packet that is queued in the socket.
func (s slot) isInSocket() bool { return s.header().Status&unix.TP_STATUS_COPY != 0 }

// size returns the length of the whole packet with its virtio-net header.
func (s slot) size() int { return offload.VirtioLen + int(s.header().Len) }

// packet returns the packet with its virtio-net header. It returns false if the slot holds only a part.
func (s slot) packet() ([]byte, bool) {
	h := s.header()
	if h.Snaplen < h.Len {
		return nil, false
	}
	start := int(h.Mac) - offload.VirtioLen
	return s[start : start+s.size()], true
}
