package intercept

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/hal/tun"
	"github.com/ringtail-net/ringtail/internal/contract/optiontable"
	"github.com/ringtail-net/ringtail/stack"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
)

// A wire is a proxy without an address, whose client is the test.
type wire struct {
	link
	host  *stack.Host
	proxy *api.Net
}

func newWire(t *testing.T) wire {
	a, b := newLink()
	host := openStack(t, stack.Config{}, must(tun.New(b)))
	return wire{a, host, api.New(host, api.Config{Strict: true}).Net()}
}

func (w wire) send(packets ...[]byte) {
	for _, p := range packets {
		w.out <- p
		synctest.Wait()
	}
}

const protoTCP, protoUDP, protoICMP4, protoICMP6, protoFragment = 6, 17, 1, 58, 44

const moreFragments = 1 << 13

var be = binary.BigEndian

func (f family) protoICMP() byte {
	return map[bool]byte{true: protoICMP4, false: protoICMP6}[f.client.Is4()]
}

// ipPacket puts an IP header before a payload. fragment has the flags and the offset of IPv4.
func ipPacket(from, to netip.Addr, proto byte, fragment uint16, payload []byte) []byte {
	if from.Is6() {
		if fragment != 0 {
			payload = append(append(be.AppendUint16([]byte{proto, 0}, fragment<<3|fragment>>13), 0, 0, 0, 1), payload...)
			proto = protoFragment
		}
		head := append(be.AppendUint16([]byte{0x60, 0, 0, 0}, uint16(len(payload))), proto, 64)
		return slices.Concat(head, from.AsSlice(), to.AsSlice(), payload)
	}
	p := slices.Concat([]byte{0x45, 5: 1, 8: 64, 9: proto, 11: 0}, from.AsSlice(), to.AsSlice(), payload)
	be.PutUint16(p[2:], uint16(len(p)))
	be.PutUint16(p[6:], fragment)
	be.PutUint16(p[10:], ^checksum.Checksum(p[:20], 0))
	return p
}

// withChecksum fills in the checksum of a TCP, UDP or ICMP message, if it has room for one.
func withChecksum(from, to netip.Addr, proto byte, message []byte) []byte {
	at := map[byte]int{protoTCP: 16, protoUDP: 6, protoICMP4: 2, protoICMP6: 2}[proto]
	m := bytes.Clone(message)
	if len(m) < at+2 {
		return m
	}
	var pseudo []byte
	if proto != protoICMP4 {
		pseudo = be.AppendUint16(slices.Concat(from.AsSlice(), to.AsSlice(), []byte{0, proto}), uint16(len(m)))
	}
	be.PutUint16(m[at:], 0)
	be.PutUint16(m[at:], ^checksum.Checksum(append(pseudo, m...), 0))
	return m
}

// message returns a UDP datagram with a payload, or else the payload with its ICMP checksum.
func message(from, to netip.AddrPort, proto byte, payload []byte) []byte {
	if proto == protoUDP {
		head := be.AppendUint16(be.AppendUint16(be.AppendUint16(nil, from.Port()), to.Port()), uint16(8+len(payload)))
		payload = slices.Concat(head, []byte{0, 0}, payload)
	}
	return withChecksum(from.Addr(), to.Addr(), proto, payload)
}

func packet(from, to netip.AddrPort, proto byte, payload []byte) []byte {
	return ipPacket(from.Addr(), to.Addr(), proto, 0, message(from, to, proto, payload))
}

// syn returns the first segment of a connection.
func syn(from, to netip.AddrPort) []byte {
	ports := be.AppendUint16(be.AppendUint16(nil, from.Port()), to.Port())
	return withChecksum(from.Addr(), to.Addr(), protoTCP, append(ports, []byte{8: 5 << 4, 9: 2, 10: 1, 15: 0}...))
}

