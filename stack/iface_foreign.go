package stack

import (
	"net"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/hostaccess"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

func init() {
	hostaccess.Do = func(host any, f func(*stack.Stack)) error { return host.(*Host).withStack(f) }
}

// withStack calls f within a turn. f may add packet filters, or remove an address, and then
// send. So the fast paths are closed before the call, and all packets go through the IP layer.
func (h *Host) withStack(f func(*stack.Stack)) (err error) {
	h.do(func() {
		if h.closed {
			err = net.ErrClosed
			return
		}
		h.inspected = true
		h.flows.close()
		h.routeCache.Clear()
		for _, i := range h.interfaces {
			i.link.StopEarlyDemux()
		}
		f(h.st)
		h.updateForwarding(true)
	})
	return err
}

// foreignLink is the link of a host with Config.Foreign. gVisor's own goroutines write
// packets, too, and no turn flushes the link after them. So each write flushes. If the
// device does not take everything, a turn sends the rest.
type foreignLink struct {
	*bridge.Link
	h *Host
}

// WritePackets implements stack.LinkWriter.
func (l foreignLink) WritePackets(pkts stack.PacketBufferList) (int, tcpip.Error) {
	n, err := l.Link.WritePackets(pkts)
	waiting, failed := l.Flush()
	if _, delayed := l.Pending(); waiting || delayed || failed != nil {
		l.h.receiveDue.Store(true)
		l.h.requestTurn()
	}
	return n, err
}
