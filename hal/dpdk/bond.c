//go:build dpdk && cgo && linux

#define ALLOW_EXPERIMENTAL_API /* the functions with "member" in their names, in DPDK 23.11 */
#include <errno.h>
#include <string.h>

#include <rte_eth_bond.h>
#include <rte_eth_bond_8023ad.h>
#include <rte_ethdev.h>
#include <rte_version.h>

#include "shim.h"

#if RTE_VERSION < RTE_VERSION_NUM(23, 11, 0, 0)
#define MEMBER_KEY "slave"
#define rte_eth_bond_member_remove rte_eth_bond_slave_remove
#define rte_eth_bond_8023ad_member_info rte_eth_bond_8023ad_slave_info
#else
#define MEMBER_KEY "member"
#endif

/* The functions of the bonding driver. Go's lock of EAL guards rt_bond_join, which finds them. */
static __typeof__(&rte_eth_bond_mode_get) get_mode;
static __typeof__(&rte_eth_bond_primary_get) get_active;
static __typeof__(&rte_eth_bond_8023ad_member_info) get_lacp;
static __typeof__(&rte_eth_bond_member_remove) remove_member;

#define QUOTE(function) #function
#define FIND(pointer, function) (pointer || (pointer = rt_eal_optional("net_bond", QUOTE(function))))

const char *rt_bond_member_key(void) { return MEMBER_KEY; }

static int is_tap(uint16_t port)
{
	struct rte_eth_dev_info di;

	return rte_eth_dev_info_get(port, &di) == 0 && strcmp(di.driver_name, "net_tap") == 0;
}

/*
 * The bond polls the link of a member that has no interrupt for it.
 *
 * Upstream cause: net_tap sets RTE_ETH_DEV_INTR_LSC, but tap_nl_msg_handler never raises the event.
 * Proposed fix: Call rte_eth_dev_callback_process there.
 */
void rt_bond_before_join(uint16_t member)
{
	struct rte_eth_dev_info di;

	if (is_tap(member) && rte_eth_dev_info_get(member, &di) == 0)
		*(uint32_t *)(uintptr_t)di.dev_flags &= ~RTE_ETH_DEV_INTR_LSC;
}

/*
 * A TAP must have no tx queues when it leaves a bond. Only a setup that fails releases a single queue.
 *
 * Upstream cause (DPDK 25.11): rte_eth_dev_internal_reset frees the array of rx queues first, and
 * tap_tx_queue_release then reads it. Proposed fix: Check there whether the array exists.
 */
void rt_bond_before_leave(uint16_t member)
{
	const struct rte_eth_txconf invalid = {.offloads = UINT64_MAX};
	struct rte_eth_dev_info di;

	if (!is_tap(member) || rte_eth_dev_stop(member) != 0 || rte_eth_dev_info_get(member, &di) != 0)
		return;
	for (uint16_t q = 0; q < di.nb_tx_queues; q++)
		rte_eth_tx_queue_setup(member, q, 0, SOCKET_ID_ANY, &invalid);
}

/* A bond takes its members when it is first configured. */
int rt_bond_join(uint16_t bond)
{
	if (!FIND(get_mode, rte_eth_bond_mode_get) || !FIND(get_active, rte_eth_bond_primary_get) ||
	    !FIND(get_lacp, rte_eth_bond_8023ad_member_info) || !FIND(remove_member, rte_eth_bond_member_remove))
		return -ENOSYS;
	return rte_eth_dev_configure(bond, 1, 1, &(struct rte_eth_conf){0});
}

/* A bond sends its own packets only during a burst, even if that is empty. */
void rt_bond_send_lacp(uint16_t bond)
{
	if (get_mode(bond) == BONDING_MODE_8023AD)
		rte_eth_tx_burst(bond, 0, NULL, 0);
}

int rt_bond_state(uint16_t bond, uint16_t member)
{
	struct rte_eth_bond_8023ad_member_info lacp;

	if (!rt_port_up(member))
		return RT_NO_LINK;
	if (get_mode(bond) == BONDING_MODE_ACTIVE_BACKUP)
		return get_active(bond) == member && rt_port_up(bond) ? RT_CARRIES : RT_BACKUP;
	return get_lacp(bond, member, &lacp) == 0 && lacp.actor_state & STATE_DISTRIBUTING ? RT_CARRIES : RT_NO_PARTNER;
}

int rt_bond_remove(uint16_t bond, uint16_t member)
{
	int active;

	rte_eth_dev_stop(member); /* a NIC that has failed may not stop either */
	rt_bond_before_leave(member);
	if (remove_member(bond, member) != 0)
		return -EIO;
	/* DPDK passes these modes on to the next active member only after the loss of a link. */
	active = get_active(bond);
	if (rte_eth_promiscuous_get(bond) == 1)
		rte_eth_promiscuous_enable(active);
	if (rte_eth_allmulticast_get(bond) == 1)
		rte_eth_allmulticast_enable(active);
	return 0;
}
