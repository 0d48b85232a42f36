package build

import (
	"fmt"
	"math/rand/v2"

	"github.com/ringtail-net/ringtail/interop/internal/actor"
)

// A step is a call of one actor.
type step struct {
	role role
	actor.Call
}

func (s step) String() string { return fmt.Sprintf("%-7s %v", s.role, s.Call) }

// These are the addresses of a machine; see newMachine.
const (
	subject4, subject6     = "10.77.0.2", "[fd77::2]"
	remote4, remote6       = "10.77.0.1", "[fd77::1]"
	loopback4, loopback6   = "127.0.0.1", "[::1]"
	noRoute4, noRoute6     = "10.78.0.1", "[fd78::1]"
	broadcast4, allNodes6  = "10.77.0.255", "[ff02::1%peer0]" // the zone is that of the remote peer
	anyAddress4, noAddress = "0.0.0.0", ""
)

// later4 is the subject's address on the interface of addLaterInterface.
const later4 = "10.79.0.2"

// Each run of a sequence has a block of ports to itself. Addresses end with their names.
const portA, portB, portC = ":A", ":B", ":C"

var portNames = []string{portA, portB, portC}

// A generator builds the sequence of one seed. It does not know what the calls return, so a step may use a
// socket that is closed, or that was never opened.
type generator struct {
	*rand.Rand
	mode  mode
	steps []step
	theme theme
}

// A theme selects the calls on a connection. It keeps apart the calls whose combined results depend on the
// exact sizes of buffers, on window updates, or on the speed of a transfer.
type theme int

const (
	plain    theme = iota // with CloseRead, and peers that forget the connection
	bulk                  // with large writes, and peers that forget the connection
	resizing              // with CloseRead, and other sizes of buffers
)

func generate(seed int, m mode) []step {
	g := &generator{Rand: rand.New(rand.NewPCG(uint64(seed), 1)), mode: m}
	scenarios := []func(){g.stream, g.listeners, g.datagrams, g.stream, g.proxy}
	scenarios[seed%len(scenarios)]()
	return g.steps
}

