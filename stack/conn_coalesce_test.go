package stack

import (
	"bytes"
	"math/rand/v2"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
)

// submitAll submits ops together. It returns them, and the order in which they complete.
func submitAll(h *Host, rs []api.Request) (fs []flight, order *[]int) {
	ops := make([]*api.Op, len(rs))
	fs, order = make([]flight, len(rs)), new([]int)
	for i, r := range rs {
		op := api.NewOp()
		op.Request = r
		fs[i] = flight{op.Ticket(), make(chan api.Result, 1)}
		op.Done = func(op *api.Op) {
			*order = append(*order, i) // within turns only
			fs[i].done <- op.Result
		}
		ops[i] = op
	}
	h.SubmitAll(ops)
	return fs, order
}

func writes(s api.Socket, n, size int) (rs []api.Request) {
	for i := range n {
		rs = append(rs, api.Request{Kind: api.KindWrite, Sock: s, Bufs: [][]byte{bytes.Repeat([]byte{byte(i)}, size)}})
	}
	return rs
}

// TestWritesOfATurnLeaveTogether counts frames. 16 writes of 1 KiB that are submitted
// together take as few segments as hold their bytes. One after the other they take a
// segment each.
func TestWritesOfATurnLeaveTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t, Config{}, loopback.Config{NoGSO: true})
		ready(t, a, b)
		near, far := join(t, a, b, api.TCP4, "10.0.0.2:7")
		ok(t, a, writes(near, 1, 256<<10)[0]) // opens the congestion window
		readBytes(t, b, far, 256<<10)
		for _, test := range []struct {
			name   string
			submit func([]api.Request) []flight
			want   uint64 // frames
		}{
			{"together", func(rs []api.Request) []flight { fs, _ := submitAll(a, rs); return fs }, 12}, // of up to 1448 bytes
			{"one by one", func(rs []api.Request) (fs []flight) {
				for _, r := range rs {
					f := submit(a, r)
					f.done <- await(t, a, f) // otherwise a turn of another goroutine could coalesce some
					fs = append(fs, f)
				}
				return fs
			}, 16},
		} {
			synctest.Wait()
			frames := a.Stats().Interfaces[0].TxPackets
			for _, f := range test.submit(writes(near, 16, 1<<10)) {
				if r := await(t, a, f); r.Err != nil || r.N != 1<<10 {
					t.Fatalf("%s: %+v", test.name, r)
				}
			}
			got := readBytes(t, b, far, 16<<10)
			if sent := a.Stats().Interfaces[0].TxPackets - frames; sent != test.want {
				t.Errorf("%s: %d frames, want %d", test.name, sent, test.want)
			}
			for i := range 16 {
				if !bytes.Equal(got[i<<10:][:1<<10], bytes.Repeat([]byte{byte(i)}, 1<<10)) {
					t.Errorf("%s: the bytes of write %d are others", test.name, i)
				}
			}
		}
	})
}

// TestCoalescedWritesKeepTheStream: for all sizes, numbers of buffers and sizes of the send
// buffer, the stream is the same as that of single writes. Each write returns its own
// number of bytes, and they complete in order.
func TestCoalescedWritesKeepTheStream(t *testing.T) {
	forEachProcessor(t, func(t *testing.T, cfg Config) {
		dice := rand.New(rand.NewPCG(1, 2))
		for _, acked := range []bool{false, true} {
			cfg.ReadBuffer, cfg.WriteBuffer, cfg.Acked = 16<<10, 16<<10, true
			a, b := pair(t, cfg, loopback.Config{NoGSO: dice.IntN(2) > 0})
			near, far := joinWithMode(t, a, b, acked)
			for range testenv.Size(1, testenv.FullSize(2, 6), 6) {
				writeRandomly(t, a, b, near, far, dice)
			}
		}
	})
}

func joinWithMode(t *testing.T, a, b *Host, acked bool) (near, far api.Socket) {
	t.Helper()
	l := listen(t, b, api.TCP4, "10.0.0.2:7")
	accept := submit(b, api.Request{Kind: api.KindAccept, Sock: l})
	near = socketOf(t, a, api.TCP4)
	if acked {
		ok(t, a, api.Request{Kind: api.KindOption, Sock: near, Opt: api.Acked})
	}
	ok(t, a, api.Request{Kind: api.KindConnect, Sock: near, Addr: netip.MustParseAddrPort("10.0.0.2:7")})
	return near, await(t, b, accept).NewSock
}

