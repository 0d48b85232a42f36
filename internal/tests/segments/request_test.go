package segments

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
)

const (
	headerLen = 12
	maxSize   = 1<<18 + 1 // of a request or a response, in bytes
	offsets   = 1 << 20
)

// pattern supplies the bodies of all requests and responses.
var pattern = func() []byte {
	b := make([]byte, offsets+2*maxSize)
	rand.NewChaCha8([32]byte{}).Read(b)
	return b
}()

// A request is the header of a request. Its random offset selects a part of pattern for the body and
// for the response, so no other request has the same bytes.
type request struct {
	Size, ResponseSize, Offset uint32 // Size includes the header
}

// randomRequest prefers sizes near the boundaries of segments and of buffers. A message has at most a
// few hundred segments, which keeps a small MSS cheap.
func randomRequest(random *rand.Rand, mss int) request {
	size := func(least int) uint32 {
		const timestamps = 12
		power := 64 << random.IntN(pick(random, 7, 7, 13))
		near := pick(random, power, (mss-timestamps)*(1+random.IntN(5)), random.IntN(power), random.IntN(4096))
		return uint32(min(max(near+random.IntN(3)-1, least), 200*mss, maxSize))
	}
	return request{size(headerLen), size(1), random.Uint32N(offsets)}
}

func (r request) body() []byte     { return pattern[r.Offset:][:r.Size-headerLen] }
func (r request) response() []byte { return pattern[r.Offset+r.Size:][:r.ResponseSize] }

func (r request) appendTo(b []byte) []byte {
	return append(must(binary.Append(b, binary.BigEndian, r)), r.body()...)
}

// parseRequest returns the first request of in, or the zero request if that is incomplete. It fails
// if no client can have sent those bytes.
func parseRequest(in []byte) (request, error) {
	if len(in) < headerLen {
		return request{}, nil
	}
	be := binary.BigEndian
	r := request{be.Uint32(in), be.Uint32(in[4:]), be.Uint32(in[8:])}
	if r.Size < headerLen || r.Size > maxSize || r.ResponseSize > maxSize || r.Offset >= offsets {
		return request{}, fmt.Errorf("a request has the header %x", in[:headerLen])
	}
	if len(in) < int(r.Size) {
		return request{}, nil
	}
	return r, compare("a request's body", in[headerLen:r.Size], r.body())
}

// compare describes the first difference between two slices of equal length.
func compare(what string, got, want []byte) error {
	if bytes.Equal(got, want) {
		return nil
	}
	at := 0
	for got[at] == want[at] {
		at++
	}
	return fmt.Errorf("%s has %.16x at byte %d of %d, want %.16x", what, got[at:], at, len(want), want[at:])
}
