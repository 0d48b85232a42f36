/* A program exits right after a push. Its peer is on the kernel's sockets. The argument is an address of the kernel. */
#include "check.h"

enum { LONG = 900 << 10 }; /* fits into the host's buffer */

static int listener;
static FILE *errors; /* the program's standard error */

/* start starts a program that exits with status, and returns the peer's socket. */
static int start(int status)
{
	WANT((errors = tmpfile()) != NULL, 1);
	if (fork())
		return accept(listener, NULL, NULL);
	demi_qtoken_t t;
	OK(demi_init(&args));
	int qd = new_socket(SOCK_STREAM);
	OK(demi_connect(&t, qd, AT(7100)));
	result(t, DEMI_OPC_CONNECT);
	demi_sgarray_t sga = pattern(LONG);
	OK(demi_push(&t, qd, &sga));
	result(t, DEMI_OPC_PUSH);
	dup2(fileno(errors), STDERR_FILENO);
	OK(demi_sgafree(&sga));
	fputs("goodbye\n", errors); /* stays in the stream's buffer until the very end */
	exit(status);
}

/* finish waits for the program, and returns what it has printed. */
static const char *finish(int want)
{
	static char text[1000];
	int status;
	wait(&status);
	rewind(errors);
	text[fread(text, 1, sizeof text - 1, errors)] = 0;
	fputs(text, stderr);
	WANT(WIFEXITED(status) ? WEXITSTATUS(status) : -1, want);
	WANT(strstr(text, "goodbye") != NULL, 1);
	return text;
}

static void read_all(int peer)
{
	static unsigned char bytes[LONG];
	WANT(recv(peer, bytes, LONG, MSG_WAITALL), LONG);
	for (int i = 0; i < LONG; i++)
		WANT(bytes[i], i % 251);
	OK(recv(peer, bytes, 1, 0));
	OK(close(peer));
}

int main(int argc, char *argv[])
{
	WANT(argc > 1 && inet_aton(argv[1], &host), 1);
	alarm(60); /* ends a test that hangs */
	listener = socket(AF_INET, SOCK_STREAM, 0);
	OK(bind(listener, (struct sockaddr *)&(struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons(7100)}, sizeof(struct sockaddr_in)));
	OK(listen(listener, 1));
	read_all(start(0));
	OK(strcmp(finish(0), "goodbye\n"));

	/* The peer reads only after the exit. The kernel still sends the bytes then, but a device does not. */
	int peer = start(0);
	if (getenv("LIBOS")) {
		OK(strcmp(finish(0), "goodbye\n"));
		read_all(peer);
	} else {
		WANT(strstr(finish(125), "unacknowledged=") != NULL, 1);
		start(3); /* the status of a program that has failed stays */
		finish(3);
	}
}
