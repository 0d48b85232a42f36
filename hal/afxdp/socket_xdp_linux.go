package afxdp

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// A socket is an AF_XDP socket with its rings. It serves one queue.
type socket struct {
	fd    int
	rings mapping
}

// close closes the socket. The kernel frees the queue a moment later.
func (s *socket) close() error {
	err := s.rings.close()
	if s.fd >= 0 {
		err = errors.Join(err, unix.Close(s.fd))
		s.fd = -1
	}
	return err
}

// newSocket returns a socket without rings or memory.
func newSocket() (*socket, error) {
	fd, err := netif.RawSocket(unix.AF_XDP, 0)
	if err != nil {
		return nil, fmt.Errorf("AF_XDP socket: %w", denied(err))
	}
	return &socket{fd: fd}, nil
}

// setUpRings creates and maps the rings.
func (s *socket) setUpRings(l *layout, w waitMode, rx *rxQueue, tx *txQueue) error {
	for _, o := range []struct{ option, slots int }{
		{unix.XDP_UMEM_FILL_RING, l.fill},
		{unix.XDP_UMEM_COMPLETION_RING, l.txRing},
		{unix.XDP_RX_RING, l.rxRing},
		{unix.XDP_TX_RING, l.txRing},
	} {
		if err := unix.SetsockoptInt(s.fd, unix.SOL_XDP, o.option, o.slots); err != nil {
			return fmt.Errorf("a ring of %d slots (frames= asks for it): %w", o.slots, err)
		}
	}
	if err := s.rings.mapRings(s.fd, l, rx, tx); err != nil {
		return err
	}
	// One call sends all packets of the ring; without this option it sends 32 at most.
	_ = unix.SetsockoptInt(s.fd, unix.SOL_XDP, unix.XDP_MAX_TX_SKB_BUDGET, l.txRing)
	if w.how != "busy-poll" {
		return nil
	}
	for _, o := range []struct{ option, value int }{
		{unix.SO_PREFER_BUSY_POLL, 1}, {unix.SO_BUSY_POLL, busyPollTime}, {unix.SO_BUSY_POLL_BUDGET, busyPollBudget},
	} {
		if err := unix.SetsockoptInt(s.fd, unix.SOL_SOCKET, o.option, o.value); err != nil {
			return fmt.Errorf("wait=busy-poll needs Linux 5.11 and the capability CAP_NET_ADMIN (or wait=poll): %w", err)
		}
	}
	return nil
}

// How long the kernel polls a card in one call, in microseconds, and for how many
// packets.
const (
	busyPollTime   = 20
	busyPollBudget = 64
)

// queueTimeout is how long Open waits for a queue that was in use. The kernel frees a queue and its
// locked memory in the background, some 50 ms after the last socket is closed, or much later on a
// busy machine. The wait is rarely in vain: a process that still uses the queue also has an XDP
// program attached, and then Open fails before it binds.
const queueTimeout = 10 * time.Second

// releaseTimeout is how long Open waits for locked memory before it settles for fewer frames.
var releaseTimeout = time.Second

// retry calls f until it returns another result than inUse, or until the deadline.
func retry(deadline time.Time, inUse error, f func() error) error {
	err := f()
	for pause := time.Millisecond; err == inUse && time.Now().Before(deadline); pause = min(2*pause, 50*time.Millisecond) {
		time.Sleep(pause)
		err = f()
	}
	return err
}

// bindFlags returns the flags for binding a device's first socket. native is whether the filter runs
// in the interface's driver. Otherwise the driver may accept a zero-copy socket, and never send.
func bindFlags(c Config, l *layout, native bool) uint16 {
	flags := uint16(unix.XDP_USE_NEED_WAKEUP)
	if c.Copy != "zero" || !native {
		flags |= unix.XDP_COPY
	}
	if l.maxChain() > 1 {
		flags |= unix.XDP_USE_SG
	}
	return flags
}

// bind binds the socket to a queue of the interface. first is the socket with the memory, which
// is s itself for the first queue. The other sockets inherit its flags.
func (s *socket) bind(i *iface, flags uint16, queue int, first *socket) error {
	addr := unix.SockaddrXDP{Flags: flags, Ifindex: uint32(i.index), QueueID: uint32(queue)}
	if s != first {
		addr.Flags, addr.SharedUmemFD = unix.XDP_SHARED_UMEM, uint32(first.fd)
	}
	err := retry(time.Now().Add(queueTimeout), unix.EBUSY, func() error { return unix.Bind(s.fd, &addr) })
	switch {
	case err == nil:
		return nil
	case err == unix.EBUSY:
		return fmt.Errorf("queue %d of interface %s is taken by another AF_XDP socket: end that program (ss --xdp -p names it), or use another interface: %w", queue, i.name, err)
	case err == unix.EINVAL && queue >= i.queues:
		return fmt.Errorf("interface %s has no queue %d: it has %d (ethtool -L %s combined N, or queues=): %w", i.name, queue, i.queues, i.name, err)
	case err == unix.EINVAL && flags&unix.XDP_USE_SG != 0:
		return fmt.Errorf("interface %s has an MTU of %d, which requires multi-buffer packets; that needs Linux 6.6 (or ip link set %s mtu %d): %w",
			i.name, i.mtu, i.name, i.singleBufferMTU(), err)
	case err == unix.ENETDOWN:
		return fmt.Errorf("interface %s is down (ip link set %s up): %w", i.name, i.name, err)
	}
	return fmt.Errorf("binding to queue %d of interface %s: %w", queue, i.name, err)
}
