package stack

import (
	"net/netip"
	"runtime"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// A program that only writes never waits for packets, but each of its writes brings an ACK.
func TestHostReceivesDuringABroadcast(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // the poller gets no CPU
	const clients = 2000
	h := newScriptedServer(t, 1)
	dev, lib := h.dev, h.lib
	ln, _ := lib.Socket(api.TCP)
	lib.Bind(ln, netip.AddrPortFrom(scriptedHost, 80))
	lib.Listen(ln, clients)
	dev.mu.Lock()
	dev.step = func() {}
	dev.dial(clients, 80)
	dev.mu.Unlock()
	pushes := make([]api.Submission, clients)
	for i := range pushes {
		accept, _ := lib.Accept(ln)
		done, err := lib.Wait(t.Context(), accept)
		if err != nil || done.Err != nil {
			t.Fatal(err, done.Err)
		}
		pushes[i] = api.Submission{Op: api.OpPush, QD: done.New}
	}
	message := []byte("news")
	for name, c := range map[string]struct {
		sga   api.SGA
		batch int
	}{
		"single pushes": {api.SGAOf(message), 1},
		"one batch":     {api.SGAOf(message), clients},
		"ops":           {api.SGAOf(message, message), clients},
	} {
		reached, longest := map[uint16]bool{}, 0
		dev.mu.Lock()
		dev.onSegment = func(s header.TCP) {
			if len(s.Payload()) == 0 {
				return
			}
			reached[s.DestinationPort()] = true
			dev.ring = append(dev.ring, scriptedSegment(header.TCPFields{
				SrcPort: s.DestinationPort(), DstPort: 80, Flags: header.TCPFlagAck,
				SeqNum: s.AckNumber(), AckNum: s.SequenceNumber() + uint32(len(s.Payload())),
			}, 0))
			longest = max(longest, len(dev.ring))
		}
		dev.mu.Unlock()
		for i := range pushes {
			pushes[i].SGA = c.sga
		}
		for at := 0; at < clients; at += c.batch {
			lib.SubmitAll(pushes[at : at+c.batch])
		}
		var waited int
		testenv.WaitUntil(t, "all ACKs are received", func() bool {
			dev.mu.Lock()
			defer dev.mu.Unlock()
			waited = longest
			return len(reached) == clients && len(dev.ring) == 0
		})
		if waited > 512 {
			t.Errorf("%s: %d ACKs have waited in the device", name, waited)
		}
	}
}
