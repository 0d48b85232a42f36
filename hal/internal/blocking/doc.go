// Package blocking builds a [hal.Device] on a link whose reads and writes block, such as a socket
// to a VM or a WireGuard tunnel. A host's calls must never block, so one goroutine of the driver
// reads ahead into the receive queue, and another one empties the transmit queue:
//
//	d := blocking.NewDevice(info, blocking.Config{Name: "vm:" + path, Buffer: 2048, Batch: 64}, conn)
//	go d.Fill(readFrames)
//	go d.Drain(writeFrames)
//
// For a link of plain IP packets, use an [IPDevice]. The package works on every system.
package blocking
