package stack

import (
	"cmp"
	"errors"
	"net"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/draining"
)

// SetFaults replaces the faults of each device that has a [wrap.Injector]. The spec is that of [wrap.ParseFaults], such as
// "drop=5%,delay=40ms" or "off". The faults apply to all frames that the host sends or receives after the call. See
// [wrap.Injector.SetFaults] for the frames that are in flight.
//
// SetFaults fails if no device has an Injector, with [wrap.ErrFaults] for a bad spec, and with [net.ErrClosed] on a closed
// host. It is safe for concurrent use.
func (h *Host) SetFaults(spec string) error {
	faults, err := wrap.ParseFaults(spec)
	if err != nil {
		return err
	}
	select {
	case <-h.Done():
		return net.ErrClosed
	default:
	}
	err = errors.New("the faults of this host cannot be changed: start it with --faults off (Config.Faults), or with other faults")
	for _, i := range h.own.links {
		if injector, ok := hal.As[*wrap.Injector](i.dev); ok {
			err = injector.SetFaults(faults)
		}
	}
	if err == nil {
		for _, e := range h.all {
			e.loop.RequestTurn() // a core may sleep until the old time of a delayed frame
		}
	}
	return err
}

func init() { draining.LastRxDue = lastRxDue }

// lastRxDue implements [draining.LastRxDue].
func lastRxDue(transport any, match func(frame []byte) bool) (last time.Time) {
	h, ok := transport.(*Host)
	if !ok {
		return last
	}
	for _, i := range h.own.links {
		injector, ok := hal.As[*wrap.Injector](i.dev)
		if !ok {
			continue
		}
		if due := injector.LastRxDue(match); due.After(last) {
			last = due
		}
	}
	return last
}

// faultsOf returns the value of [InterfaceStats].Faults for a device.
func faultsOf(dev hal.Device) string {
	injector, ok := hal.As[*wrap.Injector](dev)
	if !ok {
		return ""
	}
	return cmp.Or(injector.Faults().String(), "off")
}
