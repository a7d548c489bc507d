/* SPDX-License-Identifier: Apache-2.0 */
/* One pass from the primary into a mirror's store, and the message history that belongs to it. Threads: one. Blocking. */
#ifndef PH_APP_MIRROR_PASS_H
#define PH_APP_MIRROR_PASS_H

#include "admin/core/operations.h"
#include "app/mirror/link.h"

struct ph_mirror_pass {
    const struct ph_admin *admin;
    struct ph_mirror_link *link;
    bool is_last; /* of a planned switch: it compares everything */
    /* Gets a problem, or a warning if WHERE is NULL. */
    void (*report)(void *ctx, const char *where, const char *text);
    void *ctx;
    struct ph_migration_counts counts;
    bool has_verified; /* an earlier run has read all content */
};

/* Updates *STANDBY, without storing it, if the copy has advanced. That may be so even after a failure. */
int ph_mirror_pass_run(struct ph_mirror_pass *pass, struct ph_standby *standby,
                       struct ph_error *err) PH_MUST_USE;

#endif
