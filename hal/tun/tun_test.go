package tun

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/haltest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// channels is a Packets whose other end is two channels.
type channels struct {
	in, out    chan []byte
	mtu, batch int
	readErr    chan error
	once       sync.Once
	done       chan struct{}
}

func newChannels(mtu, batch int) *channels {
	return &channels{
		in: make(chan []byte, 16), out: make(chan []byte, 16), mtu: mtu, batch: batch,
		readErr: make(chan error, 1), done: make(chan struct{}),
	}
}

func (c *channels) Read(bufs [][]byte, sizes []int, offset int) (int, error) {
	select {
	case <-c.done:
		return 0, os.ErrClosed
	case err := <-c.readErr:
		return 0, err
	case p := <-c.in:
		n := 0
		for {
			sizes[n] = copy(bufs[n][offset:], p)
			if n++; n == len(bufs) || len(c.in) == 0 {
				return n, nil
			}
			p = <-c.in
		}
	}
}

func (c *channels) Write(bufs [][]byte, offset int) (int, error) {
	for i, b := range bufs {
		select {
		case <-c.done:
			return i, os.ErrClosed
		case c.out <- append([]byte(nil), b[offset:]...):
		}
		clear(b[:offset]) // Write may overwrite the room before a packet
	}
	return len(bufs), nil
}

func (c *channels) MTU() (int, error) { return c.mtu, nil }
func (c *channels) BatchSize() int    { return c.batch }
func (c *channels) Close() error      { c.once.Do(func() { close(c.done) }); return nil }

// far is the other end of a device: it adds and removes the Ethernet headers that packets do not have there.
type far struct {
	*channels
	device, station hal.MAC
}

func (f far) Send(frame []byte) error {
	if len(frame) < hal.EthernetHeaderLen {
		return errors.New("there is no packet in it")
	}
	select {
	case <-f.done:
		return os.ErrClosed
	case f.in <- append([]byte(nil), frame[hal.EthernetHeaderLen:]...):
		return nil
	}
}

func (f far) Recv(timeout time.Duration) ([]byte, error) {
	select {
	case p := <-f.out:
		header := binary.BigEndian.AppendUint16(append(f.station[:], f.device[:]...), 0x0800)
		return append(header, p...), nil
	case <-time.After(timeout):
		return nil, fmt.Errorf("nothing has arrived for %v", timeout)
	}
}

func TestDevice(t *testing.T) {
	for _, c := range []struct{ mtu, batch int }{{1420, 128}, {1500, 1}}[:testenv.Size(1, 2, 2)] {
		t.Run(fmt.Sprintf("mtu=%d,batch=%d", c.mtu, c.batch), func(t *testing.T) {
			haltest.Run(t, func(t *testing.T) haltest.Link {
				p := newChannels(c.mtu, c.batch)
				d, err := newDevice(p)
				if err != nil {
					t.Fatal(err)
				}
				d.Peer = hal.MAC{2, 0x68, 0x61, 0x6c, 0, 1} // haltest compares whole frames, from its own far end
				d.start()
				t.Cleanup(func() { d.Close() })
				return haltest.Link{Dev: d, Far: far{p, d.MAC, d.Peer}}
			})
		})
	}
}

func TestNewRefuses(t *testing.T) {
	for _, p := range []*channels{newChannels(60, 1), newChannels(70000, 1), newChannels(1500, 0), newChannels(1500, 5000)} {
		if _, err := New(p); err == nil {
			t.Errorf("a device with MTU %d and batches of %d", p.mtu, p.batch)
		}
		select {
		case <-p.done:
		default:
			t.Error("New fails and leaves the packets open")
		}
	}
}

// A failed Read is counted and repeated, and the end of the packets is reported once all of them were received.
func TestReadErrors(t *testing.T) {
	p := newChannels(1500, 1)
	dev, err := New(p)
	if err != nil {
		t.Fatal(err)
	}
	defer dev.Close()
	rx, _, err := dev.Queue(0)
	if err != nil {
		t.Fatal(err)
	}
	sleeper, err := hal.NewSleeper(dev)
	if err != nil {
		t.Fatal(err)
	}
	defer sleeper.Close()
	p.readErr <- errors.New("too many segments")
	fs := make([]hal.Frame, 4)
	receive := func() (n int, err error) {
		for n == 0 && err == nil {
			if n, err = rx.Rx(fs); n == 0 && err == nil {
				err = sleeper.Wait(time.Now().Add(testenv.Patience))
			}
		}
		rx.Release(fs[:n])
		return n, err
	}
	for _, packet := range [][]byte{{}, {0x50, 0}, make([]byte, 1501), append([]byte{0x45}, make([]byte, 19)...)} {
		p.in <- packet
	}
	if n, err := receive(); n != 1 || err != nil {
		t.Errorf("received %d packets, %v", n, err)
	}
	p.readErr <- io.EOF
	if n, err := receive(); n != 0 || !errors.Is(err, io.EOF) || err.Error() != "tun: read: EOF" {
		t.Errorf("received %d packets, %v", n, err)
	}
	drops := hal.StatsOf(dev).Drops
	for _, reason := range []string{"rx-read-failed", "rx-runt", "rx-bad-header", "rx-too-long"} {
		if drops[reason] != 1 {
			t.Errorf("%s: %d, want 1", reason, drops[reason])
		}
	}
}
