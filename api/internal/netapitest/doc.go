// Package netapitest contains only tests. They compare the net API of package api with
// package net.
//
// The table has one row for each situation. Its body runs with package net on the kernel's
// sockets, and with the net API: over a wire in memory, and to a kernel by the drivers tap,
// packet and afxdp. The result of each call is recorded as text and compared:
//
//	{name: "the peer resets", body: func(r *run) {
//		near, far := r.pair()
//		reset(far)
//		r.read(near, "Read")
//	}, want: `
//		Read: 0, read tcp near->far: read: ECONNRESET`}
//
// A call is one of the near end, unless it has another subject. "meanwhile" means during a call
// that waits. "ok" is nil. The error above is a *net.OpError with its Op, Net, Source and Addr,
// around an *os.SyscallError, around a number. "(timeout)" follows if its Timeout returns true.
//
// Beside the table there are golang.org/x/net's nettest.TestConn, tests of datagram
// sockets and listeners, and tests with hundreds of connections that end abnormally
// (storms). docs/reference/differences.md lists the differences of the table.
package netapitest
