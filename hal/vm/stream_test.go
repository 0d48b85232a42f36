package vm

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A streamGuest writes and reads the format without the driver's code.
type streamGuest struct {
	e end
	net.Conn
}

func (e end) dial() streamGuest {
	e.Helper()
	c, err := net.Dial("unix", e.Info().Name)
	e.check(err)
	e.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(testenv.Patience))
	return streamGuest{e, c}
}

func (g streamGuest) send(frame []byte) {
	g.e.Helper()
	_, err := g.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...))
	g.e.check(err)
}

func (g streamGuest) receive() []byte {
	g.e.Helper()
	var size uint32
	g.e.check(binary.Read(g, binary.BigEndian, &size))
	frame := make([]byte, min(size, 1<<16))
	_, err := io.ReadFull(g, frame)
	g.e.check(err)
	return frame
}

// isServed passes a frame in each direction. Frames of a flood may come first.
func (g streamGuest) isServed() {
	g.e.Helper()
	g.send(frameOf('g', 60))
	g.e.want(frameOf('g', 60))
	var received atomic.Bool
	var sender sync.WaitGroup
	defer sender.Wait()
	defer received.Store(true)
	sender.Go(func() { // the device drops frames while it is stalled
		for g.e.Send(frameOf('h', 61)) == nil && !received.Load() {
			time.Sleep(time.Millisecond)
		}
	})
	for got := g.receive(); !bytes.Equal(got, frameOf('h', 61)); got = g.receive() {
		if !bytes.Equal(got, frameOf('f', 1513)) {
			g.e.Fatalf("the guest has received %d bytes, %.8q…", len(got), got)
		}
	}
}

func TestStreamLengths(t *testing.T) {
	e := openEnd(t, "vm:"+testenv.SocketPath(t)+"?mtu=65520")
	e.check(e.Send(frameOf('a', 60)))
	e.awaitDrops("tx-link-down", 1)

	g := e.dial()
	for _, size := range []int{0, 13, 14, 65550} {
		g.send(frameOf('a', size))
	}
	e.want(frameOf('a', 14))
	e.want(frameOf('a', 65550)) // libkrun's longest
	e.awaitDrops("rx-runt", 2)
	e.check(e.Send(frameOf('b', 65534)))
	if got := g.receive(); !bytes.Equal(got, frameOf('b', 65534)) {
		t.Errorf("the guest has received %d bytes", len(got))
	}

	g.Write([]byte{0xff, 0xff, 0xff, 0xff})
	if n, err := g.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("after a frame that is too long the guest reads %d bytes, %v", n, err)
	}
	e.awaitDrops("rx-too-long", 1)
	awaitLink(t, e.Device, hal.LinkDown)
	e.dial().isServed()
}

func TestOnlyPartialChecksumsAreTrusted(t *testing.T) {
	e := openEnd(t, "vm:"+testenv.SocketPath(t))
	g := e.dial()
	rx, _, err := e.Queue(0)
	e.check(err)
	const size = 60_000 // of a TCP segment, which libkrun doesn't split
	ip := []byte{0: 0x60, 4: size >> 8, size & 0xff, iphdr.TCP, 64, 0xfd, 23: 1, 0xfd, 39: 2}
	var pseudo offload.Sum
	pseudo.Add(ip[8:])
	pseudo.AddUint16(size)
	pseudo.AddUint16(iphdr.TCP)
	for checksum, want := range map[uint16]offload.Verdict{pseudo.Fold(): offload.Valid, 1: offload.Bad} {
		tcp := frameOf(0x50, size)
		binary.BigEndian.PutUint16(tcp[16:], checksum)
		g.send(slices.Concat([]byte{12: 0x86, 0xdd}, ip, tcp))
		fs := make([]hal.Frame, 1)
		testenv.WaitUntil(t, "a frame", func() bool { n, _ := rx.Rx(fs); return n > 0 })
		if got := offload.Verify(fs); got != want {
			t.Errorf("a segment with the checksum %#x is %v, want %v", checksum, got, want)
		}
		rx.Release(fs)
	}
}

func TestSecondStreamWaits(t *testing.T) {
	e := openEnd(t, "vm:"+testenv.SocketPath(t))
	first, second := e.dial(), e.dial()
	second.send(frameOf('2', 60))
	first.isServed()
	first.Write([]byte{0, 0, 0, 60, 'x'}) // it ends within a frame
	first.Close()
	e.want(frameOf('2', 60))
	second.isServed()
}

func TestStreamGuestStopsReading(t *testing.T) {
	e := openEnd(t, "vm:"+testenv.SocketPath(t))
	g := e.dial()
	g.isServed()
	e.flood()
	g.isServed() // it was only paused, and gets whole frames
	e.flood()
	g.Close()
	e.dial().isServed()
	e.flood() // Close ends a write that waits, as goleak checks
}

// A listener that closes each connection at once does not make the device spin.
func TestRedialPauses(t *testing.T) {
	path := testenv.SocketPath(t)
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	begin := time.Now()
	openDevice(t, "vm:"+path+"?connect")
	for range 3 {
		c, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		c.Close()
	}
	if took := time.Since(begin); took < retryTime { // a slow machine cannot fail this
		t.Errorf("three connections in %v", took)
	}
}

// FuzzDecoder compares the decoder with a plain parser, whatever the lengths of the reads are. encode must give the
// stream back.
func FuzzDecoder(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x02ab\x00\x00\x00\x00\x00\x00\x00\x03a"), uint16(0), uint16(0), uint8(1))
	f.Add([]byte("\x00\x00\x00\x01a\x00\x01\x00\x12"), uint16(0), uint16(100), uint8(1))
	f.Add([]byte("\x00\x01\x00\x11eighteen bytes ..."), uint16(65535), uint16(50000), uint8(3))
	f.Fuzz(func(t *testing.T, data []byte, padding, step uint16, times uint8) {
		data = bytes.Repeat(slices.Concat(data, bytes.Repeat([]byte{1}, int(padding))), int(times%4)) // so that it may be longer than the buffer
		var want, got [][]byte
		wantErr, rest := io.EOF, data
		for len(rest) >= 4 {
			size := int64(binary.BigEndian.Uint32(rest))
			if size > 65553 {
				wantErr = errTooLong
			}
			if size > 65553 || 4+size > int64(len(rest)) {
				break
			}
			want, rest = append(want, rest[4:4+size]), rest[4+size:]
		}
		var reads []io.Reader
		for b := range slices.Chunk(data, int(step)+1+len(data)/100) {
			reads = append(reads, bytes.NewReader(b))
		}
		var d decoder
		d.reset(iotest.DataErrReader(io.MultiReader(reads...)))
		frames, err := d.next()
		for ; err == nil; frames, err = d.next() {
			for _, frame := range frames {
				got = append(got, bytes.Clone(frame))
			}
		}
		if err != wantErr || !slices.EqualFunc(got, want, bytes.Equal) {
			t.Fatalf("%d frames and %v, want %d and %v", len(got), err, len(want), wantErr)
		}
		var stream, b []byte
		for len(got) > 0 {
			b, got = encode(nil, got)
			stream = append(stream, b...)
		}
		if !bytes.Equal(stream, data[:len(data)-len(rest)]) {
			t.Fatal("encode returns another stream")
		}
	})
}
