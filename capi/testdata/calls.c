/* Every call, right and wrong, on a host that connects to itself. */
#include "check.h"

static const struct timespec at_once, soon = {.tv_nsec = 5000000}, late = {.tv_sec = 600};

/* Results that several tests need a place for. */
static demi_qtoken_t t;
static demi_qresult_t r;
static int n;
static struct linger linger;
static socklen_t linger_len = sizeof linger;
static struct sockaddr_in addr;
static socklen_t addr_len = sizeof addr;
#define ADDR (struct sockaddr *)&addr

struct pair {
	int client, server;
};

static struct pair connection(int port)
{
	int listener = listen_on(port), client = new_socket(SOCK_STREAM);
	OK(demi_connect(&t, client, AT(port)));
	WANT(result(t, DEMI_OPC_CONNECT).qr_qd, client);
	OK(demi_accept(&t, listener));
	r = result(t, DEMI_OPC_ACCEPT);
	WANT(r.qr_qd, listener);
	OK(demi_close(listener));
	return (struct pair){client, r.qr_value.ares.qd};
}

/* pieces returns an array of count segments with size bytes each, which together have the bytes of a pattern. */
static demi_sgarray_t pieces(uint32_t count, uint32_t size)
{
	demi_sgarray_t sga = {.sga_numsegs = count};
	for (uint32_t i = 0; i < count; i++) {
		uint32_t skipped = i * size % 251;
		demi_sgaseg_t s = pattern(skipped + size).segments[0];
		sga.segments[i] = (demi_sgaseg_t){s.sgaseg_md, (char *)s.data_buf_ptr + skipped, size};
	}
	return sga;
}

static void all_fail(int qd, int error)
{
	demi_sgarray_t sga = pattern(1);
	WANT(demi_bind(qd, AT(1)), error);
	WANT(demi_listen(qd, 1), error);
	WANT(demi_accept(&t, qd), error);
	WANT(demi_connect(&t, qd, AT(1)), error);
	WANT(demi_push(&t, qd, &sga), error);
	WANT(demi_pushto(&t, qd, &sga, AT(1)), error);
	WANT(demi_pop(&t, qd), error);
	WANT(demi_setsockopt(qd, SOL_SOCKET, SO_LINGER, &linger, sizeof linger), error);
	WANT(demi_getsockopt(qd, SOL_SOCKET, SO_LINGER, &linger, &linger_len), error);
	WANT(demi_getpeername(qd, ADDR, &addr_len), error);
	WANT(demi_getsockname(qd, ADDR, &addr_len), error);
	WANT(demi_close(qd), error);
	OK(demi_sgafree(&sga));
}

static void init(void)
{
	all_fail(500, ENOSYS);
	WANT(demi_socket(&n, AF_INET, SOCK_STREAM, 0), ENOSYS);
	WANT(demi_wait(&r, 1, NULL), ENOSYS);
	WANT(demi_wait_any(&r, &n, &t, 1, NULL), ENOSYS);
	WANT(demi_wait_next_n(&r, 1, &n, NULL), ENOSYS);
	OK(demi_init(NULL));
	WANT(demi_init(&args), EEXIST);
}

static void descriptors(void)
{
	int qd = new_socket(SOCK_STREAM);
	WANT(qd, 500);
	OK(demi_close(qd));
	int stale[] = {qd, qd + 1, 0, -1, 499, INT32_MAX, INT32_MIN};
	for (size_t i = 0; i < sizeof stale / sizeof *stale; i++)
		all_fail(stale[i], EBADF);
	WANT(new_socket(SOCK_DGRAM), qd);
	WANT(new_socket(SOCK_DGRAM), qd + 1);
}

