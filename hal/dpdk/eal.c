//go:build dpdk && cgo && linux

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <rte_eal.h>
#include <rte_errno.h>
#include <rte_log.h>
#include <rte_malloc.h>
#include <rte_version.h>

#include "shim.h"

static FILE *log_file;

/*
 * EAL prints its usage and a few complaints to this program's standard output and error, not
 * to its log. So while it starts, both are the log.
 */
int rt_eal_init(int argc, char **argv)
{
	FILE *out = stdout, *err = stderr;
	int r;

	if (log_file)
		stdout = stderr = log_file;
	r = rte_eal_init(argc, argv);
	stdout = out;
	stderr = err;
	if (r >= 0)
		return 0;
	return rte_errno ? -rte_errno : -EINVAL;
}

/*
 * log_line writes a line into the pipe, after its level, which DPDK provides only while it
 * writes. The pipe does not block, because a thread that logs must not wait for the reader.
 */
static void log_line(int pipe, const char *text, size_t n)
{
	char line[1024];
	size_t keep = n < sizeof(line) - 2 ? n : sizeof(line) - 2;

	line[0] = (char)('0' + rte_log_cur_msg_loglevel());
	memcpy(line + 1, text, keep);
	line[keep + 1] = '\n';
	if (write(pipe, line, keep + 2) < 0)
		return; /* the line is lost */
}

/* log_text usually receives whole lines, and several if they were written at once. */
static ssize_t log_text(void *cookie, const char *text, size_t n)
{
	const char *end = text + n;

	while (text < end) {
		const char *nl = memchr(text, '\n', end - text);
		size_t len = (nl ? nl : end) - text;

		log_line((int)(intptr_t)cookie, text, len);
		text += len + 1;
	}
	return (ssize_t)n;
}

int rt_eal_log_to(int fd)
{
	cookie_io_functions_t io = {.write = log_text};

	log_file = fopencookie((void *)(intptr_t)fd, "w", io);
	if (!log_file)
		return -ENOMEM;
	setvbuf(log_file, NULL, _IOLBF, 0);
	return rte_openlog_stream(log_file);
}

const char *rt_eal_runtime_dir(void) { return rte_eal_get_runtime_dir(); }

const char *rt_eal_version(void) { return rte_version(); }

const char *rt_strerror(int err) { return rte_strerror(err < 0 ? -err : err); }

void *rt_eal_alloc(size_t bytes) { return rte_malloc(NULL, bytes, 0); }

void rt_eal_free(void *memory) { rte_free(memory); }

/* Such a library is not linked, because a machine needs it only for some ports. EAL loads it with their driver. */
void *rt_eal_optional(const char *library, const char *name)
{
	char file[64];
	void *loaded, *function;

	snprintf(file, sizeof(file), "librte_%s.so.%d", library, RTE_VER_YEAR + (RTE_VER_MONTH >= 11));
	loaded = dlopen(file, RTLD_NOW | RTLD_NOLOAD);
	if (!loaded)
		return NULL;
	function = dlsym(loaded, name);
	dlclose(loaded);
	return function;
}
