//go:build !unix

package sched

// A netpoller does nothing on this system, whose runtime cannot wait for a pipe.
type netpoller struct{}

func (*netpoller) open() error            { return nil }
func (*netpoller) close()                 {}
func (*netpoller) wait() (hasParked bool) { return false }