static void null_pointers(void)
{
	int qd = connection(7001).client;
	demi_sgarray_t sga = pattern(1);
	OK(demi_pop(&t, qd));
	WANT(demi_socket(NULL, AF_INET, SOCK_STREAM, 0), EINVAL);
	WANT(demi_bind(qd, NULL, sizeof addr), EINVAL);
	WANT(demi_accept(NULL, listen_on(7002)), EINVAL);
	WANT(demi_connect(NULL, qd, AT(1)), EINVAL);
	WANT(demi_connect(&t, qd, NULL, sizeof addr), EINVAL);
	WANT(demi_push(NULL, qd, &sga), EINVAL);
	WANT(demi_push(&t, qd, NULL), EINVAL);
	WANT(demi_pushto(NULL, qd, &sga, AT(1)), EINVAL);
	WANT(demi_pushto(&t, qd, NULL, AT(1)), EINVAL);
	WANT(demi_pushto(&t, qd, &sga, NULL, sizeof addr), EINVAL);
	WANT(demi_pop(NULL, qd), EINVAL);
	WANT(demi_setsockopt(qd, SOL_SOCKET, SO_LINGER, NULL, sizeof linger), EINVAL);
	WANT(demi_getsockopt(qd, SOL_SOCKET, SO_LINGER, NULL, &linger_len), EINVAL);
	WANT(demi_getsockopt(qd, SOL_SOCKET, SO_LINGER, &linger, NULL), EINVAL);
	WANT(demi_getpeername(qd, NULL, &addr_len), EINVAL);
	WANT(demi_getpeername(qd, ADDR, NULL), EINVAL);
	WANT(demi_getsockname(qd, NULL, &addr_len), EINVAL);
	WANT(demi_getsockname(qd, ADDR, NULL), EINVAL);
	WANT(demi_wait(NULL, t, NULL), EINVAL);
	WANT(demi_wait_any(NULL, &n, &t, 1, NULL), EINVAL);
	WANT(demi_wait_any(&r, NULL, &t, 1, NULL), EINVAL);
	WANT(demi_wait_any(&r, &n, NULL, 1, NULL), EINVAL);
	WANT(demi_wait_next_n(NULL, 1, &n, NULL), EINVAL);
	WANT(demi_wait_next_n(&r, 1, NULL, NULL), EINVAL);
	WANT(demi_sgafree(NULL), EINVAL);
	OK(demi_sgafree(&sga));
	OK(demi_close(qd));
	WANT(result(t, DEMI_OPC_FAILED).qr_ret, EBADF);
}

static void states(void)
{
	demi_sgarray_t sga = pattern(1);
	WANT(demi_socket(&n, AF_INET6, SOCK_STREAM, 0), ENOTSUP);
	WANT(demi_socket(&n, AF_INET, SOCK_RAW, 0), ENOTSUP);
	int qd = new_socket(SOCK_STREAM), other = new_socket(SOCK_STREAM);
	WANT(demi_listen(qd, 1), EDESTADDRREQ);
	WANT(demi_accept(&t, qd), EINVAL);
	WANT(demi_push(&t, qd, &sga), ENOTCONN);
	WANT(demi_pop(&t, qd), ENOTCONN);
	WANT(demi_getpeername(qd, ADDR, &addr_len), ENOTCONN);
	WANT(demi_bind(qd, ADDR, sizeof addr - 1), EINVAL);
	WANT(demi_bind(qd, (struct sockaddr *)&(struct sockaddr_in6){.sin6_family = AF_INET6}, sizeof(struct sockaddr_in6)), ENOTSUP);
	addr = (struct sockaddr_in){AF_INET, htons(7010), {inet_addr("192.0.2.1")}, {0}};
	WANT(demi_bind(qd, ADDR, sizeof addr), EADDRNOTAVAIL);
	OK(demi_bind(qd, AT(7010)));
	WANT(demi_bind(qd, AT(7011)), EINVAL);
	WANT(demi_listen(qd, 0), EINVAL);

	OK(demi_listen(qd, 1));
	WANT(demi_bind(other, AT(7010)), EADDRINUSE);
	WANT(demi_listen(qd, 1), EADDRINUSE);
	WANT(demi_connect(&t, qd, AT(7010)), EOPNOTSUPP);
	WANT(demi_pop(&t, qd), ENOTCONN);

	demi_qtoken_t connecting;
	OK(demi_connect(&connecting, other, AT(7010)));
	WANT(demi_connect(&t, other, AT(7010)), EINPROGRESS);
	WANT(demi_bind(other, AT(7011)), EINVAL);
	WANT(demi_listen(other, 1), EADDRINUSE);
	result(connecting, DEMI_OPC_CONNECT);
	WANT(demi_connect(&t, other, AT(7010)), EISCONN);
	WANT(demi_bind(other, AT(7011)), EISCONN);
	WANT(demi_listen(other, 1), EISCONN);
	WANT(demi_accept(&t, other), EINVAL);

	qd = new_socket(SOCK_STREAM);
	OK(demi_connect(&t, qd, AT(7012)));
	WANT(result(t, DEMI_OPC_FAILED).qr_ret, ECONNREFUSED);
	WANT(demi_pop(&t, qd), EBADF);
	OK(demi_close(qd));

	/* The result of a closed queue leaves the next one with its descriptor alone. */
	qd = new_socket(SOCK_STREAM);
	OK(demi_connect(&t, qd, AT(7012)));
	OK(demi_close(qd));
	WANT(new_socket(SOCK_STREAM), qd);
	result(t, DEMI_OPC_FAILED);
	OK(demi_bind(qd, AT(7013)));
	OK(demi_sgafree(&sga));
}

