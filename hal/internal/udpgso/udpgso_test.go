package udpgso

import (
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

// Each driver tests the rest of the rule on a real device, with netiftest.UDPGSORule.
func TestDeviceWithoutUDPGSO(t *testing.T) {
	for _, r := range []Rule{{Release: "7.0.0"}, {Release: "7.1.0", Forced: true}} {
		if got, warning := r.Apply(hal.Csum, false); got != hal.Csum || warning != "" {
			t.Errorf("%+v: offloads %v and warning %q, want only %v", r, got, warning, hal.Csum)
		}
	}
}
