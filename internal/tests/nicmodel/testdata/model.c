/*
 * The model of a NIC, as a preloaded library. It puts net_null behind any PCI address, with the TAP
 * "wire" as its cable, and keeps DPDK away from the real PCI bus. MODEL_DRIVER names its driver, and
 * the variables that read_rules lists turn on its rules. It ends the process if a rule is broken
 * in a way that traffic does not show. reset.c has the failures of the NIC.
 */
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <net/if.h>
#include <stdatomic.h>
#include <sys/ioctl.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include <linux/if_tun.h>
#include <linux/virtio_net.h>

#include <rte_alarm.h>
#include <rte_ethdev.h>

#include "model.h"

#define IS_TSO(m) ((m)->ol_flags & RTE_MBUF_F_TX_TCP_SEG)
#define CHECKSUM(m) ((m)->ol_flags & RTE_MBUF_F_TX_L4_MASK)

/* The rules. Zero turns a rule off. */
static struct {
	int takes_chain;      /* tx_burst never takes a packet of more buffers */
	int sends_chain;      /* tx_burst takes a packet of more buffers, and drops it */
	int prepares_chain;   /* tx_prepare rejects a packet of more buffers */
	int least_mss;        /* tx_prepare rejects TSO with a smaller MSS */
	int no_ipv6_checksum; /* tx_prepare rejects the checksums of IPv6 */
	int no_tso;           /* TSO packets are lost */
	int least_burst;      /* rx_burst returns nothing if it is asked for fewer packets */
	int free_thresh;      /* tx_burst frees so many sent buffers if fewer descriptors are left */
	int full_for;         /* the ring is full for so many milliseconds after each burst */
	int untrusted;        /* all-multicast mode has no effect, and the MAC address is fixed */
	int hides_refusal;    /* setting the fixed MAC address seems to succeed */
	int new_mac;          /* its PF assigns another MAC address, which a reset reveals */
	int pauses;           /* the ring is full until the first rx_burst */
	int lists_groups;     /* a longer list of groups is refused */
	int ignores_list;     /* only all-multicast mode has an effect, as for a group that is not listed */
	int lists_or_all;     /* all-multicast mode only turns the list of groups off */
	int no_filter;        /* it receives all groups, and has neither that mode nor a list */
	int carrier_after;    /* seconds from the start */
	int stops_by_message; /* stopping needs the interrupt thread */
	int remote_node;      /* it is on this NUMA node, which has no memory, instead of node 0 */
	int misses;           /* it counts a lost and a damaged packet, until its reset */
	int queues;           /* it has only so many */
	int power_of_two;     /* it refuses other numbers of queues */
	int least_ring;       /* so many packets arrive while the host pauses */
	int shares_buffer;    /* a full queue blocks the others, unless it drops packets */
	int needs_key;        /* it has no RSS until it gets a key */
	int other_name;       /* its port does not have the name of its device */
	int kernel_mtu;       /* it shares its MTU with the interface "wire", which has this one */
	int second_ring;      /* if it may receive chains, it fills a second ring of four times the size */
	int room_unit;        /* it rounds a buffer down to a multiple of this, and cuts longer packets */
	int needs_chains;     /* it must be asked for chains, because its buffers are too small */
	int vlan;             /* the switch's port is tagged with this VLAN, which the NIC filters */
} rule;

static void read_rules(void)
{
	READ(takes_chain);
	READ(sends_chain);
	READ(prepares_chain);
	READ(least_mss);
	READ(no_ipv6_checksum);
	READ(no_tso);
	READ(least_burst);
	READ(free_thresh);
	READ(full_for);
	READ(untrusted);
	READ(hides_refusal);
	READ(new_mac);
	READ(pauses);
	READ(lists_groups);
	READ(ignores_list);
	READ(lists_or_all);
	READ(no_filter);
	READ(carrier_after);
	READ(stops_by_message);
	READ(remote_node);
	READ(misses);
	READ(queues);
	READ(power_of_two);
	READ(least_ring);
	READ(shares_buffer);
	READ(needs_key);
	READ(other_name);
	READ(kernel_mtu);
	READ(second_ring);
	READ(room_unit);
	READ(needs_chains);
	READ(vlan);
}

