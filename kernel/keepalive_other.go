//go:build !windows && !js

package kernel

import "time"

// setKeepAliveTimes sets the times that are not zero.
func (r rawSocket) setKeepAliveTimes(idle, interval time.Duration) error {
	if err := r.setKeepAliveField(systemOptions.keepIdle, seconds(idle)); err != nil {
		return err
	}
	return r.setKeepAliveField(systemOptions.keepInterval, seconds(interval))
}
