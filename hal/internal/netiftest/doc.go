// Package netiftest has the helpers and test cases that the drivers of TAPs and packet sockets
// share. Tests of all drivers are in hal/haltest; these cases need the kernel's end of a queue,
// which a test can replace by a socket:
//
//	queue, kernel := netiftest.SocketPair(t)
//	tx.Open(queue)
//	netiftest.SentDrops(t, tx, kernel, func() map[string]uint64 { … })
//
// Note: the socket pair is not a network interface. It keeps packets apart, but checks nothing.
package netiftest
