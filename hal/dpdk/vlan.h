/* VLAN tags (IEEE 802.1Q) are added and removed in software, which works on every port. */
#ifndef RINGTAIL_DPDK_VLAN_H
#define RINGTAIL_DPDK_VLAN_H

#include <string.h>

#include <rte_ether.h>
#include <rte_mbuf.h>

#include "shim.h"

#define TAG_OFFSET (2 * RTE_ETHER_ADDR_LEN)
#define TAG_ID_MASK 0xfff

/* add_tag tags a packet, which must have headroom for that. */
static inline void add_tag(struct rte_mbuf *m, uint16_t vlan)
{
	rte_be16_t tag[] = {RTE_BE16(RTE_ETHER_TYPE_VLAN), rte_cpu_to_be_16(vlan)};
	char *frame = rte_pktmbuf_mtod(m, char *) - RT_TAG;

	rte_pktmbuf_prepend(m, RT_TAG);
	memmove(frame, frame + RT_TAG, TAG_OFFSET);
	memcpy(frame + TAG_OFFSET, tag, RT_TAG);
	m->l2_len += RT_TAG;
}

static inline void remove_tag(struct rte_mbuf *m)
{
	char *frame = rte_pktmbuf_mtod(m, char *);

	memmove(frame + RT_TAG, frame, TAG_OFFSET);
	rte_pktmbuf_adj(m, RT_TAG);
}

/* take_tag removes the tag of a received packet, and returns its VLAN, or 0 if it has no tag. */
static inline uint16_t take_tag(struct rte_mbuf *m)
{
	rte_be16_t tag[2];

	if (m->ol_flags & RTE_MBUF_F_RX_VLAN_STRIPPED) /* a PF may strip the tags of its VFs */
		return m->vlan_tci & TAG_ID_MASK;
	if (m->data_len < RTE_ETHER_HDR_LEN + RT_TAG)
		return 0;
	memcpy(tag, rte_pktmbuf_mtod_offset(m, char *, TAG_OFFSET), RT_TAG);
	if (tag[0] != RTE_BE16(RTE_ETHER_TYPE_VLAN))
		return 0;
	remove_tag(m);
	return rte_be_to_cpu_16(tag[1]) & TAG_ID_MASK;
}

#endif
