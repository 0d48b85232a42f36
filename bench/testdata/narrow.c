/*
 * A server of the crowd of uploads that exits if a request has a wrong byte, or breaks a limit. It
 * offers a small MSS and a scaled window of $WINDOW bytes. Once, it loses a segment, and once it
 * closes its window until a probe arrives. With $EARLY it responds in the middle of a request.
 */
#define main reflector_main
#include "../internal/workload/c/dpdk/reflector.c"
#undef main
#include "../internal/workload/c/dpdk/service.h"

enum { MSS = 537, OPTIONS = 12, SCALE = 5, MAX_UNACKED = 16384, LOST_SEGMENT = 100 };

static struct client {
	uint32_t snd_nxt, rcv_nxt, received;
} clients[1 << 16]; /* by port */

static unsigned window, responds_at, segments, responses;

/* reply sends a segment whose timestamp is its ACK, so that the echo shows which ACK the generator has seen. */
static void reply(const struct packet *to, uint8_t flags, unsigned offered, unsigned len)
{
	struct client *c = &clients[to->src_port];
	uint32_t options[] = {htonl(0x0101080a), htonl(c->rcv_nxt), 0, htonl(0x02040000 | MSS), htonl(0x01030300 | SCALE)};
	unsigned header_len = TCP_HEADER + (flags & SYN ? sizeof options : OPTIONS);
	struct packet *p = new_frame(ETH_HEADER + IP_HEADER + header_len + len);
	*p = *to;
	reflect(p);
	p->ip.len = htons(IP_HEADER + header_len + len);
	p->ip.checksum = 0;
	p->ip.checksum = checksum(sum_bytes(&p->ip, IP_HEADER));
	p->tcp = (typeof(p->tcp)){htonl(c->snd_nxt), htonl(c->rcv_nxt), header_len / 4 << 4, flags, htons(offered)};
	memcpy(transport(p) + TCP_HEADER, options, header_len - TCP_HEADER);
	memcpy(transport(p) + header_len, pattern, len);
	p->tcp.checksum = checksum(sum_pseudo_header(p) + sum_bytes(transport(p), header_len + len));
	c->snd_nxt += len + !!(flags & SYN);
}

static void check(struct packet *p, const struct client *c, unsigned len)
{
	uint32_t seen_ack;
	memcpy(&seen_ack, transport(p) + TCP_HEADER + 8, 4);
	unsigned unacked = c->rcv_nxt + len - ntohl(seen_ack);
	if (unacked > window || unacked > MAX_UNACKED)
		die("%u bytes are not acknowledged", unacked);
	if (len != RTE_MIN((unsigned)MSS - OPTIONS, LARGE_UPLOAD - c->received))
		die("a segment has %u bytes", len);
	if (memcmp(transport(p) + tcp_header_len(p), pattern + c->received, len))
		die("a request has a wrong byte");
	if (checksum(sum_pseudo_header(p) + sum_bytes(transport(p), transport_len(p))))
		die("a segment has a wrong checksum");
}

static void receive(struct packet *p)
{
	struct client *c = &clients[p->src_port];
	unsigned len = transport_len(p) - tcp_header_len(p);
	if (p->tcp.flags & SYN) {
		*c = (struct client){.rcv_nxt = ntohl(p->tcp.seq) + 1};
		reply(p, SYN | ACK, window, 0);
	} else if (ntohl(p->tcp.seq) != c->rcv_nxt) {
		reply(p, ACK, window >> SCALE, 0);
	} else if (len && ++segments != LOST_SEGMENT) {
		check(p, c, len);
		c->rcv_nxt += len;
		c->received += len;
		if (c->received < responds_at) {
			reply(p, ACK, window >> SCALE, 0);
			return;
		}
		c->received = 0;
		reply(p, ACK | PSH, responses++ ? window >> SCALE : 0, REQUEST);
	}
}

int main(int argc, char **argv)
{
	window = atoi(getenv("WINDOW"));
	responds_at = getenv("EARLY") ? LARGE_UPLOAD / 2 : LARGE_UPLOAD;
	fill_pattern();
	serve_port(argc, argv);
	for (;; flush()) {
		struct rte_mbuf *m;
		if (!rte_eth_rx_burst(0, 0, &m, 1))
			continue;
		struct packet *p = rte_pktmbuf_mtod(m, struct packet *);
		if (p->eth.type == htons(TYPE_ARP)) {
			reflect(p);
			enqueue(m);
		} else {
			receive(p);
			rte_pktmbuf_free(m);
		}
	}
}
