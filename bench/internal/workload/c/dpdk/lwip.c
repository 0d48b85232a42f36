/*
 * The echoes and the download on lwIP's raw API, which is its fastest: one thread busy-polls the
 * port, and lwIP calls the server from its receive path.
 *
 *	lwip SOCKET
 */
#include <lwip/etharp.h>
#include <lwip/init.h>
#include <lwip/tcp.h>
#include <lwip/timeouts.h>
#include <lwip/udp.h>
#include <netif/ethernet.h>

#define ip6_hdr libc_ip6_hdr /* DPDK includes the C library's struct, and lwIP has one of the same name */
#include "port.h"
#include "service.h"

/* send_download queues what fits of a download. The connection's argument is the number of bytes that are left. */
static err_t send_download(void *arg, struct tcp_pcb *conn, u16_t acked)
{
	uintptr_t left = (uintptr_t)arg;
	u16_t len = LWIP_MIN(left, tcp_sndbuf(conn));
	if (len && tcp_write(conn, pattern + DOWNLOAD - left, len, 0) == ERR_OK)
		tcp_arg(conn, (void *)(left - len));
	return ERR_OK;
}

static err_t on_request(void *arg, struct tcp_pcb *conn, struct pbuf *request, err_t err)
{
	if (!request)
		return tcp_close(conn);
	tcp_recved(conn, request->tot_len);
	if (conn->local_port == DOWNLOAD_PORT) {
		tcp_arg(conn, (void *)DOWNLOAD);
		tcp_sent(conn, send_download);
		send_download((void *)DOWNLOAD, conn, 0);
	} else if (tcp_write(conn, request->payload, request->len, TCP_WRITE_FLAG_COPY) != ERR_OK) {
		die("lwIP has no room for an echo");
	}
	pbuf_free(request);
	return ERR_OK;
}

static err_t on_accept(void *arg, struct tcp_pcb *conn, err_t err)
{
	if (err != ERR_OK)
		return err;
	tcp_nagle_disable(conn);
	tcp_recv(conn, on_request);
	return ERR_OK;
}

static void on_datagram(void *arg, struct udp_pcb *socket, struct pbuf *datagram, const ip_addr_t *from, u16_t port)
{
	udp_sendto(socket, datagram, from, port);
	pbuf_free(datagram);
}

static void listen_tcp(u16_t port)
{
	struct tcp_pcb *socket = tcp_new();
	tcp_bind(socket, IP4_ADDR_ANY, port);
	tcp_accept(tcp_listen(socket), on_accept);
}

static err_t transmit(struct netif *netif, struct pbuf *frame)
{
	pbuf_copy_partial(frame, new_frame(frame->tot_len), frame->tot_len, 0);
	return ERR_OK;
}

static void receive(struct netif *netif, struct rte_mbuf *m)
{
	struct pbuf *frame = pbuf_alloc(PBUF_RAW, m->data_len, PBUF_RAM);
	if (!frame)
		die("lwIP has no room for a frame");
	pbuf_take(frame, rte_pktmbuf_mtod(m, void *), m->data_len);
	rte_pktmbuf_free(m);
	ethernet_input(frame, netif);
}

static err_t init_interface(struct netif *netif)
{
	rte_eth_macaddr_get(0, (struct rte_ether_addr *)netif->hwaddr);
	netif->hwaddr_len = ETH_HWADDR_LEN;
	netif->mtu = RTE_ETHER_MTU;
	netif->flags = NETIF_FLAG_BROADCAST | NETIF_FLAG_ETHARP | NETIF_FLAG_LINK_UP;
	netif->output = etharp_output;
	netif->linkoutput = transmit;
	return ERR_OK;
}

int main(int argc, char **argv)
{
	static struct netif netif;
	ip4_addr_t address = {PP_HTONL(SERVER_IP)}, mask = {PP_HTONL(0xffffff00)};

	fill_pattern();
	serve_port(argc, argv);
	lwip_init();
	netif_add(&netif, &address, &mask, NULL, NULL, init_interface, ethernet_input);
	netif_set_up(&netif);
	listen_tcp(ECHO_PORT);
	listen_tcp(DOWNLOAD_PORT);
	struct udp_pcb *socket = udp_new();
	udp_bind(socket, IP4_ADDR_ANY, ECHO_PORT);
	udp_recv(socket, on_datagram, NULL);

	for (unsigned polls = 0;; polls++) {
		struct rte_mbuf *burst[BURST];
		int n = rte_eth_rx_burst(0, 0, burst, BURST);
		for (int i = 0; i < n; i++)
			receive(&netif, burst[i]);
		if (polls % 256 == 0)
			sys_check_timeouts();
		flush();
	}
}
