/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Creating and renaming a mailbox. Servers that create one name concurrently must write the same mailbox, without asking each other:
 *
 *     the first mailbox of a name   its id is a hash of the name, and its UIDVALIDITY one of the id and the account's creation time
 *     a later one                   its id was chosen when the name was given up (retired_ids.h), and its UIDVALIDITY is that id's time
 *
 * Hashes are below the present time, so the UIDVALIDITY of a name ascends.
 */
#include "mailbox/tree/catalog-private.h"

#include <xxhash.h>

#include "account/account_state.h"
#include "base/local.h"
#include "db/cluster.h"
#include "db/derived.h"
#include "mailbox/hidden.h"
#include "mailbox/name.h"
#include "mailbox/tree/retired_ids.h"
#include "mailbox/tree/uid_validity.h"
#include "store/account/created.h"

enum { LINKS_MAX = 8, HASHED_UID_VALIDITY_MAX = 1000000000, EARLIEST_US = 1 };

enum origin { HASHED, SUCCESSOR, RANDOM };

static int find_taken(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row, bool *out_is_taken,
                      struct ph_error *err)
{
    if (!mailboxes->caps.has_catalog) {
        return ph_store_mailbox_id_is_of_another(mailboxes->db, row, out_is_taken, err);
    }
    PH_LOCAL_ARENA(arena);
    struct ph_mailbox_row own = {.id = row->id};
    struct ph_error cause = {0};
    const int result = ph_store_mailbox_get_by_id(mailboxes->db, &arena, &own, &cause);
    *out_is_taken = result == PH_OK && (!ph_bytes_eq(own.name, row->name) || !ph_id_eq(own.user, row->user));
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

/* Replaces the id of ROW until it is neither retired nor that of a mailbox with another name or owner. */
static int choose_id(struct ph_mailboxes *mailboxes, struct ph_mailbox_row *row, enum origin *out_origin,
                     struct ph_error *err)
{
    *out_origin = HASHED;
    for (unsigned i = 0; !ph_mailbox_name_is_inbox(row->name); i++) {
        bool is_taken = false;
        if (i == LINKS_MAX) {
            row->id = ph_uuid_gen_next(mailboxes->ids);
            *out_origin = RANDOM;
            break;
        }
        int result = ph_retired_ids_follow(mailboxes, row, err);
        if (result == 1) {
            *out_origin = SUCCESSOR;
            continue;
        }
        result = result == PH_OK ? find_taken(mailboxes, row, &is_taken, err) : result;
        if (result != PH_OK || !is_taken) {
            return result;
        }
        row->id = ph_mailbox_derive_id(mailboxes, PH_BYTES("#next"), row->user,
                                       ph_bytes_of(row->id.b, PH_UUID_BYTES));
        *out_origin = HASHED;
    }
    return PH_OK;
}

int ph_mailbox_choose_id(struct ph_mailboxes *mailboxes, struct ph_mailbox_row *row, struct ph_error *err)
{
    enum origin origin;
    return choose_id(mailboxes, row, &origin, err);
}

/* James does not retire ids, so with it a mailbox that is created again would repeat its UIDVALIDITY. */
bool ph_mailbox_has_agreed_uid_validity(const struct ph_mailboxes *mailboxes, struct ph_id user)
{
    return mailboxes->caps.has_catalog && !ph_hidden_is(user) && !mailboxes->caps.has_foreign_writers;
}

/* Clients may know any value up to ph_db_derived_since_us, which a restore advances. So the hash picks a later one. Its range
 * grows eightfold whenever the clock allows it, and two creations disagree only if such a step falls between them. */
static uint32_t hash_uid_validity(const struct ph_mailboxes *mailboxes, const struct ph_uuid *id,
                                  int64_t created_us)
{
    enum { LEAD_SECONDS = 60, FIRST_RANGE = 64, GROWTH = 8 };
    const uint64_t since_us = ph_db_derived_since_us(mailboxes->db);
    const bool has_floor = since_us != 0 && since_us != PH_DB_DERIVED_SINCE_CREATION;
    const uint64_t floor_s = has_floor ? (since_us / 1000000) + LEAD_SECONDS : 0;
    uint64_t range = has_floor ? FIRST_RANGE : HASHED_UID_VALIDITY_MAX;
    while (has_floor && floor_s + (range * GROWTH) < (uint64_t)ph_real_seconds(mailboxes->clock)) {
        range *= GROWTH;
    }
    return (uint32_t)(floor_s + 1 +
                      (XXH3_64bits_withSeed(id->b, PH_UUID_BYTES, (uint64_t)created_us) % range));
}

/* A server that has missed a removal would create a mailbox that nothing deletes. A deletion may still need the vault. */
static int check_current(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_error *err)
{
    struct ph_account_states *states = ph_mailboxes_account_states(mailboxes);
    if (states == NULL || ph_hidden_is(user)) {
        return PH_OK;
    }
    PH_TRY(!mailboxes->caps.has_catalog || ph_account_states_are_fresh(states)
               ? PH_OK
               : ph_account_states_poll(states, err));
    return ph_mailbox_check_current(mailboxes, user, err);
}

int ph_catalog_create(struct ph_mailboxes *mailboxes, struct ph_mailbox_row *row,
                      struct ph_mailbox_creation how, struct ph_plan *plan, struct ph_error *err)
{
    const bool is_unconditional = how.is_unconditional && mailboxes->caps.has_catalog;
    const bool is_agreed = ph_mailbox_has_agreed_uid_validity(mailboxes, row->user);
    enum origin origin;
    int64_t created_us = 0;
    PH_TRY(check_current(mailboxes, row->user, err));
    ph_mailbox_row_new(mailboxes, row->user, row->name, row);
    PH_TRY(choose_id(mailboxes, row, &origin, err));
    if ((is_agreed || is_unconditional) && origin != RANDOM) {
        const int result = ph_store_user_created(mailboxes->db, row->user, &created_us, err);
        PH_TRY(result == PH_ENOTFOUND ? PH_OK : result);
    }
    if (how.uid_validity != 0) {
        row->uid_validity = how.uid_validity;
    } else if (origin == SUCCESSOR && is_agreed) {
        row->uid_validity = (uint32_t)(ph_uuid_unix_us(&row->id) / 1000000);
    } else if (created_us != 0 || is_unconditional) {
        row->uid_validity = hash_uid_validity(mailboxes, &row->id, created_us);
    } else {
        ph_uid_validity_give(mailboxes, row, plan);
    }
    ph_catalog_add(mailboxes, row, plan);
    if (mailboxes->caps.has_catalog && ph_hidden_is(row->user)) { /* their ids are used again */
        ph_catalog_remove_closed(row->user, &row->id, plan);
    }
    /* The own row is dated back, so that a creation in one datacenter cannot undo a rename of the same mailbox in another. */
    uint64_t written_us = is_agreed ? (uint64_t)created_us : 0;
    if (is_agreed &&
        ph_mailbox_name_is_inbox(
            row->name)) { /* it is never renamed, but a removal that was abandoned has deleted it */
        written_us = ph_db_message_time_us(mailboxes->db);
    }
    ph_store_mailbox_create(plan, row, how.if_exists, is_unconditional, written_us);
    return PH_OK;
}

void ph_catalog_rename(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *old,
                       const struct ph_mailbox_row *new, struct ph_plan *plan)
{
    if (mailboxes->caps.has_catalog) {
        ph_catalog_add(mailboxes, new, plan);
        ph_retired_ids_add(mailboxes, old, false, plan);
    } else {
        ph_store_mailbox_require(plan, old); /* or two concurrent renames would leave it two names */
    }
    const bool is_own_row_truth = mailboxes->caps.has_catalog && !mailboxes->caps.has_james_names;
    if (is_own_row_truth) {
        /* An interrupted creation can leave no own row, and the rename writes only the name. Any other write or deletion beats this. */
        ph_store_mailbox_set_by_id_at(plan, old, EARLIEST_US);
    }
    ph_store_mailbox_rename(plan, old, new, is_own_row_truth);
}
