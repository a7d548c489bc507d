/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies the outbound queue. The two lists of states are compared, and content is requested only for new messages. The copy is
 * never sent: only a server runs the queue, and none starts on the target.
 */
#include <stdlib.h>

#include "base/local.h"
#include "migrate/store/migration-private.h"
#include "migrate/store/queued.h"
#include "queue/record.h"
#include "queue/replace.h"

enum { BATCH_MAX = 64, ANSWER_BYTES = 4 << 20 };

struct ph_uuid ph_queue_checkpoint_id(void)
{
    return ph_uuid_from_name(PH_BYTES("#queue"), PH_BYTES(""), PH_BYTES("all"));
}

/* ---- The source's side ---- */

int ph_queue_answer(const struct ph_migration_store *store, int64_t kind, struct ph_bytes bytes,
                    struct ph_buf *out, struct ph_error *err)
{
    struct ph_uuid ids[BATCH_MAX];
    if (kind == PH_REQUEST_QUEUE) {
        return ph_queued_list(store->queue, out, err);
    }
    if (bytes.len == 0 || bytes.len > sizeof ids || bytes.len % sizeof ids[0] != 0) {
        return ph_fail(err, PH_EINVALID, "expected 1 to %d queue ids", BATCH_MAX);
    }
    memcpy(ids, bytes.ptr, bytes.len);
    for (size_t i = 0; i < bytes.len / sizeof ids[0] && out->len < ANSWER_BYTES; i++) {
        PH_TRY(ph_queued_read(store->queue, &ids[i], out, err));
    }
    return PH_OK;
}

/* ---- The target's side ---- */

struct copying {
    struct ph_migration *m;
    struct ph_queued_ids surplus;
    struct ph_queued_ids missing;
};

static int compare_message(void *ctx, const struct ph_flat_row *source, const struct ph_flat_row *target)
{
    struct copying *c = ctx;
    if (source == NULL) {
        ph_array_push(&c->surplus.list, target->at[0].uuid);
        return PH_OK;
    }
    if (target == NULL) {
        ph_array_push(&c->missing.list, source->at[0].uuid);
        return PH_OK;
    }
    struct ph_queue_snapshot snapshot;
    int result = ph_queue_record_decode(source->at[1].bytes, &snapshot, c->m->err);
    result = result == PH_OK ? ph_queue_replace(c->m->target->queue, &snapshot.message, c->m->err) : result;
    free(snapshot.message.recipients);
    return result == PH_ECORRUPT ? ph_queued_report(c->m, &source->at[0].uuid, "updated") : result;
}

static int compare(struct copying *c)
{
    struct ph_migration *m = c->m;
    struct ph_buf lists[2] = {PH_BUF(SIZE_MAX), PH_BUF(SIZE_MAX)};
    struct ph_flat_rows rows[2] = {0};
    int result = ph_migration_ask(m, (enum ph_request_kind)PH_REQUEST_QUEUE, 0, PH_BYTES(""),
                                  ph_migration_write_buf, &lists[0]);
    result = result == PH_OK ? ph_queued_list(m->target->queue, &lists[1], m->err) : result;
    for (size_t i = 0; result == PH_OK && i < 2; i++) {
        result = ph_flat_rows_index(&rows[i], ph_buf_view(&lists[i]), PH_QUEUED_STATE_TYPES, 1, m->err);
    }
    result = result == PH_OK ? ph_flat_rows_compare(&rows[0], &rows[1], false, compare_message, c) : result;
    for (size_t i = 0; i < 2; i++) {
        ph_flat_rows_fini(&rows[i]);
        ph_buf_fini(&lists[i]);
    }
    return result;
}

static int add_message(struct ph_migration *m, const struct ph_uuid *id, struct ph_bytes record)
{
    struct ph_queued queued;
    int result = ph_queued_decode(record, &queued, m->err);
    if (result == PH_ENOTFOUND) {
        *m->err = (struct ph_error){0};
        return PH_OK;
    }
    result = result == PH_OK ? ph_queued_add(m->target, &queued, m->err) : result;
    m->counts->queued += result == PH_OK ? 1 : 0;
    free(queued.message.recipients);
    return result == PH_ECORRUPT || result == PH_ENOTFOUND ? ph_queued_report(m, id, "copied") : result;
}

/* Copies some messages, starting at *NEXT, and advances that. */
static int add_batch(const struct copying *c, size_t *next)
{
    struct ph_migration *m = c->m;
    const size_t left = c->missing.list.count - *next;
    const size_t count = left < BATCH_MAX ? left : BATCH_MAX;
    const struct ph_uuid *ids = c->missing.list.items + *next;
    PH_LOCAL_BUF(answer, SIZE_MAX);
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows rows = {0};
    int result = ph_migration_ask(m, (enum ph_request_kind)PH_REQUEST_QUEUE_CONTENT, 0,
                                  ph_bytes_of(ids, count * sizeof *ids), ph_migration_write_buf, &answer);
    result = result == PH_OK ? ph_flat_rows_index(&rows, ph_buf_view(&answer), PH_QUEUED_TYPES, 1, m->err)
                             : result;
    if (result == PH_OK && (rows.list.count == 0 || rows.list.count > count)) {
        result = ph_fail(m->err, PH_ECORRUPT, "the source sent the wrong number of queued messages");
    }
    for (size_t i = 0; result == PH_OK && i < rows.list.count; i++) {
        const struct ph_flat_row row = ph_flat_rows_at(&rows, i);
        result = add_message(m, &row.at[0].uuid, rows.list.items[i]);
    }
    *next += rows.list.count;
    return result;
}

/* Mail that a final pass has moved is only in the target, so copying would delete it. */
static int begin_copying(struct ph_migration *m)
{
    const struct ph_uuid id = ph_queue_checkpoint_id();
    struct ph_checkpoint checkpoint;
    PH_TRY(ph_checkpoint_get(m->target->db, &id, &checkpoint, m->err));
    if (checkpoint.state == PH_MIGRATION_COPYING) {
        return PH_OK;
    }
    return checkpoint.state == PH_MIGRATION_NONE
               ? ph_checkpoint_set(m->target->db, &id, &(struct ph_checkpoint){PH_MIGRATION_COPYING}, m->err)
               : ph_fail(m->err, PH_ECONFLICT,
                         "`store migrate` has moved queued mail to the target: finish that migration");
}

int ph_queue_copy(struct ph_migration *m)
{
    struct copying c = {.m = m};
    int result = m->options->is_restore ? PH_OK : begin_copying(m);
    result = result == PH_OK ? compare(&c) : result;
    result = result == PH_OK ? ph_queued_act(m->target->queue, &c.surplus, PH_QUEUE_DELETE, m->err) : result;
    for (size_t next = 0; result == PH_OK && next < c.missing.list.count;) {
        const atomic_bool *is_canceled = m->options->is_canceled;
        result = is_canceled != NULL && atomic_load(is_canceled)
                     ? ph_fail(m->err, PH_EUNAVAILABLE, "the pass was canceled")
                     : add_batch(&c, &next);
    }
    ph_array_fini(&c.surplus.list);
    ph_array_fini(&c.missing.list);
    return result;
}
