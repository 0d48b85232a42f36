// Package rdma is the transport rdma:, whose streams are reliable connections of RoCE or InfiniBand devices. It is for
// programs that want both APIs on such a network. Demikernel's counterpart is Catmint.
//
// Importing it registers the transport; package ringtail does so. It needs Linux, cgo, rdma-core and the build tag rdma.
// Without them Open fails, and the error names what is missing.
//
//	import _ "github.com/ringtail-net/ringtail/rdma"
//
//	host, err := core.Open(core.Config{HAL: "rdma:"})
//	ln, err := host.Net().Listen("tcp", ":80")
//
// The kernel's addresses and routes choose the device. Datagrams use the operating system's sockets.
//
// # Options
//
//   - ReadBuffer and WriteBuffer are 128 KiB by default, and are locked memory. Set them before Connect or Listen;
//     afterwards that fails with EISCONN. Accepted connections have the options of their listener.
//   - KeepAlive is on, with an Idle of 15 s. Its Interval and Count have no effect: the device repeats the probe.
//   - UserTimeout is a minute by default, and is rounded up to seconds. It applies to probes, too.
//     The device of a dialed connection may give up earlier.
//   - Linger and PushCompletion work as on a stack. NoDelay and ReuseAddr have no effect.
//
// # Paused and dead peers
//
// A peer whose program pauses stays connected, and writes wait when its credits or its buffer are used up. A quarter of
// its credits is kept for control messages. That is always enough for a peer with rsockets' default of 384 receives. With
// a much smaller RDMA_RQSIZE, a peer that pauses for longer than UserTimeout may be taken for a dead one.
//
// Closing the host waits up to 5 s for the acknowledgement of accepted bytes. Its error names the connections on which
// some were not acknowledged.
//
// # Pushes without a copy
//
// The device reads a segment of 16 KiB or more in place, if its memory is from Alloc or from a pop. Such a push completes
// when the peer's device has acknowledged it, also after a cancel. A close waits for that, until UserTimeout if the peer is
// dead. If the peer closes and the last acknowledgement is lost, the push fails although it has arrived. A connection keeps
// up to 16 such blocks registered. A segment is copied if its block cannot be registered, or while blocks are rarely used twice.
//
// The trap: the wire protocol is that of rdma-core's rsockets, and there is no fallback to TCP. The peer is another host
// on rdma:, or a program on rsockets, as under librspreload.so. That library takes a reset for a normal end.
package rdma
