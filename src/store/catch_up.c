/* SPDX-License-Identifier: Apache-2.0 */
#include "store/catch_up.h"

#include "store/message_state.h"

enum { BATCH = 256 };

struct catching {
    struct ph_db *db;
    const struct ph_uuid *mailbox;
};

static int pass_over(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    (void)index;
    (void)ctx;
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
    }
    return result;
}

static bool may_lag(struct ph_db *db)
{
    return !ph_db_traits(db)->is_local && !ph_db_traits(db)->has_conditions;
}

int ph_store_catch_up_names(struct ph_db *db, struct ph_bytes user, struct ph_error *err)
{
    const struct ph_value param = ph_text(user);
    const struct ph_db_read read = {PH_STMT_MAILBOX_PATH_CATCH_UP, 1, &param};
    return may_lag(db) ? ph_db_query_each(db, &read, 1, NULL, pass_over, NULL, err) : PH_OK;
}

struct missing {
    struct ph_uuid *ids;
    size_t count;
};

static int note_missing(const struct ph_uuid *id, const struct ph_message_row *row, void *ctx,
                        struct ph_error *err)
{
    struct missing *missing = ctx;
    (void)err;
    if (row == NULL) {
        missing->ids[missing->count++] = *id;
    }
    return PH_OK;
}

int ph_store_catch_up_messages(struct ph_db *db, const struct ph_uuid *mailbox, const struct ph_uuid *ids,
                               size_t count, struct ph_error *err)
{
    if (!may_lag(db) || count == 0) {
        return PH_OK;
    }
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct missing missing = {ph_arena_alloc(&arena, count * sizeof *ids), 0};
    int result = ph_store_imap_uid_get_each(db, mailbox, ids, count, note_missing, &missing, err);
    if (result == PH_OK && missing.count > 0) {
        struct ph_message_state *states = ph_arena_alloc(&arena, missing.count * sizeof *states);
        result = ph_store_message_state_get_sure(db, mailbox, missing.ids, NULL, missing.count, &arena,
                                                 states, err);
    }
    ph_arena_fini(&arena);
    return result;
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
    int result = ph_db_query_each(db, &by_id, 1, NULL, pass_over, NULL, err);
    return result == PH_OK ? ph_db_query_each(db, &list, 1, NULL, take_listed, &catching, err) : result;
}
