package afxdp

import (
	"errors"
	"fmt"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file has all code that uses unsafe: the rings, the registration of the memory for
// frames, and the system calls for which x/sys has no function.

// A mapping is the four rings of a socket in our address space. It keeps the socket alive in
// the kernel: the queue stays in use until all of it is unmapped, even if the descriptor is
// closed.
type mapping [][]byte

// mapRings maps the rings of a socket and starts them.
func (m *mapping) mapRings(fd int, l *layout, rx *rxQueue, tx *txQueue) error {
	var off unix.XDPMmapOffsets
	if err := getsockopt(fd, unix.XDP_MMAP_OFFSETS, unsafe.Pointer(&off), unsafe.Sizeof(off)); err != nil {
		return fmt.Errorf("layout of the rings: %w", err)
	}
	err := errors.Join(
		mapRing(m, &rx.fill.ring, fd, off.Fr, unix.XDP_UMEM_PGOFF_FILL_RING, l.fill, weProduce),
		mapRing(m, &rx.ring.ring, fd, off.Rx, unix.XDP_PGOFF_RX_RING, l.rxRing, weConsume),
		mapRing(m, &tx.ring.ring, fd, off.Tx, unix.XDP_PGOFF_TX_RING, l.txRing, weProduce),
		mapRing(m, &tx.completions.ring, fd, off.Cr, unix.XDP_UMEM_PGOFF_COMPLETION_RING, l.txRing, weConsume),
	)
	if err != nil {
		return fmt.Errorf("mapping the rings: %w", err)
	}
	rx.fill.start()
	rx.ring.start()
	tx.ring.start()
	tx.completions.start()
	return nil
}

// Our side of a ring.
const (
	weProduce = iota
	weConsume
)

func mapRing[T any](m *mapping, r *ring[T], fd int, off unix.XDPRingOffset, at int64, n, side int) error {
	var slot T
	mem, err := unix.Mmap(fd, at, int(off.Desc)+n*int(unsafe.Sizeof(slot)), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_POPULATE)
	if err != nil {
		return err
	}
	*m = append(*m, mem)
	r.slots = unsafe.Slice((*T)(unsafe.Pointer(&mem[off.Desc])), n)
	r.mine, r.other = sharedIndex(mem, off.Producer), sharedIndex(mem, off.Consumer)
	if side == weConsume {
		r.mine, r.other = r.other, r.mine
	}
	r.flags = sharedIndex(mem, off.Flags)
	return nil
}

// sharedIndex returns the 32-bit word at an offset in shared memory.
func sharedIndex(mem []byte, off uint64) *atomic.Uint32 {
	return (*atomic.Uint32)(unsafe.Pointer(&mem[off]))
}

// close unmaps the rings.
func (m *mapping) close() error {
	var err error
	for _, mem := range *m {
		err = errors.Join(err, unix.Munmap(mem))
	}
	*m = nil
	return err
}

// registerUMEM registers the memory for frames with the kernel. meta is the number of bytes of
// metadata before each packet to send.
func registerUMEM(fd int, mem []byte, chunk, meta int) error {
	reg := unix.XDPUmemReg{Addr: uint64(uintptr(unsafe.Pointer(&mem[0]))), Len: uint64(len(mem)), Size: uint32(chunk)}
	if meta > 0 {
		reg.Flags, reg.Tx_metadata_len = unix.XDP_UMEM_TX_METADATA_LEN, uint32(meta)
	}
	_, _, errno := unix.Syscall6(unix.SYS_SETSOCKOPT, uintptr(fd), unix.SOL_XDP, unix.XDP_UMEM_REG,
		uintptr(unsafe.Pointer(&reg)), unsafe.Sizeof(reg), 0)
	if errno != 0 {
		return errno
	}
	return nil
}

// statistics returns how many packets of a socket the kernel has lost. zero reports whether the card
// accesses our memory by itself.
func statistics(fd int, zero bool) (kernelDrops, error) {
	var s unix.XDPStatistics
	err := getsockopt(fd, unix.XDP_STATISTICS, unsafe.Pointer(&s), unsafe.Sizeof(s))
	return dropsOf(s, zero), err
}

func dropsOf(s unix.XDPStatistics, zero bool) kernelDrops {
	k := kernelDrops{
		noBuffer: s.Rx_fill_ring_empty_descs, ringFull: s.Rx_ring_full, dropped: s.Rx_dropped,
		badBuffer: s.Rx_invalid_descs, rejected: s.Tx_invalid_descs,
	}
	if !zero { // the kernel copies, and Rx_dropped includes noBuffer
		k.dropped -= min(k.dropped, k.noBuffer)
	}
	return k
}

// zeroCopy reports whether the card reads and writes our memory by itself.
func zeroCopy(fd int) (bool, error) {
	var options uint32
	err := getsockopt(fd, unix.XDP_OPTIONS, unsafe.Pointer(&options), unsafe.Sizeof(options))
	return options&unix.XDP_OPTIONS_ZEROCOPY != 0, err
}

func getsockopt(fd, option int, value unsafe.Pointer, size uintptr) error {
	n := uint32(size)
	_, _, errno := unix.RawSyscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_XDP, uintptr(option),
		uintptr(value), uintptr(unsafe.Pointer(&n)), 0)
	if errno != 0 {
		return errno
	}
	return nil
}

// ethtool sends a request to an interface of the calling thread's namespace. The answer overwrites it.
func ethtool(name string, request []byte) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	ifreq := struct {
		name [unix.IFNAMSIZ]byte
		data *byte
		_    [16]byte // the rest of the union
	}{data: &request[0]}
	copy(ifreq.name[:], name)
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.SIOCETHTOOL, uintptr(unsafe.Pointer(&ifreq))); errno != 0 {
		return errno
	}
	return nil
}

// wakeRx makes the kernel read the fill ring, or poll the card. An error does not matter: the
// next Rx wakes the kernel again.
func wakeRx(fd int) {
	_, _, _ = unix.RawSyscall6(unix.SYS_RECVFROM, uintptr(fd), 0, 0, unix.MSG_DONTWAIT, 0, 0)
}

// doorbell makes the kernel read the transmit ring.
//
// It is a raw system call, because it waits for no event. During any other system call, the
// monitor of Go's scheduler checks every 20 µs whether another goroutine should get the processor.
// If the kernel copies, the call takes the socket's lock, which a thread in epoll may hold while it
// sends the packets of the ring.
func doorbell(fd int) error {
	if _, _, errno := unix.RawSyscall6(unix.SYS_SENDTO, uintptr(fd), 0, 0, unix.MSG_DONTWAIT, 0, 0); errno != 0 {
		return errno
	}
	return nil
}

// wakeDriver makes the card's driver read the transmit ring of a zero-copy socket. With
// wait=busy-poll the doorbell polls the card and does not wake the driver, and virtio_net sends
// nothing while it is polled. poll(2) wakes the driver in either case.
func wakeDriver(fd int) {
	p, now := unix.PollFd{Fd: int32(fd), Events: unix.POLLOUT}, unix.Timespec{}
	_, _, _ = unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&p)), 1, uintptr(unsafe.Pointer(&now)), 0, 0, 0)
}
