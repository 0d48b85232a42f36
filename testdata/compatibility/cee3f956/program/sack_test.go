// This test reads TCPInfo.BytesSACKed, as programs did at commit cee3f956. It is never edited.

package main

import (
	"bytes"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/sim"
)

// The network drops every packet with the bytes of the first write, however TCP segments or
// retransmits them. So the server can acknowledge the second write only selectively.
func TestBytesSACKed(t *testing.T) {
	const first, second = "this write is lost", "this write arrives"
	sim.Test(t, func(w *sim.World) {
		server, client := w.Host("server"), w.Host("client")
		var isRepaired atomic.Bool
		client.Cable(0).Add(func(packet []byte, _ wrap.Dir, _ time.Time, _ *rand.Rand) wrap.Verdict {
			if !isRepaired.Load() && bytes.Contains(packet, []byte(first)) {
				return wrap.Drop
			}
			return wrap.Pass
		})
		ln := must(server.Net().Listen("tcp", ":7"))
		defer ln.Close()
		conn := must(client.Net().Dial("tcp", "server:7"))
		defer conn.Close()
		expect := func(unacked, sacked int) {
			info := must(client.Net().TCPInfo(conn))
			if info.BytesUnacked != int64(unacked) || info.BytesSACKed != int64(sacked) {
				w.T.Errorf("%d of %d bytes are SACKed, want %d of %d", info.BytesSACKed, info.BytesUnacked, sacked, unacked)
			}
		}

		must(io.WriteString(conn, first))
		time.Sleep(time.Millisecond)
		expect(len(first), 0)

		must(io.WriteString(conn, second))
		time.Sleep(50 * time.Millisecond)
		expect(len(first+second), len(second))

		isRepaired.Store(true)
		time.Sleep(10 * time.Second)
		expect(0, 0)
	})
}