// fragments splits a message of more than 8 bytes after its first 8.
func fragments(from, to netip.Addr, proto byte, m []byte) [][]byte {
	return [][]byte{ipPacket(from, to, proto, moreFragments, m[:8]), ipPacket(from, to, proto, 1, m[8:])}
}

// fragmentsOf splits a message into fragments of size bytes, which is a multiple of 8.
func fragmentsOf(size int, from, to netip.Addr, proto byte, m []byte) (packets [][]byte) {
	for at := 0; at < len(m); at += size {
		field := uint16(at / 8)
		if at+size < len(m) {
			field |= moreFragments
		}
		packets = append(packets, ipPacket(from, to, proto, field, m[at:min(at+size, len(m))]))
	}
	return packets
}

// A malformed packet makes no request and reaches no socket, whether it arrives whole or in fragments.
func TestMalformedPacketsAreCounted(t *testing.T) {
	for _, f := range families {
		from, to := netip.AddrPortFrom(f.client, 5), f.far(0)
		change := func(m []byte, at int, b byte) []byte { m = bytes.Clone(m); m[at] = b; return m }
		datagram, ping := message(from, to, protoUDP, pattern(30)), message(from, to, f.protoICMP(), echo(f.request, 1, 30))
		for _, c := range []struct {
			network   string
			proto     byte
			good      []byte
			malformed [][]byte
		}{
			{f.udp, protoUDP, datagram, [][]byte{change(datagram, 20, 0xff), change(datagram, 5, 99), change(datagram, 5, 7), datagram[:7]}},
			{f.icmp, f.protoICMP(), ping, [][]byte{change(ping, 20, 0xff), ping[:7], withChecksum(f.client, f.remote, f.protoICMP(), ping[:4])}},
		} {
			synctest.Test(t, func(t *testing.T) {
				w := newWire(t)
				in := must(w.proxy.Intercept(c.network, bySource))
				sendMalformed := func() {
					for i, m := range c.malformed {
						ways := [][][]byte{{ipPacket(f.client, f.remote, c.proto, 0, m)}}
						if len(m) > 8 {
							ways = append(ways, fragments(f.client, f.remote, c.proto, m))
						}
						for _, packets := range ways {
							before := countDrops(w.host.Stats())
							if w.send(packets...); countDrops(w.host.Stats()) != before+1 {
								t.Errorf("%s: case %d in %d packets counts as %d drops", c.network, i, len(packets), countDrops(w.host.Stats())-before)
							}
						}
					}
				}
				sendMalformed()
				expectNoRequest(t, in)
				w.send(fragments(f.client, f.remote, c.proto, c.good)...)
				session := accept(in)
				if got, _, err := read(session); !bytes.HasSuffix(got, pattern(30)) {
					t.Errorf("%s: the good message reads as %x, %v", c.network, got, err)
				}
				sendMalformed()
				if got, _, err := read(session); err == nil {
					t.Errorf("%s: read %x", c.network, got)
				}
			})
		}
	}
}

func countDrops(s stack.Stats) (n uint64) {
	for _, count := range s.Interfaces[0].Drops {
		n += count
	}
	return n + s.IP.Malformed
}

// A datagram's own length counts, not that of its IP packet (RFC 768).
func TestTrailerIsCut(t *testing.T) {
	for _, f := range families {
		synctest.Test(t, func(t *testing.T) {
			w := newWire(t)
			in := must(w.proxy.Intercept("udp", bySource))
			m := append(message(netip.AddrPortFrom(f.client, 5), f.far(0), protoUDP, []byte("data")), "trailer"...)
			whole := ipPacket(f.client, f.remote, protoUDP, 0, m)
			w.send(whole)
			session := accept(in)
			w.send(append(fragments(f.client, f.remote, protoUDP, m), whole)...)
			for range 3 {
				expect(t, session, []byte("data"), f.far(0))
			}
		})
	}
}

