// Package gate lets the kernel decide which TCP connections a host on the kernel's addresses takes. It is
// for package split. The rule is that the host takes a connection only if the kernel would have accepted
// it, and that the kernel serves the clients that the host cannot carry.
//
//	g := gate.Open(gate.Config{Device: dev, Host: host, Log: log})
//	defer g.Close()
//	g.SetAddrs(addrs)
//	p, err := g.Add(listener) // the kernel serves the port
//	…                         // make the device receive for the port
//	g.Carry(p)                // the host serves it
//	g.StopListening(p)
//	g.Linger(p)               // the host still has connections
//	g.Remove(p)
//
// Each port has two listeners in the kernel: the program's socket, and a sink that drops every segment.
// A BPF program sends the host's segments to the sink, so that the kernel stays silent (sink_linux.go).
//
// A raw IP socket receives a packet only after routing, rp_filter, the firewall and the IPsec policy have
// let it in. The gate compares these copies with the copies from a packet socket (witness_linux.go), and
// asks the kernel for the route back:
//
//	the SYN has arrived  it has passed  the route back   who answers
//	yes                  yes            by the device    the host
//	yes                  yes            elsewhere        the kernel
//	no, as after NAT     yes                             the kernel
//	yes                  no                              neither, or a proxy
//
// To hand a client over, the gate changes the BPF program, and the kernel accepts the client's next SYN
// (handover_linux.go). A segment that the host does not know gets a reset only if the kernel would have sent
// one (stray_linux.go).
//
// Several processes can hold a port: listeners with SO_REUSEPORT, and those that finish their connections
// (listen_linux.go). They share the kernel's sockets and some memory (board_linux.go). Each of them receives
// all packets, and has a gate of its own.
//
// The kernel sees no packet that a [sharedaddr.Bypass] receives. On such a device only the route decides.
// XDP takes a SYN before the kernel sees it, so checking one would need a map of flows.
//
// The package works only on Linux.
//
// # Design choices
//
//   - The raw socket's copy alone is not enough, because the host would answer a translated SYN from
//     the wrong port.
//   - The host's SYN-ACK does not pass the kernel. Connection tracking would still call the later
//     packets invalid, and would keep closed connections for 300 s.
//   - In doubt the host stays silent. A SYN that neither side answers costs a retransmission, but two
//     answers break the connection. So the gate declines a SYN that has arrived during a handover, and
//     looks for a socket of the kernel before it admits a new client.
//   - A socket that is only bound would not prevent the kernel's resets, so the sink listens. It stays
//     until the port's last connection has ended. TIME-WAIT does not count, so that the next process
//     can start at once.
//   - A closed port keeps other programs out. A listener beside the sink would lose clients, or would
//     reset the old connections.
//   - The processes of a port share one listener of the kernel, because the BPF program selects a
//     socket by its position, and positions shift at a close. They share no raw socket and no TCP
//     state.
//   - No process leads. Each one writes what it wants into the shared memory, and all compute the same
//     program from that. A file lock shows who is alive, so a death needs no election.
//   - A reset needs every living process to have disowned the segment. That also covers handshakes, SYN
//     cookies and TIME-WAIT, which a list of connections would miss.
package gate

import (
	"log/slog"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// Config holds the arguments of Open. All fields are required.
type Config struct {
	Device sharedaddr.Device
	Host   sharedaddr.Host
	Log    *slog.Logger
}
