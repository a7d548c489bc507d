/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Write timestamps for filling absent columns of an existing Cassandra row.
 *
 * The write must lose against a concurrent deletion of the row, but win over the tombstone of an earlier `DELETE column`, whose
 * timestamp cannot be read. So the caller starts with the oldest timestamp that can work, reads the row back, and tries a newer one
 * only while the row exists and still lacks the columns. It reads the clock before the row, so that a later deletion wins.
 */
#ifndef PH_STORE_FILL_TIME_H
#define PH_STORE_FILL_TIME_H

#include <stdint.h>

enum { PH_FILL_ATTEMPTS = 3 };

/* Returns the time just after the row was written; then a minute ago, which precedes any deletion in flight; then the present. */
static inline uint64_t ph_fill_time_us(unsigned attempt, uint64_t written_us, uint64_t now_us)
{
    const uint64_t at_us = attempt == 0 ? 0 : attempt == 1 ? now_us - UINT64_C(60000000) : now_us;
    return at_us > written_us ? at_us : written_us + 1;
}

#endif
