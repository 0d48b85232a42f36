package api_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/api"
)

func wantPanic(t *testing.T, want string, f func()) {
	t.Helper()
	defer func() {
		t.Helper()
		if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
			t.Errorf("the panic is %q, want %q", got, want)
		}
	}()
	f()
}

// The transports copy these short pushes at once.
func TestStrictChecksCopiedPushes(t *testing.T) {
	eachKind(t, func(t *testing.T, r rig) {
		l := r.server
		qd, _ := r.pair()
		s := l.Alloc(5)
		push := must1(l.Push(qd, s))
		wantPanic(t, "freed while a push borrows it", s.Free)
		wait(t, l, push).SGA.Free()

		own := []byte("mine")
		push = must1(l.Push(qd, api.SGAOf(own)))
		must1(l.LocalAddr(qd)) // ops are executed in order
		own[0]++
		wantPanic(t, "changed before the completion", func() { wait(t, l, push) })

		udp := must1(l.Socket(api.UDP))
		push = must1(l.PushBatch(udp, []api.Message{{Buffers: [][]byte{own}, Addr: netip.AddrPortFrom(r.addr, 9)}}))
		must1(l.LocalAddr(udp))
		own[0]++
		wantPanic(t, "changed before the completion", func() { wait(t, l, push) })
	})
}
