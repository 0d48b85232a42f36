package cache

import (
	"bytes"
	"errors"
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

// parseRequest appends the words of the first request in input to words, and returns the input that
// follows. The words point into input, and none is longer than maxWord bytes. A request is an array
// of bulk strings, or a line of words as a person types it:
//
//	*2\r\n$3\r\nGET\r\n$6\r\ncolour\r\n
//	GET colour\n
func parseRequest(words [][]byte, input []byte, maxWord int64) (_ [][]byte, rest []byte, err error) {
	line, rest, err := cutLine(input)
	if err != nil {
		return nil, nil, err
	}
	digits, isArray := bytes.CutPrefix(line, []byte("*"))
	if !isArray {
		return slices.AppendSeq(words, bytes.FieldsSeq(line)), rest, nil
	}
	count, err := parseLength(digits, maxWords)
	if err != nil {
		return nil, nil, err
	}
	for range count {
		var word []byte
		if word, rest, err = cutBulkString(rest, maxWord); err != nil {
			return nil, nil, err
		}
		words = append(words, word)
	}
	return words, rest, nil
}

// cutBulkString allocates nothing for the length that a client announces. Only bytes that have
// arrived take memory.
func cutBulkString(input []byte, maxWord int64) (word, rest []byte, err error) {
	line, rest, err := cutLine(input)
	if err != nil {
		return nil, nil, err
	}
	digits, isBulk := bytes.CutPrefix(line, []byte("$"))
	if !isBulk {
		return nil, nil, errSyntax
	}
	n, err := parseLength(digits, maxWord)
	if err != nil {
		return nil, nil, err
	}
	if len(rest)-len("\r\n") < n {
		return nil, nil, errIncomplete
	}
	word = rest[:n]
	rest, isTerminated := bytes.CutPrefix(rest[n:], []byte("\r\n"))
	if !isTerminated {
		return nil, nil, errSyntax
	}
	return word, rest, nil
}

func cutLine(input []byte) (line, rest []byte, err error) {
	end := bytes.IndexByte(input[:min(len(input), maxLine)], '\n')
	switch {
	case end >= 0:
		return bytes.TrimSuffix(input[:end], []byte("\r")), input[end+1:], nil
	case len(input) >= maxLine:
		return nil, nil, errLongLine
	}
	return nil, nil, errIncomplete
}

func parseLength(digits []byte, limit int64) (int, error) {
	n, err := strconv.Atoi(string(digits))
	if err != nil || n < 0 || int64(n) > limit {
		return 0, errLength
	}
	return n, nil
}
