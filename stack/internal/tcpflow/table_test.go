package tcpflow

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"gvisor.dev/gvisor/pkg/tcpip"
	gvisor "gvisor.dev/gvisor/pkg/tcpip/stack"
)

// The keys are all zero except for one bit or none, so some of them differ in each part of a key alone.
func TestFlowTableIsAMap(t *testing.T) {
	var table table
	var oldestFirst []*Flow
	model, dice := map[gvisor.TransportEndpointID]*Flow{}, rand.New(rand.NewPCG(1, 2))
	for step := range 5000 {
		size := []int{4, 16}[dice.IntN(2)]
		b := make([]byte, 4+2*size)
		b[dice.IntN(len(b))] = []byte{0, 1, 0x80}[dice.IntN(3)]
		id := gvisor.TransportEndpointID{
			LocalPort: uint16(b[0])<<8 | uint16(b[1]), LocalAddress: tcpip.AddrFromSlice(b[4:][:size]),
			RemotePort: uint16(b[2])<<8 | uint16(b[3]), RemoteAddress: tcpip.AddrFromSlice(b[4+size:]),
		}
		key, f := bridge.KeyOf(id), model[id]
		if got := table.find(&key); got != f || key.ID() != id {
			t.Fatalf("step %d: the key of %v has the addresses %v and finds %p, want %p", step, id, key.ID(), got, f)
		}
		if f == nil {
			f = &Flow{key: key, number: uint64(step)}
			table.add(f)
			model[id], oldestFirst = f, append(oldestFirst, f)
		} else {
			table.remove(f)
			delete(model, id)
			oldestFirst = slices.DeleteFunc(oldestFirst, func(o *Flow) bool { return o == f })
		}
		if n := len(table.buckets); table.n != len(model) || n < 2*table.n || n&(n-1) != 0 || !slices.Equal(table.inOrder(), oldestFirst) {
			t.Fatalf("step %d: %d buckets have %d flows, counted as %d; want %d, oldest first", step, n, len(table.inOrder()), table.n, len(model))
		}
	}
}