static void arrays(void)
{
	int qd = connection(7020).client;
	demi_sgarray_t none = demi_sgaalloc(0);
	WANT(none.sga_numsegs, 0);
	WANT(demi_push(&t, qd, &none), EINVAL);
	OK(demi_sgafree(&none));
	WANT(demi_sgaalloc(SIZE_MAX).sga_numsegs, 0);

	demi_sgarray_t sga = pieces(DEMI_SGARRAY_MAXSIZE, 8);
	for (int at = 0; at < DEMI_SGARRAY_MAXSIZE; at++) {
		demi_sgarray_t wrong[] = {sga, sga, sga, sga, sga, sga};
		wrong[0].sga_numsegs++;
		wrong[1].segments[at].sgaseg_md = NULL;
		wrong[2].segments[at].data_len_bytes = 0;
		wrong[3].segments[at].data_len_bytes++;
		wrong[4].segments[at].data_buf_ptr = (char *)sga.segments[at].data_buf_ptr + 1;
		wrong[5].segments[at].data_buf_ptr = NULL;
		for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
			WANT(demi_push(&t, qd, &wrong[i]), EINVAL);
		WANT(demi_sgafree(&wrong[0]), EINVAL);
		WANT(demi_sgafree(&wrong[1]), EINVAL);
	}
	OK(demi_sgafree(&sga));
	WANT(demi_sgafree(&sga), EINVAL);
	WANT(demi_push(&t, qd, &sga), EINVAL);
}

static void stream(void)
{
	enum { EACH = 300001, LONG = DEMI_SGARRAY_MAXSIZE * EACH }; /* more than the buffers take */
	struct pair p = connection(7030);
	struct sockaddr_in accepted = r.qr_value.ares.addr;
	OK(demi_getsockname(p.client, ADDR, &addr_len));
	OK(memcmp(&addr, &accepted, sizeof addr));
	OK(demi_getpeername(p.client, ADDR, &addr_len));
	WANT(addr.sin_addr.s_addr, host.s_addr);
	WANT(ntohs(addr.sin_port), 7030);
	WANT(demi_getpeername(p.client, ADDR, &(socklen_t){sizeof addr - 1}), EINVAL);

	demi_qtoken_t push;
	demi_sgarray_t sga = pieces(DEMI_SGARRAY_MAXSIZE, EACH);
	OK(demi_push(&push, p.client, &sga));
	OK(demi_sgafree(&sga));
	for (size_t at = 0, len = 1; len > 0;) {
		if (at == LONG) {
			WANT(result(push, DEMI_OPC_PUSH).qr_qd, p.client);
			OK(demi_close(p.client));
		}
		OK(demi_pop(&t, p.server));
		sga = result(t, DEMI_OPC_POP).qr_value.sga;
		len = sga.segments[0].data_len_bytes;
		WANT(len == 0, at == LONG);
		WANT(len <= 8192, 1);
		for (size_t i = 0; i < len; i++)
			WANT(((unsigned char *)sga.segments[0].data_buf_ptr)[i], at++ % 251);
		OK(demi_sgafree(&sga));
	}
}

