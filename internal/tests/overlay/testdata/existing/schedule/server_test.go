package schedule

import (
	"net"
	"testing"
	"time"
)

func TestLateDialPanics(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	time.AfterFunc(100*time.Millisecond, func() {
		_, err := net.Dial("tcp", ln.Addr().String())
		panic(err)
	})
}

// With some seeds the server never starts, which looks like a missing server of the machine.
func TestServerMayNotStart(t *testing.T) {
	if time.Now().Nanosecond() > 5e8 {
		net.Listen("tcp", "127.0.0.1:8080")
	}
	if _, err := net.Dial("tcp", "127.0.0.1:8080"); err != nil {
		t.Fatal(err)
	}
}
