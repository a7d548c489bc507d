/* SPDX-License-Identifier: Apache-2.0 */
/* A queue is listed in one call, because every page of a Cassandra queue reads the logs of all lanes. */
#include "migrate/store/queued.h"

#include <limits.h>
#include <stdio.h>

#include "base/local.h"
#include "base/mem.h"
#include "migrate/store/migration-private.h"
#include "queue/record.h"

/* ---- Reading ---- */

static int list(struct ph_queue *queue, ph_queue_each *each, void *ctx, struct ph_error *err)
{
    return queue == NULL ? PH_OK : ph_queue_list(queue, NULL, UINT_MAX, each, ctx, err);
}

static int note_id(const struct ph_queue_message *message, const char *owner, void *ctx, struct ph_error *err)
{
    (void)owner;
    (void)err;
    struct ph_queued_ids *ids = ctx;
    ph_array_push(&ids->list, message->id);
    return PH_OK;
}

static int note_unless_held(const struct ph_queue_message *message, const char *owner, void *ctx,
                            struct ph_error *err)
{
    return message->is_held ? PH_OK : note_id(message, owner, ctx, err);
}

int ph_queued_ids(struct ph_queue *queue, bool skips_held, struct ph_queued_ids *ids, struct ph_error *err)
{
    return list(queue, skips_held ? note_unless_held : note_id, ids, err);
}

static int encode(const struct ph_queue_message *message, const char *owner, void *ctx, struct ph_error *err)
{
    (void)owner;
    (void)err;
    struct ph_queue_snapshot snapshot = {.message = *message, .version = 1};
    snapshot.message.next_attempt_us = 0;
    ph_queue_record_encode(&snapshot, ctx);
    return PH_OK;
}

static bool is_pending(const struct ph_queue_message *message)
{
    for (unsigned i = 0; i < message->recipient_count; i++) {
        if (message->recipients[i].result.state == PH_QUEUE_PENDING) {
            return true;
        }
    }
    return false;
}

static int put_state(const struct ph_queue_message *message, const char *owner, void *ctx,
                     struct ph_error *err)
{
    if (!is_pending(message)) {
        return PH_OK;
    }
    PH_LOCAL_BUF(state, SIZE_MAX);
    const int result = encode(message, owner, &state, err);
    ph_flat_row_put(ctx, ph_uuid_value(&message->id), ph_blob(ph_buf_view(&state)));
    return result;
}

int ph_queued_list(struct ph_queue *queue, struct ph_buf *out, struct ph_error *err)
{
    return list(queue, put_state, out, err);
}

