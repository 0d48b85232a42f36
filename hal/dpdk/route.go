//go:build dpdk && cgo && linux

package dpdk

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// checkDefaultRoute refuses to take an interface with a default route from the kernel.
func (o *opening) checkDefaultRoute() error {
	name := valueOf(o.Args, o.pmd.takesInterface)
	if name == "" || o.Force {
		return nil
	}
	route, err := netif.DefaultRouteOf(name)
	if err != nil {
		return fmt.Errorf("device %s: %w", o.Name, err)
	}
	if route != "" {
		return fmt.Errorf("device %s takes interface %s from the kernel, and that carries the default route of this machine: use another interface, or add the key force: %w", o.Name, name, unix.EBUSY)
	}
	return nil
}
