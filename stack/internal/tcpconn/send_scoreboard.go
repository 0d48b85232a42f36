package tcpconn

import (
	"slices"
	"sort"
)

// A record is a packet that was sent and is not acknowledged cumulatively.
type record struct {
	start  int64
	size   int32
	sacked int32 // 0, or at least so many records from this one on are acknowledged selectively
	order  int64 // how many bytes were sent before its last transmission
	sentAt int64
	before deliveryState // then
	lost   bool
	resent bool
}

func (r *record) end() int64      { return r.start + int64(r.size) }
func (r *record) orderEnd() int64 { return r.order + int64(r.size) }

// maxRecords bounds the segments in flight, and so the memory of a scoreboard if they are tiny.
const maxRecords = 1 << 16

// A scoreboard has the records of a sender. While nothing is lost, a whole GSO packet is one record. At the first sign of a
// loss, cut makes each segment a record. From then on a record keeps its number, unless the MSS shrinks.
//
// No operation reads all records, so an acknowledgement takes the same time however large the window is. The exceptions are
// a timeout, an undo and a smaller MSS.
type scoreboard struct {
	records fifo[record] // in the order of the stream
	base    int64        // the number of the first one
	uncut   int64        // records from this number on may be GSO packets, and have no mark

	unchecked int64              // records before this number are not in flight for the first time
	resent    fifo[transmission] // in the order of sending; some are outdated
	toResend  fifo[int64]        // the numbers of lost records, the lowest first; some are outdated
	resentTo  int64              // where the last retransmission ends

	// The bytes of the records, by their state.
	inFlight, lost int
	sacked         int // records, not bytes

	one [1]record // the memory of records, while that is enough
}

func (b *scoreboard) clear() {
	*b = scoreboard{}
	b.records.all = b.one[:0]
}

// A transmission is one of the record with that number. The record is sent again later if its orderEnd differs.
type transmission struct{ number, orderEnd int64 }

func (b *scoreboard) at(number int64) *record { return &b.records.items()[number-b.base] }

// limit returns the number of the next record.
func (b *scoreboard) limit() int64 { return b.base + int64(len(b.records.items())) }

// add adds the record of a new packet, for the caller to complete.
func (b *scoreboard) add(s span) *record {
	b.records.all = append(b.records.all, record{})
	r := &b.records.all[len(b.records.all)-1]
	r.start, r.size = s.start, int32(s.end-s.start)
	b.inFlight += int(r.size)
	return r
}

// cut cuts the GSO packets into segments. It has to be called before a record is marked.
func (b *scoreboard) cut(mss int) {
	from := max(b.uncut, b.base) - b.base
	if whole := b.records.items()[from:]; slices.ContainsFunc(whole, func(r record) bool { return int(r.size) > mss }) {
		var few [8]record
		whole = append(few[:0], whole...)
		b.records.truncate(int(from))
		for _, r := range whole {
			for r.size > 0 {
				segment := r
				segment.size = min(r.size, int32(mss))
				b.records.push(segment)
				r.trim(segment.size)
			}
		}
	}
	b.uncut = b.limit()
}

// trim removes the first n bytes of a record.
func (r *record) trim(n int32) {
	r.start, r.order, r.size = r.start+int64(n), r.order+int64(n), r.size-n
}

// uncount removes n bytes of a record that is not acknowledged selectively from the sums.
func (b *scoreboard) uncount(r *record, n int32) {
	if r.lost {
		b.lost -= int(n)
	} else {
		b.inFlight -= int(n)
	}
}

// ack removes what lies before a position, and adds to d what was not delivered before.
func (b *scoreboard) ack(to int64, d *delivered) {
	for f := &b.records; f.head < len(f.all) && f.all[f.head].start < to; b.base++ {
		r := &f.all[f.head]
		n := int32(min(to, r.end()) - r.start)
		if r.sacked == 0 {
			b.uncount(r, n)
			d.add(r, n)
		}
		if n < r.size {
			if r.trim(n); to == b.resentTo && r.isInFlight() {
				b.markLost(b.base) // the window had no room for the rest
			}
			return
		}
		if r.sacked > 0 {
			b.sacked--
		}
		f.pop()
	}
}

// sack marks the records that lie within a span, and adds to d those that were not delivered before.
func (b *scoreboard) sack(s span, d *delivered) {
	all := b.records.items()
	first := sort.Search(len(all), func(i int) bool { return all[i].start >= s.start })
	i := first
	for i < len(all) && all[i].end() <= s.end {
		if r := &all[i]; r.sacked == 0 {
			b.uncount(r, r.size)
			d.add(r, r.size)
			r.sacked, r.lost = 1, false
			b.sacked++
		}
		i += int(all[i].sacked)
	}
	for k := first; k < i; { // the next block over these records skips them in one step
		r := &all[k]
		k, r.sacked = k+int(r.sacked), int32(i-k)
	}
}

// markLost marks a record that is in flight, and returns its size.
func (b *scoreboard) markLost(number int64) int {
	r := b.at(number)
	r.lost = true
	b.inFlight, b.lost = b.inFlight-int(r.size), b.lost+int(r.size)
	if at, listed := slices.BinarySearch(b.toResend.items(), number); !listed {
		b.toResend.insert(at, number)
	}
	return int(r.size)
}

