package shop

import (
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/ringtailtest"
)

// The summary must not guess at the causes of these tests.

func linkPair(n *ringtailtest.Network) (a, b net.Conn) {
	ln, _ := n.Host("server").Net().Listen("tcp", ":1")
	a, _ = n.Host("client").Net().Dial("tcp", "server:1")
	b, _ = ln.Accept()
	return a, b
}

func TestCauseCut(t *testing.T) {
	ringtailtest.Run(t, func(t *testing.T, n *ringtailtest.Network) {
		a, b := linkPair(n)
		a.Write([]byte{0, 0, 0, 7})
		if ReadLength(b) != 7 {
			t.Error("wrong length")
		}
	})
}

func TestCauseCutHangs(t *testing.T) {
	ringtailtest.Run(t, func(t *testing.T, n *ringtailtest.Network) {
		a, b := linkPair(n)
		a.Write([]byte{0, 0, 0, 7})
		if ReadLength(b) != 7 {
			a.Read(make([]byte, 1))
		}
	})
}

func TestCauseCutCrashes(t *testing.T) {
	ringtailtest.Run(t, func(t *testing.T, n *ringtailtest.Network) {
		a, b := linkPair(n)
		go func() { _ = 1 / ReadLength(b) }()
		a.Write([]byte{0, 0, 0, 7})
		time.Sleep(time.Minute)
	})
}

func TestCauseLoss(t *testing.T) {
	ringtailtest.Link{Faults: "drop=30%,delay=50us"}.Run(t, func(t *testing.T, n *ringtailtest.Network) {
		start := time.Now()
		if linkPair(n); time.Since(start) > time.Second/2 {
			t.Error("too slow")
		}
	})
}

func TestCauseNone(t *testing.T) {
	ringtailtest.Link{Faults: "drop=30%,delay=50us"}.Run(t, func(t *testing.T, n *ringtailtest.Network) {
		n.Host("server")
		c, _ := n.Host("client").Net().Dial("udp", "server:1")
		for range 50 {
			c.Write(nil)
		}
		time.Sleep(time.Second)
		t.Error("always")
	})
}

// The link can lose packets, but has had none.
func TestCauseChance(t *testing.T) {
	ringtailtest.Link{Faults: "drop=5%,delay=50us"}.Run(t, func(t *testing.T, n *ringtailtest.Network) {
		if n.Host("a"); rand.N(2) == 0 {
			t.Error("unlucky")
		}
	})
}

func TestCauseAfterALink(t *testing.T) {
	ringtailtest.Link{Split: true}.Run(t, func(*testing.T, *ringtailtest.Network) {})
	t.Error("always")
}

// The link cuts a message, but the race doesn't need that.
func TestCauseCallers(t *testing.T) {
	ringtailtest.Link{Split: true}.Run(t, func(t *testing.T, n *ringtailtest.Network) {
		c, _ := linkPair(n)
		c.Write([]byte("hello"))
		time.Sleep(time.Second)
		var a Account
		a.Balance.Store(10)
		pay := func() { a.Withdraw(10) }
		go func() { pay() }()
		pay()
		if time.Sleep(time.Second); a.Balance.Load() < 0 {
			t.Error("overdrawn")
		}
	})
}

func TestCauseSubtest(t *testing.T) {
	t.Run("bad", func(t *testing.T) { t.Error("always") })
	t.Run("worse", func(t *testing.T) { t.Error("later") })
}

func TestCausePanicOfSubtest(t *testing.T) {
	t.Run("good", func(*testing.T) {})
	t.Run("bad", func(*testing.T) { panic("always") })
}
