package main

import (
	"container/list"
	"context"
	"errors"
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
)

// depth is how many datagrams may be in flight to the server.
const depth = 64

// A relay is the state of one goroutine, so it needs no lock.
type relay struct {
	lib        *api.LibOS
	server     netip.AddrPort
	maxClients int

	listener api.QD // receives from clients, and sends the answers
	clients  map[netip.AddrPort]*client
	byQueue  map[api.QD]*client
	recent   *list.List // of *client, by the time of the last datagram, newest first

	// answers are the clients whose answers are being pushed to them. Pushes
	// on one queue complete in order, so the first is the next to complete.
	answers []*client
}

// A client has a queue of its own, connected to the server.
type client struct {
	addr    netip.AddrPort
	qd      api.QD
	element *list.Element // in relay.recent
}

func newRelay(lib *api.LibOS, server netip.AddrPort, maxClients int) *relay {
	return &relay{
		lib: lib, server: server, maxClients: maxClients,
		clients: map[netip.AddrPort]*client{}, byQueue: map[api.QD]*client{}, recent: list.New(),
	}
}

// open binds the listener and starts its pops. A pop that waits needs no memory.
func (r *relay) open(addr netip.AddrPort) (err error) {
	if r.listener, err = r.lib.Socket(api.UDP); err != nil {
		return err
	}
	if err := r.lib.Bind(r.listener, addr); err != nil {
		return err
	}
	for range depth {
		if _, err := r.lib.Pop(r.listener); err != nil {
			return err
		}
	}
	return nil
}

// serve relays until ctx ends. If a datagram cannot be sent, its completion has an error,
// which is ignored. If an op cannot be submitted or the device fails, the relay ends.
func (r *relay) serve(ctx context.Context) error {
	for c, err := range r.lib.Completions(ctx) {
		switch {
		case err != nil:
		case c.Op == api.OpPop && c.QD == r.listener:
			err = r.toServer(ctx, c)
		case c.Op == api.OpPop:
			err = r.toClient(c)
		case c.QD == r.listener:
			c.SGA.Free()
			err = r.pushedToClient()
		default: // a push to the server: pop the next datagram
			c.SGA.Free()
			_, err = r.lib.Pop(r.listener)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// toServer forwards a datagram of a client.
func (r *relay) toServer(ctx context.Context, c api.Completion) error {
	if errors.Is(c.Err, syscall.ENETDOWN) { // the device has failed for good
		return c.Err
	}
	if c.Err != nil {
		_, err := r.lib.Pop(r.listener)
		return err
	}
	from, err := r.client(ctx, c.From)
	if ctx.Err() != nil {
		return err
	}
	if err != nil { // no descriptor, no port, no route: this datagram is lost
		c.SGA.Free()
		_, err := r.lib.Pop(r.listener)
		return err
	}
	_, err = r.lib.Push(from.qd, c.SGA)
	return err
}

// toClient forwards an answer.
func (r *relay) toClient(c api.Completion) error {
	to := r.byQueue[c.QD]
	switch {
	case to == nil: // the client was removed
		c.SGA.Free()
		return nil
	case c.Err != nil: // for example ECONNREFUSED, if the server does not listen
		_, err := r.lib.Pop(to.qd)
		return err
	}
	r.answers = append(r.answers, to)
	_, err := r.lib.PushTo(r.listener, c.SGA, to.addr)
	return err
}

// pushedToClient pops the next answer for a client, after one was sent.
func (r *relay) pushedToClient() error {
	to := r.answers[0]
	r.answers = r.answers[1:]
	if r.byQueue[to.qd] != to {
		return nil
	}
	_, err := r.lib.Pop(to.qd)
	return err
}

// client returns the client at addr, or makes a new one.
func (r *relay) client(ctx context.Context, addr netip.AddrPort) (*client, error) {
	if c := r.clients[addr]; c != nil {
		r.recent.MoveToFront(c.element)
		return c, nil
	}
	if len(r.clients) == r.maxClients {
		r.remove(r.recent.Back().Value.(*client))
	}
	qd, err := r.lib.Socket(api.UDP)
	if err != nil {
		return nil, err
	}
	connect, err := r.lib.Connect(qd, r.server)
	if err != nil {
		r.lib.Close(qd)
		return nil, err
	}
	// A datagram socket's connect sends nothing, so this does not wait for the network.
	if c, err := r.lib.Wait(ctx, connect); err != nil || c.Err != nil {
		r.lib.Close(qd)
		return nil, errors.Join(err, c.Err)
	}
	c := &client{addr: addr, qd: qd}
	c.element = r.recent.PushFront(c)
	r.clients[addr], r.byQueue[qd] = c, c
	_, err = r.lib.Pop(qd)
	return c, err
}

// remove removes a client, and closes its queue.
func (r *relay) remove(c *client) {
	r.lib.Close(c.qd)
	r.recent.Remove(c.element)
	delete(r.clients, c.addr)
	delete(r.byQueue, c.qd)
}
