package api_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/transporttest"
)

func TestTransports(t *testing.T) {
	for _, k := range kinds(t) {
		t.Run(k.name, func(t *testing.T) {
			transporttest.Run(t, func(t *testing.T) (_, _ api.Transport, _ netip.Addr) { return k.make(t) })
		})
	}
}

// Ops that wait at the same instant are executed in sorted order, whatever the order of Submit.
func TestStepOrder(t *testing.T) {
	n := newStepNet()
	h, other := n.host("10.0.0.1"), n.host("10.0.0.2")
	submit := func(h *stepHost, r api.Request) *api.Op {
		op := api.NewOp()
		op.Request = r
		op.Done = func(*api.Op) {}
		h.Submit(op)
		return op
	}
	a := submit(h, api.Request{Kind: api.KindSocket, Network: api.UDP})
	b := submit(h, api.Request{Kind: api.KindSocket, Network: api.UDP, Seq: 1})
	c := submit(other, api.Request{Kind: api.KindSocket, Network: api.UDP})
	if a.NewSock != nil {
		t.Fatal("an op ran before the step")
	}
	for n.step() {
	}
	n.record = true
	submit(other, api.Request{Kind: api.KindName, Sock: c.NewSock, Seq: 1})
	submit(h, api.Request{Kind: api.KindName, Sock: b.NewSock, Seq: 1})
	submit(h, api.Request{Kind: api.KindName, Sock: a.NewSock, Seq: 2})
	submit(h, api.Request{Kind: api.KindName, Sock: a.NewSock, Seq: 1})
	submit(h, api.Request{Kind: api.KindShutdown, How: api.ShutRead, Sock: a.NewSock, Seq: 1})
	for n.step() {
	}
	want := []string{"0/1 shutdown 1", "0/1 name 1", "0/1 name 2", "0/2 name 1", "1/1 name 1"}
	if !slices.Equal(n.trace, want) {
		t.Errorf("order:\n got %q\nwant %q", n.trace, want)
	}
}
