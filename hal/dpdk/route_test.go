//go:build dpdk && cgo && linux

package dpdk

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
)

// An interface with the default route is taken from the kernel only with force. A packet socket
// takes nothing.
func TestDefaultRouteStaysWithTheKernel(t *testing.T) {
	needKernel(t)
	lab := netlab.New(t)
	a, b := lab.Namespace("a"), lab.Namespace("b")
	name := veth(t, a, b, lab)
	a.Run("ip", "address", "add", "10.0.0.1/24", "dev", name)
	a.Run("ip", "route", "add", "default", "via", "10.0.0.9")
	for spec, refused := range map[string]bool{
		"net_af_xdp%d?iface=%s":       true,
		"net_af_xdp%d?iface=%s&force": false,
		"net_tap%d?remote=%s":         true,
		"net_af_packet%d?iface=%s":    false,
	} {
		t.Run(spec, func(t *testing.T) {
			d, err := hal.Open(withMemory(fmt.Sprintf("dpdk:"+spec+"&netns=%s", number(), name, a.Path())))
			if err == nil {
				d.Close()
			}
			if refused != errors.Is(err, unix.EBUSY) || refused && !strings.Contains(err.Error(), "add the key force") || !refused && err != nil {
				t.Errorf("%v, want it refused: %v", err, refused)
			}
		})
	}
}
