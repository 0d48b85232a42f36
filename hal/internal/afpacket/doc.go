// Package afpacket has the code for Linux's packet sockets that the drivers packet and afxdp share: it opens
// sockets with virtio-net headers, makes system calls for bursts of packets, and has the transmit queue.
//
//	tx := afpacket.NewTxQueue("packet", "eth1", state, afpacket.Offloads())
//	fd, err := afpacket.OpenSender(index)
//	if err != nil { … }
//	tx.Open(fd)
//	defer func() { unix.Close(tx.Retire()) }()
//
// The kernel stores a receive error in a socket and returns it from the next call, even if that call
// sends. So a driver receives and sends through separate sockets.
//
// # Slow peers
//
// Linux charges a packet to its socket until the packet leaves the machine. The shaper of one peer can
// therefore fill a queue's socket for all peers, so the queue moves such a peer to a socket of its own.
//
//   - A larger send buffer is no cure. It needs privileges, a deeper queue fills it too, and it turns
//     the back-pressure of a full NIC into loss.
//   - The slow peer's excess packets are dropped, because Tx takes packets in order, and cannot make
//     one peer wait.
//   - Dropping needs two signs: a socket that drains slowly, and a probe that overtakes its packets. A
//     slow link shows only the first sign. A fast NIC with several queues, or with fair queueing, shows
//     only the second.
//   - The sockets are opened on demand, because closing a packet socket waits for an RCU grace period,
//     which would delay every exit.
//   - The driver afxdp sends through these sockets for as long as a peer is slow, because its transmit
//     ring cannot skip a packet.
package afpacket

import "github.com/ringtail-net/ringtail/hal/internal/devqueue"

// TxNoBuffer is the reason to drop a packet if the interface's queue stayed full, or the kernel has no memory.
// TxNoBufferName is the name of its counter.
const (
	TxNoBuffer     = devqueue.DriverDrop
	TxNoBufferName = "tx-no-buffer"
)

// TxSlowPeer is the reason to drop a packet if earlier packets to its destination wait in a queue that does
// not delay other destinations. TxSlowPeerName is the name of its counter.
const (
	TxSlowPeer     = TxNoBuffer + 1
	TxSlowPeerName = "tx-slow-peer"
)
