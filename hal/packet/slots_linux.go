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

// slotBytes returns the size of each queue's ring on a device with so many queues.
func slotBytes(queues int) int {
	return min(queueSlotBytes, deviceSlotBytes/queues) / slotBlock * slotBlock
}

// A slotRing is a TPACKET_V2 ring (Documentation/networking/packet_mmap.rst). The kernel writes each packet
// into the next slot, and hands that slot over at once. If a packet is too long for a slot, the kernel also
// queues the whole packet in the socket, in the order of the slots.
//
// The slots thus give the order of all packets, and a sleeper can check the ring instead of calling
// epoll_wait. Slots for 64 KiB would take forty times the memory.
type slotRing struct {
	mem   []byte // nil after unmap
	slots int
	head  int // the number of the oldest slot that has not been read
}

// mapSlots gives a socket a ring of size bytes. The socket must not be bound yet. After an error, the
// socket receives without a ring.
func mapSlots(fd, size int) (slotRing, error) {
	if err := unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_VERSION, unix.TPACKET_V2); err != nil {
		return slotRing{}, fmt.Errorf("TPACKET_V2: %w", err)
	}
	if err := unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_COPY_THRESH, 1); err != nil {
		return slotRing{}, fmt.Errorf("PACKET_COPY_THRESH: %w", err)
	}
	blocks := size / slotBlock
	slots := blocks * (slotBlock / slotSize)
	req := unix.TpacketReq{Block_size: slotBlock, Block_nr: uint32(blocks), Frame_size: slotSize, Frame_nr: uint32(slots)}
	if err := unix.SetsockoptTpacketReq(fd, unix.SOL_PACKET, unix.PACKET_RX_RING, &req); err != nil {
		return slotRing{}, fmt.Errorf("PACKET_RX_RING: %w", err)
	}
	mem, err := mapRing(fd, size)
	if err != nil {
		// An empty request removes the ring, which fails only while the ring is mapped.
		_ = unix.SetsockoptTpacketReq(fd, unix.SOL_PACKET, unix.PACKET_RX_RING, &unix.TpacketReq{})
		return slotRing{}, fmt.Errorf("mmap: %w", err)
	}
	return slotRing{mem: mem, slots: slots}, nil
}

// at returns the slot that is i places behind the head. i is less than the number of slots.
func (r *slotRing) at(i int) slot {
	const perBlock = slotBlock / slotSize
	i += r.head
	if i >= r.slots {
		i -= r.slots
	}
	start := i/perBlock*slotBlock + i%perBlock*slotSize
	return r.mem[start : start+slotSize : start+slotSize]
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
