/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/import_present.h"

#include "base/local.h"
#include "db/ahead.h"
#include "mailbox/cluster/reconcile.h"
#include "migrate/import_flags.h"
#include "migrate/merge/digest.h"
#include "store/message/state.h"

static int note_owned(const struct ph_mailbox *mailbox, void *ctx)
{
    struct ph_import_batch *p = ctx;
    ph_array_push(&p->owned,
                  (struct ph_mailbox){mailbox->id, p->into->user, ph_arena_bytes(p->arena, mailbox->name),
                                      mailbox->uid_validity});
    return PH_OK;
}

struct holder {
    const struct ph_import_batch *p;
    const struct ph_mailbox *mailbox; /* NULL: none */
    struct ph_message_state state;    /* only in the batch's mailbox */
};

static int note_holder(size_t index, const struct ph_message_state *state, void *ctx)
{
    (void)index;
    struct holder *holder = ctx;
    for (size_t i = 0; i < holder->p->owned.count; i++) {
        if (ph_uuid_eq(&state->row.mailbox_id, &holder->p->owned.items[i].id)) {
            holder->mailbox = &holder->p->owned.items[i];
        }
    }
    return PH_OK;
}

/* Finds a mailbox of the account that has the message ID, preferably that of the batch. */
static int find_holder(struct ph_import_batch *p, const struct ph_uuid *id, struct holder *out,
                       struct ph_error *err)
{
    *out = (struct holder){p};
    PH_TRY(p->exists ? ph_store_message_state_get(p->db, &p->mailbox.id, id, 1, p->arena, &out->state, err)
                     : PH_OK);
    if (out->state.exists) {
        out->mailbox = &p->mailbox;
        return PH_OK;
    }
    PH_TRY(p->owned.count > 0
               ? PH_OK
               : ph_mailbox_list(p->store->mailboxes, &(struct ph_access){.is_administrator = true},
                                 p->into->user, note_owned, p, err));
    return ph_store_message_state_everywhere(p->db, id, 1, p->arena, note_holder, out, err);
}

/* ---- By import records ---- */

/* Removes a provisional record that no longer holds, and then returns PH_ENOTFOUND. */
static int check_provisional(struct ph_import_batch *p, struct ph_import_item *item, struct ph_error *err)
{
    struct holder holder = {0};
    PH_TRY(p->into->takes_deletions ? PH_OK : find_holder(p, &item->before.message_id, &holder, err));
    item->is_existing = holder.mailbox != NULL;
    if (!item->is_existing && !p->into->is_dry) {
        struct ph_plan plan;
        ph_plan_init(&plan, p->arena);
        ph_store_imported_remove(&plan, &p->mailbox.id, item->record.key);
        PH_TRY(ph_db_apply(p->db, &plan, err));
    }
    return item->is_existing ? PH_OK : PH_ENOTFOUND;
}

/* Checks a record that an interrupted plan left. If plans are not atomic, its message may be missing or unlisted. */
static int look_for_begun(struct ph_import_batch *p, struct ph_import_item *item, struct ph_error *err)
{
    struct ph_message_state state = {0};
    int result =
        ph_store_message_state_get(p->db, &p->mailbox.id, &item->before.message_id, 1, p->arena, &state, err);
    item->is_begun = result == PH_OK && !state.exists;
    item->before.has_flags = false;
    if (result == PH_OK && state.exists && !p->into->is_dry) {
        struct ph_suspect suspect = {state.row.message_id, state.row.uid, .uidl = item->record.kept.uidl};
        result = ph_reconcile(p->store->mailboxes,
                              &(struct ph_suspects){p->mailbox.id, &suspect, 1, PH_RECONCILE_OVERRIDE}, err);
    }
    return item->is_begun ? PH_ENOTFOUND : result;
}

int ph_import_look_up(struct ph_import_batch *p, struct ph_import_item *item, struct ph_error *err)
{
    struct ph_error trouble = {0};
    int result = p->exists
                     ? ph_store_imported_get(p->db, &p->mailbox.id, item->record.key, &item->before, &trouble)
                     : PH_ENOTFOUND;
    if (result == PH_ENOTFOUND && p->exists && item->record.has_former_key) {
        result =
            ph_store_imported_get(p->db, &p->mailbox.id, item->record.former_key, &item->before, &trouble);
        if (result == PH_OK) {
            memcpy(item->record.key, item->record.former_key, sizeof item->record.key);
        }
    }
    if (result == PH_OK && item->before.has_flags && item->before.flags == PH_IMPORTED_BEGUN) {
        result = look_for_begun(p, item, &trouble);
    } else if (result == PH_OK && item->before.flags == PH_IMPORTED_PROVISIONAL) {
        result = check_provisional(p, item, &trouble);
    }
    if (result == PH_OK) {
        item->outcome.fate = PH_IMPORT_PRESENT;
        item->message_id = item->before.message_id;
    } else if (result == PH_ENOTFOUND) {
        item->outcome.fate = PH_IMPORT_NEW;
        result = PH_OK;
    } else {
        *err = trouble;
    }
    return result;
}

