package failing

import (
	"flag"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

var _ = flag.String("own", "", "the command passes it to both packages")

func TestLastItem(t *testing.T) {
	s, sold := &Stock{Items: 1}, make(chan bool, 2)
	for i := 0; i < 2; i++ {
		go func() {
			s.Sell()
			sold <- true
		}()
	}
	<-sold
	<-sold
	require.Zero(t, s.Items)
}

func TestOneSubtestFails(t *testing.T) {
	t.Run("good", func(*testing.T) {})
	t.Run("bad", func(t *testing.T) { t.Error("so it is") })
}

func TestDeadlock(t *testing.T) { <-make(chan bool) }

func TestPanic(t *testing.T) {
	go panic("in a goroutine")
	select {}
}

// This test passes, and leaves a goroutine that never waits.
func TestLeavesALoop(t *testing.T) {
	go func() {
		for s := new(Stock); ; {
			s.Sell()
		}
	}()
	time.Sleep(50 * time.Microsecond)
}

func TestLeak(t *testing.T) {
	defer goleak.VerifyNone(t)
	l, _ := net.Listen("tcp", "localhost:0")
	go l.Accept()
}