// pick returns one of the values. Repeating a value makes it more likely.
func pick[T any](g *generator, values ...T) T { return values[g.IntN(len(values))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g *generator) add(r role, c actor.Call) { g.steps = append(g.steps, step{r, c}) }

// call adds a call that has at most a number as its argument.
func (g *generator) call(r role, socket, method string, n int) {
	g.add(r, actor.Call{Socket: socket, Method: method, N: n})
}

// client returns a peer, and an IP address at which that peer reaches the subject.
func (g *generator) client() (role, string) {
	switch {
	case g.mode == kernelAddrs && g.oneIn(10):
		return remote, later4
	case !g.oneIn(3):
		return remote, pick(g, subject4, subject4, subject6)
	case g.mode == ownAddrs: // the machine itself cannot reach the host's address
		return local, pick(g, loopback4, loopback6)
	}
	return local, pick(g, loopback4, loopback6, subject4, subject6)
}

// connect opens a connection between the subject and a peer, and returns that peer. Both ends have the
// given name.
func (g *generator) connect(name, port string) role {
	listener := "l" + name
	listen := actor.Call{Socket: listener, Method: "Listen", Network: "tcp", Address: port}
	dial := actor.Call{Socket: name, Method: "Dial", Network: "tcp"}
	accept := actor.Call{Socket: listener, Method: "Accept", Other: name}
	if g.mode == ownAddrs && g.oneIn(3) || g.oneIn(8) { // in the other mode, dials stay on the kernel
		dial.Address = pick(g, remote4, remote6) + port
		g.add(remote, listen)
		g.add(subject, dial)
		g.add(remote, accept)
		return remote
	}
	peer, ip := g.client()
	listen.Address = pick(g, noAddress, noAddress, ip) + port
	dial.Address = ip + port
	g.add(subject, listen)
	g.add(peer, dial)
	if g.oneIn(6) {
		g.peerCall(peer, name)
	}
	g.add(subject, accept)
	return peer
}

func (g *generator) streamSize() int { return pick(g, 0, 1, 100, 3000, 9000) }

// deadline returns a deadline in the past, none, or one that never passes.
func (g *generator) deadline() int { return pick(g, -1, -1, 0, 1) }

func (g *generator) bufferSize() int { return pick(g, 1<<20, 1<<30) }

// peerCall adds a peer's call on a connection.
func (g *generator) peerCall(peer role, conn string) {
	switch choice := g.IntN(14); {
	case choice < 2 && g.theme == bulk:
		g.call(peer, conn, "Write", actor.FillSize)
	case choice < 8:
		g.call(peer, conn, pick(g, "Write", "Write", "Read"), max(1, g.streamSize()))
	case choice < 9 && g.theme != resizing:
		g.call(peer, conn, "Forget", 0)
	default:
		g.call(peer, conn, pick(g, "ReadAll", "Close", "CloseWrite", "Reset", "Deafen"), 0)
	}
}

// subjectCall adds the subject's call on a connection.
func (g *generator) subjectCall(conn string) {
	call := func(method string, n int) { g.call(subject, conn, method, n) }
	switch choice := g.IntN(25); {
	case choice < 4:
		call("Read", g.streamSize())
	case choice < 7:
		call(pick(g, "ReadAll", "Peek", "Peek"), 0)
	case choice < 13:
		call(pick(g, "Write", "Write", "Write", "WriteBuffers", "ReadFromBytes", "SendFile"), g.streamSize())
	case choice < 16 && g.theme == bulk:
		call("Write", actor.FillSize)
	case choice < 15 && g.theme == resizing:
		call(pick(g, "SetReadBuffer", "SetWriteBuffer"), g.bufferSize())
	case choice < 16:
		call("CloseRead", 0)
	case choice < 19:
		call(pick(g, "Close", "CloseWrite", "CloseWrite"), 0)
	case choice < 22:
		call(pick(g, "SetDeadline", "SetReadDeadline", "SetWriteDeadline"), g.deadline())
	case choice < 23:
		call("SetLinger", pick(g, 0, 0, -1))
	case choice < 24:
		call("SetKeepAliveConfig", pick(g, 600, 600, 600, 40000))
	default:
		call("SetNoDelay", 0)
	}
}

// stream uses one connection in all ways. At the end, one side or both read all that was sent to them.
func (g *generator) stream() {
	g.theme = pick(g, plain, plain, bulk, resizing)
	peer := g.connect("c", portA)
	for range 4 + g.IntN(8) {
		if g.IntN(5) < 3 {
			g.subjectCall("c")
		} else {
			g.peerCall(peer, "c")
		}
	}
	if g.oneIn(3) {
		g.call(peer, "c", "CloseWrite", 0)
		g.call(subject, "c", "ReadAll", 0)
	}
	g.call(subject, "c", "Close", 0)
	g.call(peer, "c", "ReadAll", 0)
}

// proxy makes the subject copy from connection a to connection b.
func (g *generator) proxy() {
	sender := g.connect("a", portA)
	receiver := g.connect("b", portB)
	method := pick(g, "Copy", "Copy", "Copy", "CopyN", "CopyN", "CopyByReadFrom", "CopyToBuffered", "CopyFromBuffered")
	g.add(subject, actor.Call{Socket: "a", Method: method, Other: "b"})
	// A copy that fails has consumed any part of several segments, so only CopyN receives writes that large.
	largest := 1000
	if method == "CopyN" {
		largest = 3000
	}
	for range 3 + g.IntN(5) {
		switch g.IntN(9) {
		case 0, 1, 2:
			g.call(sender, "a", "Write", pick(g, 1, 100, largest, largest))
		case 3, 4:
			g.call(receiver, "b", "Read", 60000)
		case 5:
			g.call(sender, "a", pick(g, "Close", "CloseWrite", "Reset"), 0)
		case 6:
			g.call(receiver, "b", pick(g, "CloseWrite", "Reset"), 0)
		case 7:
			g.call(subject, pick(g, "a", "b"), pick(g, "Close", "CloseRead", "CloseWrite"), 0)
		case 8:
			g.call(subject, pick(g, "a", "b"), "SetDeadline", -1)
		}
	}
	if g.oneIn(2) {
		g.call(subject, "a", "Read", 60000)
	}
	g.call(subject, "a", "Close", 0)
	g.call(sender, "a", "ReadAll", 0)
	g.call(receiver, "b", "Read", 60000)
}

// listen adds the subject's call that opens a listener or a UDP socket on portA.
func (g *generator) listen(name, method, protocol string, reusePort bool) {
	c := actor.Call{Socket: name, Method: method, Network: protocol, Address: portA, ReusePort: reusePort}
	switch choice := g.IntN(9); {
	case choice < 2:
		c.Network += pick(g, "4", "6")
	case choice < 6:
		c.Address = pick(g, anyAddress4, subject4, subject6, loopback4) + portA
	}
	g.add(subject, c)
}

// recent returns one of the names, and prefers the last.
func (g *generator) recent(names []string) string {
	return pick(g, names[len(names)-1], pick(g, names...))
}

// listeners opens and closes listeners on one port, while clients come and go.
func (g *generator) listeners() {
	var listeners, conns []string
	clients := map[string]role{}
	reusePort := g.oneIn(4)
	listen := func() {
		if reusePort && len(listeners) > 0 { // Linux would spread the connections by a secret hash
			g.call(subject, listeners[len(listeners)-1], "Close", 0)
		}
		listeners = append(listeners, fmt.Sprint("l", len(listeners)))
		g.listen(listeners[len(listeners)-1], "Listen", "tcp", reusePort)
	}
	listen()
	for range 5 + g.IntN(8) {
		switch choice := g.IntN(12); {
		case choice < 2:
			listen()
		case choice < 6:
			conn := fmt.Sprint("c", len(conns))
			peer, ip := g.client()
			conns = append(conns, conn)
			clients[conn] = peer
			g.add(peer, actor.Call{Socket: conn, Method: "Dial", Network: "tcp", Address: ip + portA})
			g.add(subject, actor.Call{Socket: g.recent(listeners), Method: "Accept", Other: conn})
		case choice < 8:
			g.call(subject, g.recent(listeners), "Close", 0)
		case choice < 9:
			g.call(subject, g.recent(listeners), "SetDeadline", g.deadline())
		case choice < 10 && reusePort:
			g.dialFromListener()
		case len(conns) > 0:
			conn := pick(g, conns...)
			g.call(pick(g, subject, clients[conn]), conn, pick(g, "Close", "Read", "Write"), 1)
		}
	}
}

// fromListener names the connection of dialFromListener.
const fromListener = "d"

// dialFromListener dials from the port of the subject's listeners, as peer-to-peer programs do.
func (g *generator) dialFromListener() {
	g.add(remote, actor.Call{Socket: "l", Method: "Listen", Network: "tcp", Address: portB})
	g.add(subject, actor.Call{Socket: fromListener, Method: "Dial", Network: "tcp", Address: remote4 + portB, Local: portA, ReusePort: true})
	g.call(subject, fromListener, "Write", 1)
	g.call(subject, fromListener, "Read", 1)
}

// maxDatagram is the size of the largest UDP datagram over IPv4.
const maxDatagram = 65507

func (g *generator) datagramSize() int {
	return pick(g, 0, 1, 100, 100, 1400, 1473, 5000, maxDatagram, maxDatagram+1)
}

// datagrams opens UDP sockets on one port, which exchange datagrams with both peers. At the end, the subject
// reads what is left.
func (g *generator) datagrams() {
	g.add(remote, actor.Call{Socket: "u", Method: "ListenPacket", Network: "udp", Address: portB})
	g.add(local, actor.Call{Socket: "u", Method: "ListenPacket", Network: "udp", Address: portC})
	reusePort := g.oneIn(4)
	sockets := []string{"u0"}
	g.openDatagramSocket("u0", reusePort)
	for range 5 + g.IntN(9) {
		socket := g.recent(sockets)
		switch choice := g.IntN(20); {
		case choice < 5:
			g.sendToSubject()
		case choice < 9:
			g.call(subject, socket, pick(g, "ReadDatagram", "ReadFrom", "ReadMsg"), pick(g, 0, 50, 70000, 70000))
		case choice < 13:
			g.sendToPeer(socket)
		case choice < 15:
			g.call(subject, socket, "WriteDatagram", g.datagramSize())
		case choice < 16:
			g.call(subject, socket, pick(g, "SetDeadline", "SetReadDeadline", "SetWriteDeadline"), g.deadline())
		case choice < 17:
			g.call(subject, socket, pick(g, "SetReadBuffer", "SetWriteBuffer"), g.bufferSize())
		case choice < 18 && g.oneIn(3):
			g.call(remote, "u", "Close", 0)
		case choice < 18:
			g.call(subject, socket, "Close", 0)
		default:
			// With SO_REUSEPORT, Linux would spread the datagrams by a secret hash.
			sockets = append(sockets, fmt.Sprint("u", len(sockets)))
			g.openDatagramSocket(sockets[len(sockets)-1], false)
		}
	}
	for _, socket := range sockets {
		g.call(subject, socket, "ReadMsg", 70000)
		g.call(subject, socket, "ReadFrom", 70000)
	}
}

func (g *generator) openDatagramSocket(name string, reusePort bool) {
	if g.oneIn(5) {
		g.add(subject, actor.Call{Socket: name, Method: "Dial", Network: "udp", Address: pick(g, remote4, remote6) + portB, Local: portA})
	} else {
		g.listen(name, "ListenPacket", "udp", reusePort)
	}
	if g.oneIn(3) {
		g.call(subject, name, "RequestPacketInfo", 0)
	}
}

func (g *generator) sendToSubject() {
	peer, ip := g.client()
	if peer == remote && g.oneIn(8) {
		ip = pick(g, broadcast4, allNodes6)
	}
	const limit = 9000 // so that all datagrams of a sequence fit into any receive buffer
	g.add(peer, actor.Call{Socket: "u", Method: "WriteTo", Address: ip + portA, N: min(g.datagramSize(), limit)})
}

func (g *generator) sendToPeer(socket string) {
	peer := remote
	to := pick(g, remote4, remote4, remote4, remote6, remote6, broadcast4, noRoute4, noRoute6) + pick(g, portB, portB, portB, portB, ":9", ":0")
	if g.oneIn(4) {
		peer = local
		to = pick(g, loopback4, loopback6, anyAddress4) + portC
	}
	g.add(subject, actor.Call{Socket: socket, Method: pick(g, "WriteTo", "WriteTo", "WriteMsg"), Address: to, N: g.datagramSize()})
	g.call(peer, "u", "ReadFrom", 70000)
}
