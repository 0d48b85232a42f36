//go:build dpdk && cgo && linux

package dpdk

import (
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

// exchangeBursts sends bursts of random sizes over each queue of a memif link in turn, and passes
// the received frames to f. It returns the receiving device.
func exchangeBursts(t *testing.T, keys string, f func(queue int, received []hal.Frame)) *device {
	socket := filepath.Join(t.TempDir(), "s")
	server := openSpec(t, "dpdk:net_memif%d?role=server&queues=2&socket=%s%s", number(), socket, keys)
	client := openSpec(t, "dpdk:net_memif%d?queues=2&socket=%s", number(), socket)
	waitLink(t, server, hal.LinkUp)
	waitLink(t, client, hal.LinkUp)
	random := rand.New(rand.NewPCG(1, 1))
	fs := make([]hal.Frame, 64)
	for round := range 400 {
		queue := round % 2
		rx, _, _ := server.Queue(queue)
		_, tx, _ := client.Queue(queue)
		size := 1 + random.IntN(32)
		for range size {
			sendNow(t, tx, make([]byte, 60))
		}
		if n, err := rx.Rx(fs); n != size || err != nil {
			t.Fatalf("received %d of %d packets: %v", n, size, err)
		}
		f(queue, fs[:size])
		rx.Release(fs[:size])
	}
	return server.(*device)
}

func TestQueuesKeepTheirBuffers(t *testing.T) {
	needDPDK(t)
	owners := map[*byte]int{}
	exchangeBursts(t, "", func(queue int, received []hal.Frame) {
		for _, f := range received {
			if owner, ok := owners[&f.Data[0]]; ok && owner != queue {
				t.Fatalf("queue %d has received into a buffer of queue %d", queue, owner)
			}
			owners[&f.Data[0]] = queue
		}
	})
}

// If the pool is small, an idle queue holds no buffers that another queue might need.
func TestSmallPoolIsNotCached(t *testing.T) {
	needDPDK(t)
	d := exchangeBursts(t, "&mbufs=2048", func(int, []hal.Frame) {})
	for _, q := range d.queues {
		if n, err := q.rx.Rx(make([]hal.Frame, 1)); n != 0 || err != nil { // frees the released buffers
			t.Fatal(n, err)
		}
	}
	if used, stock := d.pool.used(), 2*d.txLoans(); used != stock {
		t.Errorf("%d buffers are in use, want only the %d of the tx queues' stock", used, stock)
	}
}
