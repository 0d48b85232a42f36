package serve

import (
	"io"
	"net"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/gateway"
)

// transparentProxy relays as examples/tunproxy does, but in this program, where it can have one of
// the [Companions].
func transparentProxy(h *ringtail.Host, in io.Reader, out io.Writer) error {
	for network, relay := range map[string]func(*api.PendingConn){"tcp": relayTCP, "udp": relayUDP} {
		requests, err := h.Net().Intercept(network, api.InterceptConfig{BySource: true})
		if err != nil {
			return err
		}
		go func() {
			for p, err := requests.Next(); err == nil; p, err = requests.Next() {
				go relay(p)
			}
		}()
	}
	return Ready(in, out)
}

func relayTCP(p *api.PendingConn) {
	defer p.Refuse()
	ctx := p.Context()
	target, err := new(net.Dialer).DialContext(ctx, "tcp", p.Destination().String())
	if err != nil {
		return
	}
	defer target.Close()
	if client, err := p.Accept(); err == nil {
		gateway.Join(ctx, client, target, nil)
	}
}

func relayUDP(p *api.PendingConn) {
	defer p.Refuse()
	target, err := net.ListenPacket("udp", "")
	if err != nil {
		return
	}
	defer target.Close()
	if client, err := p.Accept(); err == nil {
		gateway.JoinPackets(p.Context(), client.(net.PacketConn), target, nil)
	}
}
