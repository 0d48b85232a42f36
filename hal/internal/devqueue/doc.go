// Package devqueue has the parts from which drivers build their receive and transmit queues: a
// descriptor that Close cannot take away during a system call, a pool of buffers, the counters of
// packets and drops, and a transmit queue that lacks only its system call. A receive queue looks
// like this:
//
//	type rxQueue struct {
//		devqueue.QueueFD         // FD, Notify
//		pool devqueue.Pool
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
package devqueue
