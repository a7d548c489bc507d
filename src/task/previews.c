/* SPDX-License-Identifier: Apache-2.0 */
#include "task/previews.h"

#include "base/local.h"
#include "mailbox/message/summary.h"
#include "mime/preview.h"
#include "store/message/state.h"
#include "store/task_progress.h"

#define RUN_RECORD PH_BYTES("previews-refreshed")

struct stored_body {
    struct ph_mailboxes *mailboxes;
    struct ph_message_reader reader;
};

static int read_body(void *ctx, uint64_t offset, size_t max, struct ph_buf *out, struct ph_error *err)
{
    struct stored_body *body = ctx;
    const size_t before = out->len;
    ph_message_seek(&body->reader, body->reader.header.size + offset);
    const int result = ph_message_read(body->mailboxes, &body->reader, max, out, err);
    out->len = out->len - before > max ? before + max : out->len;
    return result == PH_OK && out->len == before
               ? ph_fail(err, PH_ECORRUPT, "the message content is shorter than its MIME structure")
               : result;
}

/* The listing comes first, because the primary row decides whether a later run tries again. */
static int store(struct ph_db *db, const struct ph_metadata_row *found, struct ph_bytes preview,
                 struct ph_arena *arena, struct ph_error *err)
{
    const struct ph_metadata_row *rows[PH_METADATA_TABLE_COUNT] = {found, found};
    struct ph_metadata_row listed;
    bool is_listed = found->row.has_uid;
    int result = PH_OK;
    if (is_listed && !ph_db_traits(db)->is_local) {
        result = ph_store_metadata_get(db, PH_METADATA_PROJECTION, &found->row, &listed, &is_listed, err);
        rows[PH_METADATA_PROJECTION] = &listed;
    }
    for (int table = is_listed ? PH_METADATA_PROJECTION : PH_METADATA_TRUTH; result == PH_OK && table >= 0;
         table--) {
        struct ph_plan plan;
        ph_plan_init(&plan, arena);
        ph_store_metadata_set_preview(&plan, (enum ph_metadata_table)table, rows[table], preview);
        result = ph_db_apply(db, &plan, err);
    }
    return result;
}

int ph_preview_refresh(struct ph_mailboxes *mailboxes, const struct ph_metadata_row *found, bool *out_differs,
                       struct ph_error *err)
{
    struct ph_db *db = ph_mailboxes_db(mailboxes);
    *out_differs = false;
    if (ph_uuid_is_marked(&found->row.message_id) || ph_db_traits(db)->is_shared) {
        return PH_OK;
    }
    struct ph_arena arena;
    struct ph_message_state state = {0};
    struct ph_part *root = NULL;
    struct stored_body body = {.mailboxes = mailboxes};
    struct ph_buf preview = PH_BUF(PH_PREVIEW_OCTETS);
    ph_arena_init(&arena, 0);
    int result = ph_store_message_state_get_exact(db, &found->row.mailbox_id, &found->row.message_id,
                                                  &found->row.uid, 1, &arena, &state, err);
    /* A row without a preview gets one whenever it is read. */
    if (result == PH_OK && state.exists && state.row.preview.ptr != NULL &&
        ph_structure_load(state.row.bodystructure, &arena, &root, NULL) == PH_OK &&
        ph_preview_may_differ(root, state.row.preview)) {
        result = ph_message_row_open(mailboxes, &state.row, PH_MESSAGE_WHOLE, &body.reader, err);
        result = result == PH_OK
                     ? ph_preview_make(root, (struct ph_body_source){read_body, &body}, &preview, err)
                     : result;
        ph_message_close(&body.reader);
        *out_differs = result == PH_OK && !ph_bytes_eq(ph_buf_view(&preview), state.row.preview);
    }
    if (*out_differs) {
        result = store(db, found, preview.len == 0 ? PH_BYTES("") : ph_buf_view(&preview), &arena, err);
    }
    ph_buf_fini(&preview);
    ph_arena_fini(&arena);
    return result;
}

bool ph_previews_are_due(struct ph_mailboxes *mailboxes)
{
    struct ph_db *db = ph_mailboxes_db(mailboxes);
    const struct ph_uuid next = ph_uuid_gen_next(ph_mailboxes_ids(mailboxes));
    struct ph_uuid first;
    struct ph_task_progress record;
    PH_LOCAL_ARENA(arena);
    /* While ids are not marked, a server of 0.2.0 may still store previews. */
    return ph_uuid_is_marked(&next) && !ph_db_traits(db)->is_shared &&
           ph_store_task_progress_get(db, RUN_RECORD, &arena, &record, NULL) == PH_ENOTFOUND &&
           ph_store_metadata_first_id(db, &first, NULL) == PH_OK && !ph_uuid_is_marked(&first);
}

int ph_previews_record_run(struct ph_mailboxes *mailboxes, struct ph_error *err)
{
    if (!ph_previews_are_due(mailboxes)) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_store_task_progress_put(&plan, RUN_RECORD, &(struct ph_task_progress){PH_BYTES("1"), PH_BYTES("done")},
                               (int64_t)(ph_real_us(mailboxes->clock) / 1000));
    return ph_db_apply(ph_mailboxes_db(mailboxes), &plan, err);
}
