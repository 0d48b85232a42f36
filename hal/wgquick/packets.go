package wgquick

import (
	"os"
	"slices"
	"time"

	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/tun"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/blocking"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// packets is a device as wireguard-go's [tun.Device]. The goroutines of wireguard-go use the host's queues themselves.
type packets struct{ *device }

// Read waits for packets of the host, and returns all that are there. wireguard-go sends them by one system call.
func (p packets) Read(bufs [][]byte, sizes []int, offset int) (n int, err error) {
	p.out.wait()
	var i int
	select {
	case <-p.Tx.Done:
		return 0, os.ErrClosed
	case i = <-p.Tx.Full:
	}
	p.out.gather(func() int { return 1 + len(p.Tx.Full) })
	now := time.Now()
	limit := p.path.limit(now)
	for bytes := 0; ; i = <-p.Tx.Full {
		frame := p.Tx.Frame(i)
		switch s := p.sessions.of(frame[hal.EthernetHeaderLen:]); {
		case blocking.IsResolution(frame):
			p.ethernet.Answer(p.Rx, frame)
		case isListenerReport(frame):
		case s == nil:
			p.Tx.CountDrop(devqueue.DriverDrop)
			p.report(noRoute, frame, 0, iphdr.TCP, iphdr.UDP)
		default:
			// TCP reduces its segments, which makes batches possible again. The packet itself is sent in fragments.
			if limit != 0 && len(frame) > hal.EthernetHeaderLen+limit && p.report(tooBig, frame, limit, iphdr.TCP) {
				limit = 0 // one message for a batch is enough
			}
			if s.sends(now) {
				p.out.enter(1)
			}
			sizes[n] = copy(bufs[n][offset:], frame[hal.EthernetHeaderLen:])
			n, bytes = n+1, bytes+len(frame)
		}
		p.Tx.Empty <- i
		if n == len(bufs) || len(p.Tx.Full) == 0 { // no other goroutine receives from Full
			p.Tx.Count(n, bytes)
			p.Tx.CallNotify()
			return n, nil
		}
	}
}

// report sends the host an ICMP error about its frame, if that is a unicast packet of one of the protocols and the host has room.
// It reports whether it has sent one.
func (p packets) report(e icmpError, frame []byte, mtu int, protocols ...uint8) bool {
	h, err := offload.Parse(frame)
	if err != nil || h.Fragment || !slices.Contains(protocols, h.Proto) || hal.MAC(frame).IsMulticast() || len(p.Rx.Empty) == 0 {
		return false
	}
	message := e.frame(frame, &h, mtu)
	p.ethernet.PutHeader(message)
	p.Receive([][]byte{message})
	return true
}

// isListenerReport reports whether a frame is of MLD (RFC 3810): to an IPv6 group, with a hop-by-hop header. A host sends
// these when it starts. They would begin a handshake, and after one that fails the next has to wait for 5 s.
func isListenerReport(frame []byte) bool {
	const nextHeader = hal.EthernetHeaderLen + 6
	return frame[0] == 0x33 && len(frame) > nextHeader && frame[nextHeader] == 0
}

// Write passes decrypted packets to the host, and waits while that has no free buffer. Each peer has a goroutine that
// calls it.
func (p packets) Write(bufs [][]byte, offset int) (int, error) {
	p.in.beginExit()
	defer p.in.endExit(len(bufs))
	frames := make([][]byte, 0, conn.IdealBatchSize)
	for _, buf := range bufs {
		frame := buf[offset-hal.EthernetHeaderLen:] // in the place of WireGuard's header, which has 16 bytes
		p.ethernet.PutHeader(frame)                 // wireguard-go has checked that the packet is IP
		frames = append(frames, frame)
	}
	p.Receive(frames)
	return len(bufs), nil
}

func (p packets) BatchSize() int           { return conn.IdealBatchSize }
func (p packets) MTU() (int, error)        { return int(p.mtu.Load()), nil }
func (p packets) Name() (string, error)    { return p.Rx.Name, nil }
func (p packets) File() *os.File           { return nil }
func (p packets) Events() <-chan tun.Event { return p.events }

func (p packets) Close() error {
	close(p.events)
	return nil
}
