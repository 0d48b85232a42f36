package api_test

import (
	"fmt"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestPushSizes(t *testing.T) {
	testenv.FullOnly(t, "transfers of 64 MiB")
	huge := 64 << 20 // a thousand windows
	if testenv.Race && !testenv.Long() {
		huge = 8 << 20
	}
	for _, c := range []struct{ count, size, piece int }{
		{1, huge, 1 << 20},
		{1, 1 << 20, 64 << 10},
		{3, 1 << 20, 1000},
		{1, 64<<10 + 1, 2},
		{2, 20_000, 1},
		{10_000, 1, 64 << 10},
		{10_000, 1, 2},
		{1000, 1449, 1 << 20}, // one byte more than a segment
	} {
		t.Run(fmt.Sprintf("%d of %d by %d", c.count, c.size, c.piece), func(t *testing.T) {
			inBubble(t, func(t *testing.T, r bubbleRig) {
				server, client := r.pair()
				tokens := r.pushAll(r.client, client, c.count, c.size)
				r.popAll(r.server, server, c.count, c.size, c.piece)
				for _, token := range tokens {
					if done := r.soon(r.client, token); done.Err != nil || done.N != c.size {
						t.Fatalf("push: %+v", done)
					}
				}
			})
		})
	}
}

// A datagram that is longer than its pop loses its end, and the next datagram is complete.
func TestLongDatagram(t *testing.T) {
	inBubble(t, func(t *testing.T, r bubbleRig) {
		to := must1(r.server.Socket(api.UDP))
		must(r.server.Bind(to, r.at(0)))
		addr := must1(r.server.LocalAddr(to))
		from := must1(r.client.Socket(api.UDP))
		for _, size := range []int{60_000, 101, 100, 99} {
			p := (&modelPush{size: size}).content()
			if c := r.soon(r.client, must1(r.client.PushTo(from, api.SGAOf(p), addr))); c.Err != nil || c.N != size {
				t.Fatalf("push: %+v", c)
			}
			c := r.soon(r.server, must1(r.server.PopN(to, 100)))
			if n := min(size, 100); c.N != n || c.Truncated != (size > 100) || string(c.SGA.Append(nil)) != string(p[:n]) {
				t.Errorf("a datagram of %d bytes: %+v", size, c)
			}
			c.SGA.Free()
		}
	})
}
