package proxy

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// packetConn is a packet connection of either network.
type packetConn interface {
	net.PacketConn
	ReadFromUDPAddrPort([]byte) (int, netip.AddrPort, error)
	WriteToUDPAddrPort([]byte, netip.AddrPort) (int, error)
}

// An addressedConn is a packetConn with several addresses. It returns to which of them a
// datagram was sent, and can send from that address. The connections of a host are such.
type addressedConn interface {
	ReadFromTo([]byte) (n int, from netip.AddrPort, to netip.Addr, err error)
	WriteToFrom(p []byte, to netip.AddrPort, from netip.Addr) (int, error)
}

// A conversationKey is a client and the local address that it sends to. The client accepts replies
// from that address only.
type conversationKey struct {
	client netip.AddrPort
	local  netip.Addr // invalid if there is one address only, or it is unknown
}

func (d *datagrams) read(b []byte) (n int, key conversationKey, err error) {
	if pc, ok := d.pc.(addressedConn); ok {
		n, key.client, key.local, err = pc.ReadFromTo(b)
	} else {
		n, key.client, err = d.pc.ReadFromUDPAddrPort(b)
	}
	return n, key, err
}

func (d *datagrams) reply(b []byte, key conversationKey) (int, error) {
	if pc, ok := d.pc.(addressedConn); ok {
		return pc.WriteToFrom(b, key.client, key.local)
	}
	return d.pc.WriteToUDPAddrPort(b, key.client)
}

// largestDatagram is longer than any datagram of UDP.
const largestDatagram = 64 << 10

// conversationQueue is how many datagrams can wait in a conversation, mainly while its target is dialed.
const conversationQueue = 16

// datagrams is a UDP route. Each client has a conversation of its own to the target, and gets the
// replies to that conversation.
type datagrams struct {
	p     *Proxy
	pc    packetConn
	to    Network
	count *counters

	mu            sync.Mutex
	conversations map[conversationKey]*conversation
}

// A conversation is the datagrams between one client and the target.
type conversation struct {
	d     *datagrams
	key   conversationKey
	queue chan []byte

	answered atomic.Bool // the target has replied since the last check
}

// checkInterval is how long the datagrams of a conversation may get no reply before its socket is checked.
const checkInterval = time.Second

func (d *datagrams) run() error {
	d.conversations = map[conversationKey]*conversation{}
	b := make([]byte, largestDatagram)
	for {
		n, key, err := d.read(b)
		switch {
		case isICMPError(err):
		case err != nil:
			return err
		case !d.send(key, b[:n]):
			d.count.dropped.Add(1)
		}
	}
}

// isICMPError reports whether an error of a read or a write is an ICMP error about a
// datagram that was sent before.
func isICMPError(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET)
}

// send hands a datagram of a client to its conversation.
func (d *datagrams) send(key conversationKey, b []byte) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	f := d.conversations[key]
	if f == nil {
		if err := d.p.places.tryTake(d.count.holder()); err != nil {
			d.p.cfg.Logger.Debug("datagram dropped", "kind", d.count.kind, "client", key.client, "err", err)
			return false
		}
		f = &conversation{d: d, key: key, queue: make(chan []byte, conversationQueue)}
		d.conversations[key] = f
		d.count.begin()
		d.p.running.Go(f.run)
	}
	select {
	case f.queue <- append([]byte(nil), b...):
		return true
	default:
		return false
	}
}

// run serves a conversation until it is idle.
func (f *conversation) run() {
	d := f.d
	err := f.relay()
	d.mu.Lock()
	delete(d.conversations, f.key)
	d.count.dropped.Add(uint64(len(f.queue)))
	d.mu.Unlock()
	d.count.end(err)
	d.p.places.give(d.count.holder())
	if err != nil {
		d.p.cfg.Logger.Debug("conversation failed", "kind", d.count.kind, "client", f.key.client, "err", err)
	}
}

// relay passes on datagrams until the conversation is idle, through one socket after the other.
func (f *conversation) relay() error {
	conn, err := f.dial(f.d.count.target)
	for conn != nil {
		conn, err = f.relayBy(conn)
	}
	return err
}

func (f *conversation) dial(address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(f.d.p.dialCtx, f.d.p.cfg.Timeout)
	defer cancel()
	return f.d.to.DialContext(ctx, "udp", address)
}

// relayBy passes on datagrams through conn, and closes it. It returns the socket that replaces conn, or nil if the conversation
// has ended.
func (f *conversation) relayBy(conn net.Conn) (next net.Conn, err error) {
	p := f.d.p
	defer conn.Close()
	if !p.closeAtStop(conn) {
		return nil, nil
	}
	defer p.removeFromStop(conn)
	replies := make(chan error, 1)
	go func() { replies <- f.relayReplies(conn) }()
	for checked := p.cfg.Now(); next == nil; {
		select {
		case b := <-f.queue:
			now := p.cfg.Now()
			conn.SetReadDeadline(now.Add(p.cfg.Idle)) // fails only once conn is closed
			sent := f.write(conn, b)
			// Over IPv6 Linux sends from an address that it has lost, without an error. Only the replies are missing.
			silent := false
			if now.Sub(checked) >= checkInterval {
				checked, silent = now, !f.answered.Swap(false)
			}
			if !sent || silent {
				next = f.replacement(conn)
			}
			if !sent && (next == nil || !f.write(next, b)) {
				f.d.count.dropped.Add(1)
			}
		case err := <-replies:
			return nil, err
		}
	}
	conn.Close()
	<-replies
	return next, nil
}

// write sends a datagram to the target, and reports whether that has succeeded.
func (f *conversation) write(conn net.Conn, b []byte) bool {
	n, err := conn.Write(b)
	if isICMPError(err) {
		n, err = conn.Write(b)
	}
	f.d.count.toTarget.Add(uint64(n))
	return err == nil
}

// replacement returns a new socket if the network no longer sends to the target from the address of conn. A connected
// socket keeps the address with which it began. In all other cases it returns nil, and the conversation keeps its port.
func (f *conversation) replacement(conn net.Conn) net.Conn {
	if probe, err := f.dial(conn.RemoteAddr().String()); err == nil { // sends nothing, and resolves no name
		defer probe.Close()
		if probe.LocalAddr().(*net.UDPAddr).IP.Equal(conn.LocalAddr().(*net.UDPAddr).IP) {
			return nil
		}
	}
	next, _ := f.dial(f.d.count.target) // fails while there is no address; a later datagram tries again
	return next
}

// relayReplies passes on the datagrams of the target. It returns nil when no datagram has
// come from either side for Config.Idle.
func (f *conversation) relayReplies(conn net.Conn) error {
	p := f.d.p
	b := make([]byte, largestDatagram)
	conn.SetReadDeadline(p.deadline(p.cfg.Idle))
	for {
		n, err := conn.Read(b)
		switch {
		case err == nil:
			f.answered.Store(true)
			conn.SetReadDeadline(p.deadline(p.cfg.Idle))
			if n, err = f.d.reply(b[:n], f.key); err != nil {
				f.d.count.dropped.Add(1)
			}
			f.d.count.toClient.Add(uint64(n))
		case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, net.ErrClosed):
			return nil
		case !isICMPError(err):
			return err
		}
	}
}
