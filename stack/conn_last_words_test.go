package stack

import (
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// scriptedTarget is the server that a lastWords dials.
var scriptedTarget = netip.MustParseAddrPort("172.16.0.9:9")

// A lastWords is a host that records what it sends.
type lastWords struct {
	scriptedServer
	sent string // the payloads, with " FIN" for each FIN
}

// openLastWords returns a host, and the accepted connections of clients that can keep it busy.
func openLastWords(t *testing.T, tcp string) (*lastWords, []net.Conn) {
	c := new(scriptedClients)
	cfg := c.config()
	cfg.TCP = tcp
	h := &lastWords{scriptedServer: c.openWith(t, cfg, manual{now: c.now, yield: c.yield})}
	clients := h.acceptClients(4)
	c.onSegment = func(s header.TCP) {
		h.sent += string(s.Payload())
		switch {
		case s.Flags()&header.TCPFlagFin != 0:
			h.sent += " FIN"
		case s.Flags() == header.TCPFlagSyn:
			c.ring = append(c.ring, scriptedSegment(header.TCPFields{
				SrcPort: s.DestinationPort(), DstPort: s.SourcePort(), AckNum: s.SequenceNumber() + 1,
				Flags: header.TCPFlagSyn | header.TCPFlagAck,
			}, 0))
			c.loop.Request(loop.Receive) // a dial would wait for the poller, which this host lacks
		}
	}
	return h, clients
}

// connect returns a socket that has dialed scriptedTarget.
func (h *lastWords) connect(t *testing.T) api.Socket {
	s := ok(t, h.Host, api.Request{Kind: api.KindSocket, Network: api.TCP}).NewSock
	connect := submit(h.Host, api.Request{Kind: api.KindConnect, Sock: s, Addr: scriptedTarget})
	h.turnUntil("the host connects", func() bool { return len(connect.done) > 0 })
	return s
}

// whileGathering calls f as one of the goroutines that a burst of requests has woken.
func (h *lastWords) whileGathering(f func()) {
	c := h.dev
	c.ring, c.idle = c.idle, nil
	wasGathering := false
	c.onYield = func() {
		c.onYield, wasGathering = nil, c.loop.IsGathering()
		f()
	}
	c.loop.RunRounds()
	if !wasGathering {
		h.tb.Error("the host has not gathered calls")
	}
}

// A program may exit as soon as one of these calls returns, however busy its host is.
func TestLastWordsLeaveBeforeTheCallReturns(t *testing.T) {
	dial := func(h *lastWords) net.Conn { return must(h.lib.Net().Dial("tcp", scriptedTarget.String())) }
	writeThen := func(c net.Conn, end func(*api.Conn) error) func() error {
		return func() error {
			must(c.Write([]byte("bye")))
			return end(c.(*api.Conn))
		}
	}
	pushThen := func(h *lastWords, end func(api.QD) error) func() error {
		qd := must(h.lib.Socket(api.TCP))
		h.wait(h.lib.Connect(qd, scriptedTarget))
		return func() error {
			must(h.lib.Push(qd, api.SGAOf([]byte("bye"))))
			return end(qd)
		}
	}
	for name, prepare := range map[string]func(h *lastWords, accepted net.Conn) func() error{
		"CloseWrite of an accepted connection": func(_ *lastWords, c net.Conn) func() error {
			return writeThen(c, (*api.Conn).CloseWrite)
		},
		"CloseWrite of a dialed connection": func(h *lastWords, _ net.Conn) func() error {
			return writeThen(dial(h), (*api.Conn).CloseWrite)
		},
		"Close of a dialed connection": func(h *lastWords, _ net.Conn) func() error {
			return writeThen(dial(h), (*api.Conn).Close)
		},
		"Shutdown of a queue": func(h *lastWords, _ net.Conn) func() error {
			return pushThen(h, func(qd api.QD) error { return h.lib.Shutdown(qd, api.ShutWrite) })
		},
		"Close of a queue": func(h *lastWords, _ net.Conn) func() error { return pushThen(h, h.lib.Close) },
	} {
		for _, tcp := range []string{TCPRingtail, TCPGVisor} {
			t.Run(name+"/"+tcp, func(t *testing.T) {
				h, clients := openLastWords(t, tcp)
				say := prepare(h, clients[0])
				check := func() {
					if err := say(); err != nil || h.sent != "bye FIN" {
						t.Errorf("the call returns %v when the host has sent %q", err, h.sent)
					}
				}
				if tcp == TCPGVisor { // its requests start no gathering
					check()
				} else {
					h.whileGathering(check)
				}
			})
		}
	}
}

// If another goroutine runs the turn, the caller may continue as soon as its op is complete.
func TestLastWordsLeaveBeforeTheOpCompletes(t *testing.T) {
	for _, end := range []api.Request{{Kind: api.KindShutdown, How: api.ShutWrite}, {Kind: api.KindClose}} {
		for _, tcp := range []string{TCPRingtail, TCPGVisor} {
			t.Run(fmt.Sprint(end.Kind, "/", tcp), func(t *testing.T) {
				h, _ := openLastWords(t, tcp)
				end.Sock = h.connect(t)
				var sent string
				op := api.NewOp()
				op.Request, op.Done = end, func(*api.Op) { sent = h.sent }
				h.dev.loop.Do(func() {
					submit(h.Host, api.Request{Kind: api.KindWrite, Sock: end.Sock, Bufs: [][]byte{[]byte("bye")}})
					h.Submit(op)
				})
				if sent != "bye FIN" {
					t.Errorf("the op completes when the host has sent %q", sent)
				}
			})
		}
	}
}

// A close without an op can't flush, so it leaves last words to one with an op.
func TestLastWordsAreNotClosedLater(t *testing.T) {
	for _, words := range []string{"", "bye"} {
		h, _ := openLastWords(t, TCPRingtail)
		s := h.connect(t).(*socket)
		s.Write([]byte(words), direct.Soon, false)
		h.dev.loop.Do(func() {
			if closed := s.CloseHeld(direct.Soon); closed != (words == "") {
				t.Errorf("after a write of %q, CloseHeld returns %v", words, closed)
			}
		})
	}
}
