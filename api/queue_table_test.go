package api_test

import (
	"errors"
	"math"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/api"
)

// Tokens do not repeat, although the rows of their table are reused.
func TestTokensAreNew(t *testing.T) {
	l := api.New(new(stub), api.Config{Strict: true})
	defer l.Exit()
	qds := []api.QD{must1(l.Socket(api.TCP)), must1(l.Socket(api.TCP)), must1(l.Socket(api.TCP))}
	seen := map[api.Token]bool{0: true}
	rows := map[uint32]bool{} // the low half of a token is its row
	for range 10 {
		ids := []api.Token{must1(l.Pop(qds[0])), must1(l.Pop(qds[1])), must1(l.Pop(qds[2]))}
		for i, id := range ids {
			c := wait(t, l, id)
			if seen[id] || c.QD != qds[i] {
				t.Fatalf("token %#x is old, or has %+v", id, c)
			}
			c.SGA.Free()
			seen[id] = true
			rows[uint32(id)] = true
		}
	}
	for id := range seen {
		for _, invalid := range []api.Token{id, id &^ math.MaxUint32} {
			if _, err := l.Wait(ended, invalid); !errors.Is(err, syscall.EINVAL) {
				t.Errorf("token %#x is still valid: %v", invalid, err)
			}
		}
	}
	if len(rows) != 3 {
		t.Errorf("%d rows for three tokens at a time", len(rows))
	}
}