static struct rte_mempool *pool;
static struct rte_ether_addr groups[64];
static atomic_uint group_count, link_queries, was_polled;
static int tap, all_multicast, has_mac, ring_size;
static double started, full_until;
static struct rte_mbuf *rx_ring[1 << 14];
static int rx_ring_n, rx_queues, has_queues, was_reset, filters_vlans;
static struct settings before_reset;

/* The NIC receives only packets to this address, and sends only packets from it. */
static struct rte_ether_addr station = {{2, 0, 0, 0, 0, 1}};

struct settings settings = {.mac = {{2, 0, 0, 0, 0, 1}}, .mtu = RTE_ETHER_MTU};

void forget_settings(void)
{
	if (!was_reset++)
		before_reset = settings;
	if (rule.new_mac)
		station = before_reset.mac = (struct rte_ether_addr){{2, 0, 0, 0, 0, 0x99}};
	else if (!rule.untrusted)
		rte_eth_random_addr(station.addr_bytes);
	settings = (struct settings){.mac = station, .mtu = RTE_ETHER_MTU};
	settings.key[0] = rx_queues > 1; /* some drivers draw a new key */
	group_count = has_queues = 0;
	rte_pktmbuf_free_bulk(rx_ring, rx_ring_n);
	rx_ring_n = 0;
}

static double now(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return t.tv_sec + t.tv_nsec / 1e9;
}

static int has_carrier(void) { return started && now() >= started + rule.carrier_after && !queries_until_link; }

int rte_eal_init(int argc, char **argv)
{
	char *args[argc + 2];
	int n = 0;

	read_rules();
	for (int i = 0; i < argc; i++)
		if (strcmp(argv[i], "-a") == 0)
			i++;
		else
			args[n++] = argv[i];
	args[n++] = "--no-pci";
	args[n] = NULL;
	if (REAL(rte_eal_init)(n, args) < 0)
		return -1;
	init_failures();
	return REAL(rte_dev_probe)("net_null0");
}

int rte_eth_dev_get_port_by_name(const char *name, uint16_t *port)
{
	*port = port_number;
	return rule.other_name ? -ENODEV : 0;
}

const char *rte_dev_name(const struct rte_device *device) { return "0000:ff:1f.7"; }

int rte_eth_dev_socket_id(uint16_t port) { return rule.remote_node; }

int rte_eth_dev_info_get(uint16_t port, struct rte_eth_dev_info *info)
{
	static const uint32_t flags = RTE_ETH_DEV_INTR_RMV;
	int r = REAL(rte_eth_dev_info_get)(port, info);

	info->dev_flags = &flags;
	info->if_index = rule.kernel_mtu ? if_nametoindex("wire") : 0;
	info->rx_offload_capa = RTE_ETH_RX_OFFLOAD_VLAN_FILTER | RTE_ETH_RX_OFFLOAD_SCATTER;
	info->driver_name = getenv("MODEL_DRIVER");
	info->max_rx_queues = rule.queues ?: info->max_rx_queues;
	info->tx_offload_capa = RTE_ETH_TX_OFFLOAD_IPV4_CKSUM | RTE_ETH_TX_OFFLOAD_TCP_CKSUM | RTE_ETH_TX_OFFLOAD_UDP_CKSUM |
		RTE_ETH_TX_OFFLOAD_MULTI_SEGS | RTE_ETH_TX_OFFLOAD_TCP_TSO;
	return r;
}

int rte_eth_dev_configure(uint16_t port, uint16_t rx, uint16_t tx, const struct rte_eth_conf *c)
{
	if (rule.power_of_two && !rte_is_power_of_2(rx))
		return -EINVAL;
	rx_queues = rx;
	filters_vlans = !!(c->rxmode.offloads & RTE_ETH_RX_OFFLOAD_VLAN_FILTER);
	reports_removal = c->intr_conf.rmv;
	return REAL(rte_eth_dev_configure)(port, rx, tx, &(struct rte_eth_conf){0});
}

