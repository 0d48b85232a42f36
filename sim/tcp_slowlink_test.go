package sim

import (
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal/wrap"
)

// connectOver returns both ends of a connection, and the cable of the dialing host, which has the faults.
func connectOver(w *World, f wrap.Faults) (out, in net.Conn, cable *Cable) {
	a, b := w.Host("a"), w.Host("b")
	a.Cable(0).Set(Link{Faults: f})
	ln := must1(b.Net().Listen("tcp", ":80"))
	defer ln.Close()
	out = must1(dial(a, "b:80"))
	return out, must1(ln.Accept()), a.Cable(0)
}

// countFrames counts the frames that pass a cable from now on, by their direction.
func countFrames(c *Cable) map[wrap.Dir]int {
	n := map[wrap.Dir]int{}
	c.Add(func(_ []byte, dir wrap.Dir, _ time.Time, _ *rand.Rand) wrap.Verdict {
		n[dir]++
		return wrap.Pass
	})
	return n
}

// The ACKs of a download fit an uplink with a 40th of its rate (RFC 9293, section 3.8.6.3).
func TestAcksFitAsymmetricLink(t *testing.T) {
	Test(t, func(w *World) {
		const size, dataFrame, ackFrame = 4 << 20, 1514, 66
		out, in, cable := connectOver(w, wrap.Faults{Delay: 20 * time.Millisecond, Rate: 10e6, Queue: 1000})
		frames := countFrames(cable)
		go out.Write(make([]byte, size))
		must1(io.ReadFull(in, make([]byte, size)))
		w.T.Logf("%d ACKs for %d segments", frames[wrap.Rx], frames[wrap.Tx])
		if 40*ackFrame*frames[wrap.Rx] > dataFrame*frames[wrap.Tx] {
			w.T.Error("the ACKs need more than a 40th of the rate")
		}
	})
}
