package main

import (
	"bytes"
	"strconv"
)

var (
	crlf      = []byte("\r\n")
	fieldsEnd = []byte("\r\n\r\n")
)

// A progress follows an incomplete request as its bytes arrive. The parser of fasthttp cannot
// resume, so calling it for each new byte would take quadratic time. With a progress it runs at
// most three times: at the first bytes, at the end of the head, and at the end of the body.
//
// A progress decides only when the parser runs. The parser alone decides whether a request is
// valid and where it ends, so the two cannot disagree about that.
type progress struct {
	part     part // which is awaited
	start    int  // the offset of the part, which may not have arrived yet
	searched int  // the part does not end before this offset

	hasHead    bool // the parser has accepted the head
	chunkBytes int  // the sum of the chunks' sizes
	trailer    int  // the offset of the trailer, or 0 while the head is awaited
}

type part uint8

const (
	requestLine part = iota // and any empty lines before it
	fields                  // of the head or of the trailer
	chunkSize               // a line
	chunkEnd                // the CRLF after a chunk's data
	end                     // the parser can decide
)

// beginBody follows a head of headLen bytes. contentLength is fasthttp's value.
func (p *progress) beginBody(headLen, contentLength int) {
	*p = progress{part: end, start: headLen + max(contentLength, 0), hasHead: true}
	if contentLength == chunked {
		p.part = chunkSize
	}
}

// isDue looks at the new bytes of a request, and reports whether the parser should run. That is so
// at the end of the head, at the end of the request, and at a chunk that cannot be valid.
func (p *progress) isDue(in []byte) bool {
	for p.start <= len(in) {
		switch p.part {
		case requestLine:
			line, ok := p.cutLine(in)
			if !ok {
				return len(in) >= maxHead
			}
			if len(line) > 0 {
				p.part = fields
			}
		case fields:
			if !p.hasFields(in) {
				return len(in)-p.trailer >= maxHead
			}
			p.part = end
		case chunkSize:
			line, ok := p.cutLine(in)
			if !ok {
				return false
			}
			p.beginChunk(line)
		case chunkEnd:
			if len(in) < p.start+len(crlf) {
				return false
			}
			if !bytes.HasPrefix(in[p.start:], crlf) {
				return true
			}
			p.part = chunkSize
			p.start += len(crlf)
		case end:
			return true
		}
	}
	return false
}

// cutLine returns the line at p.start without its end, and moves past it.
func (p *progress) cutLine(in []byte) (line []byte, ok bool) {
	from := max(p.start, p.searched)
	i := bytes.IndexByte(in[from:], '\n')
	if i < 0 {
		p.searched = len(in)
		return nil, false
	}
	line = in[p.start : from+i]
	p.start = from + i + 1
	return bytes.TrimSuffix(line, []byte("\r")), true
}

// hasFields reports whether the empty line after the fields has arrived.
func (p *progress) hasFields(in []byte) bool {
	from := max(p.start, p.searched-len(fieldsEnd)+1)
	p.searched = len(in)
	return bytes.HasPrefix(in[p.start:], crlf) || bytes.Contains(in[from:], fieldsEnd)
}

// beginChunk follows the line with a chunk's size.
func (p *progress) beginChunk(line []byte) {
	digits, _, _ := bytes.Cut(line, []byte(";"))
	size, err := strconv.ParseUint(string(bytes.TrimRight(digits, " \t")), 16, 30)
	p.chunkBytes += int(size)
	switch {
	case err != nil || p.chunkBytes > maxBody:
		p.part = end
	case size == 0:
		p.part = fields
		p.trailer = p.start
	default:
		p.part = chunkEnd
		p.start += int(size)
	}
}
