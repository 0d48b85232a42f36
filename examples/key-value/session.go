package main

import (
	"bytes"
	"fmt"
	"strings"
)

// The limits of a session's buffers, in bytes. The input has at most twice longestLine, the
// answers have at most enoughAnswers and one value.
const (
	longestLine   = 16 << 10
	enoughAnswers = 16 << 10
)

// A session is the protocol state of one connection. It does no I/O.
type session struct {
	store   *store
	input   []byte // not executed yet
	answers []byte
	done    bool // after QUIT, or a line that is too long
}

// feed adds received bytes: at most longestLine, and only after execute has returned no
// answers.
func (s *session) feed(p []byte) { s.input = append(s.input, p...) }

// execute executes the commands that have arrived, until there are enoughAnswers. It returns
// the answers, which are valid until the next call. If done is true, the connection must be
// closed after they have been sent.
func (s *session) execute() (answers []byte, done bool) {
	s.answers = s.answers[:0]
	rest := s.input
	for !s.done && len(s.answers) < enoughAnswers {
		line, tail, complete := bytes.Cut(rest, []byte("\n"))
		if !complete {
			break
		}
		rest = tail
		s.command(string(bytes.TrimSuffix(line, []byte("\r"))))
	}
	s.input = append(s.input[:0], rest...)
	if len(s.answers) == 0 && len(s.input) > longestLine {
		s.fail("line too long")
		s.done = true
	}
	return s.answers, s.done
}

// idle reports whether the session has neither an unfinished command nor an answer to send.
func (s *session) idle() bool { return len(s.input) == 0 && len(s.answers) == 0 }

func (s *session) command(line string) {
	verb, args, _ := strings.Cut(strings.TrimSpace(line), " ")
	args = strings.TrimSpace(args)
	switch verb = strings.ToUpper(verb); verb {
	case "":
	case "PING":
		s.reply("+PONG")
	case "QUIT":
		s.reply("+OK")
		s.done = true
	case "SET":
		key, value, ok := strings.Cut(args, " ")
		switch {
		case !ok:
			s.fail("SET wants a key and a value")
		case !s.store.set(key, strings.TrimSpace(value)):
			s.fail("no memory is left for that")
		default:
			s.reply("+OK")
		}
	case "GET":
		if value, ok := s.store.get(args); ok {
			s.reply(fmt.Sprintf("$%d\r\n%s", len(value), value))
		} else {
			s.reply("$-1")
		}
	case "DEL":
		n := 0
		for key := range strings.FieldsSeq(args) {
			n += s.store.del(key)
		}
		s.reply(fmt.Sprintf(":%d", n))
	default:
		s.fail(fmt.Sprintf("unknown command %.20q", verb))
	}
}

func (s *session) reply(answer string) { s.answers = append(append(s.answers, answer...), "\r\n"...) }
func (s *session) fail(why string)     { s.reply("-ERR " + why) }
