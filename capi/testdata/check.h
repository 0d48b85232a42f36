/* What the tests share. A test gets the host's address as its first argument, and exits with 0 if all is right. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <demi/libos.h>
#include <demi/sga.h>
#include <demi/wait.h>
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define WANT(expression, want) \
	do { \
		long got_ = (expression); \
		if (got_ != (long)(want)) { \
			fprintf(stderr, "%s:%d: %s is %ld, want %s\n", __FILE__, __LINE__, #expression, got_, #want); \
			_exit(1); \
		} \
	} while (0)
#define OK(expression) WANT(expression, 0)

/* AT is the two arguments of an address of the host. */
#define AT(port) (struct sockaddr *)&(struct sockaddr_in){AF_INET, htons(port), host, {0}}, sizeof(struct sockaddr_in)

static struct in_addr host;
static const struct demi_args args;

static inline int new_socket(int type)
{
	int qd;
	OK(demi_socket(&qd, AF_INET, type, 0));
	return qd;
}

static inline int listen_on(int port)
{
	int qd = new_socket(SOCK_STREAM);
	OK(demi_bind(qd, AT(port)));
	OK(demi_listen(qd, 8));
	return qd;
}

static inline demi_qresult_t result(demi_qtoken_t token, demi_opcode_t opcode)
{
	demi_qresult_t r;
	OK(demi_wait(&r, token, NULL));
	WANT(r.qr_qt, token);
	if (opcode != DEMI_OPC_FAILED)
		OK(r.qr_ret);
	WANT(r.qr_opcode, opcode);
	return r;
}

/* pattern returns an array whose byte i is i modulo 251. */
static inline demi_sgarray_t pattern(size_t size)
{
	demi_sgarray_t sga = demi_sgaalloc(size);
	WANT(sga.segments[0].data_len_bytes, size);
	for (size_t i = 0; i < size; i++)
		((unsigned char *)sga.segments[0].data_buf_ptr)[i] = i % 251;
	return sga;
}