/* Pushes that are pending at the close are sent, although the next queue has taken the descriptor. */
static void close_after_pushes(void)
{
	enum { PUSHES = 100, EACH = 251 * 400 }; /* more than the buffers take */
	struct pair p = connection(7035);
	demi_qtoken_t pushes[PUSHES], pop;
	demi_sgarray_t sga = pattern(EACH);
	for (int i = 0; i < PUSHES; i++)
		OK(demi_push(&pushes[i], p.client, &sga));
	OK(demi_sgafree(&sga));
	OK(demi_pop(&pop, p.client));
	OK(demi_close(p.client));
	WANT(new_socket(SOCK_STREAM), p.client);
	WANT(result(pop, DEMI_OPC_FAILED).qr_ret, EBADF);

	size_t at = 0, len;
	do {
		OK(demi_pop(&t, p.server));
		sga = result(t, DEMI_OPC_POP).qr_value.sga;
		len = sga.segments[0].data_len_bytes;
		for (size_t i = 0; i < len; i++)
			WANT(((unsigned char *)sga.segments[0].data_buf_ptr)[i], at++ % 251);
		OK(demi_sgafree(&sga));
	} while (len > 0);
	WANT(at, PUSHES * EACH);
	for (int i = 0; i < PUSHES; i++)
		result(pushes[i], DEMI_OPC_PUSH);
	OK(demi_close(p.server));
}

/* With SO_LINGER of 0 a close still gives up pending pushes. */
static void abort_pushes(void)
{
	struct pair p = connection(7036);
	demi_sgarray_t sga = pattern(10 << 20);
	OK(demi_setsockopt(p.client, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof linger));
	OK(demi_push(&t, p.client, &sga));
	OK(demi_sgafree(&sga));
	OK(demi_close(p.client));
	WANT(result(t, DEMI_OPC_FAILED).qr_ret, EBADF);
	OK(demi_close(p.server));
}

static void options(void)
{
	struct pair p = connection(7040);
	WANT(demi_setsockopt(p.client, IPPROTO_TCP, 1, &linger, sizeof linger), ENOTSUP);
	WANT(demi_getsockopt(p.client, SOL_SOCKET, SO_KEEPALIVE, &linger, &linger_len), ENOPROTOOPT);
	WANT(demi_setsockopt(p.client, SOL_SOCKET, SO_LINGER, &linger, sizeof linger - 1), EINVAL);
	struct linger values[] = {{1, 7}, {0, 0}, {1, 0}};
	for (size_t i = 0; i < sizeof values / sizeof *values; i++) {
		OK(demi_setsockopt(p.client, SOL_SOCKET, SO_LINGER, &values[i], sizeof linger));
		linger_len = 0; /* as in Demikernel's own test */
		OK(demi_getsockopt(p.client, SOL_SOCKET, SO_LINGER, &linger, &linger_len));
		WANT(linger_len, sizeof linger);
		OK(memcmp(&linger, &values[i], sizeof linger));
	}
	OK(demi_pop(&t, p.server));
	OK(demi_close(p.client));
	WANT(result(t, DEMI_OPC_FAILED).qr_ret, ECONNRESET);
}

static void datagrams(void)
{
	int from = new_socket(SOCK_DGRAM), to = new_socket(SOCK_DGRAM);
	WANT(demi_pop(&t, to), EDESTADDRREQ);
	OK(demi_bind(from, AT(7050)));
	OK(demi_bind(to, AT(7051)));
	WANT(demi_listen(to, 1), ENOTSUP);
	WANT(demi_accept(&t, to), EINVAL);
	enum { LONG = 9000 }; /* more than a pop of a stream returns */
	demi_sgarray_t sent = pattern(LONG);
	OK(demi_pushto(&t, from, &sent, AT(7051)));
	result(t, DEMI_OPC_PUSH);
	OK(demi_pop(&t, to));
	demi_sgarray_t got = result(t, DEMI_OPC_POP).qr_value.sga;
	WANT(got.segments[0].data_len_bytes, LONG);
	OK(memcmp(got.segments[0].data_buf_ptr, sent.segments[0].data_buf_ptr, LONG));
	WANT(got.sga_addr.sin_addr.s_addr, host.s_addr);
	WANT(ntohs(got.sga_addr.sin_port), 7050);
	OK(demi_sgafree(&sent));
	OK(demi_sgafree(&got));
}

