package intercept

import (
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// addOtherGuest gives a full backlog the request of a second guest. The victim's eviction is
// posted, and runs in the next turn.
func (r *rig) addOtherGuest(l *Listener) {
	r.t.Helper()
	id := idOf(netip.MustParseAddrPort("10.0.0.3:1"), netip.MustParseAddrPort("192.0.2.1:80"))
	if l.requestFor(id, nic) == nil {
		r.t.Fatal("a guest below its share got no place")
	}
}

func TestUndecidedRequestGivesWayBeforeHandshake(t *testing.T) {
	r := newRig(t, 1, 1)
	l := r.listen(api.TCP4, api.InterceptConfig{Backlog: 2})
	r.dial(api.TCP4)
	older := r.take(l)
	older.Accept() // it keeps its place until Collect
	r.dial(api.TCP4)
	younger := r.take(l)
	r.addOtherGuest(l)
	r.run()
	if l.Collect(); older.ep == nil || younger.err != syscall.ECONNABORTED {
		t.Errorf("the accepted request has %v and the undecided one %v; want a connection and ECONNABORTED", older.err, younger.err)
	}
}

func TestAcceptedVictimIsNotReset(t *testing.T) {
	r := newRig(t, 1, 1)
	l := r.listen(api.TCP4, api.InterceptConfig{Backlog: 2})
	client := r.dial(api.TCP4)
	r.dial(api.TCP4)
	victim, second := r.take(l), r.take(l)
	r.addOtherGuest(l)
	victim.Accept()
	r.run()
	state := tcp.EndpointState(client.State())
	if state != tcp.StateSynSent || victim.err != syscall.ECONNABORTED || r.drops[DropFull] != 1 || r.counted() != 2 {
		t.Fatalf("the peer is in state %v and the owner has %v, with the drops %v and %d counted; want SYN-SENT, ECONNABORTED, 1 and 2", state, victim.err, r.drops, r.counted())
	}

	second.Accept()
	r.take(l).End(nil) // the other guest's
	r.run()
	l.Collect()
	r.pass(2 * time.Second) // the peer repeats its SYN
	again := r.take(l)
	again.Accept()
	r.run()
	if l.Collect(); again.ep == nil {
		t.Errorf("the repeated SYN got no connection: %v", again.err)
	}
}

// A session needs no place in the backlog, and nobody would repeat its datagrams.
func TestAcceptedVictimKeepsItsDatagrams(t *testing.T) {
	r := newRig(t, 9, 9)
	l := r.listen(api.UDP4, api.InterceptConfig{Backlog: 2})
	r.dial(api.UDP4, "a")
	r.dial(api.UDP4, "b")
	victim := r.take(l)
	r.addOtherGuest(l)
	victim.Accept()
	r.run()
	if got := victim.datagrams.String(); got != "a" || victim.err != nil {
		t.Errorf("the owner has received %q, and has error %v", got, victim.err)
	}
}
