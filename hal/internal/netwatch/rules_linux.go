package netwatch

import (
	"bytes"
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// A rule is a rule of policy routing (ip-rule(8)).
type rule struct {
	from, to netip.Prefix
	action   uint8 // such as FR_ACT_TO_TBL
	table    uint32
	priority uint32
	target   uint32 // the priority at which FR_ACT_GOTO continues
	inverted bool
	minBits  int // routes with a shorter prefix are ignored: suppress_prefixlength plus one

	// special is true if the rule selects by more than addresses, such as by a mark, a user or a
	// port. The host's packets count as having none of these.
	special bool
}

// sizeofRuleHeader is the size of struct fib_rule_hdr.
const sizeofRuleHeader = 12

// parseRule parses a struct fib_rule_hdr with its attributes.
func parseRule(m []byte) (rule, bool) {
	unspecified, isIP := unspecifiedOf(m[0])
	r := rule{
		action:   m[7],
		table:    uint32(m[4]),
		inverted: uint32Of(m[8:])&unix.FIB_RULE_INVERT != 0,
		special:  m[3] != 0, // the type of service
	}
	to, from := unspecified, unspecified
	for kind, value := range attributes(m[sizeofRuleHeader:]) {
		switch kind {
		case unix.FRA_DST:
			to = addrOf(value)
		case unix.FRA_SRC:
			from = addrOf(value)
		case unix.FRA_TABLE:
			r.table = uint32Of(value)
		case unix.FRA_PRIORITY:
			r.priority = uint32Of(value)
		case unix.FRA_GOTO:
			r.target = uint32Of(value)
		case unix.FRA_SUPPRESS_PREFIXLEN:
			r.minBits = int(int32(uint32Of(value))) + 1
		case unix.FRA_IIFNAME: // "iif lo" selects the packets that the machine itself sends
			r.special = r.special || !bytes.Equal(value, []byte("lo\x00"))
		case unix.FRA_FWMARK:
			r.special = r.special || uint32Of(value) != 0
		case unix.FRA_FWMASK, unix.FRA_PROTOCOL, unix.FRA_FLOW, unix.FRA_SUPPRESS_IFGROUP, unix.FRA_PAD:
		default:
			r.special = true
		}
	}
	r.to = netip.PrefixFrom(to, int(m[1])).Masked()
	r.from = netip.PrefixFrom(from, int(m[2]))
	return r, isIP
}

// A policy chooses the routes for packets from one source address, as the kernel does.
type policy struct {
	rules    []rule // the rules that may match, by priority
	source   netip.Addr
	tables   map[uint32]sharedaddr.Table[[]kernelRoute] // the preferred route of a prefix is first
	prefixes []netip.Prefix                             // of all routes and rules, sorted
}

// newPolicy returns the policy for a source address. It ignores the rules and routes of the other
// address family.
func newPolicy(source netip.Addr, rules []rule, routes []kernelRoute) *policy {
	p := &policy{source: source, tables: map[uint32]sharedaddr.Table[[]kernelRoute]{}}
	for _, r := range rules {
		isOfFamily := r.to.Addr().Is4() == source.Is4()
		if isOfFamily && (r.inverted || r.selects(source)) {
			p.rules = append(p.rules, r)
		}
	}
	if p.rules == nil { // the kernel was built without policy routing
		unspecified := netip.PrefixFrom(source, 0).Masked()
		for _, table := range []uint32{unix.RT_TABLE_LOCAL, unix.RT_TABLE_MAIN} {
			p.rules = append(p.rules, rule{from: unspecified, to: unspecified, action: unix.FR_ACT_TO_TBL, table: table})
		}
	}

	prefixes := map[netip.Prefix]bool{}
	tables := map[uint32]map[netip.Prefix][]kernelRoute{}
	for _, r := range p.rules {
		prefixes[r.to] = true
		tables[r.table] = map[netip.Prefix][]kernelRoute{}
	}
	for _, r := range routes {
		if table := tables[r.table]; table != nil && r.from.Contains(source) {
			prefixes[r.to] = true
			table[r.to] = append(table[r.to], r)
		}
	}
	for id, table := range tables {
		for _, list := range table {
			slices.SortStableFunc(list, func(a, b kernelRoute) int {
				return cmp.Or(cmp.Compare(a.metric, b.metric), cmp.Compare(a.rank, b.rank))
			})
		}
		p.tables[id] = sharedaddr.NewTable(table)
	}
	p.prefixes = slices.SortedFunc(maps.Keys(prefixes), func(a, b netip.Prefix) int {
		return cmp.Or(a.Addr().Compare(b.Addr()), cmp.Compare(a.Bits(), b.Bits()))
	})
	return p
}

// selects reports whether the rule's selectors, apart from the destination, match a packet of the
// host.
func (r *rule) selects(source netip.Addr) bool { return !r.special && r.from.Contains(source) }

// lookup returns the routes for one of p.prefixes, the preferred route first, or nil if the prefix
// is unreachable. The result holds for all addresses of the prefix that are in no longer one of
// p.prefixes, because no rule and no route distinguishes these addresses.
func (p *policy) lookup(to netip.Prefix) []kernelRoute {
	var resumeAt uint32
	for i := range p.rules {
		r := &p.rules[i]
		matches := sharedaddr.Covers(r.to, to) && r.selects(p.source)
		if matches == r.inverted || r.priority < resumeAt {
			continue
		}
		switch r.action {
		case unix.FR_ACT_NOP:
		case unix.FR_ACT_GOTO:
			resumeAt = r.target
		case unix.FR_ACT_TO_TBL:
			routes, ok := p.tables[r.table].Lookup(to)
			if ok && routes[0].kind != unix.RTN_THROW && routes[0].to.Bits() >= r.minBits {
				return routes
			}
		default: // blackhole, unreachable or prohibit
			return nil
		}
	}
	return nil
}
