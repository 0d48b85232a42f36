package packet

import (
	"fmt"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
	"github.com/ringtail-net/ringtail/hal/internal/rawcall"
)

// interfaceState is the state of the interface that the queues share.
type interfaceState struct {
	synWatch
	ifname      string
	mtu         atomic.Int64 // follows the interface's MTU
	offload     hal.Offload
	sharesAddr  bool        // the host shares the kernel's addresses
	gone        atomic.Bool // the interface was deleted, has left the namespace, or does not receive for our address
	addressLost atomic.Bool // it has another MAC address, and does not receive for ours

	// longDrops counts the packets that were too long for a slot, and found the socket's buffer full.
	longDrops atomic.Uint64

	hasStalled atomic.Bool // a ring of slots has stalled, and was replaced
}

// MaxPacket implements [afpacket.Interface].
func (s *interfaceState) MaxPacket() int { return int(s.mtu.Load()) + hal.EthernetHeaderLen }

func (s *interfaceState) errGone() error {
	if s.addressLost.Load() {
		return fmt.Errorf("packet: interface %s has changed its MAC address and cannot receive for a second one: open the device again: %w", s.ifname, unix.EADDRNOTAVAIL)
	}
	return fmt.Errorf("packet: interface %s is gone (deleted, unplugged, or moved to another namespace): open the device again: %w", s.ifname, unix.ENODEV)
}

// checkGone reports whether the interface is gone for good, and records it. The sign is that the
// kernel has removed the interface's number from the socket.
func (s *interfaceState) checkGone(fd int) bool {
	if s.gone.Load() {
		return true
	}
	sa, err := unix.Getsockname(fd)
	if err != nil {
		return false
	}
	if ll, ok := sa.(*unix.SockaddrLinklayer); ok && ll.Ifindex <= 0 {
		s.gone.Store(true)
	}
	return s.gone.Load()
}

// CheckGone implements [afpacket.Interface].
func (s *interfaceState) CheckGone(fd int) error {
	if s.checkGone(fd) {
		return s.errGone()
	}
	return nil
}

// errReceive returns the error for a failed system call of a receive queue.
func (s *interfaceState) errReceive(err error) error {
	return fmt.Errorf("packet: receive from interface %s: %w", s.ifname, err)
}

// rxBase is the common part of all kinds of receive queue. Receive and transmit queues have
// separate sockets: the kernel stores an error for the receiver in the socket, and returns it from
// the next call, which could be a send.
type rxBase struct {
	wasDrained atomic.Bool // Rx has reached the end of the queue since the last call of takeDrained

	*interfaceState
	devqueue.Counters
	devqueue.QueueFD
}

// interfaceGone is checkGone for callers that do not hold the queue's lock.
func (q *rxBase) interfaceGone() bool {
	fd := q.Lock()
	defer q.Unlock()
	return fd >= 0 && q.checkGone(fd)
}

// takeError reads the pending error of the socket, which would keep it readable. It returns an
// error if the device has failed.
func (q *rxBase) takeError(fd int) error {
	if q.gone.Load() {
		return q.errGone()
	}
	errno, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ERROR)
	switch {
	case err != nil:
		return q.errReceive(err)
	case errno == 0:
		return nil
	case unix.Errno(errno) != unix.ENETDOWN:
		return q.errReceive(unix.Errno(errno))
	case q.checkGone(fd):
		return q.errGone()
	}
	return nil
}

// takeDrops returns how many packets the kernel has dropped since the last call.
func (q *rxBase) takeDrops() uint32 {
	fd := q.Lock()
	defer q.Unlock()
	_, dropped := takeStatistics(fd)
	return dropped
}

// takeStatistics returns how many packets the kernel has stored for a socket since the last call, and how many
// it has dropped. Both are 0 if the socket is closed.
func takeStatistics(fd int) (stored, dropped uint32) {
	s, err := rawcall.PacketStats(fd)
	if err != nil {
		return 0, 0
	}
	return s.Packets - s.Drops, s.Drops
}

func (q *rxBase) counters() *devqueue.Counters { return &q.Counters }

// retire removes the socket from the queue.
func (q *rxBase) retire() error {
	q.Retire()
	return nil
}
