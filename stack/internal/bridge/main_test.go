package bridge

import (
	"testing"

	"github.com/ringtail-net/ringtail/hal/loopback"
)

// bridges returns the bridges of both ends of a wire.
func bridges(t *testing.T, c loopback.Config) (a, b *Bridge) {
	t.Helper()
	da, db, err := loopback.Pair(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { da.Close(); db.Close() })
	if a, err = New(da, Options{}); err == nil {
		b, err = New(db, Options{})
	}
	if err != nil {
		t.Fatal(err)
	}
	b.Attach(discardStack{})
	return a, b
}