int rte_eth_tx_queue_setup(uint16_t port, uint16_t queue, uint16_t n, unsigned node, const struct rte_eth_txconf *c)
{
	if (rule.remote_node && node == rule.remote_node)
		return -ENOMEM;
	ring_size = n;
	return REAL(rte_eth_tx_queue_setup)(port, queue, n, SOCKET_ID_ANY, NULL);
}

int rte_eth_rx_queue_setup(uint16_t port, uint16_t queue, uint16_t n, unsigned node, const struct rte_eth_rxconf *c, struct rte_mempool *p)
{
	if (!rule.remote_node && p->socket_id != 0)
		errx(1, "model: the buffers are on node %d, and the NIC is on node 0", p->socket_id);
	if (n < rule.least_ring)
		errx(1, "model: a ring of %d packets overflows", n);
	if (rule.shares_buffer && !c->rx_drop_en)
		errx(1, "model: a late core would block all queues");
	int chains = !!(c->offloads & RTE_ETH_RX_OFFLOAD_SCATTER);

	if (rule.needs_chains && !chains)
		return -EINVAL;
	for (int i = 0; rule.second_ring && chains && i < 4 * n; i++)
		if (!rte_pktmbuf_alloc(p))
			return -ENOMEM;
	pool = p;
	for (int i = 0; i < n; i++) /* a receive ring always holds buffers */
		rx_ring[rx_ring_n++] = rte_pktmbuf_alloc(pool);
	has_queues = 1;
	return REAL(rte_eth_rx_queue_setup)(port, queue, n, SOCKET_ID_ANY, NULL, pool);
}

/* As in iavf, a refusal leaves the port without an address until its next start. */
int rte_eth_dev_default_mac_addr_set(uint16_t port, struct rte_ether_addr *mac)
{
	if (!rule.untrusted)
		station = *mac;
	has_mac = !rule.untrusted || rule.hides_refusal;
	if (has_mac)
		settings.mac = *mac;
	return has_mac ? 0 : -EIO;
}

int rte_eth_macaddr_get(uint16_t port, struct rte_ether_addr *mac)
{
	*mac = settings.mac;
	return 0;
}

int rte_eth_dev_set_mtu(uint16_t port, uint16_t mtu)
{
	if (rule.room_unit && RTE_ETHER_HDR_LEN + mtu > RTE_ALIGN_FLOOR(rte_pktmbuf_data_room_size(pool) - RTE_PKTMBUF_HEADROOM, rule.room_unit))
		errx(1, "model: the buffers would cut the packets of MTU %d", mtu);
	settings.mtu = mtu;
	return 0;
}

int rte_eth_dev_vlan_filter(uint16_t port, uint16_t vlan, int on)
{
	int r = filters_vlans ? ask_pf() : -ENOSYS;

	if (r == 0 && on)
		settings.vlan = vlan;
	return r;
}

int rte_eth_dev_rss_hash_conf_get(uint16_t port, struct rte_eth_rss_conf *c)
{
	memcpy(c->rss_key, settings.key, sizeof(settings.key));
	return 0;
}

int rte_eth_dev_rss_hash_update(uint16_t port, struct rte_eth_rss_conf *c)
{
	memcpy(settings.key, c->rss_key, sizeof(settings.key));
	return 0;
}

int rte_eth_dev_rss_reta_update(uint16_t port, struct rte_eth_rss_reta_entry64 *table, uint16_t n) { return 0; }

static int set_all_multicast(int on)
{
	all_multicast = on && !rule.untrusted;
	return rule.no_filter ? -ENOTSUP : 0;
}

int rte_eth_allmulticast_enable(uint16_t port) { return set_all_multicast(1); }

int rte_eth_allmulticast_disable(uint16_t port) { return set_all_multicast(0); }

