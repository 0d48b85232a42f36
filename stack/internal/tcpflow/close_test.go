package tcpflow

import (
	"math/rand/v2"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/directory"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// shutDown terminates a connection, and leaves first in TIME-WAIT.
func (r *rig) shutDown(first, second *socket) {
	for _, s := range []*socket{first, second} {
		must(r.t, s.Shutdown(api.ShutWrite))
		r.run()
	}
}

// neighbors counts the next hops that are in use.
type neighbors int

func (n *neighbors) AddNeighbor(netip.Addr)    { *n++ }
func (n *neighbors) RemoveNeighbor(netip.Addr) { *n-- }

func TestNoEndLeavesAnythingBehind(t *testing.T) {
	for name, end := range map[string]func(r *rig){
		"TIME-WAIT": func(r *rig) {
			client, server := r.connect()
			client.Release()
			r.run()
			server.Release()
		},
		"reset of a flow with a cookie and a pending ACK": func(r *rig) {
			r.listener.listener.Backlog = 0
			client, server := r.connect()
			client.write([]byte("request"))
			r.turn(r.client, tcpconn.AckSoon)
			r.turn(r.server, tcpconn.AckSoon)
			server.Reset(nil)
		},
		"listener closes with a connection": func(r *rig) {
			r.dial(r.client.set.NewEndpoint())
			r.listener.Release()
		},
		"listener closes with a handshake": func(r *rig) {
			_, syn := r.loseSYN()
			r.replay(syn)
			r.client.loseFrame()
			r.listener.Release()
		},
		"TIME-WAIT with a lost ACK": func(r *rig) {
			client, server := r.connect()
			client.Release()
			r.run()
			server.Release()
			r.turn(r.server, tcpconn.AckLater)
			r.turn(r.client, tcpconn.AckLater)
			r.server.loseFrame()
		},
		"cookie meets the limit of connections": func(r *rig) {
			r.listener.listener.Backlog = 0
			r.server.isFull = true
			r.dial(r.client.set.NewEndpoint()).Abandon()
		},
		"client vanishes during the handshake": func(r *rig) {
			r.server.isFull = true
			r.dial(r.client.set.NewEndpoint()).Abandon()
			r.client.set.SetGate(new(gate)) // keeps the client from sending a reset
			r.pass(2 * time.Minute)
		},
		"close with unread bytes after a reset": func(r *rig) {
			client, server := r.connect()
			r.send(client, 1)
			client.Reset(nil)
			r.run()
			server.Release()
		},
		"dial finds no port": func(r *rig) {
			client, _ := r.connect()
			if r.client.set.NewEndpoint().Dial(serverAddr, new(socket)) == nil {
				r.t.Error("two connections have the same port")
			}
			client.Reset(nil)
		},
		"reset after a change of the routes": func(r *rig) {
			client, _ := r.connect()
			r.client.set.routes.Invalidate(bridge.Routes)
			client.Reset(nil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, hops := newRig(t, plenty), new(neighbors)
			client, _ := r.connect() // resolves the neighbors, and shows the addresses of the next connection
			port := client.LocalAddress().Port
			keys := map[*core]bridge.FlowKey{r.client: client.key, r.server: serverKey(port)}
			client.Reset(nil)
			r.run()
			r.client.set.handshakes.ports = ephemeralPorts{first: port, last: port}
			for c := range keys {
				c.set.connSet = directory.NewConnSet(16, rand.New(rand.NewPCG(1, 2)).Uint64)
				c.set.routes.Neighbors = hops
			}
			end(r)
			r.run()
			for c, key := range keys {
				if c.set.connSet.MayHave(&key) != c.set.HasKey(&key) {
					t.Errorf("the other cores of %v are wrong about whether it has the connection", key.Local())
				}
			}
			r.pass(timers.TimeWait + time.Second)
			for c, key := range keys {
				c.set.routes.Clear()
				if c.set.HasKey(&key) || c.set.connSet.MayHave(&key) || c.set.Len() != 0 || c.admitted != 0 {
					t.Errorf("%v still has the connection, or counts it", key.Local())
				}
				if c.set.HasDue(tcpconn.AckLater) || c.memory.Total() != 0 {
					t.Errorf("%v still has work, or %d bytes", key.Local(), c.memory.Total())
				}
			}
			if *hops != 0 {
				t.Errorf("%d next hops are still in use", *hops)
			}
		})
	}
}

func TestTerminatedFlowIsNotConnected(t *testing.T) {
	r := newRig(t, plenty)
	client, server := r.connect()
	r.shutDown(client, server)
	if err := client.Shutdown(api.ShutWrite); err != syscall.ENOTCONN {
		t.Errorf("Shutdown in TIME-WAIT returns %v", err)
	}
	if _, connected := server.PeerAddress(); connected {
		t.Error("a closed flow is connected")
	}
}

// A read may have taken the error before the connect asks for it.
func TestConnectReportsAResetAfterARead(t *testing.T) {
	r := newRig(t, plenty)
	client, server := r.connect()
	server.Reset(nil)
	r.run()
	client.read()
	if err := client.ConnectError(); err != syscall.ECONNRESET {
		t.Errorf("the connect returns %v", err)
	}
}

func TestReclaimResetsOnlyAnAbandonedConnection(t *testing.T) {
	r := newRig(t, plenty)
	must(t, r.listener.SetOption(api.ReadBuffer(4096)))
	client, _ := r.connect()
	client.write(make([]byte, 30_000))
	r.pass(abandonedAfter - 1)
	client.Reclaim()
	if client.State() != tcp.StateEstablished {
		t.Fatalf("before its time the flow is in state %v", client.State())
	}
	r.pass(1)
	client.Reclaim()
	if err := client.ConnectError(); err != syscall.ECONNABORTED {
		t.Errorf("the abandoned flow has the error %v", err)
	}
}

// A program may close its socket long after TIME-WAIT has begun, and thus behind younger connections.
func TestLateCloseDoesNotProlongTimeWait(t *testing.T) {
	r := newRig(t, plenty)
	older, server := r.connect()
	r.shutDown(older, server)
	r.pass(timers.TimeWait / 2)
	younger, server := r.connect()
	r.shutDown(younger, server)
	for _, s := range []*socket{younger, older} {
		s.Release()
		r.run()
	}
	for left := 1; left >= 0; left-- {
		r.pass(timers.TimeWait/2 + time.Millisecond)
		counted, _ := r.clock.TimeWaits()
		if n := r.client.set.Len(); n != left || counted != left {
			t.Errorf("%d connections are left and %d count as TIME-WAIT, want %d", n, counted, left)
		}
	}
}

// Servers send an error and then abort the connection, or close it without reading the request.
func TestDeferredBytesPrecedeTheReset(t *testing.T) {
	for name, abort := range map[string]func(r *rig, client, server *socket){
		"Reset": func(_ *rig, _, server *socket) { server.Reset(nil) },
		"data after Release": func(r *rig, client, server *socket) {
			server.Release()
			client.write([]byte("request"))
			r.turn(r.client, tcpconn.AckLater)
		},
	} {
		r := newRig(t, plenty)
		client, server := r.connect()
		server.Append([]byte("error"), server.now())
		server.SendLater()
		abort(r, client, server)
		r.run()
		if got, _ := client.read(); string(got) != "error" || client.State() != tcp.StateError || client.over == 0 {
			t.Errorf("%s: the client has read %q, and is in state %v after %d calls of Over", name, got, client.State(), client.over)
		}
	}
}

// The client believes that it is connected, and would wait forever for a greeting.
func TestEndOfListenerResetsItsHandshakes(t *testing.T) {
	r := newRig(t, plenty)
	r.connect()
	client, syn := r.loseSYN()
	r.replay(syn)
	r.turn(r.client, tcpconn.AckLater)
	r.server.loseFrame()
	r.listener.Release()
	r.run()
	if err := client.ConnectError(); err != syscall.ECONNRESET {
		t.Errorf("the client has the error %v", err)
	}
}

func TestAcceptedFlowKeepsThePortOfAClosedListener(t *testing.T) {
	r := newRig(t, plenty)
	_, server := r.connect()
	r.listener.Release()
	r.port.Close()
	if err := r.server.bind(serverAddr); err != syscall.EADDRINUSE {
		t.Errorf("a bind beside the connection: %v", err)
	}
	server.Reset(nil)
	must(t, r.server.bind(serverAddr))
}

func TestTimeWaitLimitEndsTheOldestConnection(t *testing.T) {
	for name, closesLate := range map[string]bool{"closed before": false, "closed as the limit ends it": true} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, plenty)
			var clients, servers [maxTimeWaits + 1]*socket
			for i := range clients {
				clients[i], servers[i] = r.connect()
			}
			for i := range maxTimeWaits {
				r.shutDown(clients[i], servers[i])
				if !closesLate {
					clients[i].Release()
				}
				r.pass(time.Millisecond)
			}
			oldest, newest := clients[0], clients[maxTimeWaits]
			must(t, newest.Shutdown(api.ShutWrite))
			r.run()
			servers[maxTimeWaits].Release()
			r.turn(r.server, tcpconn.AckLater)
			r.client.br.Receive(64, false) // a turn in which no timer runs
			r.client.set.Send(tcpconn.AckLater)
			oldest.Release()
			r.client.set.Send(tcpconn.AckLater)
			r.run()
			if set := &r.client.set; set.HasKey(oldest.Key()) || !set.HasKey(newest.Key()) {
				t.Errorf("the oldest connection is left: %t, and the newest: %t", set.HasKey(oldest.Key()), set.HasKey(newest.Key()))
			}
			r.pass(timers.TimeWait + time.Second)
			if counted, _ := r.clock.TimeWaits(); counted != 0 {
				t.Errorf("in the end %d connections count as TIME-WAIT", counted)
			}
		})
	}
}

func TestClosedSetHasNoConnections(t *testing.T) {
	r := newRig(t, plenty)
	client, server := r.connect()
	_, syn := r.loseSYN()
	r.shutDown(server, client)
	r.server.set.Close(nil)
	if sent := r.replay(syn); sent != 0 || r.server.set.Len() != 0 {
		t.Errorf("the server has sent %d segments, and has %d connections", sent, r.server.set.Len())
	}
}

// A closed host retransmits nothing, so a peer that missed its last segment would keep waiting.
func TestCloseSendsTheACKThatIsStillDue(t *testing.T) {
	for name, isFull := range map[string]bool{"free device": false, "full device": true} {
		r := newRig(t, plenty)
		client, server := r.connect()
		must(t, client.Shutdown(api.ShutWrite))
		r.run()
		if isFull {
			r.fillDevice()
		}
		must(t, server.Shutdown(api.ShutWrite))
		server.SendNow()
		_, err := r.client.br.Receive(64, false) // The host closes before this turn sends the ACK.
		must(t, err)
		r.client.set.Close(nil)
		r.run()
		if got := server.State(); got != tcp.StateClose {
			t.Errorf("%s: the peer is in state %v", name, got)
		}
	}
}
