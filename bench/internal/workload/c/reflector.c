/*
 * The lower bound for a UDP echo on a packet socket: no stack, and a loop that polls
 * without a pause. It sends each datagram back with its addresses and ports exchanged,
 * and answers every ARP request. It writes "ready", and ends at the end of standard input.
 *
 *	reflector INTERFACE
 */
#include <arpa/inet.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* Offsets in a frame. An ARP packet is as long as the headers of IPv4 and UDP. */
enum { TYPE = 12, IP_PROTOCOL = 23, IP_ADDRS = 26, UDP_PORTS = 34, UDP_CHECKSUM = 40, HEADERS = 42 };
enum { ARP_OPERATION = 21, ARP_SENDER = 22 };

/* swap exchanges the n bytes at p with the next n bytes. */
static void swap(unsigned char *p, size_t n)
{
	unsigned char first[16];
	memcpy(first, p, n);
	memcpy(p, p + n, n);
	memcpy(p + n, first, n);
}

/* answer turns a frame into its answer, and returns whether it has one. */
static int answer(unsigned char *f, const unsigned char *mac)
{
	int type = f[TYPE] << 8 | f[TYPE + 1];
	if (type == ETH_P_IP && f[IP_PROTOCOL] == IPPROTO_UDP) {
		swap(f + IP_ADDRS, 4);
		swap(f + UDP_PORTS, 2);
		memset(f + UDP_CHECKSUM, 0, 2); /* none (RFC 768): with offloads only a partial one arrives */
	} else if (type == ETH_P_ARP && f[ARP_OPERATION] == ARPOP_REQUEST) {
		f[ARP_OPERATION] = ARPOP_REPLY;
		swap(f + ARP_SENDER, ETH_ALEN + 4);
		memcpy(f + ARP_SENDER, mac, ETH_ALEN);
	} else
		return 0;
	memcpy(f, f + ETH_ALEN, ETH_ALEN);
	memcpy(f + ETH_ALEN, mac, ETH_ALEN);
	return 1;
}

int main(int argc, char **argv)
{
	if (argc != 2)
		return fprintf(stderr, "reflector INTERFACE\n"), 2;
	struct sockaddr_ll at = {AF_PACKET, htons(ETH_P_ALL), if_nametoindex(argv[1])};
	socklen_t size = sizeof at;
	int fd = socket(AF_PACKET, SOCK_RAW, 0), on = 1;
	if (!at.sll_ifindex || fd < 0 || setsockopt(fd, SOL_PACKET, PACKET_IGNORE_OUTGOING, &on, sizeof on) ||
	    bind(fd, (struct sockaddr *)&at, size) || getsockname(fd, (struct sockaddr *)&at, &size))
		return perror(argv[1]), 1;
	puts("ready"), fflush(stdout);
	for (unsigned polls = 0;; polls++) {
		unsigned char f[2048];
		ssize_t n = recv(fd, f, sizeof f, MSG_DONTWAIT);
		if (n >= HEADERS && answer(f, at.sll_addr))
			send(fd, f, n, 0);
		struct pollfd in = {0, POLLIN};
		if (polls % (1 << 14) == 0 && poll(&in, 1, 0) && read(0, f, sizeof f) <= 0)
			return 0;
	}
}
