package api

import "github.com/ringtail-net/ringtail/internal/contract/direct"

// WrapStream replaces the stream of a new queue, if it has one, so that a test sees its direct calls.
func (l *LibOS) WrapStream(qd QD, wrap func(direct.Stream) direct.Stream) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.admitDirect(qd); s != nil {
		s.stream = wrap(s.stream)
	}
}
