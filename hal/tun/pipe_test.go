package tun

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/haltest"
)

func openPipe(t testing.TB, mtu int) (hal.Device, *End) {
	dev, end, err := Pipe(mtu)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dev.Close() })
	return dev, end
}

// writeOne and readOne use an offset that is too short for an Ethernet header.
func (e *End) writeOne(p []byte) (int, error) {
	return e.Write([][]byte{append([]byte{1, 2, 3}, p...)}, 3)
}

func (e *End) readOne(p []byte) (int, error) {
	sizes := []int{0}
	_, err := e.Read([][]byte{p}, sizes, 3)
	return copy(p, p[3:3+sizes[0]]), err
}

func TestPipe(t *testing.T) {
	haltest.Run(t, func(t *testing.T) haltest.Link {
		dev, end := openPipe(t, 1420)
		end.device.Peer = farMAC
		return linkOf(t, dev, end.readOne, end.writeOne, end.Close)
	})
}

func FuzzPipe(f *testing.F) {
	dev, end := openPipe(f, testMTU)
	fuzzInputs(f, dev, end.writeOne)
}

func TestPipeRefusesMTU(t *testing.T) {
	for _, mtu := range []int{-1, 0, minMTU - 1, maxMTU + 1} {
		if _, _, err := Pipe(mtu); err == nil {
			t.Errorf("a pipe with an MTU of %d", mtu)
		}
	}
}

// A packet is never truncated, and bad arguments cause no panic.
func TestPipeWithShortBuffers(t *testing.T) {
	dev, end := openPipe(t, testMTU)
	for _, size := range []int{96, 97, 20, 40} {
		send(t, dev, ipPacket(4, size))
	}
	bufs, sizes := [][]byte{make([]byte, 100), make([]byte, 100), make([]byte, 100)}, make([]int, 2)
	if n, err := end.Read(nil, sizes, 4); n != 0 || err != nil {
		t.Errorf("without buffers: %d packets, %v", n, err)
	}
	if n, err := end.Read(bufs, sizes, 4); n != 2 || err != nil || !slices.Equal(sizes, []int{96, 20}) {
		t.Errorf("%d packets of %v bytes, %v", n, sizes, err)
	}
	if n, err := end.Write([][]byte{{1}, nil}, 4); n != 2 || err != nil {
		t.Errorf("wrote %d packets, %v", n, err)
	}
	if s := hal.StatsOf(dev); s.TxPackets != 2 || s.Drops["tx-too-long"] != 1 || s.Drops["rx-runt"] != 2 {
		t.Errorf("%+v", s)
	}
}

// A dropped packet must give its buffer back, or else a flood of them would block Write for ever.
func TestPipeSurvivesFloodOfBadPackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, end := openPipe(t, testMTU)
		must(end.Write(slices.Repeat([][]byte{ipPacket(5, 100)}, 2000), 0))
	})
}

// Write waits for the host instead of dropping, and closing either side ends all calls.
func TestPipeWaitsUntilClose(t *testing.T) {
	for _, closesEnd := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			dev, end := openPipe(t, testMTU)
			errs := make(chan error, 4)
			for range 2 {
				go func() { _, err := end.readOne(make([]byte, 2000)); errs <- err }()
				go func() { _, err := end.Write(slices.Repeat([][]byte{ipPacket(4, 20)}, 2000), 0); errs <- err }()
			}
			if synctest.Wait(); len(errs) > 0 {
				t.Fatalf("a call has returned %v", <-errs)
			}
			if closesEnd {
				end.Close()
			} else {
				dev.Close()
			}
			for range 4 {
				if err := <-errs; !errors.Is(err, os.ErrClosed) {
					t.Error(err)
				}
			}
			if _, err := end.Write(nil, 0); !errors.Is(err, os.ErrClosed) {
				t.Errorf("a later Write: %v", err)
			}
			if _, _, err := dev.Queue(0); !errors.Is(err, hal.ErrClosed) {
				t.Errorf("the device: %v", err)
			}
		})
	}
}

// The buffers of a queue are used in turn, so a large MTU needs fewer of them.
func TestLargeMTUTakesLittleMemory(t *testing.T) {
	dev, end := openPipe(t, maxMTU)
	if bytes := dev.Info().Loans * maxMTU; bytes > 2<<20 {
		t.Errorf("a queue lends %d bytes", bytes)
	}
	packet := ipPacket(4, maxMTU)
	must(end.writeOne(packet))
	if frame := must(nextFrame(t, dev)); !bytes.Equal(frame[hal.EthernetHeaderLen:], packet) {
		t.Errorf("received %d bytes", len(frame))
	}
}
