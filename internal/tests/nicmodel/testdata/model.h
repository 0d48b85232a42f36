/* What the files of the model share. */
#include <dlfcn.h>
#include <stdlib.h>

#include <rte_ether.h>

#define REAL(f) ((__typeof__(&f))dlsym(RTLD_NEXT, #f))
#define READ(name) rule.name = atoi(getenv("MODEL_" #name) ?: "0")

/* The settings of the NIC, which a reset loses. */
struct settings {
	struct rte_ether_addr mac;
	uint16_t mtu, vlan;
	uint8_t key[40];
};

/* model.c */
extern struct settings settings;
void forget_settings(void);

/* reset.c */
extern _Atomic int is_deaf, queries_until_link, reports_removal, port_number;
void init_failures(void);
void count_packet(void);         /* may start the failure */
void check_use(const char *how); /* for a call that is forbidden during a reset */
int ask_pf(void);                /* returns the result of a request in the mailbox */
void note_link_query(void);
void note_start(void);
void note_stop(void);
