package services

import (
	"net"
	"time"

	"github.com/ringtail-net/ringtail/cmd/ringtail/internal/accepterr"
)

// backlog is how many connections of a service may wait to be accepted.
const backlog = 4096

// acceptPause is the time between an accept that has failed and the next one.
const acceptPause = 100 * time.Millisecond

// nextConn accepts a connection. It tries again after a failure that can pass.
func (s *Services) nextConn(ln net.Listener) (net.Conn, error) {
	for {
		c, err := ln.Accept()
		if !accepterr.IsTemporary(err) {
			return c, err
		}
		s.warnAccept(err)
		time.Sleep(acceptPause)
	}
}

func (s *Services) warnAccept(err error) {
	s.log.Warn("a connection could not be accepted", "err", err)
}
