//go:build !linux

package gateway

import (
	"context"
	"net"
	"sync"

	"github.com/ringtail-net/ringtail/api"
)

// mappings has no state here. Other systems do not report for which destination of a socket an ICMP error is, so each
// conversation has a connected socket.
type mappings struct{}

// forward carries a UDP flow that is allowed, until it ends.
func (*mappings) forward(ctx context.Context, _ *sync.WaitGroup, _ *server, _ *api.Interceptor, f *Flow) error {
	target, err := new(net.Dialer).DialContext(ctx, f.Network, f.Target.String())
	if err != nil {
		return err
	}
	return f.join(ctx, target)
}
