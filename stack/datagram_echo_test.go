package stack

import (
	"errors"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// Each request to an absent neighbor is an error of a read, but only for a socket that has asked for that.
func TestEchoErrors(t *testing.T) {
	for _, test := range []struct {
		network api.Network
		to      string
		request byte
	}{{api.ICMP4, "10.0.0.9:0", 8}, {api.ICMP6, "[fd00::9]:0", 128}} {
		w := newWorld(t, 1)
		h := w.open(Config{NoAddressCheck: true}, Interface{Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24"), netip.MustParsePrefix("fd00::1/64")}})
		start := func(r api.Request) *api.Op {
			op := &api.Op{Request: r, Done: func(op *api.Op) { op.Kind = 0 }}
			h.Submit(op)
			w.settle()
			return op
		}
		read := func(s api.Socket) *api.Op {
			return start(api.Request{Kind: api.KindRead, Sock: s, Bufs: [][]byte{make([]byte, 8)}})
		}
		ping := func(options ...api.EchoErrors) (api.Socket, *api.Op) {
			s := start(api.Request{Kind: api.KindSocket, Network: test.network}).NewSock
			for _, o := range options {
				start(api.Request{Kind: api.KindOption, Sock: s, Opt: o})
			}
			for seq, size := range []int{8, 3000} { // the second one is fragmented
				m := make([]byte, size)
				m[0], m[7] = test.request, byte(seq)
				if err := start(api.Request{Kind: api.KindWrite, Sock: s, Addr: netip.MustParseAddrPort(test.to), Bufs: [][]byte{m}}).Err; err != nil {
					t.Fatal(err)
				}
			}
			return s, read(s)
		}
		_, plain := ping()
		_, off := ping(true, false)
		s, first := ping(true)
		w.pass(time.Minute)
		for seq, op := range []*api.Op{first, read(s)} {
			if op.Err != (api.EchoError{Seq: uint16(seq), Err: syscall.EHOSTUNREACH}) || !errors.Is(op.Err, syscall.EHOSTUNREACH) {
				t.Errorf("%v: read %d: %v", test.network, seq, op.Err)
			}
		}
		for i, op := range []*api.Op{plain, off, read(s)} {
			if op.Kind != api.KindRead {
				t.Errorf("%v: read %d does not wait: %v", test.network, i, op.Err)
			}
		}
	}
}
