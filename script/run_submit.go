package script

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/api"
)

var shutdowns = map[string]api.Shut{
	"SHUT_RD": api.ShutRead, "SHUT_WR": api.ShutWrite, "SHUT_RDWR": api.ShutRead | api.ShutWrite,
}

// network returns the network that the arguments of socket select.
func (c *call) network(fam family) (api.Network, bool) {
	word := func(i int) string { return c.arg(i).text }
	switch word(0) {
	case "":
	case "AF_INET", "PF_INET":
		fam = familyIPv4
	case "AF_INET6", "PF_INET6":
		fam = familyIPv6
	default:
		return 0, false
	}
	pick := func(v4, v6 api.Network) (api.Network, bool) {
		if fam == familyIPv6 {
			return v6, true
		}
		return v4, true
	}
	switch proto := word(2); {
	case word(1) == "SOCK_STREAM" && (proto == "IPPROTO_TCP" || proto == ""):
		return pick(api.TCP4, api.TCP6)
	case word(1) == "SOCK_DGRAM" && (proto == "IPPROTO_UDP" || proto == ""):
		return pick(api.UDP4, api.UDP6)
	case word(1) == "SOCK_DGRAM" && (proto == "IPPROTO_ICMP" || proto == "IPPROTO_ICMPV6"):
		return pick(api.ICMP4, api.ICMP6)
	}
	return 0, false
}

// address returns the address that an argument stands for. An ellipsis is an end of the default
// conversation, and a name an end of that conversation. local selects the host's end.
func (r *runner) address(a arg, local bool) netip.AddrPort {
	f := r.conversations[r.named[""]]
	switch a.kind {
	case argAddr:
		return a.addr
	case argWord:
		f = r.conversations[r.named[a.text]]
	}
	if !local {
		if a.kind == argPort {
			return netip.AddrPortFrom(f.remote.Addr(), a.addr.Port())
		}
		return f.remote
	}
	if a.kind == argPort {
		return netip.AddrPortFrom(f.local.Addr(), a.addr.Port())
	}
	return r.localEndpoint(f)
}

// immediate executes a call that takes no time.
func (r *runner) immediate(c *call, d *descriptor) (n int64, err error) {
	switch c.name {
	case "socket":
		network, _ := c.network(r.s.settings.family)
		qd, err := r.lib.Socket(network)
		if err != nil {
			return 0, err
		}
		d = &descriptor{qd: qd, network: network}
		r.fds[int(c.want.n)] = d
		if mss := r.s.settings.mss; mss > 0 && network.Stream() {
			err = r.lib.SetOption(qd, api.MaxSegment(mss))
		}
		return c.want.n, err
	case "bind":
		return 0, r.lib.Bind(d.qd, r.address(c.addr(), true))
	case "listen":
		return 0, r.lib.Listen(d.qd, int(c.args[0].n))
	case "shutdown":
		return 0, r.lib.Shutdown(d.qd, shutdowns[c.args[0].text])
	case "setsockopt":
		return 0, optionsByName[c.args[1].text].put(r.lib, d.qd, c.args[2])
	case "getsockopt":
		return 0, optionsByName[c.args[1].text].compare(r.lib, d.qd, c.args[2])
	case "getsockname":
		a, err := r.lib.LocalAddr(d.qd)
		return 0, r.sameAddr(c.addr(), true, a, err)
	case "getpeername":
		a, err := r.lib.PeerAddr(d.qd)
		return 0, r.sameAddr(c.addr(), false, a, err)
	case "cancel":
		return 0, r.cancel(d)
	}
	panic("script: " + c.name + " is in the table of signatures only")
}

// cancel cancels the oldest pending op of a socket.
func (r *runner) cancel(d *descriptor) error {
	var oldest *pending
	for _, p := range r.pending {
		if p.fd == d && !p.done && (oldest == nil || p.step < oldest.step) {
			oldest = p
		}
	}
	if oldest == nil {
		return r.lib.Cancel(0)
	}
	return r.lib.Cancel(oldest.token)
}

func (r *runner) submit(c *call, d *descriptor) (api.Token, error) {
	switch c.name {
	case "accept":
		return r.lib.Accept(d.qd)
	case "connect":
		return r.lib.Connect(d.qd, r.address(c.addr(), false))
	case "read", "recv", "recvfrom":
		return r.lib.PopN(d.qd, int(c.args[1].n))
	case "write", "send":
		return r.lib.Push(d.qd, r.outgoing(c, d))
	case "sendto":
		return r.lib.PushTo(d.qd, r.outgoing(c, d), r.address(c.addr(), false))
	case "close":
		return r.lib.AsyncClose(d.qd)
	}
	panic("script: " + c.name + " is in the table of signatures only")
}

// outgoing returns the bytes that a call sends: those in the script, or the pattern, which
// continues where the last call of the stream ended.
func (r *runner) outgoing(c *call, d *descriptor) api.SGA {
	n := int(c.args[1].n)
	off := uint32(0)
	if d.network.Stream() {
		off = d.wrote
		d.wrote += uint32(n)
	}
	if c.args[0].kind == argData {
		return api.SGAOf(c.args[0].data)
	}
	return api.SGAOf(pattern(off, n))
}
