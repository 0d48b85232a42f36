/* The kernel's ends of an accepted and of a dialed connection have the MSS of config.yaml. The argument is the kernel's address. */
#include "check.h"
#include <netinet/tcp.h>

static int mss_of(int fd)
{
	enum { TIMESTAMPS = 12 }; /* bytes of each segment, which TCP_MAXSEG does not count */
	int mss;
	OK(getsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, &mss, &(socklen_t){sizeof mss}));
	return mss + TIMESTAMPS;
}

int main(int argc, char *argv[])
{
	WANT(argc > 1 && inet_aton(argv[1], &host), 1);
	alarm(60); /* ends a test that hangs */
	OK(demi_init(&args));
	int fd = socket(AF_INET, SOCK_STREAM, 0), qd = new_socket(SOCK_STREAM);
	OK(bind(fd, AT(7300)));
	OK(listen(fd, 1));
	demi_qtoken_t t;
	OK(demi_connect(&t, qd, AT(7300)));
	result(t, DEMI_OPC_CONNECT);
	WANT(mss_of(accept(fd, NULL, NULL)), 1200);

	struct sockaddr_in ours;
	OK(demi_getsockname(qd, (struct sockaddr *)&ours, &(socklen_t){sizeof ours}));
	host = ours.sin_addr;
	listen_on(7301);
	OK(connect(fd = socket(AF_INET, SOCK_STREAM, 0), AT(7301)));
	WANT(mss_of(fd), 1200);
}
