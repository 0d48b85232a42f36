/*
 * An echo server without a stack or any state: it turns each packet around. Its rate is the bound
 * that memif and the generator set.
 *
 *	reflector SOCKET
 */
#include "packet.h"
#include "port.h"

static const struct mac own_mac = {{2, 0, 0, 0, 0, 2}};

/* reflect turns a frame of the generator into its response, and reports whether it needs one. */
static int reflect(struct packet *p)
{
	if (p->eth.type == htons(TYPE_ARP)) {
		struct arp *a = (struct arp *)p;
		*a = make_arp(ARP_REPLY, own_mac, a->target_ip, a->sender_mac, a->sender_ip);
		return 1;
	}
	p->eth.dst = p->eth.src;
	p->eth.src = own_mac;
	RTE_SWAP(p->ip.src, p->ip.dst);
	RTE_SWAP(p->src_port, p->dst_port);
	if (p->ip.protocol == IPPROTO_UDP)
		return 1;

	/* Both directions use the same sequence numbers. The checksum is updated as in RFC 1624. */
	uint32_t len = transport_len(p) - tcp_header_len(p) + !!(p->tcp.flags & (SYN | FIN));
	uint32_t ack = htonl(ntohl(p->tcp.seq) + len);
	uint64_t sum = (uint16_t)~p->tcp.checksum;
	p->tcp.checksum = checksum(sum + ~p->tcp.ack + ack + htons(ACK & ~p->tcp.flags));
	p->tcp.ack = ack;
	p->tcp.flags |= ACK;
	return len > 0;
}

int main(int argc, char **argv)
{
	serve_port(argc, argv);
	for (;;) {
		struct rte_mbuf *burst[BURST];
		int n = rte_eth_rx_burst(0, 0, burst, BURST);
		for (int i = 0; i < n; i++) {
			if (reflect(rte_pktmbuf_mtod(burst[i], struct packet *)))
				enqueue(burst[i]);
			else
				rte_pktmbuf_free(burst[i]);
		}
		flush();
	}
}
