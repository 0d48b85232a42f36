//go:build dpdk

package e2e

import (
	"bytes"
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func init() {
	tags = "dpdk"
	wires = append(wires,
		wire{driver: "dpdk", target: "net_tap0", keys: memory(), mode: "net_tap"},
		wire{driver: "dpdk", target: "net_af_packet0", keys: memory(), mode: "net_af_packet", whole: true},
	)
	documented = append(documented,
		rights{wire{driver: "dpdk", target: "net_tap0", keys: "huge=off"}, "net_admin"},
		rights{wire{driver: "dpdk", target: "net_af_packet0", keys: "huge=off", whole: true}, "net_raw net_admin"},
		rights{wire{driver: "dpdk", target: "net_af_xdp0", keys: "huge=off", whole: true}, "net_raw net_admin sys_admin ipc_lock"},
	)
}

// TestBadDPDK/dpdk checks that common mistakes lead to one line that names the remedy.
func TestBadDPDK(t *testing.T) {
	t.Run("dpdk", func(t *testing.T) {
		testenv.Need(t, "dpdk", works()("dpdk"))
		nowhere := filepath.Join(t.TempDir(), "nowhere")
		for spec, want := range map[string]string{
			"net_memif0":                            "needs socket=",
			"eth1":                                  "net_memif0",
			"net_null0?huge=2":                      "auto, on, off",
			"net_null0?lcores=nonsense":             "nonsense",
			"net_null0?mbufs=1000000&huge=off":      "fewer mbufs=",
			"net_virtio_user0?path=" + nowhere:      "nobody listens on " + nowhere,
			"net_af_packet0?iface=no-such-if":       "no-such-if",
			"net_nosuch0":                           "its driver is not installed (apt-get install librte-net-nosuch",
			"0000:ff:1f.7":                          "dpdk-devbind.py --status",
			"net_memif0?role=server&socket=/no/way": "/no/way",

			"net_memif0?zero-copy=yes&eal=--single-file-segments&room=1513&huge=off&socket=" + nowhere: "room=1513 must be 1514 or more",
		} {
			cmd := exec.Command(binary, "serve", "--addr", "10.1.1.1/24", "--hal", "dpdk:"+spec)
			var stderr bytes.Buffer
			cmd.Stderr = &stderr
			err := cmd.Run()
			var exit *exec.ExitError
			text := stderr.String()
			if !errors.As(err, &exit) || exit.ExitCode() != 1 && exit.ExitCode() != 2 || strings.Count(text, "\n") != 1 || !strings.Contains(text, want) {
				t.Errorf("%s: %v, want one line with %q:\n%s", spec, err, want, text)
			}
		}
	})
}
