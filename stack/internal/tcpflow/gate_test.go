package tcpflow

import (
	"testing"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// A gate has one verdict for all SYNs.
type gate struct {
	verdict sharedaddr.Verdict
	retries []func()
	strays  int
}

func (g *gate) Admit(sharedaddr.Conn, uint32) sharedaddr.Verdict { return g.verdict }
func (g *gate) Hold(_ sharedaddr.Conn, _ uint32, retry func())   { g.retries = append(g.retries, retry) }
func (g *gate) Stray(sharedaddr.Conn, uint32, uint32)            { g.strays++ }

// decide sets the verdict, also for the SYNs that the gate holds.
func (g *gate) decide(v sharedaddr.Verdict) {
	g.verdict = v
	for _, retry := range g.retries {
		retry()
	}
	g.retries = nil
}

// newGatedRig returns a rig with one connection, whose server has a gate that admits all SYNs.
func newGatedRig(t *testing.T) (*rig, *gate) {
	r, g := newRig(t, plenty), &gate{verdict: sharedaddr.Admitted}
	r.server.set.SetGate(g)
	r.connect()
	return r, g
}

func TestSYNWaitsForTheGate(t *testing.T) {
	for _, tc := range []struct {
		name       string
		isRepeated bool // the server has answered the first SYN
		verdict    sharedaddr.Verdict
		want       int // SYN-ACKs, and handshakes
	}{
		{"admitted", false, sharedaddr.Admitted, 1},
		{"declined", false, sharedaddr.Declined, 0},
		{"repeated and admitted", true, sharedaddr.Admitted, 1},
		{"repeated and declined", true, sharedaddr.Declined, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r, g := newGatedRig(t)
			_, syn := r.loseSYN()
			if tc.isRepeated {
				r.replay(syn)
			}
			g.verdict = sharedaddr.Undecided
			if r.replay(syn) != 0 {
				t.Error("the server has responded before the verdict")
			}
			g.decide(tc.verdict)
			sent := int(r.responses())
			if handshakes := r.server.set.Stats().Opens.HalfOpen; sent != tc.want || handshakes != tc.want {
				t.Errorf("the server has sent %d segments and has %d handshakes, want %d", sent, handshakes, tc.want)
			}
		})
	}
}
