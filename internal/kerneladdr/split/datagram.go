package split

import (
	"net/netip"
	"sync/atomic"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
	"github.com/ringtail-net/ringtail/internal/contract/optiontable"
	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr/udpstats"
)

// This file routes the ops of UDP and ICMP sockets. A UDP server is a socket that is bound to a port of
// the program's choice, on all addresses or on one of the device's interface. The host counts the
// datagrams of every server, but takes a server only if the device is a sharedaddr.Bypass. On any other
// device no first packet could tell whether the kernel would have accepted a client.

// datagramState is the part of a socket that only UDP uses.
type datagramState struct {
	half  atomic.Pointer[datagramHalf] // nil unless the host has taken the socket
	stats *udpstats.Socket             // nil unless the socket is a server; only jobs use this field

	// ordered counts the jobs that no op may overtake: a connect, and the ops behind it. Otherwise
	// a write could reach the previous peer.
	ordered atomic.Int32
}

// routeDatagram is [Transport.route] for an op of a UDP or ICMP socket.
func (s *socket) routeDatagram(op *api.Op) (forHost *api.Op) {
	isBehindConnect := s.udp.ordered.Load() > 0
	if !isBehindConnect && !s.datagramNeedsSetup(op) {
		return s.routeToHalf(op)
	}
	isOrdered := isBehindConnect || op.Kind == api.KindConnect
	if isOrdered {
		s.udp.ordered.Add(1)
	}
	op.SetCore(inSetup)
	s.jobs.Add(1)
	s.t.setup.add(func() {
		s.setUpDatagram(op)
		if isOrdered {
			s.udp.ordered.Add(-1)
		}
	})
	return nil
}

// datagramNeedsSetup reports whether an op may take a port, give one up, or change both halves.
func (s *socket) datagramNeedsSetup(op *api.Op) bool {
	switch op.Kind {
	case api.KindOption, api.KindConnect, api.KindShutdown, api.KindClose:
		busy := s.jobs.Load() > 0 // read first, because a job stores the half before it ends
		return busy || s.udp.half.Load() != nil
	}
	return op.Kind == api.KindBind
}

// routeToHalf starts an op on the kernel's half, or returns it for the host's half.
func (s *socket) routeToHalf(op *api.Op) (forHost *api.Op) {
	half := s.udp.half.Load()
	if half == nil || !s.isForHost(half, op) || !half.use() {
		s.executeInKernel(op)
		return nil
	}
	op.Sock = half.socket
	op.SetCore(0)
	return op
}

// isForHost reports whether the host's half executes an op. The kernel can send every datagram, so it
// gets a whole batch if it must send a part of it.
func (s *socket) isForHost(half *datagramHalf, op *api.Op) bool {
	switch {
	case op.Kind == api.KindRead, op.Kind == api.KindQuery:
		return true
	case op.Kind != api.KindWrite || half.onlyQueues.Load():
		return false
	case op.Batch == nil:
		return s.t.ports.hostSends(&half.at, netip.Addr{}, op.Addr.Addr())
	}
	for i := range op.Batch {
		m := &op.Batch[i]
		if !s.t.ports.hostSends(&half.at, m.Local, m.Addr.Addr()) {
			return false
		}
	}
	return true
}

var _ direct.PacketSocket = (*socket)(nil)

// WriteTo implements direct.PacketSocket.
func (s *socket) WriteTo(p []byte, to netip.AddrPort, from netip.Addr, when direct.When) bool {
	half := s.udp.half.Load()
	if half == nil || half.onlyQueues.Load() || !s.t.ports.hostSends(&half.at, from, to.Addr()) {
		return false
	}
	return half.direct.WriteTo(p, to, from, when)
}

var _ direct.PacketReader = (*socket)(nil)

// ReadFrom implements direct.PacketReader.
func (s *socket) ReadFrom(p []byte, needsTo bool) (size int, from netip.AddrPort, to netip.Addr, ok bool) {
	half := s.udp.half.Load()
	if half == nil || s.udp.ordered.Load() > 0 || !half.use() {
		return 0, from, to, false
	}
	return half.direct.ReadFrom(p, needsTo)
}

// setUpDatagram is the job for an op of datagramNeedsSetup, or for an op behind a connect.
func (s *socket) setUpDatagram(op *api.Op) {
	var err error
	isDone := false
	switch half := s.udp.half.Load(); {
	case op.Kind == api.KindBind:
		op.Local, err = s.bindDatagram(op.Addr)
		isDone = true
	case half == nil:
	case op.Kind == api.KindOption:
		err = s.setDatagramOption(half, op.Opt)
		isDone = true
	case op.Kind == api.KindConnect: // only the kernel can choose between a client and the port's other sockets
		s.t.udp.returnPort(half.port, "a socket on it has connected")
	case op.Kind == api.KindShutdown && op.How&api.ShutWrite != 0:
		half.onlyQueues.Store(true) // so the kernel's half refuses the later writes
	case op.Kind == api.KindClose:
		s.t.udp.removeSocket(half.port, s)
		half.stopForwarding()
		s.closeHalf(half)
	}
	s.jobs.Add(-1)
	if isDone {
		finish(op, err)
	} else {
		s.handOver(op)
	}
}