// markSpanLost marks the records in flight that begin within a span, and returns their bytes.
func (b *scoreboard) markSpanLost(s span) (n int) {
	all := b.records.items()
	for i := sort.Search(len(all), func(i int) bool { return all[i].start >= s.start }); i < len(all) && all[i].start < s.end; i++ {
		if all[i].isInFlight() {
			n += b.markLost(b.base + int64(i))
		}
	}
	return n
}

// markAllLost marks the records in flight that are longer than n bytes.
func (b *scoreboard) markAllLost(n int) {
	b.toResend = fifo[int64]{}
	for number := b.base; number < b.limit(); number++ {
		if r := b.at(number); r.lost {
			b.toResend.push(number)
		} else if r.sacked == 0 && int(r.size) > n {
			b.markLost(number)
		}
	}
}

// shrink marks the records that are longer than a new MSS as lost, and cuts them. The records get new numbers, so the
// retransmissions in flight count as lost too.
func (b *scoreboard) shrink(mss int) {
	b.markAllLost(mss)
	b.uncut, b.unchecked, b.sacked, b.resent, b.toResend = 0, 0, 0, fifo[transmission]{}, fifo[int64]{}
	b.cut(mss)
	for number := b.base; number < b.limit(); number++ {
		switch r := b.at(number); {
		case r.sacked > 0:
			r.sacked = 1
			b.sacked++
		case r.lost:
			b.toResend.push(number)
		case r.resent:
			b.markLost(number)
		}
	}
}

// unmarkLost makes the lost records that were sent only once count as in flight again.
func (b *scoreboard) unmarkLost() {
	for _, number := range b.toResend.items() {
		if b.isLost(number) && !b.at(number).resent {
			r := b.at(number)
			r.lost, b.unchecked = false, min(b.unchecked, number)
			b.inFlight, b.lost = b.inFlight+int(r.size), b.lost-int(r.size)
		}
	}
}

// isReneged reports whether the peer seems to have dropped bytes that it had reported by SACK (RFC 2018, section 8): its
// cumulative ACK stops at them.
func (b *scoreboard) isReneged() bool { return b.sacked > 0 && b.at(b.base).sacked > 0 }

// forgetSACKs makes all records unacknowledged if the peer has reneged.
func (b *scoreboard) forgetSACKs() {
	if !b.isReneged() {
		return
	}
	all := b.records.items()
	for i := range all {
		if all[i].sacked > 0 {
			all[i].sacked = 0
			b.inFlight += int(all[i].size)
		}
	}
	b.sacked = 0
}

func (b *scoreboard) isLost(number int64) bool {
	return number >= b.base && number < b.limit() && b.at(number).lost
}

func (r *record) isInFlight() bool { return r.sacked == 0 && !r.lost }

// oldest returns the number of the record in flight that was sent first.
func (b *scoreboard) oldest() (number int64, ok bool) {
	number = max(b.unchecked, b.base)
	for number < b.limit() && (!b.at(number).isInFlight() || b.at(number).resent) {
		number++
	}
	b.unchecked, ok = number, number < b.limit()
	for ; len(b.resent.items()) > 0; b.resent.pop() {
		t := b.resent.items()[0]
		if t.number < b.base || !b.at(t.number).isInFlight() || b.at(t.number).orderEnd() != t.orderEnd {
			continue
		}
		if !ok || t.orderEnd <= b.at(number).order {
			return t.number, true
		}
		break
	}
	return number, ok
}

// firstLost returns the lowest lost records that follow each other, have at most n bytes, and end by the edge. If not
// even one does, and nothing is in flight, it returns what the edge allows of the first.
func (b *scoreboard) firstLost(n int, edge int64) span {
	for !b.isLost(b.toResend.items()[0]) {
		b.toResend.pop()
	}
	number := b.toResend.items()[0]
	first := b.at(number)
	s := span{first.start, first.start}
	for limit := min(first.start+int64(n), edge); b.isLost(number) && b.at(number).end() <= limit; number++ {
		s.end = b.at(number).end()
	}
	if s.end == s.start && b.inFlight == 0 {
		s.end = max(min(first.end(), edge), s.start)
	}
	return s
}

// resend records that the span from firstLost was sent again, as a packet with the record p.
func (b *scoreboard) resend(p record) {
	b.resentTo = p.end()
	for len(b.resent.items()) > 0 && b.resent.items()[0].number < b.base {
		b.resent.pop() // without SACK nothing else removes them
	}
	for number := b.toResend.items()[0]; number < b.limit() && b.at(number).start < p.end(); number++ {
		r := b.at(number)
		r.order, r.sentAt, r.before, r.lost, r.resent = p.order+r.start-p.start, p.sentAt, p.before, false, true
		b.inFlight, b.lost = b.inFlight+int(r.size), b.lost-int(r.size)
		b.resent.push(transmission{number, r.orderEnd()})
	}
}

// A fifo is a list that is added to at its end and removed from at its start.
type fifo[T any] struct {
	all  []T
	head int
}

func (f *fifo[T]) items() []T        { return f.all[f.head:] }
func (f *fifo[T]) push(v T)          { f.all = append(f.all, v) }
func (f *fifo[T]) insert(i int, v T) { f.all = slices.Insert(f.all, f.head+i, v) }
func (f *fifo[T]) truncate(n int)    { f.all = f.all[:f.head+n] }

func (f *fifo[T]) pop() {
	if f.head++; f.head == len(f.all) {
		f.all, f.head = f.all[:0], 0
	} else if f.head >= len(f.all)-f.head { // so no more items are moved than were removed
		f.all, f.head = f.all[:copy(f.all, f.all[f.head:])], 0
	}
}
