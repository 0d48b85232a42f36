/*
 * Failures for the members of a real bond, as a preloaded library. A frame whose last byte is ASK makes
 * the member that sends it request a reset. The second member never takes a frame that ends with REFUSE.
 */
#define _GNU_SOURCE
#include <rte_ethdev.h>

#include "model.h"

#define TEST_TYPE 0x88b5 /* the EtherType of these frames */
#define ASK 'A'
#define REFUSE 'R'

static rte_eth_dev_cb_fn on_reset;
static eth_tx_burst_t send_on_tap;

static int last_byte(const struct rte_mbuf *m)
{
	if (rte_pktmbuf_mtod(m, struct rte_ether_hdr *)->ether_type != RTE_BE16(TEST_TYPE))
		return 0;
	return rte_pktmbuf_mtod(m, char *)[m->data_len - 1];
}

static uint16_t transmit(void *queue, struct rte_mbuf **m, uint16_t n)
{
	uint16_t port = queue != rte_eth_fp_ops[0].txq.data[0];

	for (uint16_t i = 0; i < n; i++) {
		if (last_byte(m[i]) == ASK)
			on_reset(port, RTE_ETH_EVENT_INTR_RESET, NULL, NULL);
		if (last_byte(m[i]) == REFUSE && port == 1)
			n = i;
	}
	return send_on_tap(queue, m, n);
}

int rte_eth_dev_callback_register(uint16_t port, enum rte_eth_event_type event, rte_eth_dev_cb_fn f, void *arg)
{
	if (event == RTE_ETH_EVENT_INTR_RESET)
		on_reset = f;
	return REAL(rte_eth_dev_callback_register)(port, event, f, arg);
}

int rte_eth_dev_start(uint16_t port)
{
	int r = REAL(rte_eth_dev_start)(port);

	if (port < 2) {
		send_on_tap = rte_eth_fp_ops[port].tx_pkt_burst;
		rte_eth_fp_ops[port].tx_pkt_burst = transmit;
	}
	return r;
}
