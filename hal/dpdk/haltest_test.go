//go:build dpdk && cgo && linux

package dpdk

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/haltest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func needDPDK(t testing.TB) {
	t.Helper()
	testenv.Need(t, "dpdk", probe())
}

var devices atomic.Int64

// number returns a device number that no other test uses.
func number() int { return int(devices.Add(1)) }

// withMemory adds the key huge to a spec, unless it has one.
func withMemory(spec string) string {
	switch {
	case strings.Contains(spec, "huge="):
		return spec
	case strings.Contains(spec, "?"):
		return spec + "&" + memoryKey()
	}
	return spec + "?" + memoryKey()
}

// openSpec opens a device, withMemory. It is closed when the test ends.
func openSpec(t testing.TB, format string, args ...any) hal.Device {
	t.Helper()
	d, err := hal.Open(withMemory(fmt.Sprintf(format, args...)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	return d
}

// Two ports of net_ring are joined.
func TestRingPair(t *testing.T) {
	needDPDK(t)
	for _, keys := range []string{"", "&room=200&mtu=1500", "&mtu=9000"} {
		t.Run("pair"+keys, func(t *testing.T) {
			haltest.Run(t, func(t *testing.T) haltest.Link {
				pair := number()
				far := openSpec(t, "dpdk:net_ring%d?pair=p%d%s", number(), pair, keys)
				return haltest.Link{
					Dev: openSpec(t, "dpdk:net_ring%d?pair=p%d%s", number(), pair, keys),
					Far: haltest.FarDevice(t, far),
				}
			})
		})
	}
}

// Ports without a peer.
func TestAlone(t *testing.T) {
	needDPDK(t)
	for name, keys := range map[string]string{"net_null": "&args=no-rx=1", "net_ring": ""} {
		t.Run(name, func(t *testing.T) {
			haltest.Run(t, func(t *testing.T) haltest.Link {
				return haltest.Link{Dev: openSpec(t, "dpdk:%s%d?queues=2%s", name, number(), keys)}
			})
		})
	}
}

// A packet sent by a queue of the ring comes back by the same queue, and by no other.
func TestQueues(t *testing.T) {
	needDPDK(t)
	d := openSpec(t, "dpdk:net_ring%d?queues=4", number())
	for i := range 4 {
		_, tx, err := d.Queue(i)
		if err != nil {
			t.Fatal(err)
		}
		p, _ := segment([]byte{byte(i)}, 0)
		sendNow(t, tx, p)
	}
	fs := make([]hal.Frame, 64)
	for i := range 4 {
		rx, _, err := d.Queue(i)
		if err != nil {
			t.Fatal(err)
		}
		n, err := rx.Rx(fs)
		if err != nil || n != 1 || fs[0].Data[len(fs[0].Data)-1] != byte(i) {
			t.Errorf("queue %d: %d packets, %v, want its own one", i, n, err)
		}
		rx.Release(fs[:n])
	}
}
