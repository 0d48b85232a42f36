package ringtailtest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// This file finds the text in a message. Encrypted and compressed data has printable bytes by chance,
// which must be neither quoted nor taken for the words of a message.

const (
	// exactSize is how many bytes a message may have to be shown with its binary data.
	exactSize = 24
	// shortText is the fewest printable characters in a row that count as text in binary data.
	shortText = 4
	// longText replaces shortText in random data, where only one message in 50,000 has so many.
	longText = 16
)

// isTLS reports whether the message begins with a whole TLS record (RFC 8446, section 5.1).
func (m *message) isTLS() bool {
	const firstType, lastType, headerLen = 20, 23, 5
	length := int(binary.BigEndian.Uint16(m.head[3:]))
	return m.head[0] >= firstType && m.head[0] <= lastType && m.head[1] == 3 && m.head[2] <= 3 &&
		length > 0 && headerLen+length <= m.size
}

// isRandom reports whether data, apart from its long texts, seems to be encrypted or compressed. Nearly
// half of such bytes are invalid UTF-8, and only a tenth are small letters. The binary formats of
// programs have more letters than that, or mostly small numbers.
func isRandom(data []byte) bool {
	if len(data) < longText || utf8.Valid(data) {
		return false
	}
	size, letters, invalid := len(data), 0, 0
	for from, to := range printableRuns(data) {
		if utf8.RuneCount(data[from:to]) >= longText {
			size -= to - from
			continue
		}
		for _, b := range data[from:to] {
			if 'a' <= b && b <= 'z' {
				letters++
			}
		}
	}
	for len(data) > 0 {
		r, n := utf8.DecodeRune(data)
		if data = data[n:]; r == utf8.RuneError {
			invalid++
		}
	}
	return invalid > letters && 5*invalid > size
}

// printableRuns yields where each series of printable characters and white space begins and ends.
func printableRuns(data []byte) iter.Seq2[int, int] {
	return func(yield func(from, to int) bool) {
		for from, i := 0, 0; i <= len(data); {
			r, n := utf8.DecodeRune(data[i:]) // the end is an error too
			if r == utf8.RuneError || !unicode.IsGraphic(r) && !strings.ContainsRune("\t\n\f\r", r) {
				if n = max(n, 1); from < i && !yield(from, i) {
					return
				}
				from = i + n
			}
			i += n
		}
	}
}

// keepText overwrites data with invalid UTF-8, except for each text of at least shortest characters.
func keepText(data []byte, shortest int) {
	next := 0
	eraseUntil := func(end int) {
		for ; next < end; next++ {
			data[next] = 0xff
		}
	}
	for from, to := range printableRuns(data) {
		if utf8.RuneCount(data[from:to]) >= shortest {
			eraseUntil(from)
			next = to
		}
	}
	eraseUntil(len(data))
}

// dataText quotes the data, with a bar between its packets. In a long message, a dot stands for binary
// data, and an ellipsis for the middle.
func (m *message) dataText() string {
	if m.isTLS() {
		return fmt.Sprintf("TLS (%d bytes)", m.size)
	}
	head, tail := m.kept()
	data := slices.Concat(head, tail)
	hidden, remark := m.size-len(data), ""
	if m.size > exactSize {
		shortest := shortText
		if isRandom(data) {
			shortest = longText
		}
		if keepText(data, shortest); hidden > 0 || !utf8.Valid(data) {
			remark = fmt.Sprintf(" (%d bytes)", m.size)
		}
	}
	quote := func(part []byte) string {
		if m.size > exactSize {
			part = bytes.ToValidUTF8(part, []byte("·"))
		}
		text := strconv.Quote(string(part))
		if bytes.ContainsRune(data, '"') { // spares JSON the backslashes
			text = "`" + strings.ReplaceAll(text[1:len(text)-1], `\"`, `"`) + "`"
		}
		return text
	}
	text, from := "", 0
	for i := 1; i < len(data); i++ {
		switch {
		case i == len(head) && hidden > 0:
			text, from = text+quote(data[from:i])+" … ", i
		case i < len(head) && m.headCuts>>i&1 != 0, i >= len(head) && m.tailCuts>>(len(data)-i)&1 != 0:
			text, from = text+quote(data[from:i])+"|", i
		}
	}
	return text + quote(data[from:]) + remark
}
