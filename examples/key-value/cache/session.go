// Package cache is a cache that speaks the protocol of Redis (RESP2). It does no I/O, so any kind of
// server can use it. All connections share one [Store], and each has a [Session]:
//
//	session.Feed(received)
//	responses, next := session.Execute()
//
// The commands are GET, SET with EX or PX, DEL, PING, ECHO and QUIT.
package cache

// smallBuffer is how many bytes of requests and responses every session may hold. More counts
// towards the limit that all sessions of a store share.
const smallBuffer = 128 << 10

// enoughResponses is the number of bytes after which Execute stops. So a client that does not read
// cannot make its responses pile up.
const enoughResponses = 32 << 10

// A Session is the protocol state of one connection. It is not safe for concurrent use.
type Session struct {
	store   *Store
	input   []byte // not executed yet
	output  []byte
	charged int64 // the session's part of Store.buffered
	ended   bool
}

// Next is what a session needs after its responses have been sent.
type Next int

const (
	// Receive means that all complete requests have been executed.
	Receive Next = iota
	// Continue means that Execute must be called again before more is received.
	Continue
	// Close follows QUIT, an invalid request, or a lack of memory.
	Close
)

// NewSession returns the session for a new connection. The caller must call its Release method.
func (s *Store) NewSession() *Session { return &Session{store: s} }

// Feed copies received bytes into the session.
func (s *Session) Feed(received ...[]byte) {
	for _, p := range received {
		s.input = append(s.input, p...)
	}
}

// Execute executes the requests that have arrived. The responses may be empty, and are valid until
// the next call of Execute.
func (s *Session) Execute() (responses []byte, next Next) {
	s.output = reuse(s.output, nil)
	rest, next := s.executeRequests(s.input)
	if len(rest) < len(s.input) {
		s.input = reuse(s.input, rest)
	}
	if !s.charge(len(s.input) + len(s.output) - smallBuffer) {
		s.Release()
		s.fail("too many large requests and responses are in progress")
		return s.output, Close
	}
	return s.output, next
}

func (s *Session) executeRequests(input []byte) (rest []byte, next Next) {
	var space [5][]byte // for the words of most requests
	for !s.ended {
		if len(s.output) >= enoughResponses {
			return input, Continue
		}
		words, rest, err := parseRequest(space[:0], input, s.store.limit)
		if err == errIncomplete {
			return input, Receive
		}
		if err != nil {
			s.fail(err.Error())
			break
		}
		input = rest
		if len(words) > 0 {
			s.command(words[0], words[1:])
		}
	}
	return nil, Close
}

// reuse replaces the contents of buffer. It leaves a large buffer to the garbage collector.
func reuse(buffer, contents []byte) []byte {
	if cap(buffer) > smallBuffer {
		buffer = nil
	}
	return append(buffer[:0], contents...)
}

// charge sets the session's part of the shared limit to n bytes, and reports whether that fits.
func (s *Session) charge(n int) (fits bool) {
	growth := int64(max(n, 0)) - s.charged
	if growth == 0 {
		return true // the usual case, which must not write to memory that the cores share
	}
	s.charged += growth
	total := s.store.buffered.Add(growth)
	return growth < 0 || total <= s.store.limit
}

// Release frees the session's buffers and returns its part of the shared limit. A server's stale
// references to a closed connection then keep no memory alive that the limit no longer counts.
func (s *Session) Release() {
	s.input = nil
	s.output = nil
	s.charge(0)
}