int rte_eth_dev_set_mc_addr_list(uint16_t port, struct rte_ether_addr *list, uint32_t n)
{
	check_use("the groups are set");
	if (rule.no_filter)
		return -ENOTSUP;
	if (n > (rule.lists_groups ?: RTE_DIM(groups)))
		return -EINVAL;
	memcpy(groups, list, n * sizeof(*list));
	group_count = rule.ignores_list ? 0 : n;
	return 0;
}

int rte_eth_link_get_nowait(uint16_t port, struct rte_eth_link *link)
{
	check_use("the link is queried");
	if (++link_queries > 30 * (1 + now() - started))
		errx(1, "model: too many queries of the link, each of which is a command to the firmware");
	*link = (struct rte_eth_link){.link_status = has_carrier()};
	note_link_query();
	return 0;
}

int rte_eth_stats_get(uint16_t port, struct rte_eth_stats *stats)
{
	check_use("the counters are read");
	*stats = (struct rte_eth_stats){.imissed = rule.misses && !was_reset, .ierrors = rule.misses && !was_reset};
	return 0;
}

static int passes_filter(const struct rte_ether_addr *to)
{
	if (!rte_is_multicast_ether_addr(to))
		return has_mac && rte_is_same_ether_addr(to, &station);
	if (rule.no_filter || rte_is_broadcast_ether_addr(to))
		return 1;
	if (all_multicast)
		return !rule.lists_or_all;
	for (unsigned i = 0; i < group_count; i++)
		if (rte_is_same_ether_addr(to, &groups[i]))
			return 1;
	return 0;
}

static uint16_t receive(void *queue, struct rte_mbuf **m, uint16_t most)
{
	char buffer[2048], *frame = buffer + sizeof(struct virtio_net_hdr);
	int n = 0, len;

	check_use("a burst is received");
	was_polled = 1;
	if (most < rule.least_burst)
		return 0;
	while (n < most && (len = read(tap, buffer, sizeof(buffer)) - (frame - buffer)) > 0)
		if (has_carrier() && !is_deaf && passes_filter((void *)frame) && (m[n] = rte_pktmbuf_alloc(pool))) {
			memcpy(rte_pktmbuf_append(m[n], len), frame, len);
			m[n]->vlan_tci = rule.vlan;
			if (rule.vlan)
				rte_vlan_insert(&m[n]);
			n++;
		}
	return n;
}

static int is_longer(const struct rte_mbuf *m, int limit) { return limit && m->nb_segs > limit; }

static uint16_t prepare(void *queue, struct rte_mbuf **m, uint16_t n)
{
	for (int i = 0; i < n; i++)
		if (is_longer(m[i], rule.prepares_chain) || (IS_TSO(m[i]) && m[i]->tso_segsz < rule.least_mss) ||
		    (rule.no_ipv6_checksum && CHECKSUM(m[i]) && m[i]->ol_flags & RTE_MBUF_F_TX_IPV6))
			return i;
	return n;
}

/* to_wire leaves segmentation and checksums to the TAP. */
static void to_wire(struct rte_mbuf *m)
{
	struct virtio_net_hdr h = {0};
	struct iovec parts[64] = {{&h, sizeof(h)}};
	int n = 1;

	if (!rte_is_same_ether_addr(&rte_pktmbuf_mtod(m, struct rte_ether_hdr *)->src_addr, &station))
		return;
	if (rule.vlan)
		rte_vlan_strip(m);
	if (CHECKSUM(m)) {
		h.flags = VIRTIO_NET_HDR_F_NEEDS_CSUM;
		h.csum_start = m->l2_len + m->l3_len;
		h.csum_offset = CHECKSUM(m) == RTE_MBUF_F_TX_UDP_CKSUM ? 6 : 16;
	}
	if (IS_TSO(m)) {
		h.gso_type = m->ol_flags & RTE_MBUF_F_TX_IPV6 ? VIRTIO_NET_HDR_GSO_TCPV6 : VIRTIO_NET_HDR_GSO_TCPV4;
		h.gso_size = m->tso_segsz;
	}
	for (; m; m = m->next)
		parts[n++] = (struct iovec){rte_pktmbuf_mtod(m, void *), m->data_len};
	if (has_carrier() && !is_deaf && writev(tap, parts, n) < 0)
		err(1, "model: write to the TAP");
}

