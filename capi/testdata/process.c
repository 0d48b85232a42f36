/* Forks, threads, signals and the environment. */
#include "check.h"

static int status(pid_t child)
{
	int s;
	WANT(waitpid(child, &s, 0), child);
	return s;
}

static void leave(int signal)
{
	exit(signal == SIGALRM ? 7 : 1);
}

/* interrupted is a program whose signal handler calls exit during a wait, as Demikernel's examples do. */
static void interrupted(void)
{
	struct sigaction action = {.sa_handler = leave};
	OK(sigaction(SIGALRM, &action, NULL));
	OK(demi_init(&args));
	OK(sigaction(SIGALRM, NULL, &action));
	WANT(action.sa_flags & SA_ONSTACK, SA_ONSTACK); /* Go's stacks are too small for a handler */
	demi_qtoken_t t;
	OK(demi_accept(&t, listen_on(7000)));
	ualarm(50000, 0);
	result(t, DEMI_OPC_INVALID);
}

/* blocked_signal takes a signal that it has blocked after demi_init, as servers with sigwait or signalfd do. */
static void blocked_signal(void)
{
	sigset_t set;
	int got;
	sigemptyset(&set);
	sigaddset(&set, SIGTERM);
	OK(pthread_sigmask(SIG_BLOCK, &set, NULL));
	OK(kill(getpid(), SIGTERM)); /* ends the process if a thread of Go does not block it */
	OK(sigwait(&set, &got));
	OK(pthread_sigmask(SIG_UNBLOCK, &set, NULL));
}

/* client ends without a close. */
static void *client(void *listener)
{
	demi_qtoken_t t;
	WANT(demi_pop(&t, *(int *)listener), ENOSYS);
	OK(demi_init(&args));
	WANT(demi_accept(&t, *(int *)listener), EBADF);
	OK(demi_connect(&t, new_socket(SOCK_STREAM), AT(7001)));
	result(t, DEMI_OPC_CONNECT);
	return NULL;
}

static pthread_barrier_t is_waiting;

/* waiter is in a wait when the process exits. */
static void *waiter(void *unused)
{
	demi_qtoken_t t;
	OK(demi_init(&args));
	OK(demi_accept(&t, listen_on(7002)));
	pthread_barrier_wait(&is_waiting);
	result(t, DEMI_OPC_INVALID);
	return unused;
}

static int listener;

static void close_listener(void)
{
	OK(demi_close(listener));
}

int main(int argc, char *argv[])
{
	WANT(argc > 1 && inet_aton(argv[1], &host), 1);
	alarm(60); /* ends a test that hangs */
	pid_t child = fork();
	if (!child)
		interrupted();
	WANT(status(child), 7 << 8);

	atexit(close_listener); /* the library still works in the program's exit handlers */
	setenv("RINGTAIL_MTU", "large", 1);
	WANT(demi_init(&args), EINVAL);
	unsetenv("RINGTAIL_MTU");
	OK(demi_init(&args));
	listener = listen_on(7001);
	blocked_signal();

	if (!(child = fork())) {
		WANT(demi_close(listener), ENOSYS);
		WANT(demi_init(&args), ENOSYS);
		_exit(0);
	}
	OK(status(child));

	pthread_t threads[4];
	for (int i = 0; i < 4; i++)
		OK(pthread_create(&threads[i], NULL, client, &listener));
	for (int i = 0; i < 4; i++) {
		demi_qtoken_t t;
		OK(demi_accept(&t, listener));
		OK(demi_pop(&t, result(t, DEMI_OPC_ACCEPT).qr_value.ares.qd));
		demi_sgarray_t end = result(t, DEMI_OPC_POP).qr_value.sga;
		WANT(end.segments[0].data_len_bytes, 0);
		OK(demi_sgafree(&end));
	}
	for (int i = 0; i < 4; i++)
		OK(pthread_join(threads[i], NULL));

	OK(pthread_barrier_init(&is_waiting, NULL, 2));
	OK(pthread_create(&threads[0], NULL, waiter, NULL));
	pthread_barrier_wait(&is_waiting);
}