// A datagram or a ping in tiny fragments occupies more memory than a request may hold.
func TestPacketTooLargeToHoldOpensNoRequest(t *testing.T) {
	for _, f := range families {
		for network, proto := range map[string]byte{f.udp: protoUDP, f.icmp: f.protoICMP()} {
			synctest.Test(t, func(t *testing.T) {
				w := newWire(t)
				in := must(w.proxy.Intercept(network, bySource))
				send := func(size int) {
					m := message(netip.AddrPortFrom(f.client, 5), f.far(0), proto, echo(f.request, 1, size))
					w.send(fragmentsOf(48, f.client, f.remote, proto, m)...)
				}
				send(65000)
				expectNoRequest(t, in)
				if n := w.host.Stats().Interfaces[0].Drops["rx-intercept-backlog"]; n != 1 {
					t.Errorf("%s: %d drops are counted, want 1", network, n)
				}
				send(1000)
				if got, _, err := read(accept(in)); !bytes.HasSuffix(got, pattern(1000)) {
					t.Errorf("%s: the next packet reads as %d bytes, %v", network, len(got), err)
				}
			})
		}
	}
}

// FuzzTransit gives a proxy a list of messages. Each consists of a byte of choices, a length, and that many bytes.
// Further choices extend the message to the largest size, and cut it into the smallest fragments.
// The proxy answers or refuses all UDP and pings, and serves port 53 itself.
// The proxy must survive, and must send only valid packets.
func FuzzTransit(f *testing.F) {
	const isIPv6, isUDP, inFragments, isRaw, keepsChecksum = 1, 2, 4, 8, 16
	const isLargest, inTinyFragments, isTCP = 32, 64, 128
	for v, fam := range families {
		from, to := netip.AddrPortFrom(fam.client, 5), fam.far(0)
		unreachable := map[bool][]byte{true: {3, 3, 7: 0}, false: {1, 4, 7: 0}}[fam.client.Is4()]
		tooBig := map[bool][]byte{true: {3, 4, 6: 2, 7: 0}, false: {2, 6: 5, 7: 0}}[fam.client.Is4()]
		quote := packet(to, from, protoUDP, nil)
		for _, how := range []byte{byte(v), byte(v) | inFragments} {
			var list []byte
			add := func(choices byte, m []byte) { list = append(append(list, choices, byte(len(m))), m...) }
			for range 2 {
				add(how|isUDP, message(from, to, protoUDP, pattern(9)))
				add(how, echo(fam.request, 1, 9))
				add(how, echo(fam.reply, 1, 9))
				add(how, slices.Concat(tooBig, quote))
				add(isRaw, packet(from, fam.far(1), protoUDP, nil))
				add(how|isUDP, message(from, fam.dns(0), protoUDP, pattern(9)))
				add(isRaw, packet(from, fam.dns(1), protoUDP, nil))
				add(how|isUDP, message(from, to, protoUDP, pattern(refusedSize)))
				add(how, echo(fam.request, 2, refusedSize-8))
				add(isRaw, ipPacket(fam.client, fam.remote, protoTCP, 0, syn(from, fam.dns(0))))
				add(how, slices.Concat(unreachable, quote))
			}
			f.Add(list)
		}
		for i, m := range [][]byte{echo(fam.request, 1, 30), message(from, to, protoUDP, pattern(30)), syn(from, to)} {
			how := byte(v) | []byte{0, isUDP, isTCP}[i]
			for _, size := range []byte{isLargest, inTinyFragments, isLargest | inTinyFragments} {
				f.Add(append([]byte{how | size, byte(len(m))}, m...))
			}
		}
	}
	f.Fuzz(func(t *testing.T, list []byte) {
		synctest.Test(t, func(t *testing.T) {
			w := newWire(t)
			cfg := api.InterceptConfig{BySource: len(list)%4 != 1, Idle: time.Second, LocalPorts: []uint16{53}}
			for _, network := range []string{"tcp", "udp", "icmp4", "icmp6"} {
				go answerAll(must(w.proxy.Intercept(network, cfg)), network)
			}
			go serveUDP(must(w.proxy.ListenPacket("udp", ":53")))
			must(w.proxy.Listen("tcp", ":53"))
			for len(list) >= 2 {
				choices, m := list[0], list[2:min(len(list), 2+int(list[1]))]
				list = list[2+len(m):]
				fam := families[choices&isIPv6]
				proto := map[bool]byte{true: protoUDP, false: fam.protoICMP()}[choices&isUDP != 0]
				if choices&isTCP != 0 {
					proto = protoTCP
				}
				fragmentSize := 8
				if choices&(isRaw|isLargest) == isLargest {
					m = fam.extend(proto, m)
					fragmentSize = map[bool]int{true: 48, false: 1448}[choices&inTinyFragments != 0]
				}
				if choices&(isRaw|keepsChecksum) == 0 {
					m = withChecksum(fam.client, fam.remote, proto, m)
				}
				switch {
				case choices&isRaw != 0:
					w.send(m)
				case choices&(isLargest|inTinyFragments) != 0:
					w.send(fragmentsOf(fragmentSize, fam.client, fam.remote, proto, m)...)
				case choices&inFragments != 0 && len(m) > 8:
					w.send(fragments(fam.client, fam.remote, proto, m)...)
				default:
					w.send(ipPacket(fam.client, fam.remote, proto, 0, m))
				}
				for len(w.in) > 0 {
					checkPacket(t, <-w.in)
				}
			}
			time.Sleep(2 * time.Minute)
			if n := w.host.Stats().Sockets; n != 6 {
				t.Errorf("%d sockets are open besides the interceptors and the servers", n-6)
			}
		})
	})
}

