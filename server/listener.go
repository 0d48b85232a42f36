package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/base/friend"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
)

const (
	backlog     = 4096
	maxAccepts  = 64 // pending at once; with only one, a busy loop would admit new clients slowly
	acceptPause = 100 * time.Millisecond
)

// keepAlive is the default of the net API. It finds the clients that have vanished.
var keepAlive = api.KeepAlive{On: true, Idle: 15 * time.Second, Interval: 15 * time.Second, Count: 9}

// A listener is one port on one core.
type listener struct {
	qd      api.QD
	tls     *tls.Config // nil without TLS
	pending int         // accepts, pauses after failed accepts, and the close
	conns   int
	local   *netip.AddrPort // of the last connection

	// isDirect is true if one accept op is enough, because the loop then takes the other waiting
	// connections by direct calls.
	isDirect bool
}

// intern returns a pointer to a copy of local, which consecutive connections to that address share.
func (ln *listener) intern(local netip.AddrPort) *netip.AddrPort {
	if ln.local == nil || *ln.local != local {
		ln.local = new(local)
	}
	return ln.local
}

// listenOnAll gives each loop a listener at addr, or none of them.
func listenOnAll(loops []*loop, addr netip.AddrPort, config *tls.Config, options []api.Option) (netip.AddrPort, error) {
	qds := make([]api.QD, len(loops))
	for i, l := range loops {
		var err error
		if qds[i], addr, err = listenOn(l.lib, addr, options); err != nil {
			for j, qd := range qds[:i+1] {
				_ = loops[j].lib.Close(qd) // the last one may not exist
			}
			return netip.AddrPort{}, err
		}
	}
	for i, l := range loops {
		ln := &listener{qd: qds[i], tls: config}
		_ = l.lib.SetUserData(ln.qd, ln) // fails only after the host has closed, which Serve reports
		l.listeners = append(l.listeners, ln)
	}
	return addr, nil
}

// listenOn returns the socket even after an error.
func listenOn(lib *api.LibOS, addr netip.AddrPort, options []api.Option) (qd api.QD, bound netip.AddrPort, err error) {
	if qd, err = lib.Socket(api.TCP); err != nil {
		return qd, bound, err
	}
	_ = lib.SetOption(qd, keepAlive) // rdma: needs none
	for _, option := range options {
		if err = lib.SetOption(qd, option); err != nil {
			return qd, bound, fmt.Errorf("server: the host rejects %T(%[1]v) of Options: %w", option, err)
		}
	}
	if err = lib.Bind(qd, addr); err != nil {
		return qd, bound, err
	}
	if err = lib.Listen(qd, backlog); err != nil {
		return qd, bound, err
	}
	bound, err = lib.LocalAddr(qd)
	return qd, netip.AddrPortFrom(addr.Addr(), bound.Port()), err
}

// acceptIfRoom leaves the clients above the limit in the backlog.
func (l *loop) acceptIfRoom(ln *listener) {
	ops := maxAccepts
	if ln.isDirect {
		ops = 1
	}
	for ln.pending < min(ops, l.service.maxConns-ln.conns) {
		ln.pending++
		l.submit(api.OpAccept, ln.qd, 0)
	}
}

func (l *loop) handleListener(ln *listener, done *api.Completion) {
	ln.pending--
	switch {
	case done.Op != api.OpAccept:
	case done.Err == nil:
		l.acceptDone(ln, done)
	case l.isStopping:
	case errors.Is(done.Err, syscall.ECANCELED): // by the host's Shutdown or Close
		l.stop(net.ErrClosed)
	case errors.Is(done.Err, syscall.ENETDOWN): // the host's last device has failed
		l.stop(done.Err)
	default: // such as EMFILE
		l.service.log.acceptFailed(done.Err)
		ln.pending++
		l.submit(api.OpTimer, ln.qd, acceptPause)
	}
}

// acceptDone begins to serve the connection of an accept op, and the connections behind it.
func (l *loop) acceptDone(ln *listener, done *api.Completion) {
	first := len(l.conns)
	c := l.add(ln, done.New, done.To, done.From)
	c.direct.stream = l.direct.adopt(friend.Of(l.lib.Net()).Adopt(c.qd, c))
	ln.isDirect = false
	if c.direct.stream != nil && !l.isStopping {
		ln.isDirect = l.acceptDirect(ln)
	}
	for _, c := range l.conns[first:] {
		c.begin()
	}
}

// acceptDirect locks the core, and adds waiting connections to l.conns. It returns false if the
// listener takes no direct calls.
func (l *loop) acceptDirect(ln *listener) (isDirect bool) {
	room := min(maxAccepts, l.service.maxConns-ln.conns-ln.pending)
	adopt := func(qd api.QD, stream direct.LoopStream, local, remote netip.AddrPort) any {
		c := l.add(ln, qd, local, remote)
		c.direct.stream = stream
		return c
	}
	core := l.direct.core
	core.Lock()
	defer core.ExitOnPanic()
	isDirect = friend.Of(l.lib.Net()).AcceptHeld(ln.qd, core, room, adopt)
	core.Release(direct.Now)
	return isDirect
}
