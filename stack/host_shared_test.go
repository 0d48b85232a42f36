package stack

import (
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// A core that has closed its connections still receives the segments that other cores have passed to it. On the
// kernel's addresses, these may belong to another process on the port, and must not be reset.
func TestClosingCoreLeavesResetsToTheGate(t *testing.T) {
	for _, family := range []string{"IPv4", "IPv6"} {
		c := newTestPeer(t, Config{}, family)
		core := c.h.own
		core.do(func() {
			core.flows.SetGate(struct{ sharedaddr.Gate }{})
			core.closeSockets()
		})
		c.settle()
		c.nextPort()
		stray := c.frames.packet(c.peerAddr.Addr(), c.hostAddr.Addr(), 6, c.segment(ack, nil), 0, false, 0)
		if answers := c.answers(stray); len(answers) > 0 {
			t.Errorf("%s: the host responds with %x", family, answers)
		}
	}
}

// The connections that the kernel carries for the host's listeners count towards both limits, as do those that it has dialed.
func TestConnsOfTheKernelKeepTheLimits(t *testing.T) {
	c := newWorld(t, 1).newPeer(Config{Limits: Limits{Conns: 4, ConnsPerPeer: 2}}, "IPv4")
	c.answer()
	for i, test := range []struct {
		peer       string
		isAdmitted bool
	}{{"10.0.0.3", true}, {"10.0.0.3", true}, {"10.0.0.3", false}, {"10.0.0.4", true}, {"10.0.0.5", false}} {
		if got := (hostView{c.h}).CountConn(netip.MustParseAddr(test.peer)); got != test.isAdmitted {
			t.Errorf("connection %d, from %s: admitted: %t", i, test.peer, got)
		}
	}
}
