package kernel

import (
	"cmp"
	"encoding/binary"
	"syscall"
	"time"
)

// setKeepAliveTimes uses SIO_KEEPALIVE_VALS, because Windows Server 2016 has no options for the
// times. That call sets both times, so a zero becomes Windows' default.
func (r rawSocket) setKeepAliveTimes(idle, interval time.Duration) error {
	if idle == 0 && interval == 0 {
		return nil
	}
	in, err := binary.Append(nil, binary.NativeEndian, syscall.TCPKeepalive{
		OnOff:    1,
		Time:     uint32(1000 * seconds(cmp.Or(idle, 2*time.Hour))),
		Interval: uint32(1000 * seconds(cmp.Or(interval, time.Second))),
	})
	if err != nil {
		return err
	}
	return r.control(func(fd uintptr) error {
		var returned uint32
		return syscall.WSAIoctl(syscall.Handle(fd), syscall.SIO_KEEPALIVE_VALS, &in[0], uint32(len(in)), nil, 0, &returned, nil, 0)
	})
}
