// Package netif has the code that drivers of network interfaces share: names of
// interfaces, network namespaces, the kernel's addresses and default routes, the
// descriptor and the buffers of a queue, counters, the transmit queue of TAPs and packet
// sockets, and devices whose calls block. A receive queue is built on it like this:
//
//	type rxQueue struct {
//		netif.QueueFD         // FD, Notify
//		pool netif.Pool
//	}
//
//	func (q *rxQueue) Rx(fs []hal.Frame) (int, error) {
//		fd := q.Lock()        // Close waits now
//		defer q.Unlock()
//		if fd < 0 {
//			return 0, hal.ErrClosed
//		}
//		ref, buf, ok := q.pool.Get()
//		…
//	}
//
// Note: once a descriptor is closed, its number may belong to another file. So
// every system call on it is made between Lock and Unlock.
package netif
