/* The calls that wait. They return 0, ETIMEDOUT, or EINVAL for a token that is not valid. A timeout is relative, and NULL
 * is none. An operation that has failed is no error of the wait: its result has DEMI_OPC_FAILED. */
#ifndef DEMI_WAIT_H
#define DEMI_WAIT_H

#include <demi/types.h>
#include <time.h>

#ifdef __cplusplus
extern "C" {
#endif

int demi_wait(demi_qresult_t *result, demi_qtoken_t token, const struct timespec *timeout);

/* Waits for one of n tokens. *offset becomes its index. */
int demi_wait_any(demi_qresult_t *result, int *offset, const demi_qtoken_t tokens[], int n, const struct timespec *timeout);

/* Waits for n results of any tokens. *got becomes the number of valid results, also with ETIMEDOUT. */
int demi_wait_next_n(demi_qresult_t *results, int n, int *got, const struct timespec *timeout);

#ifdef __cplusplus
}
#endif

#endif
