/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The lag and state of mirrors, on a primary and on a mirror, for `mirror status`, the health check and the metric.
 *
 * A mirror reports its lag as a duration, so the two clocks need not agree. A primary knows a mirror by the name of its token,
 * from the first report until the token is revoked.
 *
 * Threads: any. Blocking: the store.
 */
#ifndef PH_ADMIN_MIRRORS_H
#define PH_ADMIN_MIRRORS_H

#include "admin/core/operations.h"
#include "admin/health/health.h"
#include "blob/segment/damage.h"

struct ph_mirrors *ph_mirrors_new(void);
void ph_mirrors_free(struct ph_mirrors **mirrors);

/* Returns the Unix time on ADMIN's clock. */
int64_t ph_mirrors_now_ms(const struct ph_admin *admin);

/* Returns the check (migrate/store/source_check.h) for the requests of mirrors. The status shows what it finds as "damage". */
struct ph_source_check *ph_mirrors_source_check(const struct ph_admin *admin);

/* The member "stopped" of the status. */
#define PH_MIRRORS_STOPPED                                                                                     \
    "the primary is another store, or went back to an earlier time; this copy is kept and no longer follows. " \
    "Restart the mirror with the right primary, promote this copy, or start again with an empty data_dir"

/* Writes an audit record for a request of a mirror, at most once an hour for each token. */
void ph_mirrors_audit(const struct ph_admin *admin, const struct ph_admin_request *caller);
/* Notes the lag that a mirror has reported. It is stored four times in mirror.max_lag_seconds. */
int ph_mirrors_report(const struct ph_admin *admin, const struct ph_admin_request *caller, int64_t lag_ms,
                      struct ph_error *err) PH_MUST_USE;
/* Notes the damaged content that a mirror has reported. */
void ph_mirrors_report_damage(const struct ph_admin *admin, const struct ph_admin_request *caller,
                              const struct ph_segment_damage *damage);

/* Sets the member KEY of the status to TEXT. NULL or "" removes it. The members "error", "problem", "backup_error" and
 * "omitted" degrade the health, and "stopped" makes it unhealthy. */
void ph_mirrors_set(const struct ph_admin *admin, const char *key, const char *text);
/* On a mirror: notes a newer time than the store has (struct ph_standby). */
void ph_mirrors_set_current(const struct ph_admin *admin, int64_t current_ms);

/* Adds the members of `mirror status` to STATUS. */
int ph_mirrors_status(const struct ph_admin *admin, json_t *status, struct ph_error *err) PH_MUST_USE;
void ph_mirrors_check(const struct ph_admin *admin, struct ph_health_finding *finding);

#endif
