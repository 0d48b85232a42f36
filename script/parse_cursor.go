package script

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// A cursor reads one line from left to right. If the line has something else than was asked for, it
// panics with a syntaxError, which Parse recovers. So the functions that parse need no error
// handling.
type cursor struct {
	text string // without its comment
	pos  int
}

// A syntaxError is an error in a line, at a byte that counts from 0.
type syntaxError struct {
	at  int
	msg string
}

func (c *cursor) fail(at int, format string, args ...any) {
	panic(syntaxError{at, fmt.Sprintf(format, args...)})
}

// space skips white space, and text in back quotes.
func (c *cursor) space() {
	for c.pos < len(c.text) {
		switch c.text[c.pos] {
		case ' ', '\t', '\r':
			c.pos++
		case '`':
			n := strings.IndexByte(c.text[c.pos+1:], '`')
			if n < 0 {
				c.fail(c.pos, "a back quote that nothing ends")
			}
			c.pos += n + 2
		default:
			return
		}
	}
}

func (c *cursor) rest() string {
	c.space()
	return c.text[c.pos:]
}

// at returns the position of the next token.
func (c *cursor) at() int {
	c.space()
	return c.pos
}

func (c *cursor) hasNext(mark string) bool { return strings.HasPrefix(c.rest(), mark) }

// accept skips mark if it comes next.
func (c *cursor) accept(mark string) bool {
	if !c.hasNext(mark) {
		return false
	}
	c.pos += len(mark)
	return true
}

func (c *cursor) expect(mark string) {
	if !c.accept(mark) {
		c.fail(c.pos, "expected %q%s", mark, c.foundInstead())
	}
}

// foundInstead describes what comes next, for error messages.
func (c *cursor) foundInstead() string {
	next := c.rest()
	if next == "" {
		return ", and here the line ends"
	}
	if i := strings.IndexAny(next, " \t,"); i > 0 {
		next = next[:i]
	}
	return fmt.Sprintf(", not %q", next)
}

// end fails if the line has not ended.
func (c *cursor) end() {
	if c.rest() != "" {
		c.fail(c.pos, "expected the end of the line%s", c.foundInstead())
	}
}

// takeWhile returns the next bytes for which in returns true, and skips them.
func (c *cursor) takeWhile(in func(byte) bool) string {
	c.space()
	from := c.pos
	for c.pos < len(c.text) && in(c.text[c.pos]) {
		c.pos++
	}
	return c.text[from:c.pos]
}

func isDigit(b byte) bool  { return '0' <= b && b <= '9' }
func isLetter(b byte) bool { return 'a' <= b|0x20 && b|0x20 <= 'z' || b == '_' }
func isWord(b byte) bool   { return isLetter(b) || isDigit(b) }

// word returns the next word, and skips it. It returns "" if there is none.
func (c *cursor) word() string {
	if next := c.rest(); next == "" || !isLetter(next[0]) {
		return ""
	}
	return c.takeWhile(isWord)
}

// acceptWord skips the word w if it comes next as a whole.
func (c *cursor) acceptWord(w string) bool {
	from := c.at()
	if c.word() == w {
		return true
	}
	c.pos = from
	return false
}

func (c *cursor) expectWord(what string) string {
	w := c.word()
	if w == "" {
		c.fail(c.pos, "expected %s%s", what, c.foundInstead())
	}
	return w
}

// integer parses a number from lo to hi, written as in Go: 010 is octal.
func (c *cursor) integer(what string, lo, hi int64) int64 {
	from := c.at()
	c.accept("-")
	c.takeWhile(isWord)
	n, err := strconv.ParseInt(c.text[from:c.pos], 0, 64)
	if err != nil {
		c.pos = from
		c.fail(from, "expected %s%s", what, c.foundInstead())
	}
	if n < lo || n > hi {
		c.fail(from, "%s is %d, must be from %d to %d", what, n, lo, hi)
	}
	return n
}

// number parses the value of a field: a number of up to bits bits, or any.
func (c *cursor) number(what string, bits int) num {
	at := c.at()
	if c.acceptWord("any") {
		return num{set: true, any: true, at: at}
	}
	return num{set: true, at: at, v: uint32(c.integer(what, 0, 1<<bits-1))}
}

// maxSeconds limits a time in a script to eleven days, because a run executes all timers of the host
// in that time.
const maxSeconds = 1_000_000

// seconds parses a time such as 1, .5 or 0.25.
func (c *cursor) seconds() time.Duration {
	from := c.at()
	whole := c.takeWhile(isDigit)
	part := ""
	// A point belongs to the number if a digit follows: 1...2 is two times.
	if next := c.text[c.pos:]; len(next) > 1 && next[0] == '.' && isDigit(next[1]) {
		c.pos++
		part = c.takeWhile(isDigit)
	}
	if whole == "" && part == "" {
		c.fail(from, "expected a time in seconds%s", c.foundInstead())
	}
	if len(part) > 9 {
		c.fail(from, "%s%s is finer than a nanosecond", whole, "."+part)
	}
	s, err := strconv.ParseInt("0"+whole, 10, 64)
	if err != nil || s > maxSeconds {
		c.fail(from, "%s seconds are more than the %d that a script can wait", whole, maxSeconds)
	}
	ns, _ := strconv.ParseInt((part + "000000000")[:9], 10, 64)
	return time.Duration(s)*time.Second + time.Duration(ns)
}

// cutComment returns the line without its comment: // outside of quotes, and what follows.
func cutComment(line string) string {
	quoted := byte(0)
	for i := 0; i < len(line); i++ {
		switch b := line[i]; {
		case quoted == '"' && b == '\\':
			i++
		case quoted != 0:
			if b == quoted {
				quoted = 0
			}
		case b == '"' || b == '`':
			quoted = b
		case strings.HasPrefix(line[i:], "//"):
			return line[:i]
		}
	}
	return line
}
