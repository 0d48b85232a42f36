package script

import (
	"encoding/hex"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
)

// A signature describes the arguments of a call.
type signature struct {
	minArgs, maxArgs int    // without the descriptor
	mayWait          bool   // it is an op with a token
	addr             int    // which argument is an address, from 1
	form             string // an example, for error messages
}

// signatures are the supported calls. Trailing ellipses may be left out.
var signatures = map[string]signature{
	"socket":      {0, 3, false, 0, "socket(..., SOCK_STREAM, IPPROTO_TCP) = 3"},
	"bind":        {0, 2, false, 1, "bind(3, :80) = 0"},
	"listen":      {1, 1, false, 0, "listen(3, 8) = 0"},
	"accept":      {0, 2, true, 0, "accept(3, ..., ...) = 4"},
	"connect":     {0, 2, true, 1, "connect(3, 192.0.2.2:80) = 0"},
	"read":        {2, 2, true, 0, "read(3, ..., 1000) = 1000"},
	"recv":        {2, 3, true, 0, "recv(3, ..., 1000) = 1000"},
	"recvfrom":    {2, 5, true, 4, "recvfrom(3, ..., 1000, 0, 192.0.2.2:53) = 20"},
	"write":       {2, 2, true, 0, "write(3, ..., 1000) = 1000"},
	"send":        {2, 3, true, 0, "send(3, ..., 1000) = 1000"},
	"sendto":      {2, 5, true, 4, "sendto(3, ..., 20, 0, 192.0.2.2:53) = 20"},
	"wait":        {0, 1, true, 0, "wait(3, ...) = 0"},
	"cancel":      {0, 0, false, 0, "cancel(3) = 0"},
	"close":       {0, 0, true, 0, "close(3) = 0"},
	"shutdown":    {1, 1, false, 0, "shutdown(3, SHUT_WR) = 0"},
	"setsockopt":  {3, 4, false, 0, "setsockopt(3, IPPROTO_TCP, TCP_NODELAY, 1) = 0"},
	"getsockopt":  {3, 4, false, 0, "getsockopt(3, IPPROTO_TCP, TCP_MAXSEG, 1460) = 0"},
	"getsockname": {0, 2, false, 1, "getsockname(3, 192.0.2.1:80) = 0"},
	"getpeername": {0, 2, false, 1, "getpeername(3, 192.0.2.2:1000) = 0"},
}

func (c *call) mayWait() bool   { return signatures[c.name].mayWait }
func (c *call) takesAddr() bool { return signatures[c.name].addr > 0 }

// arg returns the i-th argument after the descriptor, or an ellipsis.
func (c *call) arg(i int) arg {
	if i < len(c.args) {
		return c.args[i]
	}
	return arg{at: c.at, kind: argEllipsis}
}

// addr returns the argument with the address.
func (c *call) addr() arg { return c.arg(signatures[c.name].addr - 1) }

// parseCall parses NAME(ARGUMENTS) = RESULT.
func parseCall(c *cursor, cl *call) {
	cl.at = c.at()
	cl.name = c.word()
	sig, ok := signatures[cl.name]
	if !ok {
		c.pos = cl.at
		c.fail(cl.at, "expected a call or a packet (TCP, UDP, ICMP, ICMP6, ARP, IP)%s", c.foundInstead())
	}
	c.expect("(")
	if cl.name != "socket" {
		cl.fdAt = c.at()
		cl.fd = int(c.integer("the descriptor", 0, 1<<30))
	}
	for !c.accept(")") {
		if cl.name != "socket" || len(cl.args) > 0 {
			c.expect(",")
		}
		cl.args = append(cl.args, c.arg())
	}
	c.expect("=")
	cl.want = c.result()
	cl.check(c, sig)
}

// check fails if the arguments do not fit the call.
func (cl *call) check(c *cursor, sig signature) {
	if n := len(cl.args); n < sig.minArgs || n > sig.maxArgs {
		c.fail(cl.at, "%s does not take that many arguments: write it as %s", cl.name, sig.form)
	}
	complain := func(a arg, what string) { c.fail(a.at, "expected %s: write it as %s", what, sig.form) }
	if sig.addr > 0 {
		switch a := cl.addr(); a.kind {
		case argEllipsis, argWord, argAddr, argPort:
		default:
			complain(a, "an address")
		}
	}
	switch cl.name {
	case "read", "recv", "recvfrom", "write", "send", "sendto":
		if a := cl.args[0]; a.kind != argEllipsis && a.kind != argData {
			complain(a, "bytes")
		}
		if a := cl.args[1]; a.kind != argNumber || a.n < 0 || a.n > 1<<26 {
			complain(a, "a length")
		}
		if a := cl.args[0]; strings.HasPrefix(cl.name, "w") || strings.HasPrefix(cl.name, "s") {
			if a.kind == argData && int64(len(a.data)) != cl.args[1].n {
				c.fail(a.at, "these are %d bytes, and the length says %d", len(a.data), cl.args[1].n)
			}
		}
	case "listen":
		if a := cl.args[0]; a.kind != argNumber {
			complain(a, "the backlog")
		}
	case "shutdown":
		if a := cl.args[0]; a.kind != argWord || shutdowns[a.text] == 0 {
			complain(a, "SHUT_RD, SHUT_WR or SHUT_RDWR")
		}
	case "setsockopt", "getsockopt":
		if a := cl.args[1]; a.kind != argWord || optionsByName[a.text] == nil {
			c.fail(a.at, "there is no such option: there are %s", optionNames())
		}
		if a := cl.args[2]; a.kind != argNumber && a.kind != argList && a.kind != argData && !(a.kind == argEllipsis && cl.name[0] == 'g') {
			complain(a, "a value")
		}
	case "socket":
		if _, ok := cl.network(familyIPv4); !ok {
			c.fail(cl.at, "there is no such socket: write %s, or SOCK_DGRAM with IPPROTO_UDP or IPPROTO_ICMP", sig.form)
		}
	}
}

