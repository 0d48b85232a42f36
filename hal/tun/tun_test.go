package tun

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/haltest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("runtime.handleEvent")) // the event loop of js/wasm
}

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

// farMAC must be the peer of a device under haltest, which compares whole frames.
var farMAC = hal.MAC{2, 0x68, 0x61, 0x6c, 0, 1}

// linkOf returns the link of a device whose other end reads and writes one packet at a time. Both
// functions must fail after closeFar.
func linkOf(t *testing.T, dev hal.Device, read, write func([]byte) (int, error), closeFar func() error) haltest.Link {
	c := newChannels(0, 0)
	var pumps sync.WaitGroup
	pumps.Go(func() {
		for b := make([]byte, 1<<16); ; {
			n, err := read(b)
			if err != nil {
				return
			}
			c.Write([][]byte{b[:n]}, 0)
		}
	})
	pumps.Go(func() {
		for b, sizes := make([]byte, 1<<16), []int{0}; ; {
			if _, err := c.Read([][]byte{b}, sizes, 0); err != nil {
				return
			}
			write(b[:sizes[0]])
		}
	})
	t.Cleanup(func() {
		dev.Close()
		c.Close()
		closeFar()
		pumps.Wait()
	})
	return haltest.Link{Dev: dev, Far: far{c, dev.Info().MAC, farMAC}}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// ipPacket returns a packet of size bytes that is empty except for its version.
func ipPacket(version byte, size int) []byte {
	p := make([]byte, size)
	p[0] = version << 4
	return p
}

// nextFrame waits for a frame, and returns a copy of it.
func nextFrame(t testing.TB, dev hal.Device) ([]byte, error) {
	t.Helper()
	rx, _, err := dev.Queue(0)
	if err != nil {
		return nil, err
	}
	sleeper := must(hal.NewSleeper(dev))
	defer sleeper.Close()
	fs := make([]hal.Frame, 1)
	for deadline := time.Now().Add(testenv.Patience); time.Now().Before(deadline); sleeper.Wait(deadline) {
		if n, err := rx.Rx(fs); n > 0 || err != nil {
			defer rx.Release(fs[:n])
			return bytes.Clone(fs[0].Data), err
		}
	}
	t.Fatal("no frame has arrived")
	return nil, nil
}

// send passes an IP packet to the transmit queue of a device.
func send(t *testing.T, dev hal.Device, packet []byte) {
	t.Helper()
	_, tx, _ := dev.Queue(0)
	fs := make([]hal.Frame, 1)
	if n, err := tx.Alloc(fs, hal.EthernetHeaderLen+len(packet)); n != 1 {
		t.Fatal(n, err)
	}
	copy(fs[0].Data[12:], map[byte]string{4: "\x08\x00", 6: "\x86\xdd"}[packet[0]>>4])
	copy(fs[0].Data[hal.EthernetHeaderLen:], packet)
	if n, err := tx.Tx(fs); n != 1 {
		t.Fatal(n, err)
	}
}

// testMTU is the MTU of the devices for checkInput.
const testMTU = 1280

// inputs has a packet for each outcome of checkInput, and the limits between them.
var inputs = [][]byte{
	{}, {0x45}, ipPacket(4, 19), ipPacket(4, 20), ipPacket(6, 39), ipPacket(6, 40), ipPacket(5, 100),
	ipPacket(4, testMTU), ipPacket(6, testMTU+1), ipPacket(4, testMTU+4), ipPacket(4, testMTU+5),
	ipPacket(6, 9000), ipPacket(4, maxMTU), ipPacket(4, maxMTU+1), ipPacket(4, maxMTU+100),
}

// checkInput writes any bytes to the other end of a device. The host must either receive them
// unchanged, or count one drop. In both cases the next packet must arrive.
func checkInput(t *testing.T, dev hal.Device, write func([]byte) (int, error), packet []byte) {
	t.Helper()
	want := hal.StatsOf(dev).Drops
	next := append(ipPacket(4, 20), "next"...)
	arrivals := [][]byte{next}
	switch {
	case len(packet) == 0:
		want["rx-runt"]++
	case len(packet) > maxMTU:
		want["rx-too-long"]++
	case packet[0]>>4 == 4 && len(packet) >= 20, packet[0]>>4 == 6 && len(packet) >= 40:
		arrivals = [][]byte{packet, next}
	default:
		want["rx-bad-header"]++
	}
	must(write(packet))
	must(write(next))
	for _, p := range arrivals {
		if frame := must(nextFrame(t, dev)); !bytes.Equal(frame[hal.EthernetHeaderLen:], p) {
			t.Fatalf("after %x the host receives %x", packet, frame)
		}
	}
	if got := hal.StatsOf(dev).Drops; !maps.Equal(got, want) {
		t.Errorf("after %x the drops are %v, want %v", packet, got, want)
	}
}

// fuzzInputs runs checkInput on a device.
func fuzzInputs(f *testing.F, dev hal.Device, write func([]byte) (int, error)) {
	defer dev.Close()
	for _, p := range inputs {
		f.Add(p)
	}
	f.Fuzz(func(t *testing.T, packet []byte) {
		longest := 2 * maxMTU
		if runtime.GOOS == "darwin" {
			longest = 1500 // its sockets take little more
		}
		checkInput(t, dev, write, packet[:min(len(packet), longest)])
	})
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
				d.Peer = farMAC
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
	for _, packet := range [][]byte{{}, {0x50, 0}, make([]byte, maxMTU+1), ipPacket(4, 1501)} {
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
