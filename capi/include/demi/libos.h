/* The calls on queues. They return 0 or a positive error number: ENOSYS before demi_init, EINVAL for a null pointer, EBADF
 * for a descriptor that the calling thread does not have. */
#ifndef DEMI_LIBOS_H
#define DEMI_LIBOS_H

#include <demi/types.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Each thread calls it once. The first call opens the device that the environment names. If that fails, it writes the
 * reason to standard error and returns EINVAL. After a fork it works only if the parent has not called it. */
int demi_init(const struct demi_args *args);

/* The domain is AF_INET, and the type SOCK_STREAM or SOCK_DGRAM. */
int demi_socket(int *qd, int domain, int type, int protocol);
int demi_bind(int qd, const struct sockaddr *addr, socklen_t len);
int demi_listen(int qd, int backlog);

/* Pending pushes of a stream continue in the background, or for the time of SO_LINGER if that is set. Other pending
 * operations fail with EBADF. The next new queue may get the same descriptor. */
int demi_close(int qd);

/* These start an operation, whose result a call of demi/wait.h returns. A push is complete when the host has accepted the
 * bytes. It does not take the array: the program frees that, at any time. On a datagram socket, each segment is sent as
 * its own datagram. A pop returns one segment, with at most 8,192 bytes of a stream or one whole datagram. */
int demi_accept(demi_qtoken_t *token, int qd);
int demi_connect(demi_qtoken_t *token, int qd, const struct sockaddr *addr, socklen_t len);
int demi_push(demi_qtoken_t *token, int qd, const demi_sgarray_t *sga);
int demi_pushto(demi_qtoken_t *token, int qd, const demi_sgarray_t *sga, const struct sockaddr *addr, socklen_t len);
int demi_pop(demi_qtoken_t *token, int qd);

/* The only option is SO_LINGER of SOL_SOCKET. demi_getsockopt does not read *len: it writes a whole struct linger. */
int demi_setsockopt(int qd, int level, int option, const void *value, socklen_t len);
int demi_getsockopt(int qd, int level, int option, void *value, socklen_t *len);

/* *len is at least the size of a struct sockaddr_in, and becomes that size. */
int demi_getpeername(int qd, struct sockaddr *addr, socklen_t *len);
int demi_getsockname(int qd, struct sockaddr *addr, socklen_t *len);

#ifdef __cplusplus
}
#endif

#endif
