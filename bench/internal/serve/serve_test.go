package serve

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A loopback is a NetAPI on 127.0.0.1, with free ports.
type loopback struct {
	Kernel
	addrs map[int]string
	udp   string
	done  []io.Closer
}

func (s *loopback) Listen(port int) (net.Listener, error) {
	ln, err := net.Listen("tcp4", "127.0.0.1:0")
	if err == nil {
		s.addrs[port], s.done = ln.Addr().String(), append(s.done, ln)
	}
	return ln, err
}

func (s *loopback) ListenPacket(int) (net.PacketConn, error) {
	pc, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err == nil {
		s.udp, s.done = pc.LocalAddr().String(), append(s.done, pc)
	}
	return pc, err
}

// served starts the services on a loopback, and returns a function that dials one.
func served(t *testing.T) (dial func(network string, port int) net.Conn) {
	t.Helper()
	s := &loopback{addrs: map[int]string{}}
	if err := Echoes(s); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, c := range s.done {
			c.Close()
		}
	})
	return func(network string, port int) net.Conn {
		t.Helper()
		addr := s.addrs[port]
		if network == "udp" {
			addr = s.udp
		}
		c, err := net.Dial(network, addr)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		c.SetDeadline(time.Now().Add(testenv.Patience))
		return c
	}
}

func TestEcho(t *testing.T) {
	dial := served(t)
	for _, network := range []string{"tcp", "udp"} {
		c := dial(network, EchoPort)
		for _, n := range []int{1, 64, 1000} {
			back := make([]byte, n)
			if _, err := c.Write(pattern[:n]); err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadFull(c, back); err != nil || !bytes.Equal(back, pattern[:n]) {
				t.Fatalf("%s: %d bytes came back other (%v)", network, n, err)
			}
		}
	}
}

func TestDiscardTellsHowMuchWasRight(t *testing.T) {
	dial := served(t)
	for wrongAt, want := range map[int]string{-1: "1000\n", 999: ""} {
		c := dial("tcp", DiscardPort)
		sent := bytes.Clone(pattern[:1000])
		if wrongAt >= 0 {
			sent[wrongAt]++
		}
		c.Write(sent)
		c.(*net.TCPConn).CloseWrite()
		got, _ := io.ReadAll(c) // after a wrong byte it ends by a reset
		if string(got) != want {
			t.Errorf("with byte %d wrong it said %q, want %q", wrongAt, got, want)
		}
	}
}

func TestChargenIsThePattern(t *testing.T) {
	c := served(t)("tcp", ChargenPort)
	got := make([]byte, 3*bulk+17)
	if _, err := io.ReadFull(c, got); err != nil {
		t.Fatal(err)
	}
	for i, b := range got {
		if b != byte(i%period) {
			t.Fatalf("byte %d is %d", i, b)
		}
	}
}

func TestWebAnswersPipelinedRequestsWhereverTheyAreCut(t *testing.T) {
	c := served(t)("tcp", HTTPPort)
	requests := strings.Repeat("GET / HTTP/1.1\r\nHost: x\r\n\r\n", 3)
	go func() {
		for i := range requests {
			io.WriteString(c, requests[i:i+1])
		}
	}()
	got := make([]byte, 3*len(Page))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != strings.Repeat(Page, 3) {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestRequestCounter(t *testing.T) {
	for in, want := range map[string]int{
		"": 0, "\r\n\r\n": 1, "a\r\n\r\nb\r\n\r\n": 2, "\r\n\r": 0, "\r\r\n\r\n": 1, "\n\r\n\r\n": 1, "\r\n \r\n": 0,
	} {
		var requests requestCounter
		if got := requests.count([]byte(in)); got != want {
			t.Errorf("%q has %d requests, want %d", in, got, want)
		}
	}
}
