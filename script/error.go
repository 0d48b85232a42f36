package script

import (
	"fmt"
	"strings"
)

// An Error is an error in a line of a script. If Parse returns it, the line itself is wrong. If Run
// returns it, the host did something else than the line expects, or the line cannot be executed.
type Error struct {
	File      string
	Line, Col int    // from 1; the column counts bytes
	Text      string // the line
	Msg       string // the message
	Want      string // the expected packet; may be empty
	Seen      string // the packet that the host sent instead; may be empty
}

// Error returns one line, in the format of compilers.
func (e *Error) Error() string {
	return fmt.Sprintf("%s:%d:%d: %s", e.File, e.Line, e.Col, e.Msg)
}

// Detail returns several lines: the line of the script, a mark under the place, and the packets
// that were expected and seen.
func (e *Error) Detail() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v\n", e)
	if e.Text != "" {
		fmt.Fprintf(&b, "    %s\n    %s^\n", e.Text, indentation(e.Text, e.Col-1))
	}
	if e.Want != "" {
		fmt.Fprintf(&b, "  expected: %s\n", e.Want)
	}
	if e.Seen != "" {
		fmt.Fprintf(&b, "  seen:     %s\n", e.Seen)
	}
	return b.String()
}

// indentation returns space that is as wide as the first n bytes of a line.
func indentation(line string, n int) string {
	return strings.Map(func(r rune) rune {
		if r == '\t' {
			return r
		}
		return ' '
	}, line[:min(max(n, 0), len(line))])
}

// errorAt makes an error about a line, from 1, and a byte in it, from 0.
func (s *Script) errorAt(line, at int, msg string) *Error {
	e := &Error{File: s.Name, Line: line, Col: at + 1, Msg: msg}
	if line >= 1 && line <= len(s.lines) {
		e.Text = strings.ReplaceAll(s.lines[line-1], "\r", " ") // a terminal would overwrite the line
	}
	return e
}
