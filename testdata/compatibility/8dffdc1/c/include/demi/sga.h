/* The memory of pushes and pops. These calls work on every thread. */
#ifndef DEMI_SGA_H
#define DEMI_SGA_H

#include <demi/types.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Returns an array of size bytes. If size is 0 or there is no memory, its sga_buf is NULL. */
demi_sgarray_t demi_sgaalloc(size_t size);

/* Frees an array and clears its sga_buf. Returns 0, or EINVAL if that is NULL. As with free, the library cannot tell that
 * a copy of the structure is stale: do not push or free one afterwards. */
int demi_sgafree(demi_sgarray_t *sga);

#ifdef __cplusplus
}
#endif

#endif
