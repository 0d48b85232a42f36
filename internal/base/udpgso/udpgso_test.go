package udpgso

import (
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

// Each driver tests the rest of the rule on a real device, with netiftest.UDPGSORule.
func TestDeviceWithoutUDPGSO(t *testing.T) {
	Release = func() string { return "7.0.0" }
	defer func() { Release = runningRelease }()
	for _, r := range []Rule{{}, {Forced: true}} {
		if got, warning := r.Apply(hal.Csum, false); got != hal.Csum || warning != "" {
			t.Errorf("%+v: offloads %v and warning %q, want only %v", r, got, warning, hal.Csum)
		}
	}
}
