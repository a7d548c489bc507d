/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The first import into a mailbox builds its UIDL index from one listing of the maildrop. Only imports and repairs read the index,
 * so expunges leave it alone.
 */
#include "mailbox/maildrop/unique_uidl.h"

#include <stdlib.h>

#include "db/ahead.h"
#include "mailbox/mailbox-private.h"
#include "store/cluster/uidl_index.h"
#include "store/message/pop3_metadata.h"

enum {
    COMPLETE_SECONDS = 30 * 86400,
    HINTS_PER_PLAN = 1000,
};

/* Writes the hints from position FIRST on, one plan's worth. The last plan marks the index complete. */
static int write_hints(struct ph_db *db, const struct ph_uuid *mailbox, const struct ph_pop3_entry *entries,
                       const struct ph_pop3_uidls *uidls, size_t first, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    for (size_t i = first; i < uidls->count && i < first + HINTS_PER_PLAN; i++) {
        const struct ph_pop3_uidl *uidl = &uidls->list[i];
        ph_store_uidl_index_put(&plan, mailbox, ph_bytes_str(uidls->text + uidl->offset),
                                &entries[uidl->entry].message_id);
    }
    if (first + HINTS_PER_PLAN > uidls->count) {
        ph_store_uidl_index_mark_complete(&plan, mailbox, COMPLETE_SECONDS);
    }
    int result = ph_db_apply(db, &plan, err);
    ph_arena_fini(&arena);
    return result;
}

static int build_index(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, struct ph_error *err)
{
    struct ph_pop3_entry *entries = NULL;
    struct ph_pop3_uidls uidls = {0};
    size_t count = 0;
    int result = ph_listing_read(mailboxes, mailbox, SIZE_MAX, &entries, &count, &uidls, NULL, err);
    for (size_t first = 0; result == PH_OK && first <= uidls.count; first += HINTS_PER_PLAN) {
        result = write_hints(mailboxes->db, mailbox, entries, &uidls, first, err);
    }
    ph_pop3_uidls_free(&uidls);
    free(entries);
    return result;
}

static int get_hint(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, struct ph_bytes uidl,
                    struct ph_uidl_hint *out_hint, struct ph_error *err)
{
    int result = ph_store_uidl_index_get(mailboxes->db, mailbox, uidl, out_hint, err);
    if (result == PH_OK && !out_hint->is_complete) {
        ph_db_ahead_drop(); /* they would all say so */
        result = build_index(mailboxes, mailbox, err);
        result =
            result == PH_OK ? ph_store_uidl_index_get(mailboxes->db, mailbox, uidl, out_hint, err) : result;
    }
    return result;
}

int ph_unique_uidl_read_ahead(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                              const struct ph_bytes *uidls, size_t count, struct ph_error *err)
{
    if (count < 2 || !mailboxes->caps.has_remote_reads) {
        return PH_OK;
    }
    struct ph_uidl_hint hint;
    const int result = get_hint(mailboxes, mailbox, uidls[0], &hint, err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        ph_store_uidl_index_read_ahead(mailboxes->db, mailbox, uidls[i]);
    }
    return result;
}

static int is_in_use(struct ph_mailboxes *mailboxes, const struct ph_message_row *row, struct ph_arena *arena,
                     bool *out_is_used, struct ph_error *err)
{
    const struct ph_bytes uidl = row->kept->uidl;
    struct ph_uidl_hint hint;
    *out_is_used = false;
    int result = get_hint(mailboxes, &row->mailbox_id, uidl, &hint, err);
    if (result != PH_OK || !hint.has_message || ph_uuid_eq(&hint.message, &row->message_id)) {
        return result;
    }
    struct ph_bytes stored = {NULL, 0};
    struct ph_error problem = {0};
    result =
        ph_store_pop3_metadata_uidl(mailboxes->db, &row->mailbox_id, &hint.message, arena, &stored, &problem);
    if (result != PH_OK && result != PH_ENOTFOUND) {
        *err = problem;
        return result;
    }
    *out_is_used = ph_bytes_eq(stored, uidl);
    return PH_OK;
}

int ph_unique_uidl_check(struct ph_mailboxes *mailboxes, struct ph_message_row *row, struct ph_plan *plan,
                         struct ph_error *err)
{
    if (row->kept == NULL || row->kept->uidl.len == 0 || !mailboxes->caps.has_remote_reads) {
        return PH_OK;
    }
    bool is_used = ph_store_uidl_index_is_planned(plan, &row->mailbox_id, row->kept->uidl);
    int result = is_used ? PH_OK : is_in_use(mailboxes, row, plan->arena, &is_used, err);
    if (result == PH_OK && is_used) {
        struct ph_message_kept *kept = ph_arena_copy(plan->arena, row->kept, sizeof *kept);
        kept->uidl = (struct ph_bytes){NULL, 0};
        row->kept = kept;
    } else if (result == PH_OK) {
        ph_store_uidl_index_put(plan, &row->mailbox_id, row->kept->uidl, &row->message_id);
        row->is_uidl_checked = true;
    }
    return result;
}
