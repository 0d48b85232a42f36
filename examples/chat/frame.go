package main

import (
	"bytes"
	"io"
	"unicode/utf8"

	"github.com/gobwas/ws"
)

// A violation is a reason to close a connection, with its code from RFC 6455, section 7.4.1.
type violation struct {
	code   ws.StatusCode
	reason string
}

// A parser checks the frames of one client, and reassembles fragmented messages.
type parser struct {
	state ws.State
	text  []byte // the fragments so far
}

// parse consumes the first frame of in, and returns its length, or 0 if it is incomplete. The
// returned frame is a control frame, a whole text message, or zero if more fragments must follow.
// Its payload belongs to the caller.
func (p *parser) parse(in []byte) (ws.Frame, int, *violation) {
	r := bytes.NewReader(in)
	header, err := ws.ReadHeader(r)
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return ws.Frame{}, 0, nil
	}
	if err == nil {
		err = ws.CheckHeader(header, p.state|ws.StateServerSide)
	}
	switch {
	case err != nil:
		return ws.Frame{}, 0, &violation{ws.StatusProtocolError, err.Error()}
	case header.OpCode == ws.OpBinary:
		return ws.Frame{}, 0, &violation{ws.StatusUnsupportedData, "a message must be text"}
	case header.OpCode.IsData() && header.Length > int64(maxMessageBytes-len(p.text)):
		return ws.Frame{}, 0, &violation{ws.StatusMessageTooBig, "the message is too long"}
	case header.Length > int64(r.Len()):
		return ws.Frame{}, 0, nil
	}
	start := len(in) - r.Len()
	end := start + int(header.Length)
	payload := bytes.Clone(in[start:end]) // the server reuses in
	ws.Cipher(payload, header.Mask, 0)

	if header.OpCode.IsData() {
		frame, bad := p.reassemble(payload, header.Fin)
		return frame, end, bad
	}
	if header.OpCode == ws.OpClose && len(payload) > 0 {
		if err := ws.CheckCloseFrameData(ws.ParseCloseFrameData(payload)); err != nil {
			return ws.Frame{}, 0, &violation{ws.StatusProtocolError, err.Error()}
		}
	}
	return ws.NewFrame(header.OpCode, true, payload), end, nil
}

func (p *parser) reassemble(fragment []byte, isFinal bool) (ws.Frame, *violation) {
	text := append(p.text, fragment...)
	if !isFinal {
		*p = parser{state: ws.StateFragmented, text: text}
		return ws.Frame{}, nil
	}
	*p = parser{}
	if !utf8.Valid(text) { // every browser that received it would close its connection
		return ws.Frame{}, &violation{ws.StatusInvalidFramePayloadData, "a message must be UTF-8"}
	}
	return ws.NewTextFrame(text), nil
}
