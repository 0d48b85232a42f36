// Package kernel executes the ops of package api on the operating system's own sockets. With
// it a program that is written for the queue API or the net API runs on any machine, without
// a device, an address or a privilege of its own. Demikernel's counterpart is Catnap.
//
// A transport takes the place of a host of package stack:
//
//	lib := api.New(kernel.New(), api.Config{})
//	defer lib.Exit()
//	qd, err := lib.Socket(api.TCP)
//	token, err := lib.Connect(qd, netip.MustParseAddrPort("127.0.0.1:7"))
//	c, err := lib.Wait(ctx, token)
//
// [Open] returns a [Host], which is such a transport with package net's own sockets on its net
// API. It is what --hal kernel: opens.
//
// On Linux one goroutine waits for all sockets of the queue API, by epoll, and a connection
// has no goroutine of its own. On other systems ops run over package net. On Linux, [Info]
// returns what the operating system reports of a socket of package net.
//
// The trap: ports, routes, limits and firewalls are those of the machine, and shared with its
// other programs. Some calls succeed on a host of package stack and fail here, or the other
// way round: without a privilege a bind to a port below 1024 fails with EACCES. On Linux a
// socket for echo requests fails with EACCES if net.ipv4.ping_group_range excludes the
// process. [api.Acked] fails with ENOPROTOOPT.
package kernel
