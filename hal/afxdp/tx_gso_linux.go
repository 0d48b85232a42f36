package afxdp

import (
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/afpacket"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
)

// gsoQueue is the transmit queue with GSO, and of a [detour]: a packet socket that follows the state of the device.
//
// Short packets do not take the transmit ring either. The ring bypasses the interface's queueing discipline and has a
// fixed queue of the NIC, so its packets would overtake those of the socket. Waiting until the socket's packets have left
// is no remedy: netem, for example, stops charging a packet to its socket while it still holds the packet.
type gsoQueue struct {
	*afpacket.TxQueue
	device *common
}

// startGSO gives each queue a packet socket on the interface with an index. If it fails, the device is
// unchanged. It has to be called in the namespace of the interface.
func (d *device) startGSO(c Config, index int) error {
	var fds []int
	for range d.queues {
		fd, err := afpacket.OpenSender(index)
		if err != nil {
			for _, opened := range fds {
				unix.Close(opened)
			}
			return err
		}
		fds = append(fds, fd)
	}
	d.offload, d.udpWarning = c.udpGSO.Apply(afpacket.Offloads(), c.NoUDPGSO)
	d.gsoMax = devqueue.GSOMax
	for k, q := range d.queues {
		q.gso = newGSOQueue(&d.common, fds[k])
	}
	return nil
}

// newGSOQueue returns a queue that owns the packet socket fd.
func newGSOQueue(device *common, fd int) *gsoQueue {
	q := &gsoQueue{TxQueue: afpacket.NewTxQueue("afxdp", device.name, device, device.offload), device: device}
	q.Open(fd)
	return q
}

// failure returns the error of a device that is closed or has failed, and otherwise nil.
func (q *gsoQueue) failure() error {
	if q.Closed() {
		return hal.ErrClosed
	}
	return q.device.CheckGone(-1)
}

func (q *gsoQueue) Alloc(fs []hal.Frame, size int) (int, error) {
	if q.device.link.gone.Load() {
		return 0, q.failure()
	}
	return q.TxQueue.Alloc(fs, size)
}

// Tx implements [hal.TxQueue]. If the interface is down, or has no carrier, packets are lost and counted, without an error.
func (q *gsoQueue) Tx(fs []hal.Frame) (int, error) {
	if link := &q.device.link; !link.gone.Load() && !link.down.Load() {
		return q.TxQueue.Tx(fs)
	}
	if err := q.failure(); err != nil {
		return 0, err
	}
	for at := 0; at < len(fs); {
		at += q.Drop(fs[at:], devqueue.TxLinkDown)
	}
	return len(fs), nil
}

// Flush implements [hal.TxQueue]. Tx has sent the packets already.
func (q *gsoQueue) Flush() error { return q.failure() }

// addStats adds the queue's counters to the statistics of the device.
func (q *gsoQueue) addStats(s *hal.Stats) {
	sent := devqueue.SumStats(nil, []*devqueue.Counters{&q.Counters}, afpacket.TxNoBufferName, afpacket.TxSlowPeerName)
	s.TxPackets += sent.TxPackets
	s.TxBytes += sent.TxBytes
	for why, n := range sent.Drops {
		s.Drops[why] += n
	}
}
