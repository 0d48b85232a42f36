package segments

import (
	"slices"
	"sync"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"github.com/ringtail-net/ringtail/hal"
)

const tappedSpec = "loopback:tapped?gso=off"

// A tappedDevice is a device without GSO, whose bursts a test controls, and whose segments it records.
type tappedDevice struct {
	*device
	bursts *burstyRx
	tap    tap
}

func newTappedDevice() *tappedDevice {
	d := &tappedDevice{device: wrapDevice(must(hal.Open(tappedSpec)))}
	d.bursts = &burstyRx{RxQueue: tappedRx{d.rx, &d.tap}}
	d.rx, d.tx = notifyingRx{d.bursts}, tappedTx{d.tx, &d.tap}
	return d
}

// A tap records the frames of TCP over IPv4.
type tap struct {
	mu             sync.Mutex
	received, sent [][]byte
	markAt         int // the number of the received frame to mark, counted from 1
}

func (t *tap) frames() (received, sent [][]byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.received, t.sent
}

// markSegment marks a received segment as congested (RFC 3168), after skipping n segments.
func (t *tap) markSegment(n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.markAt = len(t.received) + n + 1
}

type tappedRx struct {
	hal.RxQueue
	*tap
}

func (q tappedRx) Unwrap() hal.RxQueue { return q.RxQueue }

func (q tappedRx) Rx(fs []hal.Frame) (int, error) {
	n, err := q.RxQueue.Rx(fs)
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, f := range fs[:n] {
		if tcpOf(f.Data) == nil {
			continue
		}
		if len(q.received)+1 == q.markAt {
			const congestionExperienced = 3
			ip := header.IPv4(f.Data[hal.EthernetHeaderLen:])
			ip.SetTOS(congestionExperienced, 0)
			ip.SetChecksum(0)
			ip.SetChecksum(^ip.CalculateChecksum())
		}
		q.received = append(q.received, slices.Clone(f.Data))
	}
	return n, err
}

type tappedTx struct {
	hal.TxQueue
	*tap
}

func (q tappedTx) Unwrap() hal.TxQueue { return q.TxQueue }

// Tx records all of fs, because the tests never fill the ring.
func (q tappedTx) Tx(fs []hal.Frame) (int, error) {
	q.mu.Lock()
	for _, f := range fs {
		if tcpOf(f.Data) != nil {
			q.sent = append(q.sent, slices.Clone(f.Data))
		}
	}
	q.mu.Unlock()
	return q.TxQueue.Tx(fs)
}

// tcpOf returns the TCP segment of an IPv4 frame, and nil for any other frame.
func tcpOf(frame []byte) header.TCP {
	ip := header.IPv4(frame[hal.EthernetHeaderLen:])
	if header.Ethernet(frame).Type() != header.IPv4ProtocolNumber || ip.TransportProtocol() != header.TCPProtocolNumber {
		return nil
	}
	return ip.Payload()
}

// newlyAcked returns how many bytes frame i of a connection acknowledges beyond the frame before it.
func newlyAcked(frames [][]byte, i int) uint32 {
	return tcpOf(frames[i]).AckNumber() - tcpOf(frames[i-1]).AckNumber()
}
