package ringtailtest_test

import (
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/ringtailtest"
)

func TestResetBreaksBothEnds(t *testing.T) {
	for _, tcp := range []string{"", "gvisor"} {
		ringtailtest.Link{Reset: 1}.Run(t, func(t *testing.T, network *ringtailtest.Network) {
			ln, err := network.Open(ringtail.Config{Name: "server", TCP: tcp}).Net().Listen("tcp", ":7")
			check(t, err)
			out, err := network.Open(ringtail.Config{Name: "client", TCP: tcp}).Net().Dial("tcp", "server:7")
			check(t, err)
			in, err := ln.Accept()
			check(t, err)
			start := time.Now()
			io.WriteString(out, "x")
			for _, end := range []io.Reader{in, out} {
				if got, err := io.ReadAll(end); len(got) > 0 || !errors.Is(err, syscall.ECONNRESET) {
					t.Errorf("with TCP %q, a read returns %q, %v, want a reset", tcp, got, err)
				}
			}
			if took := time.Since(start); took > time.Millisecond {
				t.Errorf("with TCP %q, the ends notice after %v, want one round trip", tcp, took)
			}
		})
	}
}

// Whatever else the link does, a connection delivers the start of its data, and an error unless that is all.
func TestResetOnlyTruncates(t *testing.T) {
	message := strings.Repeat("0123456789", 300)
	var whole, partial int
	link := ringtailtest.Link{Faults: "drop=5%,dup=5%,delay=1ms", Split: true, Stall: true, Reset: 0.1}
	link.Run(t, func(t *testing.T, network *ringtailtest.Network) {
		serve(t, network.Host("server").Net(), func(c net.Conn) {
			c.Read(make([]byte, 1))
			io.WriteString(c, message)
		})
		client := network.Host("client").Net()
		for range 100 {
			c, err := client.Dial("tcp", "server:7")
			check(t, err)
			io.WriteString(c, "?")
			got, err := io.ReadAll(c)
			c.Close()
			switch {
			case err == nil && string(got) == message:
				whole++
			case !errors.Is(err, syscall.ECONNRESET) || !strings.HasPrefix(message, string(got)):
				t.Fatalf("got %d bytes and %v, want the start of the message and a reset", len(got), err)
			case len(got) > 0:
				partial++
			}
		}
	})
	if whole < 20 || partial < 10 {
		t.Errorf("of 100 messages, %d are whole and %d break off", whole, partial)
	}
}
