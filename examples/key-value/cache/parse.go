package cache

import (
	"bytes"
	"errors"
	"math"
	"slices"
	"strconv"
)

const (
	maxLine  = 16 << 10 // bytes
	maxWords = 1024     // of a request
)

var (
	errIncomplete = errors.New("the request is incomplete")
	errLongLine   = errors.New("protocol error: the line is too long")
	errLength     = errors.New("protocol error: a length is invalid or too large")
	errSyntax     = errors.New("protocol error: expected a bulk string")
)

// A parser remembers how far it has come in an incomplete request, so its time is linear in the
// request's size however the bytes arrive. A request is an array of bulk strings, or a line of
// words as a person types it:
//
//	*2\r\n$3\r\nGET\r\n$6\r\ncolour\r\n
//	GET colour\n
type parser struct {
	offset    int // of the first line or bulk string that is incomplete
	wordsLeft int // of the array, from offset on
	searched  int // the line at offset does not end before this offset
	needed    int // a shorter input is still incomplete; 0 at the start of a request
}

// parse appends the words of the first request in input to words, and returns the request's length.
// The words point into input, and no bulk string is longer than maxWord bytes.
func (p *parser) parse(words [][]byte, input []byte, maxWord int64) (_ [][]byte, length int, err error) {
	if len(input) < p.needed {
		return nil, 0, errIncomplete
	}
	if p.needed > 0 {
		if _, err := p.resume(words, input, maxWord); err != nil {
			return nil, 0, err
		}
		*p = parser{} // the input may have moved, so a second pass collects the words
	}
	if words, err = p.resume(words, input, maxWord); err != nil {
		return nil, 0, err
	}
	length = p.offset
	*p = parser{}
	return words, length, nil
}

// resume appends the words from p.offset to the end of the request.
func (p *parser) resume(words [][]byte, input []byte, maxWord int64) ([][]byte, error) {
	if p.offset == 0 {
		line, end, err := p.line(input)
		if err != nil {
			return nil, err
		}
		p.offset = end
		digits, isArray := bytes.CutPrefix(line, []byte("*"))
		if !isArray {
			return slices.AppendSeq(words, bytes.FieldsSeq(line)), nil
		}
		if p.wordsLeft, err = parseLength(digits, maxWords); err != nil {
			return nil, err
		}
	}
	for ; p.wordsLeft > 0; p.wordsLeft-- {
		word, end, err := p.bulkString(input, maxWord)
		if err != nil {
			return nil, err
		}
		words = append(words, word)
		p.offset = end
	}
	return words, nil
}

// bulkString returns the bulk string at p.offset, and the offset after it. It allocates nothing for
// the length that a client announces. Only bytes that have arrived take memory.
func (p *parser) bulkString(input []byte, maxWord int64) (word []byte, end int, err error) {
	line, start, err := p.line(input)
	if err != nil {
		return nil, 0, err
	}
	digits, isBulk := bytes.CutPrefix(line, []byte("$"))
	if !isBulk {
		return nil, 0, errSyntax
	}
	n, err := parseLength(digits, min(maxWord, int64(math.MaxInt-start-len("\r\n"))))
	if err != nil {
		return nil, 0, err
	}
	end = start + n + len("\r\n")
	if len(input) < end {
		p.needed = end
		return nil, 0, errIncomplete
	}
	word, isTerminated := bytes.CutSuffix(input[start:end], []byte("\r\n"))
	if !isTerminated {
		return nil, 0, errSyntax
	}
	return word, end, nil
}

// line returns the line at p.offset, and the offset after it.
func (p *parser) line(input []byte) (line []byte, end int, err error) {
	from, limit := max(p.offset, p.searched), p.offset+maxLine
	i := bytes.IndexByte(input[from:min(len(input), limit)], '\n')
	switch {
	case i >= 0:
		return bytes.TrimSuffix(input[p.offset:from+i], []byte("\r")), from + i + 1, nil
	case len(input) >= limit:
		return nil, 0, errLongLine
	}
	p.searched = len(input)
	p.needed = len(input) + 1
	return nil, 0, errIncomplete
}

func parseLength(digits []byte, limit int64) (int, error) {
	n, err := strconv.Atoi(string(digits))
	if err != nil || n < 0 || int64(n) > limit {
		return 0, errLength
	}
	return n, nil
}
