/* The failures of the model NIC, and its reset. */
#define _GNU_SOURCE
#define ALLOW_EXPERIMENTAL_API
#include <err.h>
#include <unistd.h>

#include <rte_alarm.h>
#include <rte_cycles.h>
#include <rte_dev.h>
#include <rte_ethdev.h>
#include <rte_timer.h>

#include "model.h"

/* The rules. Zero turns a rule off. The NIC fails in the way of one of the first group. */
static struct {
	int asks;      /* it logs an error, and requests a reset */
	int watchdog;  /* it requests the reset from an rte_timer */
	int loses_pf;  /* it is an igb VF: its PF is down during so many starts, and it is deaf until the next */
	int recovers;  /* its driver resets it, and must not be called meanwhile */
	int gives_up;  /* the same, but that fails */
	int removed;   /* its driver reports a removal, if that was requested */
	int unplugged; /* VFIO asks for it */

	int at_start;      /* the failure begins when the port starts */
	int loses_link;    /* the link is down for so many queries, from the failure on */
	int pf_tags;       /* its PF refuses all requests for VLANs, and logs each */
	int failed_resets; /* so many resets fail */
	int reset_hangs;   /* a reset never returns */
} rule;

/* The failure begins with this packet, which is in the middle of the first download. */
#define FATAL_PACKET 20

_Atomic int is_deaf, queries_until_link, reports_removal, port_number;
static _Atomic int packets, is_resetting, is_recovering, starts, refusals;
static rte_eth_dev_cb_fn callbacks[RTE_ETH_EVENT_MAX];
static struct rte_timer watchdog;

void init_failures(void)
{
	READ(asks);
	READ(watchdog);
	READ(loses_pf);
	READ(recovers);
	READ(gives_up);
	READ(removed);
	READ(unplugged);
	READ(at_start);
	READ(loses_link);
	READ(pf_tags);
	READ(failed_resets);
	READ(reset_hangs);
	rte_timer_subsystem_init();
	rte_timer_init(&watchdog);
}

int rte_eth_dev_callback_register(uint16_t port, enum rte_eth_event_type event, rte_eth_dev_cb_fn f, void *arg)
{
	callbacks[event] = f;
	return 0;
}

static void report(enum rte_eth_event_type event)
{
	if (callbacks[event])
		callbacks[event](port_number, event, NULL, NULL);
}

static void end_recovery(void *unused)
{
	is_deaf = rule.gives_up;
	is_recovering = 0;
	report(rule.gives_up ? RTE_ETH_EVENT_RECOVERY_FAILED : RTE_ETH_EVENT_RECOVERY_SUCCESS);
}

static void fail(void *unused)
{
	if (rule.asks) {
		rte_log(RTE_LOG_ERR, RTE_LOGTYPE_USER1, "the adapter has failed\n");
		report(RTE_ETH_EVENT_INTR_RESET);
	}
	if (rule.recovers || rule.gives_up) {
		is_recovering = 1;
		report(RTE_ETH_EVENT_ERR_RECOVERING);
		rte_eal_alarm_set(300000, end_recovery, NULL);
	}
	if (rule.removed && reports_removal)
		report(RTE_ETH_EVENT_INTR_RMV);
	if (rule.unplugged)
		rte_dev_event_callback_process("0000:ff:1f.7", RTE_DEV_EVENT_REMOVE);
	queries_until_link = rule.loses_link;
}

void count_packet(void)
{
	int fails = rule.asks || rule.watchdog || rule.loses_pf || rule.recovers || rule.gives_up || rule.removed || rule.unplugged;

	if (fails && ++packets == FATAL_PACKET) {
		is_deaf = 1;
		rte_eal_alarm_set(1, fail, NULL);
	}
}

void check_use(const char *how)
{
	if (is_resetting)
		errx(1, "model: %s during a reset", how);
}

static void check_alive(struct rte_timer *timer, void *unused)
{
	if (is_deaf)
		report(RTE_ETH_EVENT_INTR_RESET);
}

void note_start(void)
{
	is_resetting = 0;
	if (rule.at_start)
		fail(NULL);
	if (rule.watchdog)
		rte_timer_reset(&watchdog, rte_get_timer_hz() / 10, PERIODICAL, rte_lcore_id(), check_alive, NULL);
	if (rule.loses_pf && is_deaf)
		is_deaf = ++starts <= rule.loses_pf;
	refusals = 0;
}

void note_link_query(void)
{
	if (queries_until_link > 0)
		queries_until_link--;
}

/* As Linux does, a PF refuses the first request of a VF that it has forgotten, and ignores the next. */
int ask_pf(void)
{
	if (rule.loses_pf && is_deaf)
		return refusals++ ? -ETIMEDOUT : -EINVAL;
	if (rule.pf_tags && ++refusals > 2)
		errx(1, "model: the refused requests flood the log of the PF");
	return rule.pf_tags ? -EINVAL : 0;
}

void note_stop(void)
{
	if (is_recovering)
		errx(1, "model: the port is stopped while its driver recovers it");
	rte_timer_stop_sync(&watchdog);
}

int rte_eth_dev_reset(uint16_t port)
{
	if (rule.loses_pf)
		return -ENOTSUP;
	is_resetting = 1;
	rte_eth_dev_stop(port);
	forget_settings();
	do
		usleep(200000); /* the host has time to use the port */
	while (rule.reset_hangs);
	if (rule.failed_resets-- > 0)
		return -EAGAIN;
	is_deaf = 0;
	return 0;
}

/* Only an igb VF may be opened again. Another port takes its number meanwhile. */
int rte_dev_probe(const char *name)
{
	char devargs[32];

	if (!rule.loses_pf)
		errx(1, "model: the NIC was closed, and is opened again");
	is_resetting = 1;
	forget_settings();
	if (rule.failed_resets-- > 0)
		return -EAGAIN;
	snprintf(devargs, sizeof(devargs), "net_null%d", 100 + port_number++);
	return REAL(rte_dev_probe)(devargs) ?: REAL(rte_dev_probe)("net_null0");
}
