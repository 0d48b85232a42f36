/* The types of Demikernel's C interface in version 1.5.13 of October 2024. The structures are packed. */
#ifndef DEMI_TYPES_H
#define DEMI_TYPES_H

#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

/* The number of segments of an array. */
#define DEMI_SGARRAY_MAXSIZE 1

/* The number of an operation. It is valid on one thread, until a wait has returned the result. */
typedef uint64_t demi_qtoken_t;

typedef struct __attribute__((packed)) demi_sgaseg {
	void *sgaseg_buf;
	uint32_t sgaseg_len;
} demi_sgaseg_t;

/* The bytes of a push or a pop. The program may narrow the segment. */
typedef struct __attribute__((packed)) demi_sgarray {
	void *sga_buf; /* for the library */
	uint32_t sga_numsegs;
	demi_sgaseg_t sga_segs[DEMI_SGARRAY_MAXSIZE];
	struct sockaddr_in sga_addr; /* of a popped datagram: its sender */
} demi_sgarray_t;

typedef enum demi_opcode {
	DEMI_OPC_INVALID,
	DEMI_OPC_PUSH,
	DEMI_OPC_POP,
	DEMI_OPC_ACCEPT,
	DEMI_OPC_CONNECT,
	DEMI_OPC_CLOSE, /* no call has this result */
	DEMI_OPC_FAILED
} demi_opcode_t;

typedef struct __attribute__((packed)) demi_accept_result {
	int32_t qd;
	struct sockaddr_in addr; /* of the peer */
} demi_accept_result_t;

typedef struct __attribute__((packed)) demi_qresult {
	enum demi_opcode qr_opcode;
	int32_t qr_qd;
	demi_qtoken_t qr_qt;
	int64_t qr_ret; /* with DEMI_OPC_FAILED an error number, otherwise 0 */
	union {
		demi_sgarray_t sga;        /* of a pop; the program frees it. It is empty at the end of a stream */
		demi_accept_result_t ares; /* of an accept */
	} qr_value;
} demi_qresult_t;

typedef void (*demi_callback_t)(const char *, uint32_t, uint64_t);

/* The arguments of demi_init. The library reads none of them, so the pointer may be NULL. */
struct __attribute__((packed)) demi_args {
	int argc;
	char *const *argv;
	demi_callback_t callback;
};

#endif
