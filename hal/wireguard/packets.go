package wireguard

import (
	"os"
	"sync/atomic"

	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/tun"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// packets is the TUN device that wireguard-go reads and writes. Its goroutines use the host's queues themselves.
type packets struct {
	netif.Ethernet
	rx      *netif.BlockingRx
	tx      *netif.BlockingTx
	in, out *window // to the host, and from it
	events  chan tun.Event
	mtu     atomic.Int32
}

func newPackets(name string, mtu int, done <-chan struct{}) *packets {
	longest := hal.EthernetHeaderLen + max(mtu, minCapacity)
	c := netif.BlockingConfig{Name: name, Done: done, Batch: conn.IdealBatchSize, Buffer: longest, MaxFrame: longest, Accept: netif.AcceptIP}
	p := &packets{Ethernet: netif.NewEthernet(), rx: netif.NewBlockingRx(c), tx: netif.NewBlockingTx(c), events: make(chan tun.Event, 1)}
	p.in, p.out = newWindow(), newWindow()
	p.setMTU(mtu)
	return p
}

// setMTU changes the MTU, at most to what the buffers hold. The queues must not be in use.
func (p *packets) setMTU(mtu int) {
	if mtu = min(mtu, p.rx.Buffer-hal.EthernetHeaderLen); mtu >= minMTU && !p.rx.Closed() {
		p.mtu.Store(int32(mtu))
		p.tx.MaxFrame = hal.EthernetHeaderLen + mtu
		select {
		case p.events <- tun.EventMTUUpdate: // wireguard-go pads packets up to the MTU
		default:
		}
	}
}

// Read waits for packets of the host, and returns all that are there. wireguard-go sends them by one system call.
func (p *packets) Read(bufs [][]byte, sizes []int, offset int) (n int, err error) {
	p.out.wait()
	var i int
	select {
	case <-p.tx.Done:
		return 0, os.ErrClosed
	case i = <-p.tx.Full:
	}
	for bytes := 0; ; i = <-p.tx.Full {
		if frame := p.tx.Frame(i); netif.IsResolution(frame) {
			p.Answer(p.rx, frame)
		} else {
			sizes[n] = copy(bufs[n][offset:], frame[hal.EthernetHeaderLen:])
			n, bytes = n+1, bytes+len(frame)
		}
		p.tx.Empty <- i
		if n == len(bufs) || len(p.tx.Full) == 0 { // no other goroutine receives from Full
			p.out.enter(n)
			p.tx.Count(n, bytes)
			p.tx.CallNotify()
			return n, nil
		}
	}
}

// Write passes decrypted packets to the host, and waits while that has no free buffer. Each peer has a goroutine that
// calls it.
func (p *packets) Write(bufs [][]byte, offset int) (int, error) {
	p.in.beginExit()
	defer p.in.endExit(len(bufs))
	defer p.rx.CallNotify()
	for n, buf := range bufs {
		frame := buf[offset-hal.EthernetHeaderLen:] // the room is that of WireGuard's header, of 16 bytes
		if len(frame) > p.rx.Buffer {
			p.rx.CountDrop(netif.RxTooLong)
			continue
		}
		p.PutHeader(frame) // wireguard-go has checked that it is IP
		var i int
		select {
		case i = <-p.rx.Empty:
		default:
			p.rx.CallNotify()
			select {
			case <-p.rx.Done:
				return n, os.ErrClosed
			case i = <-p.rx.Empty:
			}
		}
		p.rx.Deliver(i, append(p.rx.Bytes(i)[:0], frame...))
	}
	return len(bufs), nil
}

func (p *packets) BatchSize() int           { return conn.IdealBatchSize }
func (p *packets) MTU() (int, error)        { return int(p.mtu.Load()), nil }
func (p *packets) Name() (string, error)    { return p.rx.Name, nil }
func (p *packets) File() *os.File           { return nil }
func (p *packets) Events() <-chan tun.Event { return p.events }

func (p *packets) Close() error {
	close(p.events)
	return nil
}

// authenticated is the receive queue. Poly1305 has verified every byte, so the host need not verify checksums. Linux's
// WireGuard does the same.
type authenticated struct{ *netif.BlockingRx }

func (q authenticated) Rx(fs []hal.Frame) (int, error) {
	n, err := q.BlockingRx.Rx(fs)
	for i := range fs[:n] {
		fs[i].Meta.CsumValid = true
	}
	return n, err
}
