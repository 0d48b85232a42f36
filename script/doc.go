// Package script runs packet scripts. A script lists what a program does, what its peer sends, and
// what the host in between must send, each with its time:
//
//	set tcp ringtail
//	+0 socket(..., SOCK_STREAM, IPPROTO_TCP) = 3
//	+0...+.1 connect(3, ..., ...) = 0
//	+0 TCP > S  seq 0(0) <mss 1460, sackOK, TS val any ecr 0, wscale any>
//	+.1 TCP < S. seq 0(0) ack 1 win 65535 <mss 1460>
//	+0 TCP > .  seq 1(0) ack 1
//
// Scripts show and test which packets a host of package stack sends. It runs on a wire in memory, in
// virtual time. The language is that of Demikernel's network simulator and more; docs/reference/scripts.md
// describes it, and testdata/scripts has examples. The command "ringtail script" runs files.
//
//	s, err := script.Parse("mine.pkt", src)
//	_, err = s.Run(script.Options{Trace: os.Stdout})
//
// If a line fails, the error of both is an [Error]. It has the line, the place in it, and the packets
// that were expected and seen.
//
// The traps: packets must come in the order of the lines, also if several leave at one moment. And
// fields that a line does not give are not compared: a segment may have any options if its line has
// no list of them. A script without "set tcp" runs on gVisor's TCP, unlike other hosts.
//
// A run has no goroutine and reads no clock, and its random numbers come from a seed: the same script
// gives the same bytes.
//
// packetdrill can drive a foreign stack too, but it needs cgo and real time, and its scripts test
// the behaviour of Linux.
package script
