package stacktest

import (
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	_ "github.com/ringtail-net/ringtail/hal/tap"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// NeedTAP skips the test if namespaces or a program are not available.
func NeedTAP(t *testing.T, programs ...string) {
	t.Helper()
	testenv.Need(t, "tap", netlab.Available())
	testenv.Programs(t, "tap", programs...)
}

// OpenTAP opens a TAP whose kernel end is in a namespace.
func OpenTAP(t *testing.T, ns *netlab.Namespace, spec string) hal.Device {
	t.Helper()
	sep := "?"
	if strings.Contains(spec, "?") {
		sep = "&"
	}
	dev, err := hal.Open("tap:" + spec + sep + "netns=" + ns.Name())
	if err != nil {
		t.Fatal(err)
	}
	return dev
}
