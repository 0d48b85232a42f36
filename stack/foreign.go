package stack

import (
	"net"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// withStack calls f with the core's gVisor stack, within a turn. It first turns off the paths that
// bypass gVisor's IP layer, because f may add packet filters, or may remove an address and then
// send. See setDatapath.
func (e *engine) withStack(f func(*stack.Stack)) (err error) {
	e.do(func() {
		if e.closed {
			err = net.ErrClosed
			return
		}
		e.flows.Send(tcpconn.AckLater) // delayed ACKs must not pass through the filters that f adds
		e.setDatapath(e.datapath.inline, true)
		e.routeCache.Invalidate(bridge.Routes)
		for _, i := range e.links {
			i.bridge.StopEarlyDemux()
			i.bridge.Share()
		}
		f(e.st)
		e.net.MarkForeign()
	})
	return err
}

// A foreignBridge is the bridge of a host with Config.Foreign. gVisor's own goroutines write
// packets too, and no turn flushes the bridge after them, so each write flushes. If the device does
// not accept all packets, a turn sends the rest.
type foreignBridge struct {
	*bridge.Bridge
	e *engine
}

// WritePackets implements stack.LinkWriter.
func (br foreignBridge) WritePackets(pkts stack.PacketBufferList) (int, tcpip.Error) {
	n, err := br.Bridge.WritePackets(pkts)
	waiting, failed := br.Flush()
	if _, delayed := br.Pending(); waiting || delayed || failed != nil {
		br.e.loop.Request(loop.Receive)
		br.e.loop.RequestTurn()
	}
	return n, err
}
