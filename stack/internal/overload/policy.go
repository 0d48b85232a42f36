package overload

// A Policy schedules the frames and the SYNs of one core. All times are in ns of a monotonic clock.
// The zero value describes an idle core. A Policy is not safe for concurrent use.
type Policy struct {
	// MaxResponseTime is how long the program may take to respond while frames are read ahead. Zero
	// means 1 ms. Tests that count frames raise it.
	MaxResponseTime int64

	now       int64 // when the current or last turn began
	readsWait bool  // see Begin

	backlog backlog
	syns    synShare
}

// A Turn is what a core has seen while it received.
type Turn struct {
	Frames int // the frames that it has processed
	SYNs   int // the SYNs that it has answered
	Opened int // the connections that peers have opened since the last turn

	LeftFrames bool // a device may have more frames
	LeftSYNs   bool // SYNs wait in a queue

	// These matter only with LeftFrames.
	Served   int  // how many of the frames were for a connection or a datagram socket
	Unread   bool // datagrams have used up the waiting reads of a socket that the program reads
	Bulk     bool // the program reads a bulk transfer
	Requests bool // reads have received bytes, and the program has not seen them yet
	Lossy    bool // the device drops frames when it is full, and does not slow their sender down
}

// Next is what a core does about the frames and the SYNs that a turn has left.
type Next uint8

// The values of Next. The core reports by [Policy.Waits] if it does wait.
const (
	Done           Next = iota // nothing is left
	Receive                    // receive again at once
	Wait                       // receive when the program waits for packets again
	WaitForReaders             // receive when the program has read the queued datagrams
	ReadAhead                  // move the frames out of the device, and then Wait
)

// Begin begins a turn that receives. readsWait is true if requests from earlier turns still wait
// for the program.
func (p *Policy) Begin(now int64, readsWait bool) {
	p.now = now
	p.readsWait = readsWait
	p.syns.begin(now)
}

// Now returns the time of the last call of Begin.
func (p *Policy) Now() int64 { return p.now }

// End records what the turn has seen, and returns what the core does next.
func (p *Policy) End(t Turn) Next {
	p.syns.end(&t)
	if !t.LeftFrames {
		p.backlog = backlog{}
		if t.LeftSYNs {
			return Wait
		}
		return Done
	}
	p.backlog.add(t, p.now, p.maxResponseTime())
	switch {
	case t.Unread:
		return WaitForReaders
	case t.Bulk, t.Lossy && p.backlog.unserved == floodFrames:
		return Wait
	case t.Requests && p.backlog.allowsReadAhead():
		return ReadAhead
	}
	return Receive
}
