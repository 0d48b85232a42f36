package main

import (
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The demo goes on if a device fails, so only this test notices that one has stopped working.
func TestDemoDevices(t *testing.T) {
	testenv.Slow(t, "a measurement on each device")
	for _, device := range demoDevices {
		if !device.isolated {
			continue
		}
		t.Run(device.driver, func(t *testing.T) {
			testenv.Need(t, device.driver, netlab.Available())
			r, err := device.measureInNamespace(t.Context())
			testenv.Need(t, device.driver, err)
			if r.RTT <= 0 {
				t.Errorf("nothing was measured: %+v", r)
			}
		})
	}
}
