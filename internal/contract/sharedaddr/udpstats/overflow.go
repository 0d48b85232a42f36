package udpstats

import (
	"time"

	"github.com/ringtail-net/ringtail/internal/base/logqueue"
)

// The kernel does not report a full buffer, so a Socket asks for its drops now and then while it is read,
// whenever the counts are read, and when it is removed.

// readsPerCheck is the number of datagrams for each system call that asks for drops. A full buffer of the
// default size holds more, unless they exceed an MTU of 1,500 bytes.
const readsPerCheck = 64

const overflowWarning = "the kernel dropped datagrams at the limit of a socket's read buffer: " +
	"raise net.core.rmem_default and net.core.rmem_max; in Go, read faster, or raise the limit (SetReadBuffer, api.ReadBuffer)"

// CountRead counts datagrams that were read. The descriptor must stay open during the call.
func (s *Socket) CountRead(datagrams uint64) {
	if s.read.Add(datagrams)%readsPerCheck < datagrams {
		s.checkDrops()
	}
}

// checkDrops returns all drops of the socket, and logs the new ones if a line is due.
func (s *Socket) checkDrops() uint64 {
	before := s.dropped.Load()
	dropped := drops(s.fd)
	t := s.table
	if t.Log == nil || dropped <= before || !s.dropped.CompareAndSwap(before, dropped) {
		return dropped
	}
	if count := t.overflows.Add(time.Now(), dropped-before); count > 0 {
		t.Log.WarnContext(logqueue.Coalesced(&t.overflows), overflowWarning, "count", count, "port", s.entry.Local.Port())
	}
	return dropped
}
