package stack

import (
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/api"
)

func TestBatchPopsBufferedBytesInOrder(t *testing.T) {
	p := newQuietPair(t)
	s := p.reconnect()
	p.send("abcde")
	p.turnUntil(func() bool { return s.UnreadHeld() == 5 })
	subs := []api.Submission{{Op: api.OpPop, QD: p.far, N: 2}, {Op: api.OpAccept, QD: p.ln}, {Op: api.OpPop, QD: p.far}}
	p.must(p.server.SubmitAll(subs))
	p.mustPop(subs[0].Token, "ab")
	p.mustPop(subs[2].Token, "cde")
	p.must(p.server.Cancel(subs[1].Token))
	p.turnUntil(func() bool { return p.server.Stats().Pending == 0 })
}

func TestBatchLeavesBufferedBytesToAnEarlierRead(t *testing.T) {
	p := newQuietPair(t)
	s := p.reconnect()
	p.send("abc")
	p.turnUntil(func() bool { return s.UnreadHeld() == 3 })
	p.loop.Do(func() {
		s.reads.Push(new(api.Op))
		defer s.reads.Pop()
		if n := s.UnreadHeld(); n > 0 {
			t.Errorf("a later pop may take %d bytes", n)
		}
	})
}

// A client with a small window cannot wait until something else runs a turn of the server.
func TestBatchSendsTheWindowUpdateOfABufferedPop(t *testing.T) {
	p := newQuietPair(t)
	p.must(p.server.SetOption(p.ln, api.ReadBuffer(4096)))
	s := p.reconnect()
	request := strings.Repeat("a", 900) // uses up much of the window, but gets no ACK of its own
	p.send(request)
	p.turnUntil(func() bool { return s.UnreadHeld() == len(request) })
	subs := []api.Submission{{Op: api.OpPop, QD: p.far}}
	p.must(p.server.SubmitAll(subs))
	p.loop.Do(func() {
		if s.flow.NeedsWindowUpdate() {
			t.Error("the window update has not been sent")
		}
	})
	p.mustPop(subs[0].Token, request)
}
