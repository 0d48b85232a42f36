package bubbles

import (
	"io"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/ringtailtest"
)

// greet tries so many times to greet a server that expects the whole greeting from one read.
func greet(t *testing.T, link ringtailtest.Link, tries int) {
	link.Run(t, func(t *testing.T, network *ringtailtest.Network) {
		l := listen(network.Host("server"))
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				go func() {
					defer conn.Close()
					if n, _ := conn.Read(make([]byte, 8)); n == 8 {
						io.WriteString(conn, "!")
					}
				}()
			}
		}()
		client := network.Host("client").Net()
		for range tries {
			conn := must(client.Dial("tcp", "server:80"))
			io.WriteString(conn, "GREETING")
			n, _ := conn.Read(make([]byte, 1))
			if conn.Close(); n == 1 {
				return
			}
		}
		t.Fatal("never welcome")
	})
}

var splitLink = ringtailtest.Link{Faults: "delay=50us", Split: true}

func TestUnpausedGreetsOften(t *testing.T)   { greet(t, splitLink, 300) }
func TestUnpausedGreetsTwice(t *testing.T)   { greet(t, splitLink, 2) }
func TestUnpausedGreetsQuickly(t *testing.T) { greet(t, ringtailtest.Link{Split: true}, 300) }

// Seed 0 is among those that begin in the afternoon, so it fails, but not for its lack of pauses.
func TestUnpausedHasBadLuck(t *testing.T) {
	if time.Now().UTC().Hour() >= 12 {
		t.Error("unlucky")
	}
}

func TestUnpausedIsPartitioned(t *testing.T) {
	ringtailtest.Link{Faults: "delay=50us"}.Run(t, func(t *testing.T, network *ringtailtest.Network) {
		conn := dialEcho(network)
		network.PartitionGroups([]string{"server"}, []string{"client"})
		conn.SetDeadline(time.Now().Add(time.Second))
		io.WriteString(conn, "x")
		if _, err := conn.Read(make([]byte, 1)); err != nil {
			t.Error("no response")
		}
	})
}

// pollForTimer fails unless a timer fires during a limited number of calls.
func pollForTimer(t *testing.T, call func()) {
	var fired atomic.Bool
	time.AfterFunc(time.Millisecond, func() { fired.Store(true) })
	for range 5000 {
		if call(); fired.Load() {
			return
		}
	}
	t.Error("time stands still")
}

func TestUnpausedPolls(t *testing.T) { pollForTimer(t, runtime.Gosched) }

func TestUnpausedPollsOnALink(t *testing.T) {
	splitLink.Run(t, func(t *testing.T, network *ringtailtest.Network) {
		network.Host("a")
		pollForTimer(t, func() {})
	})
}

func TestUnpausedPollsLocalhost(t *testing.T) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	conn := must(net.Dial("tcp", l.Addr().String()))
	defer conn.Close()
	peer := must(l.Accept())
	defer peer.Close()
	pollForTimer(t, func() {
		conn.Write([]byte{0})
		peer.Read([]byte{0})
	})
}
