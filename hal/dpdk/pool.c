//go:build dpdk && cgo && linux

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include <rte_errno.h>
#include <rte_mbuf.h>
#include <rte_mbuf_pool_ops.h>
#include <rte_mempool.h>

#include "shim.h"

/*
 * Go's threads are not registered with DPDK, so a pool has no cache. Any goroutine may use a
 * queue, and each would need a locked thread.
 *
 * A pool is DPDK's default ring (ring_mp_mc), in which a suspended thread holds up others that
 * free buffers. ring_mt_rts avoids that, but makes a sent frame 1.4 times as expensive, and the
 * turns of a host use a pool one at a time.
 */
int rt_pool_new(const char *name, unsigned n, unsigned room, struct rte_mempool **pool)
{
	if (room + RTE_PKTMBUF_HEADROOM > UINT16_MAX)
		return -EINVAL;
	*pool = rte_pktmbuf_pool_create(name, n, 0, 0, room + RTE_PKTMBUF_HEADROOM, SOCKET_ID_ANY);
	return *pool ? 0 : -rte_errno;
}

/* How many bytes DPDK puts before the data of a buffer, in a pool of pages. */
#define PAGE_OVERHEAD (RTE_MEMPOOL_ALIGN + sizeof(struct rte_mbuf))

unsigned rt_pool_page_room(void) { return getpagesize() - PAGE_OVERHEAD - RTE_PKTMBUF_HEADROOM; }

static void free_zone(struct rte_mempool_memhdr *chunk, void *zone)
{
	(void)chunk;
	rte_memzone_free(zone);
}

/* populate gives a pool one piece of memory, which begins at a page. */
static int populate(struct rte_mempool *pool, const char *name, unsigned n)
{
	const struct rte_memzone *zone;
	char zone_name[RTE_MEMZONE_NAMESIZE];
	int r;

	snprintf(zone_name, sizeof(zone_name), "%s.pages", name);
	zone = rte_memzone_reserve_aligned(zone_name, (size_t)n * getpagesize(), SOCKET_ID_ANY, 0, getpagesize());
	if (!zone)
		return -rte_errno;
	r = rte_mempool_populate_iova(pool, zone->addr, RTE_BAD_IOVA, zone->len, free_zone, (void *)(uintptr_t)zone);
	if (r == (int)n)
		return 0;
	if (r <= 0)
		rte_memzone_free(zone);
	return r < 0 ? r : -ENOBUFS;
}

/*
 * net_af_xdp registers with the kernel as many bytes as all buffers have, from the first one
 * on. DPDK's own pools leave gaps, so that no buffer crosses a page, and the last buffers
 * are then outside of what is registered: the kernel drops them, one after the other, until
 * none is left. (DPDK 22.11; docs/upstream.md, "af_xdp registers too little memory".) Buffers of
 * exactly one page leave no gaps, and zero-copy works with them in ordinary memory, too.
 */
int rt_pool_new_pages(const char *name, unsigned n, struct rte_mempool **pool)
{
	struct rte_mempool *p = rte_mempool_create_empty(name, n, getpagesize() - RTE_MEMPOOL_ALIGN, 0,
		sizeof(struct rte_pktmbuf_pool_private), SOCKET_ID_ANY, RTE_MEMPOOL_F_NO_SPREAD);
	int r;

	if (!p)
		return -rte_errno;
	r = rte_mempool_set_ops_byname(p, rte_mbuf_best_mempool_ops(), NULL);
	if (r == 0) {
		rte_pktmbuf_pool_init(p, NULL);
		r = populate(p, name, n);
	}
	if (r) {
		rte_mempool_free(p);
		return r;
	}
	rte_mempool_obj_iter(p, rte_pktmbuf_init, NULL);
	*pool = p;
	return 0;
}

unsigned rt_pool_in_use(struct rte_mempool *pool) { return rte_mempool_in_use_count(pool); }

void rt_pool_free(struct rte_mempool *pool) { rte_mempool_free(pool); }
