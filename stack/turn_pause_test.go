package stack

import (
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
)

// The process was stopped for longer than the user timeout, while the ACK waited in the device behind more datagrams
// than a socket holds. The connection survives, and the program gets as many of the datagrams as it reads.
func TestTimersWaitForTheFramesOfAPause(t *testing.T) {
	const datagrams = 3000
	for name, reads := range map[string]int{"no reader": 0, "a reader that stops": 100, "a reader": datagrams} {
		t.Run(name, func(t *testing.T) {
			c := newWorldOn(t, 1, loopback.Config{NoGSO: true, Frames: 4096}).newPeer(Config{}, "IPv4")
			c.listen()
			c.connect()
			c.option(api.UserTimeout(time.Second))
			c.acks = false
			c.write(100)
			udp := c.bound(0)
			c.do(api.Request{Kind: api.KindOption, Sock: udp, Opt: api.ReadBuffer(64 << 10)})
			core := c.h.own
			*private[bool](&core.loop, "patient") = true // as on a real device
			core.loop.AllowDeferring(true)
			timerRan := false
			core.clock.AfterFunc(time.Second, func() { timerRan = true })

			pause := func() {
				for range datagrams {
					c.send(c.datagramFrame(c.hostAddr.Addr()))
				}
				c.ack = c.first + 100
				c.sendSegment(ack|psh, []byte("alive"))
				c.now = c.now.Add(3 * time.Second)
			}
			if reads == 0 {
				pause()
			}
			for i := range reads {
				read := submit(c.h, api.Request{Kind: api.KindRead, Sock: udp, Bufs: [][]byte{make([]byte, 10)}})
				if i == 0 {
					pause()
				}
				if len(read.done) == 0 {
					c.h.Turn()
				}
				if len(read.done) == 0 {
					t.Fatalf("the program gets only %d datagrams", i)
				}
			}
			if 0 < reads && reads < datagrams {
				c.now = c.now.Add(time.Duration(maxPostponement))
			}
			core.loop.RunPending()
			if !timerRan {
				t.Error("the timers still wait")
			}
			c.mustRead("alive")
		})
	}
}
