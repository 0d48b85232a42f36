//go:build dpdk && cgo && linux

#include <linux/if_packet.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "interrupt_lock.h"

/*
 * net_af_packet puts its sockets into a fanout group, and asks the kernel to join the
 * fragments of IPv4 before it chooses a socket. Joined packets are longer than the frames
 * of its rings, so the kernel cuts them off. (DPDK 22.11.)
 *
 * It has no option to change that. So this program has its own setsockopt, as it has its own
 * epoll_wait in interrupt_lock.c. While a thread creates such a port, it leaves out the flag
 * that joins fragments. Otherwise it is the system call.
 *
 * Upstream cause: rte_pmd_init_internals sets PACKET_FANOUT_FLAG_DEFRAG, so the kernel reassembles
 * fragments. The kernel truncates each packet to fit the ring's frames of 2,048 bytes, and
 * eth_af_packet_rx ignores tp_len. Proposed fix: Do not set the flag, and derive the frame size
 * from the MTU.
 */
static _Thread_local int keep_fragments;

void rt_keep_fragments(int yes) { keep_fragments = yes; }

int setsockopt(int fd, int level, int name, const void *value, socklen_t length)
{
	int group;

	if (keep_fragments && level == SOL_PACKET && name == PACKET_FANOUT && length == sizeof(group)) {
		memcpy(&group, value, sizeof(group));
		group &= ~(PACKET_FANOUT_FLAG_DEFRAG << 16);
		value = &group;
	}
	return syscall(SYS_setsockopt, fd, level, name, value, length);
}
