/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Claims on names, for the rare commands that add, rename, remove or restore a user, and for each batch of an import that keeps UIDs
 * (docs/internals/cassandra.md#claims-on-names).
 * A command writes its row and then reads those of others, in every datacenter. It needs no conditional write.
 *
 * While a claim is held, its thread knows the latest state of the names, and its plans fail once the claim has lapsed. A claim that
 * its process cannot renew lapses after PH_CLAIM_SECONDS. On SQLite these functions do nothing.
 * Threads: one thread takes and releases a claim, and claims nest. Blocking: the store, and up to 40 seconds for a rival.
 */
#ifndef PH_ADMIN_ACCOUNT_NAME_CLAIM_H
#define PH_ADMIN_ACCOUNT_NAME_CLAIM_H

#include "admin/core/operations.h"

enum { PH_CLAIM_SECONDS = 30 };

enum ph_claim_mode {
    PH_CLAIM_EVERYWHERE,
    PH_CLAIM_IF_FREE,    /* the same, but it gives way to an earlier rival immediately */
    PH_CLAIM_OR_LOCALLY, /* if another datacenter does not respond, only in this one */
};

struct ph_name_claim;

/* NAMES are canonical, and are borrowed. PH_EBUSY: another command has one. *OUT_CLAIM may be NULL, also after a success. */
int ph_name_claim_take(const struct ph_admin *admin, const struct ph_bytes *names, size_t count,
                       enum ph_claim_mode mode, struct ph_name_claim **out_claim,
                       struct ph_error *err) PH_MUST_USE;
bool ph_name_claim_is_local(const struct ph_name_claim *claim);
/* Copies the users and mappings of the names to every datacenter. */
int ph_name_claim_replicate(const struct ph_name_claim *claim, struct ph_error *err) PH_MUST_USE;
/* Returns RESULT, that of the command. If a write may still take effect, the claim is left to lapse. */
int ph_name_claim_release(struct ph_name_claim **claim, int result);

/* A lease for a client that runs many operations: takes or renews it for two minutes, or ends it. It is apart from the claim on NAME.
 * PH_EBUSY: another HOLDER has it. */
int ph_name_lease(const struct ph_admin *admin, struct ph_bytes name, const struct ph_uuid *holder,
                  bool is_held, struct ph_error *err) PH_MUST_USE;

#endif
