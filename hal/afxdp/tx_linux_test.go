package afxdp

import (
	"bytes"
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
