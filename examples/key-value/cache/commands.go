package cache

import (
	"bytes"
	"fmt"
	"strconv"
	"time"
)

// command executes one request, and appends its response to the output.
func (s *Session) command(name []byte, args [][]byte) {
	switch n := len(args); {
	case is(name, "GET") && n == 1:
		s.get(args[0])
	case is(name, "SET") && n >= 2:
		s.set(args[0], args[1], args[2:])
	case is(name, "DEL") && n >= 1:
		s.delete(args)
	case is(name, "PING") && n == 0:
		s.respond("+PONG")
	case (is(name, "PING") || is(name, "ECHO")) && n == 1:
		s.respondBulk(string(args[0]))
	case is(name, "QUIT"):
		s.respond("+OK")
		s.ended = true
	default:
		s.fail(fmt.Sprintf("unknown command %.20q, or wrong number of arguments", string(name)))
	}
}

func is(word []byte, name string) bool { return bytes.EqualFold(word, []byte(name)) }

func (s *Session) get(key []byte) {
	if value, found := s.store.get(key); found {
		s.respondBulk(value)
	} else {
		s.respond("$-1")
	}
}

func (s *Session) set(key, value []byte, options [][]byte) {
	lifetime, ok := parseLifetime(options)
	if !ok {
		s.fail("the options of SET are EX seconds and PX milliseconds, from 1 to 2147483647")
		return
	}
	if !s.store.set(key, value, lifetime) {
		s.fail("the value is larger than the cache")
		return
	}
	s.respond("+OK")
}

func parseLifetime(options [][]byte) (lifetime time.Duration, ok bool) {
	var unit time.Duration
	switch {
	case len(options) == 0:
		return never, true
	case len(options) == 2 && is(options[0], "EX"):
		unit = time.Second
	case len(options) == 2 && is(options[0], "PX"):
		unit = time.Millisecond
	default:
		return 0, false
	}
	n, err := strconv.ParseInt(string(options[1]), 10, 32) // more bits could overflow a Duration
	return time.Duration(n) * unit, err == nil && n > 0
}

func (s *Session) delete(keys [][]byte) {
	deleted := 0
	for _, key := range keys {
		if s.store.delete(key) {
			deleted++
		}
	}
	s.respond(":" + strconv.Itoa(deleted))
}

func (s *Session) respond(line string) {
	s.output = append(s.output, line...)
	s.output = append(s.output, "\r\n"...)
}

func (s *Session) respondBulk(value string) {
	s.output = append(s.output, '$')
	s.output = strconv.AppendInt(s.output, int64(len(value)), 10)
	s.output = append(s.output, "\r\n"...)
	s.respond(value)
}

func (s *Session) fail(reason string) { s.respond("-ERR " + reason) }
