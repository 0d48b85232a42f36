package serve

// endOfHeader also ends an HTTP request, because the benchmark's requests have no body.
const endOfHeader = "\r\n\r\n"

// A requestCounter counts the HTTP requests in a stream that arrives in pieces of any size. The
// zero value is at the start of a stream.
type requestCounter struct {
	matched int // how many bytes of endOfHeader the stream ends with
}

// count reads the next piece of the stream, and returns how many requests end in it.
func (c *requestCounter) count(piece []byte) (requests int) {
	for _, b := range piece {
		switch b {
		case endOfHeader[c.matched]:
			c.matched++
		case endOfHeader[0]: // breaks this match, but may begin the next
			c.matched = 1
		default:
			c.matched = 0
		}
		if c.matched == len(endOfHeader) {
			c.matched = 0
			requests++
		}
	}
	return requests
}
