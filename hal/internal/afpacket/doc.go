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
