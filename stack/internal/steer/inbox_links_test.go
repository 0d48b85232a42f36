package steer

import (
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
)

// The frames of one batch reach the bridges of their own interfaces, once and in order.
func TestPassedFramesKeepTheirInterface(t *testing.T) {
	n := newNetwork(t, 2, 2)
	from, to := n.cores[0], n.cores[1]
	to.links = append(to.links, link{bridge: n.peer.br})
	var got []int
	for i, l := range to.links {
		l.bridge.SetControl(func(*offload.Headers, []hal.Frame) bool {
			got = append(got, i)
			return true
		})
	}
	frame := make([]byte, hal.EthernetHeaderLen)
	copy(frame, hal.Broadcast[:])
	want := []int{0, 0, 1, 1, 0}
	for _, i := range want {
		from.passFrame(to.index, i, []hal.Frame{{Data: frame}}, false)
	}
	from.Flush()
	to.Drain(len(want))
	if !slices.Equal(got, want) {
		t.Errorf("the frames have arrived on the interfaces %v, want %v", got, want)
	}
}
