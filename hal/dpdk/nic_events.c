//go:build dpdk && cgo && linux

#define ALLOW_EXPERIMENTAL_API /* of the events of devices, in DPDK 22.11 */
#include <pthread.h>
#include <stdatomic.h>

#include <rte_dev.h>
#include <rte_ethdev.h>
#include <rte_lcore.h>

#include "shim.h"

/*
 * A driver reports the failure of a NIC on DPDK's interrupt thread, or from a timer. It must not be
 * called from there, so the callbacks only record the events, and Go's monitor collects them.
 */
static atomic_uint events[RTE_MAX_ETHPORTS];

static const struct {
	enum rte_eth_event_type type;
	unsigned sets, clears;
} kinds[] = {
	{RTE_ETH_EVENT_INTR_RESET, RT_WANTS_RESET, 0},
	{RTE_ETH_EVENT_ERR_RECOVERING, RT_BEGAN_RECOVERY | RT_RECOVERS, 0},
	{RTE_ETH_EVENT_RECOVERY_SUCCESS, 0, RT_RECOVERS},
	{RTE_ETH_EVENT_RECOVERY_FAILED, RT_BROKEN, RT_RECOVERS},
	{RTE_ETH_EVENT_INTR_RMV, RT_REMOVED, RT_RECOVERS},
};

static int record(uint16_t port, enum rte_eth_event_type type, void *arg __rte_unused, void *out __rte_unused)
{
	for (size_t i = 0; i < RTE_DIM(kinds); i++)
		if (kinds[i].type == type) {
			atomic_fetch_or(&events[port], kinds[i].sets);
			atomic_fetch_and(&events[port], ~kinds[i].clears);
		}
	return 0;
}

/* VFIO asks for a NIC that is being unplugged or unbound, and the kernel waits until it is closed. */
static void record_unplug(const char *name __rte_unused, enum rte_dev_event_type type, void *of_port)
{
	if (type == RTE_DEV_EVENT_REMOVE)
		atomic_fetch_or((atomic_uint *)of_port, RT_REMOVED);
}

int rt_events_begin(uint16_t port, const char *name)
{
	int r;

	atomic_store(&events[port], 0);
	r = rte_dev_event_callback_register(name, record_unplug, &events[port]);
	for (size_t i = 0; r == 0 && i < RTE_DIM(kinds); i++)
		r = rte_eth_dev_callback_register(port, kinds[i].type, record, NULL);
	return r;
}

void rt_events_end(uint16_t port, const char *name)
{
	if (port == RT_NO_PORT)
		return;
	rte_dev_event_callback_unregister(name, record_unplug, &events[port]);
	for (size_t i = 0; i < RTE_DIM(kinds); i++)
		rte_eth_dev_callback_unregister(port, kinds[i].type, record, NULL);
}

unsigned rt_events_take(uint16_t port, unsigned clear)
{
	return port == RT_NO_PORT ? 0 : atomic_fetch_and(&events[port], ~clear);
}

static int (*manage_timers)(void);

static void find_timers(void) { manage_timers = rt_eal_optional("timer", "rte_timer_manage"); }

/* ENA's watchdog is a timer of an lcore. Nothing runs on the lcores, so this thread stands in for each. */
void rt_events_run_timers(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	unsigned own = rte_lcore_id(), lcore;

	pthread_once(&once, find_timers);
	if (!manage_timers)
		return;
	pthread_mutex_lock(&lock);
	RTE_LCORE_FOREACH(lcore) {
		RTE_PER_LCORE(_lcore_id) = lcore;
		manage_timers();
	}
	RTE_PER_LCORE(_lcore_id) = own;
	pthread_mutex_unlock(&lock);
}
