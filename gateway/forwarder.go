package gateway

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"syscall"
	"time"
)

// A Forwarder forwards one port to one target, from any network to any other. It puts a program that takes an address,
// and no listener or dialer, on a host. It applies no rules, because the program chooses the target.
//
// Do not change or copy a Forwarder while it serves. It can serve several ports at once.
type Forwarder struct {
	// Target is the address that Dial gets, such as "127.0.0.1:4222". The target sees the forwarder's address, not the
	// client's.
	Target string

	// Dial connects to the target. Nil: that of a [net.Dialer]. For a target behind a host use host.Net().DialContext.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)

	// Admit, if set, is called for each new connection or UDP conversation, and must not block. If it returns false the
	// connection is reset, or the datagram dropped. Otherwise done is called at the end, with nil after an orderly one.
	Admit func(client net.Addr) (done func(error), ok bool)

	// Timeout limits a dial. Zero: 15 seconds.
	Timeout time.Duration

	// Idle is the time without a datagram after which a UDP conversation ends. Zero: a minute.
	Idle time.Duration

	// MaxConversations limits the UDP conversations of a port. Datagrams that would begin another are dropped. Zero: 1024.
	MaxConversations int

	Counters // may be read at any time
}

// Serve accepts the connections of ln, and joins each with a new one to the target: see [Join]. A connection whose dial
// fails is reset. Serve returns nil when ctx ends, or else the error of ln. Before that it closes ln, resets the
// connections that are left, and waits for its goroutines.
func (f *Forwarder) Serve(ctx context.Context, ln net.Listener) error {
	return serveUntilError(ctx, ln, func(ctx context.Context, running *sync.WaitGroup) error {
		client, err := ln.Accept()
		if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
			time.Sleep(acceptPause)
			return ctx.Err()
		}
		if err != nil {
			return err
		}
		done, ok := f.admit(client.RemoteAddr())
		if !ok {
			Reset(client)
			return nil
		}
		running.Go(func() {
			target, err := f.dial(ctx, "tcp", f.Target)
			if err != nil {
				Reset(client)
			} else {
				err = Join(ctx, client, target, &f.Counters)
			}
			done(err)
		})
		return nil
	})
}

// acceptPause is the time from an accept that finds no free descriptor to the next one.
const acceptPause = 100 * time.Millisecond

func (f *Forwarder) admit(client net.Addr) (done func(error), ok bool) {
	if f.Admit == nil {
		return func(error) {}, true
	}
	return f.Admit(client)
}

func (f *Forwarder) dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(f.Timeout, defaultTimeout))
	defer cancel()
	if f.Dial == nil {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	return f.Dial(ctx, network, address)
}
