package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os/exec"

	"golang.zx2c4.com/wireguard/tun"
	"golang.zx2c4.com/wireguard/tun/netstack"

	"github.com/ringtail-net/ringtail/bench/internal/peer"
	"github.com/ringtail-net/ringtail/bench/internal/serve"
)

func init() {
	roles["wireguard"] = wireguard
	peers = append(peers, peer.Peer{
		Name: "wireguard-netstack", Net: true, Cable: peer.Made, Offloads: true,
		Words: []string{"wireguard", "{if}", "{addr}", "{host}"},
	})
}

const wireguardMTU = 1420

// wireguard serves on wireguard-go's netstack, which it connects to a TUN device without encryption.
func wireguard(words []string, in io.Reader, out io.Writer) error {
	if len(words) != 3 {
		return fmt.Errorf("want an interface and two addresses, not %q", words)
	}
	addr, err := netip.ParsePrefix(words[1])
	if err != nil {
		return err
	}
	device, err := tun.CreateTUN(words[0], wireguardMTU)
	if err != nil {
		return err
	}
	defer device.Close()
	for _, args := range [][]string{{"address", "add", words[2], "dev", words[0]}, {"link", "set", words[0], "up"}} {
		if text, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
			return fmt.Errorf("ip %q: %w: %s", args, err, text)
		}
	}
	inner, stack, err := netstack.CreateNetTUN([]netip.Addr{addr.Addr()}, nil, wireguardMTU)
	if err != nil {
		return err
	}
	go forward(device, inner)
	go forward(inner, device)
	return serve.Net(inside{stack, addr.Addr()}, in, out)
}

// room is the space before a packet, for a header of the device.
const room = 32

// forward copies packets from one device to another, in batches as the first one returns them.
func forward(from, to tun.Device) {
	bufs, sizes := make([][]byte, from.BatchSize()), make([]int, from.BatchSize())
	for i := range bufs {
		bufs[i] = make([]byte, room+65536)
	}
	packets := make([][]byte, 0, len(bufs))
	for {
		n, err := from.Read(bufs, sizes, room)
		if err != nil && n == 0 {
			return
		}
		packets = packets[:0]
		for i := range n {
			packets = append(packets, bufs[i][:room+sizes[i]])
		}
		to.Write(packets, room) // packets that it does not take are lost, as on a network
	}
}

// inside is the NetAPI of wireguard-go's netstack.
type inside struct {
	n    *netstack.Net
	addr netip.Addr
}

func (i inside) Listen(port int) (net.Listener, error) {
	return i.n.ListenTCPAddrPort(netip.AddrPortFrom(i.addr, uint16(port)))
}

func (i inside) ListenPacket(port int) (net.PacketConn, error) {
	return i.n.ListenUDPAddrPort(netip.AddrPortFrom(i.addr, uint16(port)))
}

func (i inside) Dial(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	return i.n.DialContextTCPAddrPort(ctx, to)
}