/* Marks the new messages that were imported into MAILBOX before it was renamed. Like moved mail, they no longer follow the source. */
static int look_in_renamed(struct ph_import_batch *p, const struct ph_uuid *mailbox, struct ph_error *err)
{
    for (unsigned i = 0; i < p->count; i++) {
        if (p->items[i].outcome.fate == PH_IMPORT_NEW) {
            ph_store_imported_read_ahead(p->db, mailbox, p->items[i].record.key);
        }
    }
    for (unsigned i = 0; i < p->count; i++) {
        struct ph_import_item *item = &p->items[i];
        struct ph_imported record = {0};
        struct ph_error trouble = {0};
        const int result = item->outcome.fate == PH_IMPORT_NEW && !item->is_begun
                               ? ph_store_imported_get(p->db, mailbox, item->record.key, &record, &trouble)
                               : PH_ENOTFOUND;
        if (result != PH_OK && result != PH_ENOTFOUND) {
            *err = trouble;
            return result;
        }
        if (result == PH_OK && record.flags != PH_IMPORTED_BEGUN && record.flags != PH_IMPORTED_PROVISIONAL) {
            item->message_id = record.message_id;
            item->is_existing = true;
            item->outcome.fate = PH_IMPORT_PRESENT;
        }
    }
    return PH_OK;
}

int ph_import_look_up_all(struct ph_import_batch *p, struct ph_error *err)
{
    for (unsigned i = 0; p->exists && i < p->count; i++) {
        ph_store_imported_read_ahead(p->db, &p->mailbox.id, p->items[i].record.key);
        if (p->items[i].record.has_former_key) {
            ph_store_imported_read_ahead(p->db, &p->mailbox.id, p->items[i].record.former_key);
        }
    }
    int result = PH_OK;
    for (unsigned i = 0; result == PH_OK && i < p->count; i++) {
        result = ph_import_look_up(p, &p->items[i], err);
    }
    for (size_t i = 0; result == PH_OK && i < p->into->renamed_count; i++) {
        result = look_in_renamed(p, &p->into->renamed[i], err);
    }
    ph_db_ahead_drop();
    return result;
}

/* ---- By partners ---- */

static int take_partner(struct ph_import_batch *p, struct ph_import_item *item, struct ph_plan *plan,
                        struct ph_error *err)
{
    const struct ph_import_record *record = &item->record;
    struct holder holder;
    struct ph_error trouble = {0};
    PH_TRY(find_holder(p, &record->partner, &holder, err));
    const int result = holder.mailbox != NULL
                           ? ph_content_digest_stored(p->store->mailboxes, holder.mailbox, &record->partner,
                                                      &(struct ph_content_digest){0}, &trouble)
                       : record->bond == PH_BOND_RECORDED ? PH_OK
                                                          : PH_ENOTFOUND;
    if (result != PH_OK) {
        /* Any other failure must end the import: the message would be added again, perhaps under a new UIDVALIDITY. */
        return result == PH_ENOTFOUND || result == PH_ECORRUPT ? PH_OK
                                                               : ph_fail(err, result, "%s", trouble.text);
    }
    const bool verifies = p->into->wants_verify && !p->into->is_dry;
    item->outcome = (struct ph_import_outcome){.fate = PH_IMPORT_PRESENT,
                                               .is_verified = verifies && holder.mailbox != NULL,
                                               .is_gone = verifies && holder.mailbox == NULL};
    item->message_id = record->partner;
    item->is_existing = true;
    item->is_matched = record->bond == PH_BOND_RECORDED;
    item->before = (struct ph_imported){
        record->partner, true,
        item->is_matched ? ph_import_flags_number(holder.state.exists ? &holder.state.kept : &record->kept)
                         : PH_IMPORTED_PROVISIONAL,
        p->into->origin};
    if (record->bond == PH_BOND_PROVISIONAL && !p->into->is_dry) {
        ph_store_imported_add(plan, &p->mailbox.id, record->key, &item->before);
    }
    return PH_OK;
}

int ph_import_take_partners(struct ph_import_batch *p, struct ph_error *err)
{
    struct ph_plan plan;
    ph_plan_init(&plan, p->arena);
    for (unsigned i = 0; i < p->count; i++) {
        struct ph_import_item *item = &p->items[i];
        if (item->outcome.fate == PH_IMPORT_NEW && !item->is_begun && item->record.bond != PH_BOND_NONE) {
            PH_TRY(take_partner(p, item, &plan, err));
        }
    }
    return plan.count == 0 ? PH_OK : ph_db_apply(p->db, &plan, err);
}
