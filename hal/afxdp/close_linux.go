package afxdp

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

func (d *device) Close() error {
	first, err := d.closeOnce()
	if !first {
		return nil
	}
	d.link.close()
	if d.network != nil {
		d.network.Close()
	}
	d.wakeSleepers()
	if err != nil {
		return fmt.Errorf("afxdp: close interface %s: %w", d.name, err)
	}
	return nil
}

func (d *device) wakeSleepers() {
	for _, q := range d.queues {
		q.rx.CallNotify()
		q.tx.descriptor.CallNotify()
		if q.gso != nil {
			q.gso.CallNotify()
		}
	}
}

// closeOnce frees everything in the kernel. It reports whether this was the first call. The
// filter goes first, so that the kernel receives the frames from now on.
func (d *device) closeOnce() (first bool, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return false, nil
	}
	d.closed = true
	d.updateLost()
	for _, q := range d.queues {
		q.rx.Retire()
		q.tx.descriptor.Retire()
		q.tx.sendBackoff.cancel() // otherwise Pending would wake the sleeper again and again
		q.tx.allocBackoff.cancel()
	}
	err = errors.Join(d.program.close(), d.free())
	d.iface.nl.Close()
	return true, err
}

// free closes the sockets and frees the memory. No goroutine may use the rings any more.
func (d *device) free() (err error) {
	loans := 0
	for _, q := range d.queues {
		if fd := q.rx.epollFD; fd >= 0 {
			err = errors.Join(err, unix.Close(fd))
		}
		if q.gso != nil {
			err = errors.Join(err, unix.Close(q.gso.Retire()))
		}
		err = errors.Join(err, q.tx.detour.close(), q.sock.close())
		loans += q.rx.onLoan() + q.tx.onLoan()
	}
	if d.mem != nil {
		err = errors.Join(err, d.mem.free(loans))
	}
	return err
}

func (q *rxQueue) onLoan() int {
	defer q.Unlock()
	q.Lock()
	return q.pool.countLoans()
}

func (q *txQueue) onLoan() int {
	defer q.descriptor.Unlock()
	q.descriptor.Lock()
	return q.pool.countLoans()
}
