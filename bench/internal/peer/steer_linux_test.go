package peer

import (
	"strings"
	"testing"

	"github.com/ringtail-net/ringtail/bench/internal/workload"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestSteeringFollowsTheWorkload reads from the kernel on which CPUs the server's end of a cable receives.
func TestSteeringFollowsTheWorkload(t *testing.T) {
	testenv.Need(t, "afxdp", netlab.Available())
	testenv.Programs(t, "afxdp", "ethtool")
	lab, err := NewLab(t.Context(), t.TempDir(), []Peer{{Name: "plain", Cable: Veth}})
	if err != nil {
		t.Fatal(err)
	}
	defer lab.Close()
	for _, step := range []struct{ workload, mask string }{{"tcp-rtt", "2"}, {"quic-down", ""}, {"bulk-down", "2"}, {"json", ""}, {"close-rps", "1"}} {
		if err := lab.Prepare(t.Context(), 0, workload.Named(step.workload)); err != nil {
			t.Fatal(err)
		}
		mask, err := output(t.Context(), "ip", "netns", "exec", lab.server, "cat", "/sys/class/net/"+near(0)+"/queues/rx-0/rps_cpus")
		if err != nil || strings.TrimLeft(strings.TrimSpace(mask), "0,") != step.mask {
			t.Errorf("%+v: the mask is %q (%v)", step, mask, err)
		}
	}
}
