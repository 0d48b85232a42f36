package stack

import (
	"syscall"

	"github.com/ringtail-net/ringtail/api"
)

// maxEchoErrors is how many errors wait for a read. As many requests can wait for one neighbour in
// gVisor.
const maxEchoErrors = 256

// setEchoErrors sets api.EchoErrors on an ICMP socket.
func (d *datagram) setEchoErrors(on bool) {
	e := d.s.e
	if on == (d.echoErrors != nil) {
		return
	}
	if !on {
		e.ip.WatchEchoes(d.ep, nil)
		d.echoErrors = nil
		return
	}
	errs := make(chan api.EchoError, maxEchoErrors)
	d.echoErrors = errs
	e.ip.WatchEchoes(d.ep, func(errno syscall.Errno, seq uint16) {
		select {
		case errs <- api.EchoError{Seq: seq, Err: errno}:
			d.s.wake()
		default:
			d.countOverflow()
		}
	})
}
