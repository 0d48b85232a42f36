package page

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/sim/internal/recent"
)

// flows finds the connections of a page in the frames that hosts have sent. The datagrams between two
// UDP ports count as a connection, too.
type flows struct {
	byKey map[flowKey]*flow
	conns []*Conn
}

type flowKey struct {
	proto    uint8
	from, to netip.AddrPort
}

func keyOf(h *offload.Headers) flowKey {
	return flowKey{h.Proto, netip.AddrPortFrom(h.Src, h.SrcPort), netip.AddrPortFrom(h.Dst, h.DstPort)}
}

func (k flowKey) reverse() flowKey { return flowKey{k.proto, k.to, k.from} }

// A flow is one direction of a connection.
type flow struct {
	conn        *Conn
	back        *flow
	bytes       *int // in conn
	begun       bool
	first, next uint32 // sequence numbers: of the first segment, and behind the highest
}

// add adds a segment or a datagram to its connection.
func (fs *flows) add(m *message, h *offload.Headers) {
	var seq uint32
	if h.Proto == iphdr.TCP {
		seq = binary.BigEndian.Uint32(m.data[h.L4+4:])
	}
	f := fs.byKey[keyOf(h)]
	if f == nil || h.TCPFlags&(tcpSYN|tcpACK) == tcpSYN && f.begun && seq != f.first { // the ports are used again
		f = fs.open(m, keyOf(h))
	}
	c, size := f.conn, len(payload(m.data, h))
	m.flow, m.Conn, c.Last = f, c.Number, m.At
	if h.Proto == iphdr.UDP {
		*f.bytes += size
		return
	}
	if !f.begun {
		f.begun, f.first, f.next = true, seq, seq
	}
	control := 0
	if h.TCPFlags&(tcpSYN|tcpFIN) != 0 {
		control = 1
	}
	switch fresh := int(int32(seq + uint32(size+control) - f.next)); {
	case size+control == 0:
		m.Minor = h.TCPFlags&tcpRST == 0
	case fresh > 0:
		f.next += uint32(fresh)
		*f.bytes += min(size, fresh-control)
	default:
		m.Again = true
		c.Again++
	}
	switch {
	case h.TCPFlags&tcpRST != 0 && !c.Reset:
		c.State, c.Reset = "reset by "+m.From, true
	case h.TCPFlags&tcpFIN != 0 && c.State == "open":
		c.State = "closed by " + m.From
	case h.TCPFlags&tcpSYN == 0 && c.State == "opening":
		c.State = "open"
	}
}

// open adds a connection, and returns the direction of its first frame.
func (fs *flows) open(m *message, k flowKey) *flow {
	c := &Conn{Number: len(fs.conns) + 1, Proto: "UDP", First: m.At, From: fmt.Sprintf("%s:%d", m.From, k.from.Port()), To: k.to.String()}
	if m.To != "" {
		c.To = fmt.Sprintf("%s:%d", m.To, k.to.Port())
	}
	if k.proto == iphdr.TCP {
		c.Proto, c.State = "TCP", "opening"
	}
	f := &flow{conn: c, bytes: &c.Sent}
	f.back = &flow{conn: c, bytes: &c.Answered, back: f}
	if fs.byKey == nil {
		fs.byKey = map[flowKey]*flow{}
	}
	fs.byKey[k.reverse()], fs.byKey[k] = f.back, f
	fs.conns = append(fs.conns, c)
	return f
}

// arrive makes answers belong to the connection of a frame, also if its addresses were translated on the way.
func (fs *flows) arrive(m *message, data []byte) {
	if h, err := offload.Parse(data); err == nil && fs.byKey[keyOf(&h).reverse()] == nil {
		fs.byKey[keyOf(&h).reverse()] = m.flow.back
	}
}

// list returns the connections that were used last, in the order in which they began.
func (fs *flows) list() recent.List[Conn] {
	var conns []Conn
	byUse := slices.SortedStableFunc(slices.Values(fs.conns), func(a, b *Conn) int { return cmp.Compare(b.Last, a.Last) })
	for _, c := range byUse[:min(len(byUse), MaxListed)] {
		conns = append(conns, *c)
	}
	slices.SortFunc(conns, func(a, b Conn) int { return a.Number - b.Number })
	return recent.List[Conn]{Items: conns, All: len(fs.conns)}
}
