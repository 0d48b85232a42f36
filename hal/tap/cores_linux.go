package tap

import (
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/contract/cores"
)

func init() { cores.Register("tap", openForHost) }

// openForHost opens as many queues as the interface allows, up to one for each core. It steers
// datagrams to the first core, which has their sockets.
func openForHost(s hal.Spec, r cores.Request) (hal.Device, error) {
	c, err := fromSpec(s)
	if err != nil {
		return nil, err
	}
	c.Steer = s.Bool("steer", true)
	if c.Queues > 0 || len(c.FDs) > 0 {
		return Open(c)
	}
	several := c
	for several.Queues = r.Cores; several.Queues > 1; several.Queues-- {
		dev, err := Open(several)
		if err != nil {
			continue
		}
		if !r.IsDefault || !c.Steer || dev.(*device).steered > 0 {
			return dev, nil
		}
		// The process may not load the steering program. The user has not asked for cores, so the
		// order of datagrams is more important.
		if err := dev.Close(); err != nil {
			return nil, err
		}
		break
	}
	return Open(c)
}
