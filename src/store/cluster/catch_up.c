/* SPDX-License-Identifier: Apache-2.0 */
#include "store/cluster/catch_up.h"

#include "db/statement_ids.h"
#include "store/message/state.h"

enum { BATCH = 256 };

struct catching {
    struct ph_db *db;
    const struct ph_uuid *mailbox;
};

static bool may_lag(struct ph_db *db)
{
    return !ph_db_traits(db)->is_local && !ph_db_traits(db)->has_conditions;
}

int ph_store_catch_up_names(struct ph_db *db, struct ph_id user, struct ph_error *err)
{
    const struct ph_value param = ph_text(user.text);
    const struct ph_db_read read = {PH_STMT_MAILBOX_PATH_CATCH_UP, 1, &param};
    return may_lag(db) ? ph_db_replicate(db, &read, 1, err) : PH_OK;
}

struct sorting {
    ph_imap_uid_each *each; /* NULL: nobody wants the rows */
    void *ctx;
    struct ph_uuid *missing;
    size_t missing_count;
};

static int sort_row(const struct ph_uuid *id, const struct ph_message_row *row, void *ctx,
                    struct ph_error *err)
{
    struct sorting *sorting = ctx;
    if (row == NULL) {
        sorting->missing[sorting->missing_count++] = *id;
    }
    return row == NULL || sorting->each == NULL ? PH_OK : sorting->each(id, row, sorting->ctx, err);
}

static int read_rows(struct ph_db *db, const struct ph_uuid *mailbox, const struct ph_uuid *ids, size_t count,
                     ph_imap_uid_each *each, void *ctx, struct ph_error *err)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct sorting sorting = {each, ctx, ph_arena_alloc(&arena, (count + 1) * sizeof *ids), 0};
    int result = ph_store_imap_uid_get_each(db, mailbox, ids, count, sort_row, &sorting, err);
    if (result == PH_OK && sorting.missing_count > 0) {
        struct ph_error ignored = {0};
        struct ph_message_state *states = ph_arena_alloc(&arena, sorting.missing_count * sizeof *states);
        const int asked =
            ph_store_message_state_get_sure(db, mailbox, sorting.missing, NULL, sorting.missing_count, &arena,
                                            states, each == NULL ? err : &ignored);
        result = each == NULL ? asked : PH_OK;
        for (size_t i = 0; each != NULL && result == PH_OK && i < sorting.missing_count; i++) {
            result = each(&sorting.missing[i], asked == PH_OK && states[i].exists ? &states[i].row : NULL,
                          ctx, err);
        }
    }
    ph_arena_fini(&arena);
    return result;
}

int ph_store_catch_up_messages(struct ph_db *db, const struct ph_uuid *mailbox, const struct ph_uuid *ids,
                               size_t count, struct ph_error *err)
{
    return may_lag(db) && count > 0 ? read_rows(db, mailbox, ids, count, NULL, NULL, err) : PH_OK;
}

int ph_store_catch_up_each(struct ph_db *db, const struct ph_uuid *mailbox, const struct ph_uuid *ids,
                           size_t count, ph_imap_uid_each *each, void *ctx, struct ph_error *err)
{
    return (may_lag(db) ? read_rows : ph_store_imap_uid_get_each)(db, mailbox, ids, count, each, ctx, err);
}

static int take_listed(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct catching *catching = ctx;
    int more = 1;
    int result = PH_OK;
    (void)index;
    while (result == PH_OK && more == 1) {
        struct ph_uuid ids[BATCH];
        size_t count = 0;
        while (count < BATCH && (more = ph_rows_next(rows, err)) == 1) {
            count += ph_row_uuid(rows, 1, &ids[count]) ? 1 : 0;
        }
        result =
            more < 0 ? more : ph_store_catch_up_messages(catching->db, catching->mailbox, ids, count, err);
    }
    return result;
}

int ph_store_catch_up_mailbox(struct ph_db *db, const struct ph_uuid *id, struct ph_error *err)
{
    const struct ph_value param = ph_uuid_value(id);
    const struct ph_db_read by_id = {PH_STMT_MAILBOX_CATCH_UP, 1, &param};
    const struct ph_db_read list = {PH_STMT_MESSAGE_ID_CATCH_UP, 1, &param};
    struct catching catching = {db, id};
    if (!may_lag(db)) {
        return PH_OK;
    }
    int result = ph_db_replicate(db, &by_id, 1, err);
    return result == PH_OK ? ph_db_query_each(db, &list, 1, NULL, take_listed, &catching, err) : result;
}
