package stack

import (
	"io"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// An echoEndpoint is the endpoint of an ICMP socket with api.EchoErrors. Other sockets pay nothing for the option.
type echoEndpoint struct {
	tcpip.Endpoint
	h      *Host
	errors chan api.EchoError
}

// maxEchoErrors is how many errors wait for a read. As many requests can wait for one neighbour in gVisor.
const maxEchoErrors = 256

func (s *socket) setEchoErrors(on bool) {
	switch e, isOn := s.ep.(*echoEndpoint); {
	case isOn && !on:
		s.ep = e.unwatch()
	case on && !isOn:
		e := &echoEndpoint{s.ep, s.h, make(chan api.EchoError, maxEchoErrors)}
		s.ep = e
		s.h.ipWrapper.WatchEchoes(e.Endpoint, func(kind stack.TransportErrorKind, seq uint16) {
			if number := gv.Unreachable(kind); number != 0 {
				select {
				case e.errors <- api.EchoError{Seq: seq, Err: number}:
					s.h.readySockets.add(s)
				default:
				}
			}
		})
	}
}

func (e *echoEndpoint) unwatch() tcpip.Endpoint {
	e.h.ipWrapper.WatchEchoes(e.Endpoint, nil)
	return e.Endpoint
}

// Read implements tcpip.Endpoint. Errors come before replies, as on Linux.
func (e *echoEndpoint) Read(w io.Writer, o tcpip.ReadOptions) (tcpip.ReadResult, tcpip.Error) {
	select {
	case err := <-e.errors:
		return tcpip.ReadResult{}, gv.Error(err)
	default:
		return e.Endpoint.Read(w, o)
	}
}

func (e *echoEndpoint) Close() { e.unwatch().Close() }