// writeRandomly submits writes of random sizes together, and checks the stream and their results.
func writeRandomly(t *testing.T, a, b *Host, near, far api.Socket, dice *rand.Rand) {
	t.Helper()
	var rs []api.Request
	var want []byte
	for i := range 1 + dice.IntN(testenv.Size(50, 150, 150)) {
		var bufs [][]byte
		for range dice.IntN(5) * dice.IntN(30) {
			p := make([]byte, dice.IntN(2)*dice.IntN(900))
			for j := range p {
				p[j] = byte(dice.Uint32())
			}
			bufs, want = append(bufs, p), append(want, p...)
		}
		rs = append(rs, api.Request{Kind: api.KindWrite, Sock: near, Bufs: bufs, Seq: uint64(i)})
	}
	fs, order := submitAll(a, rs)
	var got []byte
	for len(got) < len(want) {
		p := make([]byte, 1+dice.IntN(40_000))
		r := ok(t, b, api.Request{Kind: api.KindRead, Sock: far, Bufs: [][]byte{p}})
		if r.N == 0 {
			t.Fatalf("the stream ends after %d bytes of %d", len(got), len(want))
		}
		got = append(got, p[:r.N]...)
	}
	for i, f := range fs {
		if r := await(t, a, f); r.Err != nil || r.N != opbuf.Len(rs[i].Bufs) {
			t.Fatalf("write %d: %+v", i, r)
		}
	}
	if !bytes.Equal(got, want) {
		t.Fatal("the stream is not that of the writes")
	}
	if !slices.IsSorted(*order) {
		t.Fatalf("the writes were done in another order: %v", *order)
	}
}

// TestOpsAfterCoalescedWrites: a shutdown, a close or a cancel in the same turn takes effect
// after the coalesced writes.
func TestOpsAfterCoalescedWrites(t *testing.T) {
	for name, last := range map[string]api.Request{
		"shutdown": {Kind: api.KindShutdown, How: api.ShutWrite},
		"close":    {Kind: api.KindClose},
	} {
		a, b := pair(t, Config{}, loopback.Config{})
		near, far := join(t, a, b, api.TCP4, "10.0.0.2:7")
		last.Sock = near
		fs, order := submitAll(a, append(writes(near, 5, 100), last))
		for _, f := range fs {
			if r := await(t, a, f); r.Err != nil {
				t.Errorf("%s: %+v", name, r)
			}
		}
		if !slices.IsSorted(*order) {
			t.Errorf("%s: done in the order %v", name, *order)
		}
		n := 0
		for {
			r := ok(t, b, api.Request{Kind: api.KindRead, Sock: far, Bufs: [][]byte{make([]byte, 1000)}})
			if n += r.N; r.EOF {
				break
			}
		}
		if n != 500 {
			t.Errorf("%s: %d bytes came, then the end", name, n)
		}
	}
	a, b := pair(t, Config{}, loopback.Config{})
	near, _ := join(t, a, b, api.TCP4, "10.0.0.2:7")
	a.own.loop.Lock() // so that one turn executes all of them
	fs, _ := submitAll(a, writes(near, 3, 100))
	a.Cancel(fs[1].ticket, syscall.ECANCELED)
	a.own.loop.Unlock()
	a.Turn()
	for i, f := range fs {
		if r := await(t, a, f); r.Err != nil || r.N != 100 {
			t.Errorf("write %d, canceled too late: %+v", i, r)
		}
	}
}

// TestCoalescedWritesReturnErrors: each of them returns the error.
func TestCoalescedWritesReturnErrors(t *testing.T) {
	a, b := pair(t, Config{}, loopback.Config{})
	near, _ := join(t, a, b, api.TCP4, "10.0.0.2:7")
	ok(t, a, api.Request{Kind: api.KindShutdown, Sock: near, How: api.ShutWrite})
	fs, _ := submitAll(a, writes(near, 3, 100))
	for i, f := range fs {
		if r := await(t, a, f); r.Err != syscall.EPIPE || r.N != 0 {
			t.Errorf("write %d after the end: %+v", i, r)
		}
	}
}
