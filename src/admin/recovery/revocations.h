/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The access that a site restore would give back: what the replaced stores have revoked or restricted since the backup.
 *
 * A replaced store may itself come from a restore. It then lacks what its backup lacked, and that is no revocation. So each restore
 * records the access that it left, and only the changes after that count. They apply on top of the store that it replaced.
 *
 * All stores are open in this process, and no server uses them. Threads: one. Blocking.
 */
#ifndef PH_ADMIN_RECOVERY_REVOCATIONS_H
#define PH_ADMIN_RECOVERY_REVOCATIONS_H

#include "admin/recovery/access_items.h"

struct ph_revocations;

/* Reads BACKUP, the store of the generation that began at BACKUP_US. It is borrowed until the last ph_revocations_add. */
int ph_revocations_new(const struct ph_admin *backup, uint64_t backup_us, struct ph_revocations **out,
                       struct ph_error *err) PH_MUST_USE;
void ph_revocations_free(struct ph_revocations **revocations);

enum ph_kinship {
    PH_KIN_NONE,     /* another site; it is ignored */
    PH_KIN_OLDER,    /* another store of the site, last written before the backup; it is ignored */
    PH_KIN_RESTORED, /* it was restored after the backup was made: add the store that it replaced next */
    PH_KIN_ORIGIN,   /* it was in use when the backup was made: add no further store */
};

/* Adds a replaced store, the newest first. WRITTEN_US is the time of its last change. After PH_ECORRUPT the store is not added,
 * and *OUT_KINSHIP is PH_KIN_NONE unless it is known to continue the backup. Without IS_WHOLE, what the store lacks was not
 * necessarily revoked, so only its kinship is found. */
int ph_revocations_add(struct ph_revocations *revocations, const struct ph_admin *replaced,
                       uint64_t written_us, bool is_whole, enum ph_kinship *out_kinship,
                       struct ph_error *err) PH_MUST_USE;
/* Reports whether the added stores cover the whole time since the backup. */
bool ph_revocations_are_complete(const struct ph_revocations *revocations);

/* FOUND is an object whose values are {kind, name, text, kept}, and for a legal hold also id and reason. */

/* One of the two items may be NULL. */
typedef bool ph_revocation_filter(void *ctx, const struct ph_access_item *own,
                                  const struct ph_access_item *latest);
/* Adds to FOUND the access that OWN gives and LATEST does not, as far as FILTER accepts it. FILTER may be NULL. */
void ph_revocations_compare(const struct ph_access_items *own, const struct ph_access_items *latest,
                            ph_revocation_filter *filter, void *ctx, struct ph_arena *arena, json_t *found);
/* Adds the access that the backup gives back to FOUND. */
void ph_revocations_list(struct ph_revocations *revocations, json_t *found);
/* Repeats in RESTORED the renames of domains since the backup, so that what they moved does not count as revoked. If there are any,
 * it then lists FOUND again. Call it before ph_revocations_keep. It can be repeated after an interruption. */
int ph_revocations_rename_domains(struct ph_revocations *revocations, const struct ph_admin *restored,
                                  json_t *found, struct ph_error *err) PH_MUST_USE;
/* Applies the revocations to RESTORED, compares again, and sets "kept" in FOUND by the result. One that the store refuses gets the
 * member "error". It deletes no mail, and can be repeated after an interruption. */
int ph_revocations_keep(struct ph_revocations *revocations, const struct ph_admin *restored, json_t *found,
                        struct ph_error *err) PH_MUST_USE;
/* Keeps only the lockdowns. What the backup has of such an account then needs a new password or a review (account/epoch.h). */
int ph_revocations_keep_lockdowns(struct ph_revocations *revocations, const struct ph_admin *restored,
                                  json_t *found, struct ph_error *err) PH_MUST_USE;

/* Records in RESTORED the access that it has now, and that it comes from the generation of BACKUP_US. */
int ph_revocations_record(const struct ph_admin *restored, uint64_t backup_us,
                          struct ph_error *err) PH_MUST_USE;
/* Reads the time of that record, or 0 if DB has none. */
int ph_revocations_recorded_us(struct ph_db *db, uint64_t *out_us, struct ph_error *err) PH_MUST_USE;

#endif
