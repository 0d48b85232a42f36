package stack

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// The host and the kernel agree on ECN, echo each other's marks, and answer the echoes by CWR (RFC 3168, section 6.1). The test
// is the router that marks, because small kernels have no qdisc that does.
func TestKernelUsesECN(t *testing.T) {
	needs(t)
	const dscp = 46
	for _, mode := range []string{"host dials", "kernel dials", "cookies", "IP options", "two cores"} {
		for _, ips := range [][2]string{{"10.77.0.1", "10.77.0.2"}, {"fd77::1", "fd77::2"}} {
			t.Run(mode+"/"+ips[0], func(t *testing.T) {
				t.Parallel()
				lab := netlab.New(t)
				ns, router := lab.Namespace("kernel"), lab.Namespace("router")
				lab.Veth(netlab.Port{NS: ns, Name: "k0", Addrs: []string{"10.77.0.1/24", "fd77::1/64"}, MTU: 1400}, netlab.Port{NS: router, Name: "r0"})
				succeed(t, ns.Do(func() error { return os.WriteFile("/proc/sys/net/ipv4/tcp_ecn", []byte("1"), 0) }))
				cfg, spec, options := Config{NoAddressCheck: true}, "rt0", []api.Option{api.DSCP(dscp), api.ECN(mode == "host dials")}
				if mode == "two cores" {
					cfg.Cores, spec = 2, "rt0?queues=2"
				}
				cfg.Interfaces = []Interface{{Device: openTAP(t, router, spec), Addrs: []netip.Prefix{
					netip.MustParsePrefix("10.77.0.2/24"), netip.MustParsePrefix("fd77::2/64")}}}
				router.Run("ip", "link", "set", "rt0", "up")
				atHost, atKernel := router.PacketSocket(t, "rt0"), router.PacketSocket(t, "r0")
				ofHost, ofKernel := &marker{}, &marker{addsOptions: mode == "IP options", fillsBacklog: mode == "cookies"}
				stopHost, stopKernel := ofHost.forward(atHost, atKernel), ofKernel.forward(atKernel, atHost)
				defer stopHost()
				defer stopKernel()
				h, err := New(cfg)
				succeed(t, err)
				defer h.Close()
				ready(t, h)

				var own, kernel net.Conn
				var l net.Listener
				if n := api.New(h, api.Config{}).Net(); mode == "host dials" {
					succeed(t, ns.Do(func() (err error) { l, err = net.Listen("tcp", net.JoinHostPort(ips[0], "7")); return err }))
					own, err = (&api.Dialer{Net: n, Options: options, Timeout: testenv.Patience}).DialContext(t.Context(), "tcp", l.Addr().String())
					succeed(t, err)
					kernel, err = l.Accept()
				} else {
					l, err = (&api.ListenConfig{Net: n, Options: options, Backlog: 1}).Listen(t.Context(), "tcp", ":7")
					succeed(t, err)
					succeed(t, ns.Do(func() (err error) {
						kernel, err = net.DialTimeout("tcp", net.JoinHostPort(ips[1], "7"), testenv.Patience)
						return err
					}))
					own, err = l.Accept()
				}
				succeed(t, err)
				l.Close()
				bothWays(t, own, kernel, 300_000, 1)
				stopHost()
				stopKernel()

				for _, m := range []*marker{ofHost, ofKernel} {
					if m.marks == 0 || m.echoes == 0 || m.reductions == 0 {
						t.Errorf("the host sent %v, and the kernel %v", ofHost, ofKernel)
					}
				}
				if ofHost.dscps != 1<<dscp {
					t.Errorf("the set of the host's DSCPs is %#x", ofHost.dscps)
				}
				if ts := ofHost.syn.TSVal; mode == "cookies" && ts&0x3f != 0x30|uint32(ofKernel.syn.Syn.Scale) {
					t.Errorf("the SYN-ACK's timestamp %#x is not that of a cookie with ECN and SACK", ts)
				}
			})
		}
	}
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A marker is one direction of a router that marks every fifth packet with ECT, beginning with the first.
type marker struct {
	addsOptions  bool // to the IP header, so that a host's IP layer has to process the segments
	fillsBacklog bool // by a copy of the SYN from decoyPort, whose handshake never ends

	syn                                tcpconn.Segment
	capable, marks, echoes, reductions int
	dscps                              uint64 // a set
}

func (m *marker) String() string {
	return fmt.Sprintf("%d packets with ECT, of which %d were marked, %d with ECE and %d with CWR", m.capable, m.marks, m.echoes, m.reductions)
}

// forward forwards packets until stop is called. The fields may be read afterwards.
func (m *marker) forward(from, to *netlab.PacketSocket) (stop func()) {
	stopping, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-stopping:
				return
			default:
			}
			if p, meta, err := from.RecvMeta(10 * time.Millisecond); err == nil {
				m.pass(p, meta, to)
			}
		}
	}()
	return sync.OnceFunc(func() { close(stopping); <-stopped })
}

const decoyPort = 1

// pass sends a packet on. An error is a loss.
func (m *marker) pass(p []byte, meta hal.Meta, to *netlab.PacketSocket) {
	if h, err := offload.Parse(p); err == nil && h.Proto == uint8(header.TCPProtocolNumber) {
		if h.DstPort == decoyPort {
			return
		}
		if m.fillsBacklog && tcpconn.Flags(h.TCPFlags)&tcpconn.SYN != 0 {
			decoy := slices.Clone(p)
			header.TCP(decoy[h.L4:]).SetSourcePort(decoyPort) // the checksum is partial, so it stays right
			to.SendMeta(decoy, meta)
		}
		p = m.change(p, &h, &meta)
	}
	to.SendMeta(p, meta)
}

func (m *marker) change(p []byte, h *offload.Headers, meta *hal.Meta) []byte {
	var ip header.Network = header.IPv6(p[h.L3:])
	if h.Version == 4 {
		ip = header.IPv4(p[h.L3:])
	}
	tos, label := ip.TOS()
	if tcpconn.Flags(h.TCPFlags)&tcpconn.RST == 0 { // a late segment may find no socket
		m.dscps |= 1 << (tos >> 2)
	}
	if flags := tcpconn.Flags(h.TCPFlags); flags&tcpconn.SYN != 0 {
		m.syn.ParseHeader(p[h.L4:h.Payload])
	} else {
		m.echoes += int(flags & tcpconn.ECE / tcpconn.ECE)
		m.reductions += int(flags & tcpconn.CWR / tcpconn.CWR)
	}
	if tcpconn.CodepointOf(tos) == tcpconn.ECT0 {
		if m.capable++; m.capable%5 == 1 {
			m.marks++
			ip.SetTOS(tos|uint8(tcpconn.CE), label)
		}
	}
	if m.addsOptions {
		const size = 8
		options := [size]byte{}
		if v4, ok := ip.(header.IPv4); ok {
			v4.SetHeaderLength(header.IPv4MinimumSize + size)
			v4.SetTotalLength(v4.TotalLength() + size)
		} else {
			v6 := ip.(header.IPv6)
			v6.SetNextHeader(uint8(header.IPv6DestinationOptionsExtHdrIdentifier))
			v6.SetPayloadLength(v6.PayloadLength() + size)
			options = [size]byte{h.Proto, 0, 1, 4} // only padding
		}
		p, meta.CsumStart = slices.Insert(p, h.L4, options[:]...), meta.CsumStart+size
	}
	if v4 := header.IPv4(p[h.L3:]); h.Version == 4 {
		v4.SetChecksum(0)
		v4.SetChecksum(^v4.CalculateChecksum())
	}
	return p
}
