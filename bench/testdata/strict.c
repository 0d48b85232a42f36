/* A reflector that exits if the generator's load would favour some servers. */
#define main reflector_main
#include "../internal/workload/c/dpdk/reflector.c"
#undef main

static struct client {
	uint32_t address;
	uint32_t ack; /* of the last pure ACK */
} clients[1 << 16]; /* by port */

static void check(const struct packet *p)
{
	struct client *c = &clients[p->src_port];
	if (c->address && c->address != p->ip.src)
		die("two addresses use port %d", ntohs(p->src_port));
	c->address = p->ip.src;
	if (p->tcp.flags == ACK)
		c->ack = p->tcp.ack;
	if (p->tcp.flags & PSH && p->tcp.ack != c->ack)
		die("a fast server is spared the ACK that a slow server receives");
}

int main(int argc, char **argv)
{
	serve_port(argc, argv);
	for (;; flush()) {
		struct rte_mbuf *m;
		if (!rte_eth_rx_burst(0, 0, &m, 1))
			continue;
		struct packet *p = rte_pktmbuf_mtod(m, struct packet *);
		if (p->eth.type == htons(TYPE_IPV4))
			check(p);
		if (reflect(p))
			enqueue(m);
		else
			rte_pktmbuf_free(m);
	}
}
