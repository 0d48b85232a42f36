package wireguard

import (
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

// The package exports no name, so this is all that programs rely on. The example's test runs a tunnel.
func TestImportOfEarlierReleases(t *testing.T) {
	if !slices.ContainsFunc(hal.Drivers(), func(d hal.Driver) bool { return d.Name == "wireguard" }) {
		t.Error("the package does not register the driver wireguard")
	}
}
