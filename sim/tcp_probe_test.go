package sim

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// If a peer does not read, the sender probes its window, with and without keep-alives. The peer is
// not counted as a silent sender.
func TestWindowProbesAreNoSilentSender(t *testing.T) {
	testenv.Slow(t, "simulations of hours")
	for _, tcp := range []sender{cubic, gvisor, bbr, gvisorRACK}[:testenv.FullSize(2, 4)] {
		for _, alive := range []bool{false, true} {
			for _, every := range []time.Duration{0, 5 * time.Second, time.Minute} {
				Test(t, func(w *World) { slowReader(w, tcp, alive, every) })
			}
		}
	}
}

// slowReader has a peer that does not read for half an hour, and writes a byte now and then.
func slowReader(w *World, tcp sender, alive bool, every time.Duration) {
	cfg := HostConfig{Stack: tcp.cfg}
	near, far := w.NewHost("near", cfg), w.NewHost("far", cfg)
	ln := must1(far.Net().Listen("tcp", ":7"))
	c := must1(near.Net().Dial("tcp", "far:7")).(*api.Conn)
	must(c.SetKeepAlive(alive))
	peer := must1(ln.Accept())
	go io.Copy(io.Discard, c)
	want := pattern(3 << 20)
	must(c.SetWriteDeadline(time.Now().Add(time.Minute)))
	n, _ := c.Write(want)
	must(c.CloseWrite())
	for end := time.Now().Add(30 * time.Minute); time.Now().Before(end); {
		if every == 0 {
			time.Sleep(30 * time.Minute)
			break
		}
		time.Sleep(every)
		must1(peer.Write([]byte("x")))
	}
	got := must1(io.ReadAll(peer))
	if s := near.Stats().TCP; !bytes.Equal(got, want[:n]) || s.SilentSenders != 0 || s.Timeouts == 0 || s.SegmentsOut > 4000 {
		w.T.Errorf("%s, keep-alive %v, a byte every %v: %d bytes came of %d: %+v", tcp.name, alive, every, len(got), n, s)
	}
	must(peer.Close())
	must(c.Close())
}
