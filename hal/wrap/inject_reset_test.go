package wrap

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/friend"
)

// resetting returns an Injector on f that resets at a share of the segments, and counts those resets.
func resetting(f *fake, share float64, count *int) *Injector {
	d := Inject(f, InjectOptions{})
	friend.Of(d).Reset(share, func([]byte, time.Time) { *count++ })
	return d
}

func TestResetPrecedesOnlySentData(t *testing.T) {
	for _, ends := range [][2]netip.Addr{{client4, server4}, {client6, server6}} {
		segment := func(flags byte, size int) packet {
			return complete(t, partialTCP(ends[0], ends[1], 7, 1, flags, payload(size)))
		}
		data, corrupt := segment(finPshAck, 1), segment(ack, 10)
		corrupt.data[len(corrupt.data)-1] ^= 1
		others := []packet{corrupt, segment(ack, 0), segment(tcpSYN, 10), segment(tcpRST, 10), number(t, 10), arp()}

		f, resets := newFake(), 0
		rx, tx := queues(t, resetting(f, 1, &resets))
		for _, p := range append(others, data) {
			send(t, tx, p)
		}
		flush(t, tx)
		if want := append(others, segment(tcpRST, 0), data); !slices.EqualFunc(f.out, want, samePacket) {
			t.Errorf("the device gets\n%v\nwant\n%v", f.out, want)
		}
		f.in = []packet{data}
		if got := receive(t, rx); len(got) != 1 || resets != 1 {
			t.Errorf("a received segment arrives in %d frames, after %d resets in all; want one of each", len(got), resets)
		}
	}
}

func TestShareOfResets(t *testing.T) {
	resets := 0
	_, tx := queues(t, resetting(newFake(), 0.1, &resets))
	for range 1000 {
		send(t, tx, complete(t, partialTCP(client4, server4, 7, 1, ack, payload(10))))
		flush(t, tx)
	}
	if resets < 70 || resets > 130 {
		t.Errorf("1,000 segments meet %d resets, want about 100", resets)
	}
}
