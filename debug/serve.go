package debug

import (
	"fmt"

	"github.com/ringtail-net/ringtail/internal/app/debughttp"
)

// Serve serves a host in the background, for "ringtail ss", for "ringtail dump", and for Prometheus
// at /metrics. The address is the path of a Unix socket, or any address of [Listen]. If it's empty,
// Serve does nothing, so you can pass it an environment variable that may be unset.
//
// Prefer a socket. Every user of the machine can reach a loopback address, so Serve offers only
// [Handler] and [Metrics] there. On a socket, "ringtail faults" works too, but only if you have
// opened the host with Config.Faults, which may be "off".
//
// stop ends the server and removes its socket. Call it after you have closed the host, so that a
// dump gets the last packets. It may be called more than once, by any goroutine.
func Serve(h Host, address string) (stop func() error, err error) {
	if address == "" {
		return func() error { return nil }, nil
	}
	ln, err := Listen(debughttp.Normalize(address))
	if err != nil {
		return nil, fmt.Errorf("debug: %w", err)
	}
	site := debughttp.Site{State: Handler(h), Metrics: Metrics(h)}
	if c, ok := h.(Capturer); ok {
		site.Dump = Dump(c)
	}
	if f, ok := h.(FaultSetter); ok {
		site.Faults = Faults(f)
	}
	return site.Serve(ln), nil
}
