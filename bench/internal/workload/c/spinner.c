/*
 * Keeps a virtual CPU from halting. It runs only when no other process needs the
 * CPU, and ends when its parent process has ended.
 *
 *	spinner PARENT-ID
 */
#define _GNU_SOURCE
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

int main(int argc, char **argv)
{
	struct sched_param none = {0};
	if (argc < 2 || sched_setscheduler(0, SCHED_IDLE, &none))
		return perror("spinner"), 1;
	pid_t parent = atoi(argv[1]);
	for (volatile unsigned i = 0;; i++)
		if (i % (1 << 20) == 0 && getppid() != parent)
			return 0;
}