/* retire frees a sent packet, or keeps its buffers as a ring would. */
static void retire(struct rte_mbuf *m)
{
	static struct rte_mbuf *sent[UINT16_MAX];
	static int n;

	if (!rule.free_thresh) {
		rte_pktmbuf_free(m);
		return;
	}
	for (; m; m = m->next) {
		if (ring_size - n < rule.free_thresh)
			for (int i = 0; i < rule.free_thresh; i++)
				rte_pktmbuf_free_seg(sent[--n]);
		sent[n++] = m;
	}
}

static int is_full(void) { return (rule.pauses && !was_polled) || now() < full_until; }

static uint16_t transmit(void *queue, struct rte_mbuf **m, uint16_t n)
{
	check_use("a burst is sent");
	if (rule.needs_key && memcmp(settings.key, (uint8_t[sizeof(settings.key)]){0}, sizeof(settings.key)) == 0)
		errx(1, "model: RSS has no key");
	if (was_reset && !has_queues)
		errx(1, "model: the queues were not set up after the reset");
	if (was_reset && memcmp(&settings, &before_reset, sizeof(settings)) != 0)
		errx(1, "model: the MAC address, the MTU, the VLAN or the RSS key was not restored");
	if (is_full())
		return 0;
	full_until = now() + rule.full_for / 1e3;
	for (int i = 0; i < n; i++) {
		if (is_longer(m[i], rule.takes_chain))
			return i;
		if (is_longer(m[i], rule.sends_chain) || (rule.no_tso && IS_TSO(m[i])))
			errx(1, "model: the NIC would silently lose a packet of %d buffers", m[i]->nb_segs);
		to_wire(m[i]);
		retire(m[i]);
		count_packet();
	}
	return n;
}

/* With full_for, the ring gets room just between a refusal and this query. */
static int descriptor_status(void *queue, uint16_t offset)
{
	if (strcmp(getenv("MODEL_DRIVER"), "net_gve") == 0)
		return -ENOTSUP;
	if (rule.full_for)
		full_until = now();
	return is_full() ? RTE_ETH_TX_DESC_FULL : RTE_ETH_TX_DESC_DONE;
}

int rte_eth_dev_start(uint16_t port)
{
	struct ifreq wire = {.ifr_name = "wire", .ifr_flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR};
	int r = REAL(rte_eth_dev_start)(port);

	if (started)
		close(tap);
	tap = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
	if (ioctl(tap, TUNSETIFF, &wire) != 0)
		err(1, "model: open the TAP");
	rte_eth_fp_ops[port].rx_pkt_burst = receive;
	rte_eth_fp_ops[port].tx_pkt_prepare = prepare;
	rte_eth_fp_ops[port].tx_pkt_burst = transmit;
	rte_eth_fp_ops[port].tx_descriptor_status = descriptor_status;
	has_mac = 1;
	started = started ?: now();
	note_start();
	return r;
}

static void reply(void *replied) { *(atomic_int *)replied = 1; }

int rte_eth_dev_stop(uint16_t port)
{
	atomic_int replied = 0;

	note_stop();
	if (rule.stops_by_message && rte_eal_alarm_set(1, reply, &replied) == 0)
		for (int polls = 0; !replied; polls++) {
			if (polls == 10000)
				errx(1, "model: the interrupt thread does not run while the port stops");
			usleep(1000);
		}
	return REAL(rte_eth_dev_stop)(port);
}

int rte_eth_dev_close(uint16_t port)
{
	if (rule.kernel_mtu && settings.mtu != rule.kernel_mtu)
		errx(1, "model: the kernel's interface keeps an MTU of %d", settings.mtu);
	return REAL(rte_eth_dev_close)(port);
}
