package api_test

import (
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
)

// Package stack tests reuse on hosts. These tests close a queue at moments that a host cannot pin.

func (r *directStub) CloseHeld(direct.When) bool { return r.record("reuse") }

func TestSocketInUseIsNotReused(t *testing.T) {
	for name, use := range map[string]func(*api.LibOS, api.QD){
		"direct push": func(l *api.LibOS, qd api.QD) { l.Push(qd, api.SGAOf([]byte("a"))) },
		"op":          func(l *api.LibOS, qd api.QD) { l.Push(qd, api.SGAOf([]byte("a"), []byte("b"))) },
		"SetOption":   func(l *api.LibOS, qd api.QD) { l.SetOption(qd, api.NoDelay(true)) },
		"PeerAddr":    func(l *api.LibOS, qd api.QD) { l.PeerAddr(qd) },
	} {
		r, l, qd := newDirectStub(t, true)
		r.during = func() { must(l.Close(qd)) }
		use(l, qd)
		if slices.Contains(r.calls, "reuse") {
			t.Errorf("%s: a close during the call has given up the socket", name)
		}
		qd = must1(l.Socket(api.TCP))
		use(l, qd)
		must(l.Close(qd))
		if !slices.Contains(r.calls, "reuse") {
			t.Errorf("%s: a close after the call has not given up the socket", name)
		}
	}
}

func TestSocketWithAWaitingPopIsNotReused(t *testing.T) {
	r, l, qd := newDirectStub(t, true)
	must(l.SubmitAll([]api.Submission{{Op: api.OpPop, QD: qd}, {Op: api.OpClose, QD: qd}}))
	r.mustHaveSeen(t, "send")
}

// A program can guess a descriptor before it has read the completion that returns it.
func TestSocketOfAnUnreadAcceptIsNotReused(t *testing.T) {
	r, l, ln := newDirectStub(t, true)
	accept := must1(l.Accept(ln))
	must(l.Close(ln + 1))
	r.mustHaveSeen(t, "")
	if c := must1(l.Wait(t.Context(), accept)); c.New != ln+1 {
		t.Errorf("accepted %d, want %d", c.New, ln+1)
	}
}

func TestDeviceInMemoryReusesNoSocket(t *testing.T) {
	r, l, qd := newDirectStub(t, false)
	must(l.Close(qd))
	must(l.SubmitAll([]api.Submission{{Op: api.OpClose, QD: must1(l.Socket(api.TCP))}}))
	r.mustHaveSeen(t, "send")
}

func TestAcceptAndCloseAllocateNothing(t *testing.T) {
	r, l, ln := newDirectStub(t, true)
	allocs := testing.AllocsPerRun(100, func() {
		r.calls = r.calls[:0]
		qd := must1(l.Wait(t.Context(), must1(l.Accept(ln)))).New
		must1(l.Wait(t.Context(), must1(l.AsyncClose(qd))))
	})
	if allocs > 0 {
		t.Errorf("a connection allocates %v times", allocs)
	}
}

func TestWaitSendsTheFINOfAReusedSocket(t *testing.T) {
	r, l, qd := newDirectStub(t, true)
	must1(l.Timer(0, 0)) // an unread completion defers the FIN
	must1(l.Wait(t.Context(), must1(l.AsyncClose(qd))))
	r.mustHaveSeen(t, "reuse send")
}
