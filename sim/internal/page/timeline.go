package page

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/sim/internal/recent"
)

// These limit the size of a page, however long its run was.
const (
	MaxListed = 200 // actions, decisions, connections, and lines of one log
	maxLogs   = 20
	maxEvents = 1000
	maxAfter  = 100 // of the events, after the failure
)

// AtEnd is the time of a failure that comes after all events.
const AtEnd = time.Duration(math.MaxInt64 - 1)

// A Timeline makes the events, connections and logs of a [Run]. Its methods are called in the order of
// time, by one goroutine. Shortly after the failure it takes no more events.
type Timeline struct {
	pending []Line // actions that are not among the events yet
	failure *Line  // nil: it is among the events, or the run has passed
	room    int    // how many more events are taken; below 0: any number
	now     time.Duration

	events  recent.List[*message]
	sent    [1 << 16]*message  // the last frames, by their numbers
	paths   map[[2]string]path // by sender and receiver
	frames  int
	lost    map[string]int
	flows   flows
	actions recent.List[Line]
	logs    map[string]*HostLog
}

// A path has what is known of the frames that have arrived from one host at another.
type path struct {
	highest uint32 // number
	fastest time.Duration
}

// lateFactor is how many times as long as the fastest frame of its path a frame may take. A replay delays
// frames by jitter, which leaves no note.
const lateFactor = 10

// A Frame is an Ethernet frame at one place of its way.
type Frame struct {
	At     time.Duration
	Host   string // at whose port it is; "": none
	Number uint32 // the same at all places, and higher for a frame that is sent later
	Data   []byte // does not change any more
	Note   string // what the network did to it here: "lost: …", "held", or any other text
}

// A message is an event with its frame, if it has one.
type message struct {
	Event
	data   []byte
	number uint32
	flow   *flow // nil: neither TCP nor UDP
	held   bool
}

// NewTimeline returns the timeline of a run with these actions. failure is nil if the run has passed.
func NewTimeline(actions []Line, failure *Line) *Timeline {
	return &Timeline{pending: actions, failure: failure, room: -1,
		lost: map[string]int{}, paths: map[[2]string]path{}, logs: map[string]*HostLog{}}
}

// advance adds the actions up to a time, and the failure if it is before that time.
func (l *Timeline) advance(to time.Duration) {
	for {
		switch f := l.failure; {
		case len(l.pending) > 0 && l.pending[0].At <= to && (f == nil || l.pending[0].At <= f.At):
			a := l.pending[0]
			l.pending = l.pending[1:]
			if l.add(&message{Event: Event{Kind: Action, At: a.At, Text: a.Text}}) {
				l.actions.Add(a, MaxListed)
			}
		case f != nil && f.At < to:
			if f.At != AtEnd {
				l.now = f.At
			}
			l.add(&message{Event: Event{Kind: Failure, At: l.now, Text: f.Text}})
			l.failure, l.room = nil, maxAfter
		default:
			return
		}
	}
}

// add adds an event. It returns false if that is too long after the failure.
func (l *Timeline) add(m *message) bool {
	if l.room == 0 {
		return false
	}
	l.room--
	l.events.Add(m, maxEvents)
	l.now = m.At
	return true
}

// Log adds a line of a host's log, or of the test's if host is empty.
func (l *Timeline) Log(host string, line Line) {
	l.advance(line.At)
	if !l.add(&message{Event: Event{Kind: Log, At: line.At, From: host, Text: line.Text}}) {
		return
	}
	if l.logs[host] == nil {
		l.logs[host] = &HostLog{Host: host}
	}
	l.logs[host].Lines.Add(line, MaxListed)
}

// Send adds a frame that a host has sent. to is the owner of its destination address, or empty.
// minor hides the frame at first.
func (l *Timeline) Send(f Frame, to string, minor bool) {
	if m := l.addMessage(f, to, minor); m != nil {
		l.sent[f.Number%uint32(len(l.sent))] = m
		l.Note(Frame{Number: f.Number, Note: f.Note})
	}
}

// SendLocal adds a frame that a host has sent to itself. It arrives at once, and needs no number.
func (l *Timeline) SendLocal(f Frame) { l.addMessage(f, f.Host, false) }

// addMessage adds the event of a frame. It returns nil if that is too long after the failure.
func (l *Timeline) addMessage(f Frame, to string, minor bool) *message {
	l.advance(f.At)
	m := &message{Event: Event{Kind: Message, At: f.At, From: f.Host, To: to, Minor: minor}, data: f.Data, number: f.Number}
	if !l.add(m) {
		return nil
	}
	l.frames++
	if h, err := offload.Parse(f.Data); err == nil && hasPorts(&h) {
		l.flows.add(m, &h)
	}
	return m
}

// find returns the message of a frame, or nil if that is too old. The host at which the frame is
// becomes its receiver, because the destination address may be that of a NAT.
func (l *Timeline) find(f Frame) *message {
	m := l.sent[f.Number%uint32(len(l.sent))]
	if m == nil || m.number != f.Number {
		return nil
	}
	m.To = cmp.Or(f.Host, m.To)
	return m
}

// Note adds what the network did to a frame on the way to its receiver.
func (l *Timeline) Note(f Frame) {
	m := l.find(f)
	if m == nil || f.Note == "" || strings.HasSuffix(m.Fault, f.Note) {
		return
	}
	m.Fault = strings.TrimPrefix(m.Fault+", "+f.Note, ", ")
	m.held = m.held || f.Note == "held"
	if _, reason, ok := strings.Cut(f.Note, "lost: "); ok {
		m.Lost = true
		l.lost[reason]++
		if m.flow != nil {
			m.flow.conn.Lost++
		}
	}
}

// Arrive adds that a frame has reached its receiver.
func (l *Timeline) Arrive(f Frame) {
	l.advance(f.At)
	m := l.find(f)
	if m == nil || m.Took != 0 { // a duplicate
		return
	}
	m.Took = f.At - m.At
	if m.flow != nil && f.Note == "" {
		l.flows.arrive(m, f.Data)
	}
	pair := [2]string{m.From, m.To}
	p := cmp.Or(l.paths[pair], path{m.number, m.Took})
	if m.held || m.number < p.highest || m.Took > lateFactor*p.fastest {
		late := *m
		late.Kind, late.At, late.Fault = Arrival, f.At, ""
		m.Late = l.add(&late)
	}
	l.paths[pair] = path{max(p.highest, m.number), min(p.fastest, m.Took)}
}

// Finish puts the events, actions, connections and logs into a run.
func (l *Timeline) Finish(r *Run) {
	l.advance(AtEnd + 1)
	r.End, r.Frames, r.Lost = l.now, l.frames, l.lost
	r.Events.All = l.events.All
	for _, m := range l.events.Last(maxEvents) {
		if m.data != nil {
			m.Text, m.Detail = label(m.data, m.To == ""), summary(m.data)
		}
		r.Events.Items = append(r.Events.Items, m.Event)
	}
	r.Actions, r.Conns = l.actions.Cut(MaxListed), l.flows.list()

	written := func(host string) time.Duration { return l.logs[host].Lines.Last(1)[0].At }
	hosts := slices.Sorted(maps.Keys(l.logs))
	slices.SortStableFunc(hosts, func(a, b string) int { return cmp.Compare(written(b), written(a)) })
	r.Logs.All = len(hosts)
	for _, host := range slices.Sorted(slices.Values(hosts[:min(len(hosts), maxLogs)])) {
		r.Logs.Items = append(r.Logs.Items, HostLog{host, l.logs[host].Lines.Cut(MaxListed)})
	}
}