// extend pads a message to the longest payload of an IP packet, and corrects the length of a datagram.
func (f family) extend(proto byte, m []byte) []byte {
	long := make([]byte, map[bool]int{true: 65535 - 20, false: 65535}[f.client.Is4()])
	copy(long, m)
	if proto == protoUDP {
		be.PutUint16(long[4:], uint16(len(long)))
	}
	return long
}

// answerAll echoes datagrams and answers pings. It refuses TCP, and the ports that are multiples of 3.
func answerAll(in *api.Interceptor, network string) {
	for p, err := in.Next(); err == nil; p, err = in.Next() {
		if network == "tcp" || (p.Source().Port()%3 == 0 && p.Source().Port() > 0) {
			p.Refuse()
		} else if c, err := p.Accept(); err == nil {
			go answer(c.(*api.PacketConn), network)
		}
	}
}

// refusedSize is the size of the messages that answer refuses, as JoinPackets does without a route.
const refusedSize = 13

func answer(c *api.PacketConn, network string) {
	defer c.Close()
	for b := make([]byte, 64<<10); ; {
		n, to, err := c.ReadFromUDPAddrPort(b)
		if err != nil {
			return
		}
		if n == refusedSize {
			c.SetOption(optiontable.Refusal{To: to, Head: [8]byte(b)})
			continue
		}
		if reply, isPing := map[string]byte{"icmp4": 0, "icmp6": 129}[network]; isPing {
			b[0] = reply
		}
		if c.RemoteAddr() != nil {
			c.Write(b[:n])
		} else {
			c.WriteToUDPAddrPort(b[:n], to)
		}
	}
}

func checkPacket(t *testing.T, p []byte) {
	etherType := map[bool][]byte{true: {0x08, 0x00}, false: {0x86, 0xdd}}[p[0]>>4 == 4]
	frame := slices.Concat(make([]byte, 12), etherType, p)
	if h, err := offload.Parse(frame); err != nil || h.Verify([]hal.Frame{{Data: frame}}) == offload.Bad {
		t.Errorf("the proxy has sent %x: %v", p, err)
	}
}
