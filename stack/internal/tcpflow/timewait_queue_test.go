package tcpflow

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
)

func TestTimeWaitQueue(t *testing.T) {
	const keys = 6
	var q timeWaitQueue
	var want []bridge.FlowKey
	rng := rand.New(rand.NewPCG(1, 1))
	for step := range 2000 {
		key := new(bridge.FlowKey).WithLocalPort(uint16(rng.IntN(keys)))
		i, m := slices.Index(want, key), q.find(&key, 1)
		switch {
		case (m != nil) != (i >= 0) || m != nil && m.key != key:
			t.Fatalf("step %d: found %+v for the key at %d", step, m, i)
		case i < 0:
			q.add(timeWaitState{key: key, hash: 1})
			want = append(want, key)
		case rng.IntN(4) == 0:
			q.renew(m)
			want = append(slices.Delete(want, i, i+1), key)
		default:
			q.remove(m)
			want = slices.Delete(want, i, i+1)
		}
		if q.len() != len(want) || len(want) > 0 && q.oldest().key != want[0] || len(q.nodes) > keys+1 || len(want) == 0 && q.nodes != nil {
			t.Fatalf("step %d: the queue is %+v, want %v", step, q, want)
		}
	}
}
