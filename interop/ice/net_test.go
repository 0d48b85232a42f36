package ice

import (
	"net"
	"net/netip"

	"github.com/pion/transport/v5"
	"github.com/ringtail-net/ringtail/api"
)

// A hostNet is pion's network on a host. It has the methods that ICE calls for UDP. The others panic,
// so that none can reach the machine's network.
type hostNet struct {
	transport.Net            // nil
	net           *api.Net   // from host.Net()
	addr          netip.Addr // the host's address that ICE offers to the peer
}

func (n hostNet) Interfaces() ([]*transport.Interface, error) {
	eth0 := transport.NewInterface(net.Interface{Index: 1, Name: "eth0", MTU: 1500, Flags: net.FlagUp})
	eth0.AddAddress(&net.IPAddr{IP: n.addr.AsSlice()})
	return []*transport.Interface{eth0}, nil
}

func (n hostNet) ListenUDP(network string, local *net.UDPAddr) (transport.UDPConn, error) {
	c, err := n.net.ListenPacket(network, local.String())
	if err != nil {
		return nil, err
	}
	if c, ok := c.(*net.UDPConn); ok { // the host uses the kernel's sockets
		return c, nil
	}
	return udpConn{c.(*api.PacketConn)}, nil
}

// ResolveUDPAddr resolves a name as the host does. A dial of UDP sends nothing to the address.
func (n hostNet) ResolveUDPAddr(network, address string) (*net.UDPAddr, error) {
	c, err := n.net.Dial(network, address)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.RemoteAddr().(*net.UDPAddr), nil
}

// A udpConn adds the methods for control messages, which a host's socket does not have.
type udpConn struct{ *api.PacketConn }

func (udpConn) ReadMsgUDP(_, _ []byte) (n, oobn, flags int, from *net.UDPAddr, err error) {
	return 0, 0, 0, nil, transport.ErrNotSupported
}

func (udpConn) WriteMsgUDP(_, _ []byte, _ *net.UDPAddr) (n, oobn int, err error) {
	return 0, 0, transport.ErrNotSupported
}
