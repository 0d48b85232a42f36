//go:build dpdk && cgo && linux

#define _GNU_SOURCE
#define ALLOW_EXPERIMENTAL_API /* of interrupt handles, in DPDK 22.11 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <rte_interrupts.h>

#include "interrupt_lock.h"
#include "shim.h"

/*
 * The interrupt thread has a list of sources: descriptors with their callbacks. Memif leaves
 * some in the list although it has closed the descriptor or freed the memory (DPDK 22.11):
 *
 * - the control socket of a client that leaves before the server's hello: the thread finds
 *   a closed descriptor, and calls abort;
 * - the listening socket of the last port that was closed: the next client makes the thread
 *   use freed memory;
 * - the control sockets of clients that have not yet named the port they want: the same.
 *
 * A source can be removed only with the arguments of its registration. So this file has its own
 * function for registrations, which records them. All of it runs under the interrupt lock.
 *
 * The function also makes these sockets close-on-exec, which memif does not. Otherwise a program
 * that this one starts would keep them open, and the peer would not notice our end.
 *
 * Upstream cause (memif_socket.c): memif_listener_handler closes the socket of a client that has
 * already disconnected, without unregistering its callback. memif_socket_remove_device frees the
 * server's socket, but neither unregisters nor closes its listener. Clients that have not yet named
 * their device keep a pointer to the freed socket. Proposed fix: Call rte_intr_callback_unregister
 * before close in all three cases.
 */
struct source {
	rte_intr_callback_fn call; /* NULL: there is none */
	void *with;
	ino_t file; /* the descriptor's number may belong to another file by now */
};

static struct source *sources; /* by descriptor */
static int sources_n;
static int last_fd = -1; /* the last descriptor registered since the thread last waited */

static ino_t inode_of(int fd)
{
	struct stat st;

	return fstat(fd, &st) == 0 ? st.st_ino : 0;
}

static void record(int fd, rte_intr_callback_fn call, void *with)
{
	if (fd >= sources_n) {
		struct source *more = realloc(sources, (fd + 64) * sizeof(*more));

		if (!more)
			return;
		memset(more + sources_n, 0, (fd + 64 - sources_n) * sizeof(*more));
		sources = more;
		sources_n = fd + 64;
	}
	sources[fd] = (struct source){call, with, inode_of(fd)};
	last_fd = fd;
}

/* This definition precedes that of DPDK's library, so DPDK calls it. */
int rte_intr_callback_register(const struct rte_intr_handle *handle, rte_intr_callback_fn call, void *with)
{
	static int (*original)(const struct rte_intr_handle *, rte_intr_callback_fn, void *);
	int r;

	if (!original)
		original = (__typeof__(original))dlsym(RTLD_NEXT, "rte_intr_callback_register");
	if (!original)
		return -ENOSYS;
	r = original(handle, call, with);
	if (r == 0 && rt_intr_lock_held()) {
		record(rte_intr_fd_get(handle), call, with);
		fcntl(rte_intr_fd_get(handle), F_SETFD, FD_CLOEXEC);
	}
	return r;
}

/* remove_source removes a recorded source. The descriptor stays open. */
static void remove_source(int fd)
{
	struct source *s = &sources[fd];
	struct rte_intr_handle *handle = rte_intr_instance_alloc(RTE_INTR_INSTANCE_F_PRIVATE);

	if (handle && rte_intr_fd_set(handle, fd) == 0)
		rte_intr_callback_unregister(handle, s->call, s->with);
	rte_intr_instance_free(handle);
	s->call = NULL;
}

void rt_sources_remove_stale(void)
{
	int fd = last_fd;

	last_fd = -1;
	if (fd >= 0 && sources[fd].call && sources[fd].file != inode_of(fd))
		remove_source(fd);
}

/* of_server reports whether a descriptor is a server's socket, or a client's that it has accepted. */
static int of_server(int fd, const char *path)
{
	struct sockaddr_un at = {0};
	socklen_t n = sizeof(at) - 1;

	return sources[fd].call && sources[fd].file == inode_of(fd) &&
	       getsockname(fd, (struct sockaddr *)&at, &n) == 0 &&
	       at.sun_family == AF_UNIX && strcmp(at.sun_path, path) == 0;
}

/* DPDK's memory for a client that has no port yet is lost: a hundred bytes. */
void rt_sources_close_server(const char *path)
{
	for (int fd = 0; fd < sources_n; fd++)
		if (of_server(fd, path)) {
			remove_source(fd);
			close(fd);
		}
}
