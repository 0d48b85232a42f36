package script

import (
	"net/netip"
	"time"

	"github.com/ringtail-net/ringtail/hal"
)

// A Script is a parsed script. It does not change: it may be run several times, and
// by several goroutines.
type Script struct {
	Name string // the name given to Parse, for errors

	lines    []string
	settings settings
	steps    []step
}

// A step is a line with a packet, a call or a conversation.
type step struct {
	line int // from 1
	when when

	// One of these is set.
	call         *call
	packet       *packet
	conversation *conversationLine
}

// when is the time at which a step happens. The zero value is the start of the script.
type when struct {
	at       int
	relative bool          // to the step before
	any      bool          // *: at any time
	from, to time.Duration // to > from: within a range
}

// A num is a field of a packet. A script may leave it out, or allow any value.
type num struct {
	set, any bool
	v        uint32
	at       int
}

func given(v uint32) num { return num{set: true, v: v} }

// known reports whether the script gives a value.
func (n num) known() bool { return n.set && !n.any }

// or returns the value if it is known, and v otherwise.
func (n num) or(v uint32) uint32 {
	if n.known() {
		return n.v
	}
	return v
}

// A protocol is the first word of a line about a packet.
type protocol uint8

const (
	protoTCP protocol = iota + 1
	protoUDP
	protoICMP
	protoICMP6
	protoARP
	protoIP // any other protocol
)

var protocolNames = [...]string{"", "TCP", "UDP", "ICMP", "ICMP6", "ARP", "IP"}

func (p protocol) String() string { return protocolNames[p] }

// A packet is one of the script, or one that the host has sent. Both have the same fields, so that
// they can be compared and written in the same way.
type packet struct {
	at               int
	in               bool // <: to the host
	proto            protocol
	conversation     string        // the name in the script; "" is the default conversation
	seenConversation *conversation // of a packet of the host: its conversation, or nil

	flags      uint8
	flagsAny   bool
	flagsAt    int
	seq, ack   num
	win, urg   num
	size       num // of the payload
	options    []option
	hasOptions bool // the script lists the options
	data       payload

	icmp     icmp
	quoteErr string // of an ICMP error of the host: what is wrong with the packet that it quotes
	arp      arp
	ip       ipFields

	src, dst netip.AddrPort // of a packet of the host, or as given in the script
}

// ipFields are the fields of an IP header that a script can give.
type ipFields struct {
	ttl, tos num
	df       num // 0 or 1
	frag     num // offset of a fragment, in bytes
	more     num // 0 or 1
	next     num // the protocol of protoIP
	badSum   bool
	sumAt    int
}

// The flags of a TCP segment, as its header has them.
const (
	flagFIN = 1 << iota
	flagSYN
	flagRST
	flagPSH
	flagACK
	flagURG
	flagECE
	flagCWR
)

// flagLetters are in the order of the bits.
const flagLetters = "FSRP.UEC"

// An option of a TCP segment.
type option struct {
	at     int
	kind   uint8
	v      num // mss, wscale
	val    num // of a timestamp
	ecr    num
	blocks [][2]num // of SACK
	raw    []byte   // of a kind that has no name
}

// The kinds of options (RFC 9293, RFC 7323, RFC 2018).
const (
	optEnd       = 0
	optNop       = 1
	optMSS       = 2
	optScale     = 3
	optSACKOK    = 4
	optSACK      = 5
	optTimestamp = 8
)

// A payload is the data of a packet. If set is false, the script gives only the length, or nothing.
type payload struct {
	set  bool
	data []byte
	at   int
}

// icmp is a message of ICMP or ICMPv6.
type icmp struct {
	typ, code num
	mtu       num // of errors about the size of a packet; of parameter problems, the pointer
	id, seq   num // of an echo
	quote     num // of an error: the sequence number of the quoted segment
	target    netip.Addr
	mac       hal.MAC
	hasMAC    bool
}

type arp struct {
	reply  bool
	target netip.Addr // the address that a request asks for, or that a reply is for
	mac    hal.MAC
	hasMAC bool
}

type conversationLine struct {
	at            int
	name          string
	local, remote netip.AddrPort // invalid, or with port 0: the default
	isn           num
}

// A call is a call of the program under test.
type call struct {
	at     int
	name   string
	fd     int
	fdAt   int
	args   []arg // after the descriptor
	want   result
	hasEnd bool // the call returns at end
	end    time.Duration
	endAt  int

	waited   bool // a wait checks the result
	waitsFor int  // of a wait: the index of the step with the call
}

// A result is the expected result of a call.
type result struct {
	at    int
	any   bool
	n     int64
	errno string // "" for success
}

type arg struct {
	at   int
	kind argKind
	n    int64
	text string // of a word
	data []byte
	list []int64
	addr netip.AddrPort // with argPort only the port is valid
}

type argKind uint8

const (
	argEllipsis argKind = iota + 1
	argNumber
	argWord
	argData
	argList
	argAddr
	argPort
)
