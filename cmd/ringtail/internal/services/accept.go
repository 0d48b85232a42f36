package services

import (
	"errors"
	"net"
	"syscall"
	"time"
)

// backlog is how many connections of a service may wait to be accepted.
const backlog = 4096

// acceptPause is the time between an accept that has failed and the next one.
const acceptPause = 100 * time.Millisecond

// isTemporary reports whether the next accept can succeed after err, as in package proxy.
func isTemporary(err error) bool {
	if errors.Is(err, syscall.ENETDOWN) { // it lasts, and may wrap any error of the device
		return false
	}
	for _, e := range []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.ECONNABORTED} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// nextConn accepts a connection. It tries again after a failure that can pass.
func (s *Services) nextConn(ln net.Listener) (net.Conn, error) {
	for {
		c, err := ln.Accept()
		if !isTemporary(err) {
			return c, err
		}
		s.warnAccept(err)
		time.Sleep(acceptPause)
	}
}

func (s *Services) warnAccept(err error) {
	s.log.Warn("a connection could not be accepted", "err", err)
}
