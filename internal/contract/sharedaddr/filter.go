package sharedaddr

import "github.com/ringtail-net/ringtail/hal"

// A PortFilter is a hal.Device that can be opened for a fixed list of ports on the kernel's
// addresses, as with "afxdp:eth0?filter=tcp/80". Unlike with a [Device], the host is configured with
// these addresses, and passes nothing to the kernel's sockets. So it can only serve those ports.
type PortFilter interface {
	// FilteredPorts returns the ports, or nil if the device has no such list. The caller must not
	// change the slice.
	FilteredPorts() []hal.Port
}

// FilteredPorts returns the ports of dev or of a device that dev wraps, if that is a [PortFilter].
func FilteredPorts(dev hal.Device) []hal.Port {
	filter, ok := hal.As[PortFilter](dev)
	if !ok {
		return nil
	}
	return filter.FilteredPorts()
}
