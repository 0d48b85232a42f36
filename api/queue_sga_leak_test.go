package api_test

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/api"
)

// Leaks lists the arrays that the program owns, and no others.
func TestLeaks(t *testing.T) {
	var log bytes.Buffer
	l := api.New(&stub{}, api.Config{TrackMemory: true, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	leaks := func(what string, want ...string) {
		t.Helper()
		got := l.Leaks()
		if len(got) != len(want) {
			t.Errorf("%s: %d leaks, want %d", what, len(got), len(want))
			return
		}
		for i, w := range want {
			if first, _, _ := strings.Cut(got[i].Stack, " "); !strings.HasSuffix(first, w) || got[i].Bytes < 1 {
				t.Errorf("%s: %+v, want %s", what, got[i], w)
			}
		}
	}
	qd := must1(l.Socket(api.TCP))
	a := allocates(l)
	leaks("allocated", ".allocates")
	id := must1(l.Push(qd, a))
	leaks("pushed")
	must1(l.Pop(qd))
	leaks("pushed, and a pop that nobody has taken")
	c := claims(l, id)
	leaks("the push is taken", ".claims")
	var out [1]api.Completion
	must1(l.WaitNext(ctx, out[:]))
	leaks("the pop is taken", ".claims", ".TestLeaks")
	c.SGA.Free()
	leaks("the push is freed", ".TestLeaks")
	if _, err := l.Push(qd+1, out[0].SGA); err == nil {
		t.Error("a push on no queue")
	}
	leaks("a push is refused", ".TestLeaks")
	both := l.Alloc(1)
	ids := []api.Token{must1(l.Push(qd, both)), must1(l.Push(qd, both))}
	claims(l, ids[0])
	claims(l, ids[1])
	leaks("two pushes of one array", ".TestLeaks", ".claims")
	other := api.New(&stub{}, api.Config{TrackMemory: true})
	claims(other, must1(other.Push(must1(other.Socket(api.TCP)), both)))
	if n := len(other.Leaks()); n != 0 {
		t.Errorf("the array of one LibOS is %d leaks of another", n)
	}
	leaks("pushed by another LibOS", ".TestLeaks", ".claims")
	both.Free()
	must(other.Exit())
	must(l.Exit())
	must(l.Exit())
	if n := strings.Count(log.String(), "not freed before Exit"); n != 1 || !strings.Contains(log.String(), "leak_test.go") {
		t.Errorf("%d leaks logged: %s", n, log.String())
	}
	out[0].SGA.Free()
	leaks("after Exit")

	l = api.New(&stub{}, api.Config{})
	defer l.Exit()
	defer l.Alloc(1).Free()
	leaks("without tracking")
}

// A test that checks its own LibOS must not see an array that another event loop still uses.
func TestLeaksOmitOtherLibOSes(t *testing.T) {
	first := api.New(&stub{}, api.Config{TrackMemory: true})
	defer first.Exit()
	all := []*api.LibOS{first, first.NewLibOS(), first.NewLibOS()}
	for _, l := range all {
		defer l.Alloc(1).Free()
	}
	for i, l := range all {
		if n := len(l.Leaks()); n != 1 {
			t.Errorf("LibOS %d lists %d arrays, want its own", i, n)
		}
	}
}

//go:noinline
func allocates(l *api.LibOS) api.SGA { return l.Alloc(10) }

//go:noinline
func claims(l *api.LibOS, id api.Token) api.Completion { return must1(l.Wait(ctx, id)) }

func TestPoison(t *testing.T) {
	l := api.New(&stub{}, api.Config{Strict: true})
	defer l.Exit()
	sga := l.Alloc(100_000)
	var kept [][]byte
	for _, seg := range sga.Segs {
		clear(seg)
		kept = append(kept, seg)
	}
	sga.Free()
	for _, seg := range kept {
		if bytes.Count(seg, []byte{0xdb}) != len(seg) {
			t.Errorf("a segment of %d bytes was not poisoned", len(seg))
		}
	}
}
