/* The border between front/front.c and bridge.go. Go cannot name the fields of the packed structures of include/demi. */

#include <demi/types.h>
#include <sys/uio.h>

enum verb {
	INIT, END_THREAD, EXIT,
	SOCKET, BIND, LISTEN, CLOSE, LOCAL_NAME, PEER_NAME, SET_LINGER, GET_LINGER,
	ACCEPT, CONNECT, PUSH, PUSH_TO, POP,
	WAIT_ANY, WAIT_NEXT,
};

/* The memory of a segment, from malloc. */
struct memory {
	size_t size;
	size_t unused; /* keeps malloc's alignment */
	char bytes[];
};

/* The arguments of a call, and then its results. */
struct call {
	enum verb verb;
	uintptr_t thread; /* a result of INIT */
	int qd;
	int n; /* a type of socket, a backlog, seconds to linger (-1: off), or the offset of a token */
	uint8_t ip[4];
	uint16_t port;
	demi_qtoken_t token;
	const void *items; /* the iovecs of a push, or the tokens of a wait */
	size_t count;      /* of items */
	int64_t timeout;   /* nanoseconds; -1: none. INIT returns the limit for EXIT here */

	/* Only in the result of a wait. */
	enum demi_opcode opcode;
	int error;
	int accepted;
	struct memory *popped;
};
