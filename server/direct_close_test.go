package server

import (
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
)

func TestWhichClosesAreDirect(t *testing.T) {
	for _, test := range []struct {
		name    string
		prepare func(*Conn)
		timeout time.Duration
		want    bool
	}{
		{"nothing pending", func(*Conn) {}, 0, true},
		{"graceful", func(*Conn) {}, lingerTime, false},
		{"no stream", func(c *Conn) { c.direct.stream = nil }, 0, false},
		{"pop", (*Conn).pop, 0, false},
		{"push", func(c *Conn) { c.tx.beginPush() }, 0, false},
		{"timer", (*Conn).startHandshakeTimer, 0, false},
	} {
		l := newTestLoop(t)
		l.direct.core = new(otherCore)
		c := l.addTestConn()
		c.direct.stream = struct{ direct.LoopStream }{}
		test.prepare(c)
		l.batch = nil
		c.close(test.timeout)
		if got := len(l.batch) == 0; got != test.want {
			t.Errorf("%s: got %v, want %v", test.name, got, test.want)
		}
		l.direct.executeCloses() // the LibOS declines, because the connection has no queue
		if len(l.batch) != 1 || l.batch[0].Op != api.OpClose {
			t.Errorf("%s: the batch is %+v, want one close", test.name, l.batch)
		}
	}
}