/* As in Demikernel, each segment of a push is a datagram. */
static void datagram_segments(void)
{
	enum { COUNT = 3, EACH = 100 };
	int from = new_socket(SOCK_DGRAM), to = new_socket(SOCK_DGRAM);
	OK(demi_bind(to, AT(7055)));
	for (int connected = 0; connected < 2; connected++) {
		demi_sgarray_t sga = pieces(COUNT, EACH);
		OK(connected ? demi_push(&t, from, &sga) : demi_pushto(&t, from, &sga, AT(7055)));
		OK(demi_sgafree(&sga));
		result(t, DEMI_OPC_PUSH);
		for (size_t at = 0; at < COUNT * EACH;) {
			OK(demi_pop(&t, to));
			sga = result(t, DEMI_OPC_POP).qr_value.sga;
			WANT(sga.sga_numsegs, 1);
			WANT(sga.segments[0].data_len_bytes, EACH);
			for (size_t i = 0; i < EACH; i++)
				WANT(((unsigned char *)sga.segments[0].data_buf_ptr)[i], at++ % 251);
			OK(demi_sgafree(&sga));
		}
		if (!connected) {
			OK(demi_connect(&t, from, AT(7055)));
			result(t, DEMI_OPC_CONNECT);
		}
	}
}

static void waits(void)
{
	struct pair p = connection(7060);
	demi_qtoken_t pops[2], pushes[3];
	demi_qresult_t several[3];
	OK(demi_pop(&pops[0], p.client));
	OK(demi_pop(&pops[1], p.server));
	for (int i = 0; i < 2; i++) {
		WANT(demi_wait(&r, pops[0], &at_once), ETIMEDOUT);
		WANT(demi_wait_any(&r, &n, pops, 2, &soon), ETIMEDOUT);
	}
	WANT(demi_wait_any(&r, &n, pops, 0, &soon), ETIMEDOUT);
	WANT(demi_wait_any(&r, &n, pops, -1, NULL), EINVAL);
	WANT(demi_wait_next_n(several, 0, &n, NULL), EINVAL);
	WANT(demi_wait(&r, pops[0], &(struct timespec){.tv_sec = -1}), EINVAL);
	WANT(demi_wait(&r, 0, NULL), EINVAL);
	WANT(demi_wait(&r, -1, NULL), EINVAL);

	demi_sgarray_t sga = pattern(1);
	OK(demi_push(&pushes[0], p.client, &sga));
	OK(demi_wait_any(&r, &n, pops, 2, &late));
	WANT(n, 1);
	WANT(r.qr_qd, p.server);
	OK(demi_sgafree(&r.qr_value.sga));
	WANT(demi_wait(&r, pops[0], &soon), ETIMEDOUT); /* after a longer timeout */
	OK(demi_push(&pushes[1], p.client, &sga));
	WANT(demi_wait(&r, pops[1], NULL), EINVAL); /* stale, and the push has its place in the table */
	OK(demi_push(&pushes[2], p.client, &sga));
	OK(demi_sgafree(&sga));

	OK(demi_wait_next_n(several, 2, &n, &(struct timespec){.tv_sec = INT64_MAX}));
	WANT(n, 2);
	WANT(several[0].qr_qt, pushes[0]);
	WANT(several[1].qr_qt, pushes[1]);
	do
		WANT(demi_wait_next_n(several, 3, &n, &soon), ETIMEDOUT);
	while (n == 0);
	WANT(n, 1);
	WANT(several[0].qr_qt, pushes[2]);
}

/* Results that were done during a wait for another one keep their order, whatever their places in the table are. */
static void order(void)
{
	int qd = connection(7070).client;
	demi_sgarray_t sga = pattern(1);
	demi_qtoken_t pushes[4];
	for (int round = 0; round < 2; round++) { /* the second one gets the places in reverse */
		for (int i = 0; i < 4; i++)
			OK(demi_push(&pushes[i], qd, &sga));
		result(pushes[3], DEMI_OPC_PUSH);
		for (int i = 0; i < 3; i++) {
			OK(demi_wait_next_n(&r, 1, &n, NULL));
			WANT(r.qr_qt, pushes[i]);
		}
	}
	OK(demi_sgafree(&sga));
}

int main(int argc, char *argv[])
{
	WANT(argc > 1 && inet_aton(argv[1], &host), 1);
	alarm(60); /* ends a test that hangs */
	init();
	descriptors();
	null_pointers();
	states();
	arrays();
	stream();
	close_after_pushes();
	abort_pushes();
	options();
	datagrams();
	datagram_segments();
	waits();
	order();
}
