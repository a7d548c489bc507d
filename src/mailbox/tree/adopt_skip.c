/* SPDX-License-Identifier: Apache-2.0 */
/* A note is an import record without a message, so backups and passes copy it. */
#include "mailbox/tree/adopt_skip.h"

#include "base/local.h"
#include "db/statement_ids.h"
#include "store/mailbox/counter.h"
#include "store/mailbox/import_state.h"

static const uint8_t NOTE[PH_IMPORT_KEY_BYTES] = "skipped UIDs";

struct ph_unissued_mailbox {
    struct ph_uuid id;
    uint32_t uid_validity;
};

int ph_unissued_raise_limit(struct ph_db *db, const struct ph_uuid *mailbox, uint64_t *limit,
                            struct ph_error *err)
{
    struct ph_imported note = {0};
    const int result = ph_store_imported_get(db, mailbox, NOTE, &note, err);
    *limit = note.flags > (int64_t)*limit ? (uint64_t)note.flags : *limit;
    return result == PH_ENOTFOUND ? PH_OK : result;
}

static int list_mailboxes(struct ph_db *db, struct ph_unissued *all, struct ph_error *err)
{
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    PH_TRY(ph_db_query_values(db, PH_STMT_MIGRATE_MAILBOXES, NULL, 0, &rows, err));
    int result = PH_OK;
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_unissued_mailbox one = {0};
        if (ph_row_uuid(rows, 0, &one.id)) {
            ph_array_push(&all->list, one);
        }
    }
    return result;
}

int ph_unissued_find(struct ph_db *db, struct ph_unissued *unissued, struct ph_error *err)
{
    PH_LOCAL(ph_unissued_fini) struct ph_unissued all = {0};
    PH_TRY(list_mailboxes(db, &all, err));
    for (size_t i = 0; i < all.list.count; i++) {
        const struct ph_uuid *id = &all.list.items[i].id;
        struct ph_import_state state;
        uint64_t uid = 0;
        const int result = ph_store_import_get(db, id, &state, err);
        if (result == PH_ENOTFOUND) {
            continue;
        }
        PH_TRY(result);
        PH_TRY(ph_unissued_raise_limit(db, id, &state.uid_limit, err));
        PH_TRY(ph_store_counters_get(db, id, &uid, &(uint64_t){0}, err));
        if (uid <= state.uid_limit) {
            ph_array_push(&unissued->list, (struct ph_unissued_mailbox){*id, state.uid_validity});
        }
    }
    return PH_OK;
}

static int add_note(struct ph_db *db, const struct ph_unissued_mailbox *mailbox, struct ph_plan *plan,
                    struct ph_error *err)
{
    struct ph_import_state state = {0};
    struct ph_imported note = {.message_id = ph_uuid_first_of_us(0)};
    uint64_t uid = 0;
    int result = ph_store_import_get(db, &mailbox->id, &state, err);
    if (result != PH_OK || state.uid_validity != mailbox->uid_validity) {
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    PH_TRY(ph_store_counters_get(db, &mailbox->id, &uid, &(uint64_t){0}, err));
    result = ph_store_imported_get(db, &mailbox->id, NOTE, &note, err);
    note.flags = (int64_t)uid;
    (result == PH_OK ? ph_store_imported_set_flags : ph_store_imported_add)(plan, &mailbox->id, NOTE, &note);
    return result == PH_ENOTFOUND ? PH_OK : result;
}

int ph_unissued_note(struct ph_db *db, const struct ph_unissued *unissued, struct ph_error *err)
{
    enum { PLAN_NOTES = 1024 };
    for (size_t at = 0; at < unissued->list.count; at += PLAN_NOTES) {
        PH_LOCAL_ARENA(arena);
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        for (size_t i = at; i < at + PLAN_NOTES && i < unissued->list.count; i++) {
            PH_TRY(add_note(db, &unissued->list.items[i], &plan, err));
        }
        PH_TRY(plan.count == 0 ? PH_OK : ph_db_apply(db, &plan, err));
    }
    return PH_OK;
}

void ph_unissued_fini(struct ph_unissued *unissued)
{
    ph_array_fini(&unissued->list);
}
