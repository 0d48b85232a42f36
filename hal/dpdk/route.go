package dpdk

import (
	"fmt"
	"path/filepath"
	"syscall"
)

// takenInterfaces returns the kernel's interfaces that receive nothing while the port is open.
// devices is the directory in which the kernel lists its NICs.
//
// A NIC that is bound to vfio-pci has no interface. But DPDK opens NVIDIA's mlx5 NICs while the
// kernel drives them, and then takes all unicast packets for their MAC address.
func (p plan) takenInterfaces(devices string) []string {
	if name := valueOf(p.Args, p.pmd.takesInterface); name != "" {
		return []string{name}
	}
	var names []string
	for _, part := range p.parts() {
		paths, _ := filepath.Glob(filepath.Join(devices, part.Name, "net/*")) // it fails only for a bad pattern
		names = append(names, paths...)
	}
	for i, path := range names {
		names[i] = filepath.Base(path)
	}
	return names
}

// checkDefaultRoute refuses to take an interface with a default route from the kernel. routeOf
// returns a description of an interface's default route, or "" if it has none.
func (p plan) checkDefaultRoute(devices string, routeOf func(name string) (string, error)) error {
	if p.Force {
		return nil
	}
	for _, name := range p.takenInterfaces(devices) {
		route, err := routeOf(name)
		if err != nil {
			return fmt.Errorf("device %s: %w", p.Name, err)
		}
		if route != "" {
			return fmt.Errorf("device %s takes interface %s from the kernel, and that carries the default route of this machine: "+
				"use another interface, or packet:%[2]s with --addr kernel, or add the key force: %w", p.Name, name, syscall.EBUSY)
		}
	}
	return nil
}
