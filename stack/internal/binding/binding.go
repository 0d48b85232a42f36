package binding

import (
	"net/netip"
	"slices"
	"syscall"
	"weak"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// A Binding is the claim of a socket to its port, from the bind until the socket is closed. Only the
// socket's core calls its methods.
type Binding struct {
	table  *Table
	socket Socket
	key    portKey
	scope  scope
	ep     tcpip.Endpoint // the bound endpoint; nil once the socket has dialed

	reuses    bool // the socket has SO_REUSEADDR now
	shared    bool // the endpoint's reservation in the PortManager has SO_REUSEADDR
	ephemeral bool // BindEphemeral has created the binding
	listening bool
	dialed    bool
	released  bool

	// peer and conn are set by a dial on gVisor's TCP. gVisor does not report the end of TIME-WAIT,
	// so the binding may outlast the connection, and must not keep the connection's memory.
	peer netip.AddrPort
	conn weak.Pointer[tcp.Endpoint]
}

// asksToReuse reports whether the socket has SO_REUSEADDR during a bind or a listen.
func (b *Binding) asksToReuse() bool { return b.reuses || b.socket.ReuseByDefault }

// conflictsWith reports whether another holder of the port prevents the bind or the listen of b.
func (b *Binding) conflictsWith(holder *Binding) bool {
	if holder.socket.Number == b.socket.Number || !holder.scope.overlaps(b.scope) {
		return false
	}
	bothPerCore := holder.socket.PerCore && b.socket.PerCore
	if bothPerCore && holder.socket.Core != b.socket.Core && !holder.dialed {
		return false
	}
	return holder.listening || !holder.reuses || !b.asksToReuse()
}

// SetReuseAddr records that the program has set api.ReuseAddr after the bind.
func (b *Binding) SetReuseAddr(on bool) {
	b.table.mu.Lock()
	defer b.table.mu.Unlock()
	b.reuses = on
	b.socket.ReuseByDefault = false
}

// Listen makes the bound endpoint listen, or changes its backlog. The errors are those of
// listen(2): two sockets with SO_REUSEADDR may be bound to one address, but only one may listen.
func (b *Binding) Listen(backlog int) error {
	t := b.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if b.dialed {
		return syscall.EINVAL
	}
	if !b.listening && slices.ContainsFunc(t.holders(b.key), b.conflictsWith) {
		return syscall.EADDRINUSE
	}
	if err := b.ep.Listen(backlog); err != nil {
		return gv.Errno(err)
	}
	b.listening = true
	b.reuses = b.asksToReuse()
	return nil
}

// StopListening records that a shutdown has ended the listening. The socket keeps its port.
func (b *Binding) StopListening() {
	b.table.mu.Lock()
	defer b.table.mu.Unlock()
	b.listening = false
}

// Dialed records that the socket has begun a handshake or, for UDP, has connected. A socket that
// was bound to the wildcard holds only its source address from now on.
func (b *Binding) Dialed(source tcpip.Address) {
	b.table.mu.Lock()
	defer b.table.mu.Unlock()
	b.dialed = true
	b.scope = scopeOf(b.socket.Network, source)
	b.ep = nil
}

// Release ends the claim, because the socket is closed. It does nothing if b is nil. A connection
// that outlives the socket keeps the port.
func (b *Binding) Release() {
	if b == nil {
		return
	}
	t := b.table
	t.mu.Lock()
	defer t.mu.Unlock()
	b.released = true
	b.ep = nil
	t.holders(b.key) // removes b if it is over
}

// isOver reports whether the binding can be removed from the table. The reservation in the
// PortManager protects a connection after its socket was closed. But gVisor's TCP keeps the
// reservation of the bind, which may be shared although the socket lacks SO_REUSEADDR. Such a
// binding stays until the connection has ended, and the next use of the port removes it.
func (b *Binding) isOver() bool {
	outlivesSocket := b.shared && !b.asksToReuse() && b.hasConnection()
	return b.released && !outlivesSocket
}

// hasConnection reports whether the socket has dialed on gVisor's TCP, and the connection has not
// ended. TIME-WAIT counts as part of the connection.
func (b *Binding) hasConnection() bool {
	ep := b.conn.Value()
	if ep == nil {
		return false
	}
	state := ep.EndpointState()
	return state != tcp.StateClose && state != tcp.StateError
}
