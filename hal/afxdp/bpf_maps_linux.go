package afxdp

import (
	"errors"
	"fmt"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// The limits of the kernel's tables. A port on all addresses of both IP versions takes two entries.
const (
	maxHosts = 4096
	maxPorts = 1 << 14
)

// newMaps creates the tables, all empty, for an interface with that many queues.
func newMaps(queues int) (m bpfMaps, err error) {
	make := func(name string, t ebpf.MapType, key, value, n int, flags uint32) *ebpf.Map {
		if err != nil {
			return nil
		}
		var em *ebpf.Map
		em, err = ebpf.NewMap(&ebpf.MapSpec{Name: name, Type: t, KeySize: uint32(key), ValueSize: uint32(value), MaxEntries: uint32(n), Flags: flags})
		return em
	}
	m.hosts = make("ringtail_hosts", ebpf.Hash, len(hostKey{}), 4, maxHosts, 0)
	// During an update these two tables hold the old entries and the new ones.
	m.ports = make("ringtail_ports", ebpf.Hash, len(portKey{}), 4, 2*maxPorts, unix.BPF_F_NO_PREALLOC)
	m.kernelPeers = make("ringtail_peers", ebpf.Hash, len(hostKey{}), 4, 2*sharedaddr.MaxKernelPeers, unix.BPF_F_NO_PREALLOC)
	m.sockets = make("ringtail_queues", ebpf.XSKMap, 4, 4, queues, 0)
	if err != nil {
		err = errors.Join(err, m.close())
	}
	return m, err
}

// update changes the kernel's tables from was to is. Each entry changes atomically. New entries
// are added before old ones are removed, so in between the tables match too much, never too
// little.
func (m bpfMaps) update(was, is *tables) error {
	if err := addKeys(m.kernelPeers, was.kernelPeers, is.kernelPeers); err != nil {
		return fmt.Errorf("the filter's table of peers: %w", err)
	}
	if err := addKeys(m.ports, was.ports, is.ports); err != nil {
		return tableError("ports", len(is.ports), maxPorts, err)
	}
	for h, v := range is.hosts {
		if was.hosts[h] != v {
			if err := m.hosts.Put(h, uint32(v)); err != nil {
				return tableError("addresses and groups", len(is.hosts), maxHosts, err)
			}
		}
	}
	if err := removeKeys(m.hosts, was.hosts, is.hosts); err != nil {
		return fmt.Errorf("the filter's table of addresses: %w", err)
	}
	if err := removeKeys(m.ports, was.ports, is.ports); err != nil {
		return fmt.Errorf("the filter's table of ports: %w", err)
	}
	if err := removeKeys(m.kernelPeers, was.kernelPeers, is.kernelPeers); err != nil {
		return fmt.Errorf("the filter's table of peers: %w", err)
	}
	return nil
}

// addKeys adds the keys of is that was lacks to a table.
func addKeys[K comparable](table *ebpf.Map, was, is map[K]bool) error {
	for key := range is {
		if was[key] {
			continue
		}
		if err := table.Put(key, uint32(1)); err != nil {
			return err
		}
	}
	return nil
}

// removeKeys removes the keys of was that is lacks from a table.
func removeKeys[K comparable, V any](table *ebpf.Map, was, is map[K]V) error {
	for key := range was {
		if _, stays := is[key]; stays {
			continue
		}
		if err := table.Delete(key); err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
			return err
		}
	}
	return nil
}

// tableError explains why an entry could not be added to a table.
func tableError(what string, n, most int, err error) error {
	if n > most {
		return fmt.Errorf("%d %s are more than the filter has room for, %d (filter=all or filter=mac: has no such limit): %w", n, what, most, err)
	}
	return fmt.Errorf("the filter's table of %s: %w", what, err)
}

func (m bpfMaps) close() error {
	var errs error
	for _, em := range []*ebpf.Map{m.hosts, m.ports, m.kernelPeers, m.sockets} {
		if em != nil {
			errs = errors.Join(errs, em.Close())
		}
	}
	return errs
}
