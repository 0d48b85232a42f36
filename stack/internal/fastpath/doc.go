// Package fastpath carries established TCP connections past gVisor's TCP, which takes as long for a
// plain segment as for any other. It is for hosts that run gVisor in turns: it reads and changes
// the state of gVisor's endpoints without a lock.
//
// A received segment takes the fast path if it is the next one, and has only payload and an
// acknowledgement: Van Jacobson's header prediction, as in BSD and in Linux (tcp_rcv_established).
// Written bytes take it as long as nothing is lost. gVisor processes everything else.
//
//	f := fastpath.New(endpoint) // of an established connection
//	f.SetHeaders(s, packet)  // copied from a packet that gVisor has sent on the connection
//
//	if f.Write(bufs, n, now) { … }       // sent, as one segment
//	if n, ok := f.Enqueue(reader, now); ok { // a longer write: n bytes of it
//		f.Send(now)                      // as much as may be sent; call it again after each acknowledgement
//	}
//	if s, plain := fastpath.ParseSegment(headers, packet); plain && f.Expects(&s, now) {
//		f.Store(bytes) // if no read waits for them
//		acked := f.Receive(&s, now)
//	}
//	f.Acknowledge(now)   // sends the ACK that is due
//	f.RecordRead(n, now) // when the program has read n bytes
//
//	f.HandBack(replayer) // before anything but a read is done to the endpoint
//
// The state of the connection is gVisor's. A flow stores only the received bytes that are not read,
// and the written bytes that are not acknowledged. A hand-back moves the received bytes into
// gVisor's receive queue, and writes the written ones into the endpoint again. Those already sent
// are written with the clock set to the time at which the retransmission timer was started, and the
// segments that gVisor sends for them are dropped. Then gVisor's timer is due when it would be had
// gVisor sent them itself. Lost segments are retransmitted in this way, too.
//
// The trap: call HandBack before gVisor gets a segment of the connection. Otherwise the segment may
// acknowledge bytes that are not in gVisor's send queue, and gVisor panics. The one exception is
// [Flow.HasOnlyUnsent].
package fastpath
