// Package api has the two APIs of a host: queues in the manner of Demikernel, and
// the interfaces of package net. [New] returns both for a [Transport]: a host of
// package stack, or the operating system's own sockets (package kernel).
//
// # Queue API
//
// A [LibOS] has sockets, called queues, with descriptors. Accept, Connect, Push
// and Pop start an op and return its [Token] at once; later there is a
// [Completion]. One goroutine serves any number of queues by taking completions
// as they come. This is a whole echo server:
//
//	qd, err := lib.Socket(api.TCP)
//	err = lib.Bind(qd, netip.MustParseAddrPort("[::]:7"))
//	err = lib.Listen(qd, 128)
//	_, err = lib.Accept(qd)
//	for c, err := range lib.Completions(ctx) {
//		switch {
//		case err != nil: // ctx has ended
//			return err
//		case c.Op == api.OpAccept && c.Err != nil:
//			return c.Err
//		case c.Op == api.OpAccept:
//			lib.Pop(c.New)
//			lib.Accept(qd)
//		case c.Err != nil || c.EOF:
//			c.SGA.Free()
//			lib.Close(c.QD)
//		case c.Op == api.OpPop:
//			lib.Push(c.QD, c.SGA)
//		case c.Op == api.OpPush:
//			c.SGA.Free()
//			lib.Pop(c.QD)
//		}
//	}
//
// To wait for one op, for one of several, or for all of them, pass their tokens to
// Wait, WaitAny or WaitAll. These calls get the completions of their tokens. All
// other completions go to the completion queue. Poll takes from it without waiting.
// Drop gives up a token.
//
// A server that answers many requests at a time takes several completions with one
// WaitNext, and starts all ops that follow from them with one [LibOS.Submit].
//
// # Memory queues
//
// [LibOS.MemoryQueue] makes a queue within the process: a pipe whose messages
// keep their boundaries, with the same Push, Pop, tokens and completions. So one
// goroutine waits for the network and for the rest of the program at once, and
// pushes to a full queue wait:
//
//	jobs, err := lib.MemoryQueue(api.MemoryLimit{Messages: 64})
//	lib.Push(jobs, api.SGAOf(job)) // anywhere
//	lib.Pop(jobs)                  // where Completions are served
//
// # Memory
//
// The bytes of a push or pop are an [SGA]. A push borrows it until its completion,
// which returns it, also after an error. A pop returns a new one. So every
// completion of a push or a pop has an SGA that belongs to the caller. The caller
// frees it once, or pushes it.
//
// Memory that is freed twice, or while a push borrows it, is counted and logged.
// With [Config.Strict], which is for tests, this panics, and freed memory is
// overwritten. [LibOS.Leaks] lists the arrays that were not freed.
//
// # Net API
//
// [LibOS.Net] returns the other API: Dial, Listen and ListenPacket, for code that is
// written for package net, with the same errors and the same deadlines.
//
//	ln, err := lib.Net().Listen("tcp", ":80")
//	err = http.Serve(ln, handler)
//
// It costs a goroutine for each connection and a switch between goroutines for
// most reads. Use queues where that counts, and the net API everywhere else.
//
// # Gateways
//
// [Net.Intercept] and [LibOS.Intercept] accept connections and datagrams that are addressed to other
// hosts.
//
// # Names
//
// The net API takes names where package net does. It resolves them by its [Names]:
// known hosts, and DNS servers, which it asks over the transport. It reads nothing
// from the machine, except on the operating system's own sockets: see [Names].
//
//	lib.Net().SetNames(api.Names{Servers: []netip.AddrPort{netip.MustParseAddrPort("10.0.0.53:53")}})
//	c, err := lib.Net().Dial("tcp", "www.example.com:http")
//
// # Transports
//
// [Transport], [Op] and the types that they refer to are only for programs that write a
// transport. Other programs can skip them.
//
// # Traps
//
// An op that failed is not an error of Wait. Check Completion.Err, or lost bytes go
// unnoticed.
//
// The end of a context ends a wait, not the op. A pop whose wait has ended still
// takes the next bytes, and its completion goes to the completion queue. Cancel ends
// the op.
//
// Serve a queue in one way only. A goroutine in Completions takes every completion
// whose token is in no Wait at that moment, also if another goroutine is about to
// call Wait for it.
package api
