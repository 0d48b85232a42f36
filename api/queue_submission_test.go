package api_test

import (
	"errors"
	"net/netip"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestSubmit checks that calls that are submitted together have completions of their own, for
// sockets and memory queues, in the order of the array.
func TestSubmit(t *testing.T) {
	eachKind(t, func(t *testing.T, r rig) {
		sqd, cqd := r.pair()
		mem := must1(r.client.MemoryQueue(api.MemoryLimit{}))
		push := func(qd api.QD, s string) api.Submission {
			return api.Submission{Op: api.OpPush, QD: qd, SGA: api.SGAOf([]byte(s))}
		}
		subs := []api.Submission{push(cqd, "one"), push(cqd, "two"), push(mem, "note"), push(cqd, "three"), {Op: api.OpPop, QD: mem, N: 2}}
		if n, err := r.client.Submit(subs); n != len(subs) || err != nil {
			t.Fatal(n, err)
		}
		for i := range subs[:4] {
			if c := wait(t, r.client, subs[i].Token); c.Op != api.OpPush || c.N != subs[i].SGA.Len() {
				t.Errorf("%d: %+v", i, c)
			}
		}
		if c := wait(t, r.client, subs[4].Token); string(c.SGA.Append(nil)) != "no" || !c.Truncated {
			t.Errorf("the pop: %+v", c)
		} else {
			c.SGA.Free()
		}
		var got []byte
		for len(got) < len("onetwothree") {
			c := wait(t, r.server, must1(r.server.Pop(sqd)))
			got = c.SGA.Append(got)
			c.SGA.Free()
		}
		if string(got) != "onetwothree" {
			t.Errorf("the server got %q", got)
		}
	})
}

// TestSubmitStopsAtTheFirst checks that Submit stops at the first call that cannot be started.
func TestSubmitStopsAtTheFirst(t *testing.T) {
	l := api.New(&stub{}, api.Config{Strict: true})
	defer l.Exit()
	qd := must1(l.Socket(api.TCP))
	good := api.Submission{Op: api.OpPop, QD: qd}
	for name, test := range map[string]struct {
		bad  api.Submission
		want syscall.Errno
	}{
		"no op":      {api.Submission{QD: qd}, syscall.EINVAL},
		"another op": {api.Submission{Op: api.Opcode(api.KindBind), QD: qd}, syscall.EINVAL},
		"a length":   {api.Submission{Op: api.OpPop, QD: qd, N: -1}, syscall.EINVAL},
		"no address": {api.Submission{Op: api.OpConnect, QD: qd}, syscall.EINVAL},
		"no queue":   {api.Submission{Op: api.OpPush, QD: qd + 1000, SGA: api.SGAOf([]byte("x"))}, syscall.EBADF},
	} {
		subs := []api.Submission{good, good, test.bad, good}
		n, err := l.Submit(subs)
		if n != 2 || !errors.Is(err, test.want) {
			t.Errorf("%s: %d, %v", name, n, err)
		}
		if subs[2].Token != 0 || subs[3].Token != 0 {
			t.Errorf("%s: what was not started has a token", name)
		}
		for i := range subs[:2] {
			c := must1(l.Wait(ctx, subs[i].Token))
			c.SGA.Free()
		}
	}
	if s := l.Stats(); s.Pending != 0 || s.Unclaimed != 0 || s.SGAs != 0 {
		t.Errorf("left over: %+v", s)
	}
	if n, err := l.Submit(nil); n != 0 || err != nil {
		t.Errorf("nothing: %d, %v", n, err)
	}
}

func TestSubmitAllocatesNothing(t *testing.T) {
	if testenv.Race {
		t.Skip("pools are not deterministic under the race detector")
	}
	l := api.New(&stub{}, api.Config{})
	defer l.Exit()
	qd := must1(l.Socket(api.UDP))
	sga := api.SGAOf([]byte("x"))
	subs := make([]api.Submission, 16)
	for i := range subs {
		subs[i] = api.Submission{Op: api.OpPush, QD: qd, SGA: sga, Addr: netip.MustParseAddrPort("10.0.0.1:1")}
	}
	out := make([]api.Completion, len(subs))
	if n := testing.AllocsPerRun(1000, func() {
		must1(l.Submit(subs))
		must1(l.WaitNext(ctx, out))
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