int ph_queued_read(struct ph_queue *queue, const struct ph_uuid *id, struct ph_buf *out, struct ph_error *err)
{
    PH_LOCAL_BUF(state, SIZE_MAX);
    PH_LOCAL_BUF(content, SIZE_MAX);
    struct ph_error cause = {0};
    int result = queue == NULL ? PH_ENOTFOUND : ph_queue_get_content(queue, id, SIZE_MAX, &content, &cause);
    /* The state is read last, so that a message that was sent in the meantime does not count as unreadable. */
    const int found = queue == NULL ? PH_ENOTFOUND : ph_queue_get(queue, id, encode, &state, &cause);
    result = found != PH_OK ? found : result;
    if (result == PH_OK) {
        ph_flat_row_put(out, ph_uuid_value(id), ph_blob(ph_buf_view(&state)), ph_blob(ph_buf_view(&content)),
                        ph_null());
    } else if (result == PH_ENOTFOUND || result == PH_ECORRUPT) {
        ph_flat_row_put(out, ph_uuid_value(id), ph_null(), ph_null(),
                        found == PH_ENOTFOUND ? ph_null() : ph_text_str(cause.text));
        result = PH_OK;
    }
    return result == PH_OK ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

void ph_queued_encode(const struct ph_queued *queued, struct ph_buf *out)
{
    PH_LOCAL_BUF(state, SIZE_MAX);
    (void)encode(&queued->message, NULL, &state, NULL);
    ph_flat_row_put(out, ph_uuid_value(&queued->message.id), ph_blob(ph_buf_view(&state)),
                    ph_blob(queued->content), ph_null());
}

int ph_queued_decode(struct ph_bytes record, struct ph_queued *out_queued, struct ph_error *err)
{
    enum { STATE = 1, CONTENT, ERROR };
    struct ph_flat_row row = {0};
    struct ph_queue_snapshot snapshot = {0};
    int result = ph_flat_row_decode(record, PH_QUEUED_TYPES, &row, err);
    const struct ph_bytes error = row.at[ERROR].bytes;
    if (result == PH_OK && row.at[ERROR].type != PH_VALUE_NULL) {
        result = ph_fail(err, PH_ECORRUPT, "%.*s", (int)error.len, (const char *)error.ptr);
    } else if (result == PH_OK && row.at[STATE].type == PH_VALUE_NULL) {
        result = ph_fail(err, PH_ENOTFOUND, "the message has left the queue");
    }
    result = result == PH_OK ? ph_queue_record_decode(row.at[STATE].bytes, &snapshot, err) : result;
    *out_queued = (struct ph_queued){snapshot.message, row.at[CONTENT].bytes};
    return result;
}

/* ---- Writing ---- */

int ph_queued_require(const struct ph_migration_store *store, struct ph_error *err)
{
    return store->queue != NULL
               ? PH_OK
               : ph_fail(
                     err, PH_EINVALID,
                     "the target has no tables for the outbound queue: run `posthouse schema upgrade` there");
}

static int add(const struct ph_migration_store *store, const struct ph_queued *queued, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    PH_TRY(ph_queue_add(store->queue, &plan, &queued->message,
                        &(struct ph_blob_content){.prefix = queued->content}, err));
    return ph_db_apply(store->db, &plan, err);
}

int ph_queued_add(const struct ph_migration_store *store, const struct ph_queued *queued,
                  struct ph_error *err)
{
    const struct ph_uuid *id = &queued->message.id;
    struct ph_buf copy = PH_BUF(SIZE_MAX);
    struct ph_error cause = {0};
    int result = ph_queued_require(store, &cause);
    result = result == PH_OK ? ph_queue_get(store->queue, id, encode, &copy, &cause) : result;
    if (result == PH_ENOTFOUND) {
        result = add(store, queued, &cause);
        /* The queue drops a message that needs no further attempt. */
        if (result == PH_OK && !is_pending(&queued->message)) {
            return PH_OK;
        }
    }
    ph_buf_clear(&copy);
    result = result == PH_OK ? ph_queue_get_content(store->queue, id, SIZE_MAX, &copy, &cause) : result;
    if (result == PH_OK && !ph_bytes_eq(queued->content, ph_buf_view(&copy))) {
        result = ph_fail(&cause, PH_ECORRUPT, "the copy differs from the source");
    }
    ph_buf_fini(&copy);
    return result == PH_OK ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

int ph_queued_act(struct ph_queue *queue, const struct ph_queued_ids *ids, enum ph_queue_action action,
                  struct ph_error *err)
{
    if (ids->list.count == 0) {
        return PH_OK;
    }
    struct ph_error cause = {0};
    PH_LOCAL_HEAP int *results = ph_zalloc(ids->list.count * sizeof *results);
    int result = PH_OK;
    ph_queue_act_each(queue, ids->list.items, ids->list.count, action, results, &cause);
    for (size_t i = 0; result == PH_OK && i < ids->list.count; i++) {
        result = results[i] == PH_ENOTFOUND ? PH_OK : results[i];
    }
    return result == PH_OK ? PH_OK : ph_fail(err, result, "cannot change the queue: %.200s", cause.text);
}

int ph_queued_report(struct ph_migration *m, const struct ph_uuid *id, const char *verb)
{
    char text[sizeof m->err->text + 48];
    (void)snprintf(text, sizeof text, "queued message not %s: %s", verb, m->err->text);
    ph_migration_report(m, NULL, id, text);
    *m->err = (struct ph_error){0};
    return PH_OK;
}
