package limit

import (
	"math/rand/v2"
	"testing"
)

func (m *peerMap[V]) len() int {
	var zero V
	n := len(m.overflow)
	for _, r := range m.rows {
		if r.value != zero {
			n++
		}
	}
	return n
}

func TestPeerMapWithCollisions(t *testing.T) {
	var m peerMap[int]
	want := map[peerKey]int{}
	random := rand.New(rand.NewPCG(1, 1))
	for step := range 20_000 {
		key := peerKey(random.IntN(3 * len(m.rows)))
		if got := m.get(key); got != want[key] || m.len() != len(want) {
			t.Fatalf("step %d: the value is %d among %d peers, want %d among %d", step, got, m.len(), want[key], len(want))
		}
		value := random.IntN(3)
		m.set(key, value)
		want[key] = value
		if value == 0 {
			delete(want, key)
		}
	}
}
