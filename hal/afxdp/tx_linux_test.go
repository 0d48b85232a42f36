package afxdp

import (
	"bytes"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

// transmitted takes the packets out of the transmit ring, and returns their chunks.
func (k *fakeKernel) transmitted(t *testing.T) (packets [][]byte) {
	t.Helper()
	k.tx.ring.publish()
	var packet []byte
	for ; k.out.ready(1) > 0; k.out.skip(1) {
		d := k.out.peek(0)
		if d.size == 0 {
			t.Error("the ring has an empty descriptor, which the kernel rejects")
		}
		packet = append(packet, k.tx.pool.mem[d.addr:][:d.size]...)
		if d.options&optContinued == 0 {
			packets = append(packets, packet)
			packet = nil
		}
		k.completions.put(d.addr)
	}
	k.out.publish()
	k.completions.publish()
	return packets
}

// The kernel receives the bytes that the frames have at the time of Tx, and no chunk is lost.
func TestTxSendsResizedFrames(t *testing.T) {
	for name, resize := range map[string]func(fs []hal.Frame){
		"all headroom used":  func(fs []hal.Frame) { fs[0].Prepend(fs[0].Headroom()) },
		"empty last frame":   func(fs []hal.Frame) { fs[2].Data = nil },
		"empty middle frame": func(fs []hal.Frame) { fs[1].Data = nil },
	} {
		t.Run(name, func(t *testing.T) {
			k := newFakeKernel(t, minFrames, 9000)
			fs := alloc(t, &k.tx, 8500)
			resize(fs)
			var want []byte
			for i := range fs {
				copy(fs[i].Data, broadcast(len(fs[i].Data)))
				want = append(want, fs[i].Data...)
			}
			if n, err := k.tx.Tx(fs); n != len(fs) || err != nil {
				t.Fatalf("Tx = %d, %v", n, err)
			}
			if got := k.transmitted(t); len(got) != 1 || !bytes.Equal(got[0], want) {
				t.Errorf("the kernel receives %d packets, want one with the bytes of the frames", len(got))
			}
			if free := len(allocAll(t, &k.tx)); free != k.tx.layout.tx {
				t.Errorf("%d of %d chunks are free", free, k.tx.layout.tx)
			}
		})
	}
}

// Tx drops and counts a packet that the kernel would reject or send wrongly, and takes its chunks back.
func TestTxDropsBadPackets(t *testing.T) {
	meta := func(m hal.Meta) func(*fakeKernel, []hal.Frame) {
		return func(_ *fakeKernel, fs []hal.Frame) { fs[0].Meta = m }
	}
	checksumAt := func(start uint16) hal.Meta { return hal.Meta{NeedsCsum: true, CsumStart: start} }
	const sent = reasons
	for name, c := range map[string]struct {
		frames int // of 60 bytes each
		change func(*fakeKernel, []hal.Frame)
		want   reason
	}{
		"checksum at the start":  {1, meta(checksumAt(14)), sent},
		"checksum in the header": {1, meta(checksumAt(13)), txOffload},
		"checksum at the end":    {1, meta(checksumAt(58)), sent},
		"checksum past the end":  {1, meta(checksumAt(59)), txOffload},
		"GSO":                    {1, meta(hal.Meta{GSO: hal.GSOTCP4}), txOffload},
		"checksum without offload": {1, func(k *fakeKernel, fs []hal.Frame) {
			k.tx.offload = 0
			fs[0].Meta = checksumAt(34)
		}, txOffload},
		"only a header":    {1, func(_ *fakeKernel, fs []hal.Frame) { fs[0].Data = fs[0].Data[:14] }, sent},
		"MTU lowered":      {1, func(k *fakeKernel, _ []hal.Frame) { k.tx.link.mtu.Store(45) }, txTooLong},
		"chain has no end": {1, func(_ *fakeKernel, fs []hal.Frame) { fs[0].More = true }, txTooLong},
		"too many frames":  {2, func(_ *fakeKernel, fs []hal.Frame) { fs[0].More = true }, txTooLong},
	} {
		t.Run(name, func(t *testing.T) {
			k := newFakeKernel(t, minFrames, 1500)
			var fs []hal.Frame
			for range c.frames {
				fs = append(fs, alloc(t, &k.tx, 60)...)
			}
			c.change(k, fs)
			if n, err := k.tx.Tx(fs); n != len(fs) || err != nil {
				t.Fatalf("Tx = %d, %v", n, err)
			}
			if isSent := len(k.transmitted(t)) > 0; isSent != (c.want == sent) {
				t.Errorf("the packet is sent: %t", isSent)
			}
			if c.want != sent && k.tx.drops[c.want].Load() != 1 {
				t.Errorf("no %s is counted", reasonNames[c.want])
			}
			if k.tx.pool.onLoan > 0 {
				t.Error("a frame is still on loan")
			}
		})
	}
}

// The kernel returns the chunks of dropped packets before it frees their slots. Tx does not overwrite those slots.
func TestTxWaitsForSlot(t *testing.T) {
	k := newFakeKernel(t, minFrames, 1500)
	if n, err := k.tx.Tx(allocAll(t, &k.tx)); n != k.tx.txRing || err != nil {
		t.Fatalf("Tx = %d, %v, want a full ring", n, err)
	}
	k.completions.put(k.out.peek(0).addr)
	k.completions.publish()
	fs := alloc(t, &k.tx, 60)
	if n, err := k.tx.Tx(fs); n != 0 || err != nil || !isPending(&k.tx) {
		t.Fatalf("without a free slot: Tx = %d, %v, and Pending is %t", n, err, isPending(&k.tx))
	}
	k.out.skip(1)
	k.out.publish()
	if n, err := k.tx.Tx(fs); n != 1 || err != nil {
		t.Errorf("with a free slot: Tx = %d, %v", n, err)
	}
}

// The misuse of a frame panics, before a chunk gets two owners or the kernel sends other bytes than the frame's.
func TestMisusedFramesPanic(t *testing.T) {
	sendAgain := func(k *fakeKernel, fs []hal.Frame) {
		k.tx.Tx(slices.Clone(fs))
		k.tx.Tx(fs)
	}
	withData := func(capacity int) func(*fakeKernel, []hal.Frame) {
		return func(k *fakeKernel, fs []hal.Frame) {
			fs[0].Data = make([]byte, 60, capacity)
			k.tx.Tx(fs)
		}
	}
	for name, misuse := range map[string]func(*fakeKernel, []hal.Frame){
		"sent twice":             sendAgain,
		"foreign memory":         withData(60),
		"a large foreign buffer": withData(1 << 16),
		"released twice": func(k *fakeKernel, fs []hal.Frame) {
			k.tx.Release(fs)
			k.tx.Release(fs)
		},
		"an empty frame after its release": func(k *fakeKernel, fs []hal.Frame) {
			k.tx.Release(fs[1:2])
			fs[1].Data = nil
			k.tx.Tx(fs)
		},
		"a received frame released twice": func(k *fakeKernel, _ []hal.Frame) {
			k.deliver(desc{addr: k.buffer(t), size: 60})
			fs := rxBurst(t, &k.rx)
			k.rx.Release(fs)
			k.rx.Release(fs)
		},
	} {
		t.Run(name, func(t *testing.T) {
			k := newFakeKernel(t, minFrames, 9000)
			defer func() {
				if _, explains := recover().(string); !explains {
					t.Error("there is no panic with an explanation")
				}
			}()
			misuse(k, alloc(t, &k.tx, 8500))
		})
	}
}