// handOver submits the op of a job to one of the halves.
func (s *socket) handOver(op *api.Op) {
	s.t.handover.Store(new(op.Ticket()))
	defer s.t.handover.Store(nil)
	forHost := s.routeToHalf(op)
	if forHost != nil {
		s.t.Host.Submit(forHost)
	}
}

// setDatagramOption sets an option of a socket that the host has taken.
func (s *socket) setDatagramOption(half *datagramHalf, o api.Option) error {
	switch o := o.(type) {
	case optiontable.Native:
		return s.setKernelOption(o)
	case optiontable.Restrictions:
		err := s.setKernelOption(o)
		if err == nil {
			s.t.udp.returnPort(half.port, errRestricted.Error())
		}
		return err
	case api.ReusePort:
		return syscall.ENOPROTOOPT // the C library tries it after every bind
	case api.ReuseAddr:
		if o {
			s.t.udp.returnPort(half.port, reasonShared)
		}
	}
	if err := s.setKernelOption(o); err != nil || s.udp.half.Load() == nil {
		return err
	}
	return half.do(api.Request{Kind: api.KindOption, Opt: o}).Err
}

// sharing returns the options by which the program lets other sockets bind the socket's port.
func (s *socket) sharing() (reusesAddr, reusesPort bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	reusesAddr = bool(optiontable.Value(s.options, api.ReuseAddr(false)))
	reusesPort = bool(optiontable.Value(s.options, api.ReusePort(false)))
	return reusesAddr, reusesPort
}

// bindDatagram binds the kernel's socket, and lets the host take a UDP server if it can. It returns the
// local address.
func (s *socket) bindDatagram(to netip.AddrPort) (netip.AddrPort, error) {
	isUDP := s.network == api.UDP || s.network == api.UDP4 || s.network == api.UDP6
	if !isUDP || to.Port() == 0 || !s.t.ports.mayTake(scopeOf(s.network, to)) && !s.t.udp.hasPort(to.Port()) {
		return s.bindKernel(to)
	}
	reusesAddr, reusesPort := s.sharing()
	isPerCore := reusesAddr && s.t.isCore
	if isPerCore {
		return s.bindPerCore(to)
	}
	if reusesAddr || reusesPort {
		return s.bindShared(to, false)
	}
	local, err := s.bindServer(to)
	if err == nil {
		s.t.udp.takePort(s, scopeOf(s.network, local), false)
	}
	return local, err
}

func (s *socket) bindKernel(to netip.AddrPort) (netip.AddrPort, error) {
	bound := s.kernel.do(api.Request{Kind: api.KindBind, Addr: to})
	return bound.Local, bound.Err
}

// bindServer is bindKernel for a socket that may be a server, whose datagrams it begins to count.
func (s *socket) bindServer(to netip.AddrPort) (netip.AddrPort, error) {
	local, err := s.bindKernel(to)
	if err != nil || !s.t.ports.mayTake(scopeOf(s.network, local)) {
		return local, err
	}
	counted := &optiontable.Counted{Table: &s.t.udp.stats, Core: s.t.core}
	if err := s.kernel.do(api.Request{Kind: api.KindOption, Opt: counted}).Err; err != nil {
		return local, err
	}
	s.udp.stats = counted.Socket
	return local, s.kernel.do(api.Request{Kind: api.KindOption, Opt: optiontable.Destinations{}}).Err
}

// bindPerCore binds one of the sockets by which the LibOSes of PerCore share a port. If the kernel
// carries the port, SO_REUSEPORT spreads the clients over them.
func (s *socket) bindPerCore(to netip.AddrPort) (netip.AddrPort, error) {
	if s.t.udp.device != nil {
		s.allowSharing(false)
		local, err := s.bindServer(to)
		if err == nil { // no other socket has the port
			if !s.t.udp.takePort(s, scopeOf(s.network, local), true) {
				s.allowSharing(true)
			}
			return local, nil
		}
	}
	s.allowSharing(true)
	return s.bindShared(to, true)
}

// bindShared binds a socket whose port other sockets may bind too. Only the kernel knows all of them, so
// it carries the port, unless the socket joins the sockets of the other cores.
func (s *socket) bindShared(to netip.AddrPort, isPerCore bool) (netip.AddrPort, error) {
	table := s.t.udp
	table.allowSharing(to.Port(), true)
	defer table.allowSharing(to.Port(), false)
	local, err := s.bindServer(to)
	if err != nil {
		return local, err
	}
	at := scopeOf(s.network, local)
	isServer := s.udp.stats != nil
	for _, p := range table.overlapping(at) {
		if isServer && isPerCore && p.isPerCore && p.at == at && table.addSocket(p, s) == nil {
			return local, nil
		}
		table.returnPort(p, reasonShared)
	}
	if table.device != nil && isServer {
		table.logFallback(at, reasonShared)
	}
	return local, nil
}

// allowSharing sets whether further sockets may bind the port of the kernel's socket. It does not change
// the options that the program sees.
func (s *socket) allowSharing(on bool) {
	// Both options fail only if the socket is closed, which its next op reports.
	s.kernel.do(api.Request{Kind: api.KindOption, Opt: api.ReuseAddr(on)})
	s.kernel.do(api.Request{Kind: api.KindOption, Opt: api.ReusePort(on)})
}
