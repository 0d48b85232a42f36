/* Two threads bind one address. That works on the kernel's sockets, where the variable LIBOS is set, and not on a device. */
#include "check.h"

enum { PORT = 7200 };

static pthread_barrier_t step;

static int bind_new(int type)
{
	int qd = new_socket(type), error = demi_bind(qd, AT(PORT));
	OK(demi_close(qd));
	return error;
}

/* serve answers connections and datagrams with one byte, its name, until the process ends. */
static void *serve(void *name)
{
	OK(demi_init(&args));
	int listener = listen_on(PORT), udp = new_socket(SOCK_DGRAM), at;
	OK(demi_bind(udp, AT(PORT)));
	WANT(bind_new(SOCK_STREAM), EADDRINUSE); /* as in Demikernel, a thread does not share with itself */
	WANT(bind_new(SOCK_DGRAM), EADDRINUSE);
	demi_sgarray_t answer = demi_sgaalloc(1);
	void *volatile in_use = answer.segments[0].data_buf_ptr; /* LeakSanitizer overlooks unaligned pointers */
	memcpy(in_use, name, 1);
	demi_qtoken_t tokens[2], push;
	OK(demi_accept(&tokens[0], listener));
	OK(demi_pop(&tokens[1], udp));
	pthread_barrier_wait(&step);
	for (demi_qresult_t r;;) {
		OK(demi_wait_any(&r, &at, tokens, 2, NULL));
		if (at == 0) {
			OK(demi_push(&push, r.qr_value.ares.qd, &answer));
			OK(demi_close(r.qr_value.ares.qd));
			OK(demi_accept(&tokens[0], listener));
		} else {
			struct sockaddr_in from = r.qr_value.sga.sga_addr;
			OK(demi_sgafree(&r.qr_value.sga));
			OK(demi_pushto(&push, udp, &answer, (struct sockaddr *)&from, sizeof from));
			OK(demi_pop(&tokens[1], udp));
		}
	}
	return NULL;
}

static void start_server(char *name)
{
	pthread_t thread;
	OK(pthread_create(&thread, NULL, serve, name));
	pthread_barrier_wait(&step);
}

/* ask returns the name of the thread that the kernel chooses for a new client. */
static char ask(int type)
{
	char name = 0;
	int fd = socket(AF_INET, type, 0);
	OK(connect(fd, AT(PORT)));
	if (type == SOCK_DGRAM)
		WANT(write(fd, "?", 1), 1);
	WANT(read(fd, &name, 1), 1);
	OK(close(fd));
	return name;
}

/* leave ends with a listener that it has not closed. */
static void *leave(void *unused)
{
	OK(demi_init(&args));
	listen_on(PORT + 1);
	return unused;
}

/* An address that the threads have given up is not shared with a stranger that takes it, even one that is willing. */
static void stranger(void)
{
	pthread_t thread;
	OK(pthread_create(&thread, NULL, leave, NULL));
	OK(pthread_join(thread, NULL));
	int fd = socket(AF_INET, SOCK_STREAM, 0);
	OK(setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &(int){1}, sizeof(int)));
	OK(bind(fd, AT(PORT + 1)));
	OK(listen(fd, 1));
	WANT(demi_bind(new_socket(SOCK_STREAM), AT(PORT + 1)), EADDRINUSE);
}

int main(int argc, char *argv[])
{
	WANT(argc > 1 && inet_aton(argv[1], &host), 1);
	alarm(60); /* ends a test that hangs */
	OK(pthread_barrier_init(&step, NULL, 2));
	start_server("a");
	OK(demi_init(&args));
	if (!getenv("LIBOS")) {
		WANT(bind_new(SOCK_STREAM), EADDRINUSE);
		WANT(bind_new(SOCK_DGRAM), EADDRINUSE);
		return 0;
	}
	start_server("b");
	for (char name = 'a'; name <= 'b'; name++) {
		while (ask(SOCK_STREAM) != name) {}
		while (ask(SOCK_DGRAM) != name) {}
	}
	stranger();
}
