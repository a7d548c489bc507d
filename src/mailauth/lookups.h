/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs sequential code on the asynchronous resolver, for SPF and DMARC.
 *
 * The evaluation reads DNS answers with ph_lookups_get as if that blocked. An answer that has not arrived yet reads as a
 * failure. That run is then discarded, the answer is fetched, and the evaluation starts again. Only the run that misses no
 * answer counts. One lookup is in flight at a time, so no lock is needed. The evaluation must bound its number of lookups.
 */
#ifndef PH_MAILAUTH_LOOKUPS_H
#define PH_MAILAUTH_LOOKUPS_H

#include "base/clock.h"
#include "dns/resolver.h"

struct ph_lookup {
    struct ph_lookup *next;
    const char *name;
    enum ph_rr_type type;
    struct ph_dns_answer answer;
    void *parsed; /* for the evaluation, so that it parses the answer only once; NULL at first */
};

struct ph_lookups {
    struct ph_resolver *resolver;
    void (*evaluate)(void *ctx);
    void (*finish)(void *ctx); /* follows the run that counts; may free this struct */
    void *ctx;

    struct ph_arena arena; /* the evaluation may use it too */
    const struct ph_clock *clock;
    uint64_t deadline_ms;
    bool has_timed_out; /* a lookup was not started because of the deadline, and read as a failure */
    struct ph_lookup *answered;
    struct ph_lookup *missing; /* not NULL: this run will be discarded */
    struct ph_lookup failure;
};

/* Initializes the members from `arena` on; the caller has set the others. CLOCK may be NULL for the system clock. */
void ph_lookups_init(struct ph_lookups *lookups, const struct ph_clock *clock, uint32_t timeout_ms);
void ph_lookups_fini(struct ph_lookups *lookups);
/* Starts the evaluation. LOOKUPS may be freed by the time this returns. */
void ph_lookups_run(struct ph_lookups *lookups);
/* Returns the lookup of NAME, which is in zone file syntax. Never returns NULL. */
struct ph_lookup *ph_lookups_get(struct ph_lookups *lookups, const char *name, enum ph_rr_type type);

#endif
