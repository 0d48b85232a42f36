package tcpflow

import (
	"strings"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

func TestFlowReplacesTheEndpointBeforeTheAccept(t *testing.T) {
	r := newRig(t, plenty)
	must(t, gv.SetOption(r.listener, api.TTL(7)))
	ep := r.client.endpoint()
	client := r.dial(ep)
	if client.Flow == nil || client.ConnectError() != nil || tcp.EndpointState(ep.State()) == tcp.StateEstablished {
		t.Fatalf("the owner has the flow %p, and the endpoint is in state %v", client.Flow, tcp.EndpointState(ep.State()))
	}
	client.write([]byte("early"))
	if r.run(); r.server.set.Unaccepted().Len() != 1 {
		t.Errorf("%d flows wait for an accept, want 1", r.server.set.Unaccepted().Len())
	}
	server := r.claim()
	if got, _ := server.read(); string(got) != "early" || r.server.set.Unaccepted().Len() != 0 {
		t.Errorf("the server has read %q, and %d flows still wait", got, r.server.set.Unaccepted().Len())
	}
	if ttl, _ := server.Option(api.TTL(0)); ttl != api.TTL(7) {
		t.Errorf("the flow has the TTL %v, want the listener's", ttl)
	}
}

func TestStopLeavesNewConnectionsToGVisor(t *testing.T) {
	r := newRig(t, plenty)
	oldClient, oldServer := r.connect()
	r.client.set.Stop()
	ep := r.client.endpoint()
	if s := r.dial(ep); s.Flow != nil || r.client.set.Len() != 1 {
		t.Fatal("a connection was taken over after Stop")
	}
	server := r.claim()
	_, err := ep.Write(strings.NewReader("new"), tcpip.WriteOptions{})
	must(t, gv.Errno(err))
	oldServer.write([]byte("old"))
	r.run()
	a, _ := oldClient.read()
	if b, _ := server.read(); string(a) != "old" || string(b) != "new" {
		t.Errorf("the connections have carried %q and %q", a, b)
	}
}

func TestRejectResetsAnUnacceptedFlow(t *testing.T) {
	r := newRig(t, plenty)
	client := r.dial(r.client.endpoint())
	r.server.set.Reject(r.accept())
	r.run()
	if err := client.ConnectError(); err != syscall.ECONNRESET || r.client.set.Len()+r.server.set.Len() != 0 {
		t.Errorf("the client has %v, and %d and %d flows are left", err, r.client.set.Len(), r.server.set.Len())
	}
}
