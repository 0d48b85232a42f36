package peer

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringtail-net/ringtail/bench/internal/place"
	"github.com/ringtail-net/ringtail/bench/internal/workload"
)

// A steering is the setting of receive packet steering (RPS) on a Veth. For each end it has the
// mask of the CPU that processes the frames which arrive there. Without RPS the mask is 0, and the
// CPU that sends a frame also processes it.
type steering struct{ near, far int }

var (
	toSender   = steering{near: place.ClientMask, far: place.ServerMask}
	toReceiver = steering{near: place.ServerMask, far: place.ClientMask}
)

// steeringOf returns the steering of a workload. bench/README.md has the reasons.
func steeringOf(w workload.Workload) steering {
	switch {
	case w.RPS:
		return toReceiver
	case w.Service != "":
		return steering{}
	}
	return toSender
}

// steer sets the steering of a peer's Veth for a workload.
func (l *Lab) steer(ctx context.Context, i int, w workload.Workload) error {
	s := steeringOf(w)
	if s == l.steering[i] {
		return nil
	}
	set := func(netns, name string, mask int) error {
		return run(ctx, "ip", "netns", "exec", netns, "sh", "-ec",
			fmt.Sprintf("for q in /sys/class/net/%s/queues/rx-*; do echo %x >$q/rps_cpus; done", name, mask))
	}
	if err := errors.Join(set(l.server, near(i), s.near), set(l.client, far(i), s.far)); err != nil {
		return err
	}
	l.steering[i] = s
	return nil
}
