/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Releases up to 0.2.0 made a preview from the start of one part. Their messages have ids that are not marked (base/uuid.h). Content
 * is read only for those whose preview may differ. A checkpoint lets a repeated run continue.
 */
#include "admin/core/operations.h"
#include "base/local.h"
#include "mailbox/message/summary.h"
#include "mime/preview.h"
#include "store/message/metadata_walk.h"
#include "store/message/state.h"
#include "store/task_progress.h"
#include "upgrade/upgrade.h"

/* 0.3.0 and 0.4.0 did this work in the background, and then wrote the same record with the state DONE. */
#define RUN_RECORD PH_BYTES("previews-refreshed")
#define DONE PH_BYTES("done")

enum { CHECKPOINT_ROWS = 10000 };

struct run {
    const struct ph_admin *admin;
    struct ph_metadata_row last;
    unsigned unsaved_rows;
    uint64_t replaced;
    uint64_t unreadable;
};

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

static int make_from_content(struct ph_mailboxes *mailboxes, struct ph_message_row *row,
                             const struct ph_part *root, struct ph_buf *out_preview, struct ph_error *err)
{
    struct stored_body body = {.mailboxes = mailboxes};
    int result = ph_message_row_open(mailboxes, row, PH_MESSAGE_WHOLE, &body.reader, err);
    if (result == PH_OK) {
        result = ph_preview_make(root, (struct ph_body_source){read_body, &body}, out_preview, err);
    }
    ph_message_close(&body.reader);
    return result;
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

static bool may_differ(const struct ph_part *root, struct ph_bytes stored)
{
    const struct ph_part *first = ph_preview_first_part(root);
    struct ph_bytes ignored;
    return first == NULL ? stored.len > 0
                         : stored.len == 0 || !ph_part_is(first, PH_BYTES("text"), PH_BYTES("plain")) ||
                               ph_bytes_starts(stored, PH_BYTES("BEGIN:")) ||
                               ph_mime_param_get(&first->params, PH_BYTES("delsp"), &ignored);
}

/* Makes the preview of FOUND again if it may be outdated, and sets *OUT_DIFFERS if it was. */
static int make(const struct ph_admin *admin, const struct ph_message_row *found, struct ph_arena *arena,
                struct ph_buf *out_preview, bool *out_differs, struct ph_error *err)
{
    struct ph_message_state state = {0};
    struct ph_part *root = NULL;
    PH_TRY(ph_store_message_state_get_exact(admin->db, &found->mailbox_id, &found->message_id, &found->uid, 1,
                                            arena, &state, err));
    /* A row without a preview gets one whenever it is read. */
    if (!state.exists || state.row.preview.ptr == NULL ||
        ph_structure_load(state.row.bodystructure, arena, &root, NULL) != PH_OK ||
        !may_differ(root, state.row.preview)) {
        return PH_OK;
    }
    PH_TRY(make_from_content(admin->mailboxes, &state.row, root, out_preview, err));
    *out_differs = !ph_bytes_eq(ph_buf_view(out_preview), state.row.preview);
    return PH_OK;
}

static int refresh(struct run *run, const struct ph_metadata_row *found, struct ph_error *err)
{
    struct ph_db *db = run->admin->db;
    PH_LOCAL_ARENA(arena);
    PH_LOCAL_BUF(preview, PH_PREVIEW_OCTETS);
    bool differs = false;
    const int result = make(run->admin, &found->row, &arena, &preview, &differs, err);
    /* A local store would fail again, as with a missing segment. A cluster may answer the next time. */
    if (result == PH_ENOTFOUND || result == PH_ECORRUPT || (result != PH_OK && ph_db_traits(db)->is_local)) {
        run->unreadable++;
        return PH_OK;
    }
    if (result != PH_OK || !differs) {
        return result;
    }
    run->replaced++;
    return store(db, found, preview.len == 0 ? PH_BYTES("") : ph_buf_view(&preview), &arena, err);
}

static int save(const struct run *run, struct ph_bytes state, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    const struct ph_task_progress progress = {ph_bytes_of(run->last.position, run->last.position_len), state};
    ph_store_task_progress_put(&plan, RUN_RECORD, &progress, (int64_t)(ph_real_us(run->admin->clock) / 1000));
    return ph_db_apply(run->admin->db, &plan, err);
}

static int take_row(const struct ph_metadata_row *row, void *ctx, struct ph_error *err)
{
    struct run *run = ctx;
    if (++run->unsaved_rows > CHECKPOINT_ROWS && row->is_first) {
        run->unsaved_rows = 0;
        PH_TRY(save(run, PH_BYTES("running"), err));
    }
    run->last = *row;
    return ph_uuid_is_marked(&row->row.message_id) ? PH_OK : refresh(run, row, err);
}

int ph_upgrade_previews(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    struct run run = {.admin = upgrade->admin};
    struct ph_db *db = upgrade->admin->db;
    struct ph_task_progress progress = {0};
    struct ph_uuid first;
    PH_LOCAL_ARENA(arena);
    int result = ph_db_traits(db)->is_shared ? PH_ENOTFOUND : ph_store_metadata_first_id(db, &first, err);
    if (result != PH_OK || ph_uuid_is_marked(&first)) {
        return result == PH_ENOTFOUND ? PH_OK : result;
    }
    result = ph_store_task_progress_get_expendable(db, RUN_RECORD, &arena, &progress, err);
    if (result != PH_ENOTFOUND && (result != PH_OK || ph_bytes_eq(progress.state, DONE))) {
        return result;
    }
    PH_TRY(ph_store_metadata_walk(db, PH_METADATA_TRUTH, progress.position, take_row, &run, err));
    if (run.replaced > 0) {
        ph_upgrade_say(upgrade->report, "previews replaced: %llu", (unsigned long long)run.replaced);
    }
    if (run.unreadable > 0) {
        ph_upgrade_say(upgrade->report,
                       "messages that cannot be read, and keep their previews: %llu; run `posthouse check`",
                       (unsigned long long)run.unreadable);
    }
    return save(&run, DONE, err);
}
