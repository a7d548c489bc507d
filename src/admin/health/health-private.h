/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The checks of admin/health/health.h, for the file that runs them.
 */
#ifndef PH_ADMIN_HEALTH_PRIVATE_H
#define PH_ADMIN_HEALTH_PRIVATE_H

#include <stdbool.h>

#include "admin/health/health.h"
#include "base/problems.h"

struct ph_health_check {
    enum ph_problem_id problem; /* its name is that of the component */
    bool may_block;             /* it waits for a disk or for another machine */
    /* FINDING says healthy before. */
    void (*run)(const struct ph_health_options *options, struct ph_health_finding *finding);
    bool (*is_for)(const struct ph_health_options *options); /* NULL: for every server */
    bool is_optional;                                        /* RUN may find that the component is absent */
};

extern const struct ph_health_check ph_health_checks[];
extern const unsigned ph_health_check_count; /* at most PH_HEALTH_MAX */

enum { PH_HEALTH_UNSENT_MAX = 1000 };
/* For a server that does not send. Counts the queued messages that no other server sends either, except quarantined ones. It
 * reads only the oldest PH_HEALTH_UNSENT_MAX messages. */
int ph_health_count_unsent(const struct ph_admin *admin, unsigned *out_count,
                           struct ph_error *err) PH_MUST_USE;

#endif
