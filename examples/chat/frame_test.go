package main

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/gobwas/ws"
)

func masked(op ws.OpCode, isFinal bool, payload string) string {
	frame := ws.NewFrame(op, isFinal, []byte(payload))
	return string(ws.MustCompileFrame(ws.MaskFrameWith(frame, [4]byte{1, 2, 3, 4})))
}

var longest = strings.Repeat("x", maxMessageBytes)

var streams = []struct {
	name, in, text string
	code           ws.StatusCode
}{
	{"two messages", masked(ws.OpText, true, longest) + masked(ws.OpText, true, "y"), longest + "y", 0},
	{"a split character", masked(ws.OpText, false, "\xc3") + masked(ws.OpContinuation, true, "\xa9"), "é", 0},
	{"a ping between fragments", masked(ws.OpText, false, longest) + masked(ws.OpPing, true, "p") + masked(ws.OpContinuation, true, ""), longest, 0},
	{"a close without a code", masked(ws.OpClose, true, ""), "", 0},
	{"a close with half a code", masked(ws.OpClose, true, "x"), "", 1002},
	{"no mask", "\x81\x01x", "", 1002},
	{"no first fragment", masked(ws.OpContinuation, true, "x"), "", 1002},
	{"a long ping", masked(ws.OpPing, true, longest), "", 1002},
	{"binary", masked(ws.OpBinary, true, "x"), "", 1003},
	{"invalid UTF-8", masked(ws.OpText, true, "\xc3"), "", 1007},
	{"long fragments", masked(ws.OpText, false, longest) + masked(ws.OpContinuation, false, "x"), "", 1009},
	{"the largest length", masked(ws.OpText, false, "x") + "\x80\xff\x7f\xff\xff\xff\xff\xff\xff\xffmask", "", 1009},
}

// parseBytewise returns the messages of a stream that arrives byte by byte, and its close code.
func parseBytewise(stream string) (messages []string, code ws.StatusCode) {
	var p parser
	var in []byte
	for i := range len(stream) {
		in = append(in, stream[i])
		frame, n, bad := p.parse(in)
		if bad != nil {
			return messages, bad.code
		}
		if frame.Header.OpCode == ws.OpText {
			messages = append(messages, string(frame.Payload))
		}
		in = in[n:]
	}
	return messages, 0
}

func TestParser(t *testing.T) {
	for _, s := range streams {
		messages, code := parseBytewise(s.in)
		if strings.Join(messages, "") != s.text || code != s.code {
			t.Errorf("%s: got %q and code %d, want %q and code %d", s.name, messages, code, s.text, s.code)
		}
	}
}

func FuzzParser(f *testing.F) {
	for _, s := range streams {
		f.Add(s.in)
	}
	f.Fuzz(func(t *testing.T, stream string) {
		messages, _ := parseBytewise(stream)
		for _, message := range messages {
			if len(message) > maxMessageBytes || !utf8.ValidString(message) {
				t.Errorf("the parser has accepted %q", message)
			}
		}
	})
}
