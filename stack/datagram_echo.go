package stack

import (
	"io"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// An echoEndpoint is the endpoint of an ICMP socket with api.EchoErrors. Other sockets pay nothing for the option.
type echoEndpoint struct {
	tcpip.Endpoint
	ip     *iplayer.Wrapper
	errors chan api.EchoError
}

// maxEchoErrors is how many errors wait for a read. As many requests can wait for one neighbour in gVisor.
const maxEchoErrors = 256

func (d *datagram) setEchoErrors(on bool) {
	switch e, isOn := d.ep.(*echoEndpoint); {
	case isOn && !on:
		d.ep = e.unwatch()
	case on && !isOn:
		e := &echoEndpoint{d.ep, &d.s.e.ip, make(chan api.EchoError, maxEchoErrors)}
		d.ep = e
		e.ip.WatchEchoes(e.Endpoint, func(errno syscall.Errno, seq uint16) {
			select {
			case e.errors <- api.EchoError{Seq: seq, Err: errno}:
				d.s.wake()
			default:
			}
		})
	}
}

func (e *echoEndpoint) unwatch() tcpip.Endpoint {
	e.ip.WatchEchoes(e.Endpoint, nil)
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
