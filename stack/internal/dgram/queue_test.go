package dgram

import (
	"slices"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
)

func TestEchoRepliesAreBounded(t *testing.T) {
	const buffer, sent = 8 << 10, 100
	r := newRig(t, plenty)
	s := r.open(api.ICMP4, 1)
	must(t, s.SetOption(api.ReadBuffer(buffer)))
	request := []byte{8, 0, 0, 0, 0, 0, 0, 0}
	other := r.open(api.ICMP4, 2)
	other.write(s.at, request) // gVisor also counts the request that an ICMP socket ignores
	perRequest := int(r.set.socketDrops.Value())
	for range sent {
		s.write(other.at, request)
	}
	want := buffer/(overhead+len(request)) + 1
	kept := len(s.readAll())
	dropped := int(r.set.socketDrops.Value()) - (1+sent)*perRequest
	if kept != want || dropped != sent-want {
		t.Errorf("kept %d replies and dropped %d, want %d and %d", kept, dropped, want, sent-want)
	}
}

// When the queues of all sockets together reach their limit, each socket still has a small queue.
// Closing or reading a socket returns its share.
func TestQueuesShareALimit(t *testing.T) {
	const limit, charge, sent = 64 << 10, 1 << 10, 100
	r := newRig(t, limit*memoryShare)
	sender := r.open(api.UDP4, 9)
	flood := func(port uint16, want int) *testSocket {
		t.Helper()
		s := r.open(api.UDP4, port)
		before := r.set.udpStats.ReceiveBufferErrors.Value()
		for range sent {
			sender.write(s.at, make([]byte, charge-overhead))
		}
		kept := sent - int(r.set.udpStats.ReceiveBufferErrors.Value()-before)
		if kept != want {
			t.Errorf("port %d kept %d datagrams, want %d", port, kept, want)
		}
		return s
	}
	first := flood(1, limit/charge)
	second := flood(2, minQueue/charge)
	first.Close()
	third := flood(3, (limit-minQueue)/charge)
	second.readAll()
	third.readAll()
	flood(4, limit/charge)
}

// A datagram of the fast path does not overtake one that gVisor has delivered, although a read waits.
func TestFastPathKeepsTheOrder(t *testing.T) {
	r := newRig(t, plenty)
	s, sender := r.open(api.UDP4, 7), r.open(api.UDP4, 9)
	read := newRead(1)
	s.reads.Push(read)
	sender.write(s.at, []byte("a"))
	s.receiveFast(sender.at, "b")
	s.ServeReads()
	if first, rest := string(read.Bufs[0]), s.readAll(); first != "a" || !slices.Equal(rest, []string{"b"}) {
		t.Errorf("read %q and then %q, want a and then b", first, rest)
	}
}

// Taking a datagram from the endpoint does not lose the endpoint's error, which a read reports first.
func TestErrorComesBeforeDatagrams(t *testing.T) {
	r := newRig(t, plenty)
	s, sender := r.open(api.UDP4, 7), r.open(api.UDP4, 9)
	s.ep.SocketOptions().SetLastError(gv.Error(syscall.ECONNREFUSED))
	sender.write(s.at, []byte("a"))
	read := newRead(1)
	if !s.Read(read) || read.Err != syscall.ECONNREFUSED {
		t.Errorf("the first read has ended with %+v, want ECONNREFUSED", read.Result)
	}
	if got := s.readAll(); !slices.Equal(got, []string{"a"}) {
		t.Errorf("read %q after the error, want a", got)
	}
}

// A read without room takes a queued datagram, and reports its sender.
func TestReadWithoutRoom(t *testing.T) {
	r := newRig(t, plenty)
	s, sender := r.open(api.UDP4, 7), r.open(api.UDP4, 9)
	sender.write(s.at, []byte("abc"))
	s.receiveFast(sender.at, "def")
	for range 2 {
		read := newRead(0)
		if !s.Read(read) || read.N != 0 || !read.Truncated || read.From != sender.at {
			t.Errorf("the read has ended with %+v", read.Result)
		}
	}
}
