//go:build dpdk && cgo && linux

package dpdk

// #include "shim.h"
import "C"

import (
	"fmt"
	"os"
)

// A pool is the memory of one port. It is freed last: after the port is closed, and the last
// loan has ended.
type pool struct {
	c             *C.struct_rte_mempool
	sharesBuffers bool // its buffers get to other ports
}

// newPool creates a pool on a NUMA node. The caller holds eal's lock.
func newPool(p plan, room int, node C.int) (*pool, error) {
	mbufs := p.buffers()
	eal.pools++
	np := &pool{sharesBuffers: p.pmd.sharesBuffers}
	err := error(nil)
	cString(fmt.Sprintf("rt%d.%d", os.Getpid(), eal.pools), func(name *C.char) {
		if p.pmd.pageBuffers {
			err = toError(C.rt_pool_new_pages(name, C.uint(mbufs), &np.c))
			return
		}
		err = toError(C.rt_pool_new(name, C.uint(mbufs), C.uint(room), node, &np.c))
	})
	if err != nil {
		// Without hugepages, a buffer of the usual size takes a whole page.
		more := fmt.Sprintf(`eal="-m %d", or hugepages`, ordinaryMemory+2*p.memory()>>20)
		if eal.huge {
			more = hugeRemedy(p.memory())
		} else if eal.vfio {
			more = needsHugepages()
		}
		return nil, fmt.Errorf("no memory for %d buffers of %d bytes (fewer mbufs=, or more memory: %s): %w", mbufs, room, more, err)
	}
	return np, nil
}

// used returns how many buffers are not free.
func (p *pool) used() int { return int(C.rt_pool_in_use(p.c)) }

// release frees the pool, or keeps it until other ports have returned its buffers. Buffers that
// a port loses when it is closed, as af_xdp does, are freed with the pool. The caller holds
// eal's lock.
func (p *pool) release() {
	eal.closedPools = append(eal.closedPools, p)
	freePools()
}

// freePools frees the pools of closed ports that no other port uses any more. The caller holds
// eal's lock.
func freePools() {
	kept := eal.closedPools[:0]
	for _, p := range eal.closedPools {
		if p.sharesBuffers && p.used() > 0 {
			kept = append(kept, p)
			continue
		}
		C.rt_pool_free(p.c)
	}
	clear(eal.closedPools[len(kept):])
	eal.closedPools = kept
}

// A cable is a pair of rings that joins two ports of net_ring.
type cable struct {
	rings [2]*C.struct_rte_ring
	taken [2]bool
}

// openCableEnd opens a port of net_ring at a free end of the cable p.Pair. It creates the cable
// if there is none. unplug frees the end, after the port was closed. The caller holds eal's
// lock.
func openCableEnd(p plan) (port C.int, unplug func(), err error) {
	c := eal.cables[p.Pair]
	if c == nil {
		c = new(cable)
		for i := range c.rings {
			cString(fmt.Sprintf("rt%d.%s", i, p.Pair), func(name *C.char) {
				if err == nil {
					err = toError(C.rt_ring_new(name, &c.rings[i]))
				}
			})
		}
		if err != nil {
			c.free()
			return 0, nil, fmt.Errorf("pair %s: %w", p.Pair, err)
		}
		if eal.cables == nil {
			eal.cables = map[string]*cable{}
		}
		eal.cables[p.Pair] = c
	}
	end := 0
	if c.taken[0] {
		end = 1
	}
	if c.taken[end] {
		return 0, nil, fmt.Errorf("pair %s has two ends, and both are open", p.Pair)
	}
	unplug = func() {
		c.taken[end] = false
		if !c.taken[0] && !c.taken[1] {
			delete(eal.cables, p.Pair)
			c.free()
		}
	}
	c.taken[end] = true
	cString(p.Name, func(name *C.char) { port = C.rt_ring_port(name, c.rings[end], c.rings[1-end]) })
	if err := toError(port); err != nil {
		unplug()
		return 0, nil, err
	}
	return port, unplug, nil
}

func (c *cable) free() {
	for _, r := range c.rings {
		if r != nil {
			C.rt_ring_free(r)
		}
	}
}