// arg parses one argument of a call.
func (c *cursor) arg() arg {
	a := arg{at: c.at()}
	next := c.rest()
	switch {
	case c.accept("..."):
		a.kind = argEllipsis
	case next == "":
		c.fail(a.at, "expected an argument, and here the line ends")
	case next[0] == '"' || strings.HasPrefix(next, `x"`):
		a.kind, a.data = argData, c.bytes()
	case next[0] == '[' && !strings.Contains(next[:strings.IndexByte(next+"]", ']')], ":"):
		a.kind, a.list = argList, c.list()
	case next[0] == ':' && len(next) > 1 && isDigit(next[1]):
		a.kind, a.addr = argPort, c.endpoint()
	case next[0] == '[' || isAddress(next):
		a.kind, a.addr = argAddr, c.endpoint()
	case isDigit(next[0]) || next[0] == '-':
		a.kind, a.n = argNumber, c.integer("a number", -1<<62, 1<<62)
	default:
		a.kind, a.text = argWord, c.expectWord("an argument")
	}
	return a
}

func isAddress(text string) bool {
	if i := strings.IndexAny(text, ",) \t"); i >= 0 {
		text = text[:i]
	}
	_, err := netip.ParseAddrPort(text)
	_, err2 := netip.ParseAddr(text)
	return err == nil || err2 == nil
}

// list parses numbers in square brackets.
func (c *cursor) list() (ns []int64) {
	c.expect("[")
	for !c.accept("]") {
		if len(ns) > 0 {
			c.expect(",")
		}
		ns = append(ns, c.integer("a number", -1<<62, 1<<62))
	}
	return ns
}

// maxPayload is the length of the longest payload that a script can give.
const maxPayload = 1 << 20

// bytes parses a payload: "text" or x"6869". *N after it repeats it N times.
func (c *cursor) bytes() []byte {
	at := c.at()
	isHex := c.accept("x")
	quoted, err := strconv.QuotedPrefix(c.rest())
	if err != nil || quoted[0] != '"' {
		c.fail(at, `expected bytes, as "text" or x"6869"%s`, c.foundInstead())
	}
	c.pos += len(quoted)
	text, _ := strconv.Unquote(quoted)
	data := []byte(text)
	if isHex {
		if data, err = hex.DecodeString(strings.ReplaceAll(text, " ", "")); err != nil {
			c.fail(at, "these are not bytes in hexadecimal")
		}
	}
	if c.accept("*") {
		n := c.integer("how many times", 0, maxPayload)
		if n*int64(len(data)) > maxPayload {
			c.fail(at, "these are more than %d bytes", maxPayload)
		}
		data = []byte(strings.Repeat(string(data), int(n)))
	}
	return data
}

// result parses the result of a call: N, ERRNO, -1 ERRNO, or any. Text in parentheses after it is
// ignored.
func (c *cursor) result() result {
	r := result{at: c.at()}
	switch {
	case c.accept("..."), c.acceptWord("any"):
		r.any = true
	case c.hasNext("-"):
		if n := c.integer("the result", -1, -1); n == -1 {
			r.errno = c.errno()
		}
	case isDigit((c.rest() + "x")[0]):
		r.n = c.integer("the result", 0, 1<<62)
	default:
		r.errno = c.errno()
	}
	if c.accept("(") {
		i := strings.IndexByte(c.text[c.pos:], ')')
		if i < 0 {
			c.fail(c.pos, "a parenthesis that nothing closes")
		}
		c.pos += i + 1
	}
	return r
}

func (c *cursor) errno() string {
	at := c.at()
	w := c.word()
	if _, ok := errnos[w]; !ok {
		c.pos = at
		c.fail(at, "expected a result, a number or an error as ECONNREFUSED%s", c.foundInstead())
	}
	return w
}

func (r result) String() string {
	switch {
	case r.any:
		return "any"
	case r.errno != "":
		return r.errno
	}
	return fmt.Sprint(r.n)
}
