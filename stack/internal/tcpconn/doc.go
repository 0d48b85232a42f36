// Package tcpconn is the state machine of a TCP connection, from the SYN to the end of TIME-WAIT (RFC 9293). It is for a
// host that leaves IP and ports to other code. It has no device, no clock and no goroutine: its owner steps it with segments,
// the program's calls and the time, and takes the segments to send. A [Listener] answers SYNs, an [Opening] is a handshake, and
// its result begins a [Conn]:
//
//	c.Init(handshake, options, &shared, now)
//
//	c.Receive(&s, nil, now)          // a segment has arrived, or
//	n, err := c.Write(p, now)        // the program writes, reads or closes, or
//	c.Tick(now)                      // the deadline has come
//
//	for deviceHasRoom() && (c.Next(&s, now) || c.NextAck(&s, now)) {
//		send(&s)
//	}
//	wakeAt(c.Deadline())
//
// Times are nanoseconds of a monotonic clock. Inside, a sequence number is a position of 64 bits whose lower half is on
// the wire, so no comparison wraps.
//
// The sender finds losses by RACK with a tail loss probe (RFC 8985), and without SACK by NewReno (RFC 6582). It undoes
// needless recoveries (RFC 3522, RFC 3708), and paces. Package congestion decides the window and the rate. The receiver
// reports gaps and duplicates (RFC 2018, RFC 2883). It has PAWS (RFC 7323) and the defences of RFC 5961. Both have
// ECN (RFC 3168).
//
// Its choices:
//
//   - Losses are found by time (RACK). Its reordering window grows at once to the lateness of an overtaken segment. RFC
//     8985 adds only a quarter of the round trip for each needless recovery, and under jitter each of these costs rate.
//   - A recovery may have tail loss probes too, as in QUIC. Otherwise a lost last retransmission costs 200 ms.
//   - A GSO packet is one record of the scoreboard until something is lost. Then each segment is one. No
//     acknowledgement reads all records, so a large window costs no more time than a small one.
//   - Only segments without payload have SACK blocks. So the MSS leaves no room unused for them.
//   - The MSS rises only by a probe (RFC 4821), also when a reported path MTU has expired. A wrong guess then loses one
//     segment, and not a window.
//   - Pacing forgives late timers. A packet has the bytes of a millisecond. If the timer is late, the sender catches up
//     by at most an eighth of the round trip. Without that a busy machine sends a hundredth of the rate.
//   - CUBIC is the default, as on Linux. It shares a queue evenly with Linux's streams, and BBR does not:
//     docs/reference/benchmarks.md has the figures. BBR is for long paths that lose packets by chance.
//   - A connection has one timer, for its earliest deadline. Most events only make that later, and leave the timer
//     alone.
//   - Short messages are predicted, as in BSD and Linux (message.go). Without that an echo in memory takes 15 % longer.
//     The price is a second form of two functions, which a test compares with the first.
//
// Note: no method sends. After each call that changes a Conn, its owner has to call Next and Deadline again.
package tcpconn
