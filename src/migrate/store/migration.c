/* SPDX-License-Identifier: Apache-2.0 */
/* One pass: the checks, the rounds (rounds.c), and in a final pass the queue. */
#include <stdio.h>
#include <unistd.h>

#include "account/holds.h"
#include "base/local.h"
#include "db/plan_notes.h"
#include "mailbox/cluster/backend.h"
#include "migrate/store/pass.h"
#include "migrate/store/selection.h"
#include "queue/queue.h"
#include "store/mailbox/counter.h"

/* A list is held in memory, and content in a spool. */
static const uint64_t LIST_BYTES_MAX = UINT64_C(2) << 30;
static const uint64_t CONTENT_BYTES_MAX = UINT64_C(8) << 30;
/* The admin socket takes requests of 128 KiB. With more keys, the source reads the whole table. */
static const size_t KEYS_BYTES_MAX = 120000;

/* ---- For the other files ---- */

int ph_migration_write_buf(void *ctx, struct ph_bytes bytes, struct ph_error *err)
{
    struct ph_buf *buf = ctx;
    ph_buf_bytes(buf, bytes);
    return buf->has_overflowed ? ph_fail(err, PH_ELIMIT, "the response does not fit in memory") : PH_OK;
}

int ph_migration_write_spool(void *ctx, struct ph_bytes bytes, struct ph_error *err)
{
    return ph_spool_write(ctx, bytes, err);
}

static int check_canceled(const struct ph_migration *m, struct ph_error *err)
{
    return m->options->is_canceled != NULL && atomic_load(m->options->is_canceled)
               ? ph_fail(err, PH_EUNAVAILABLE, "the pass was canceled")
               : PH_OK;
}

struct response {
    const struct ph_migration *m;
    ph_migration_write *write;
    void *ctx;
    uint64_t bytes_left;
};

static int write_within_budget(void *ctx, struct ph_bytes bytes, struct ph_error *err)
{
    struct response *response = ctx;
    if (bytes.len > response->bytes_left) {
        return ph_fail(err, PH_ELIMIT, "the response is too large");
    }
    response->bytes_left -= bytes.len;
    PH_TRY(check_canceled(response->m, err));
    return response->write(response->ctx, bytes, err);
}

static int ask(struct ph_migration *m, enum ph_request_kind kind, int64_t number, struct ph_bytes bytes,
               struct ph_value keys, ph_migration_write *write, void *ctx)
{
    if (check_canceled(m, m->err) != PH_OK) {
        return PH_EUNAVAILABLE;
    }
    struct response response = {m, write, ctx,
                                write == ph_migration_write_buf ? LIST_BYTES_MAX : CONTENT_BYTES_MAX};
    PH_LOCAL_BUF(request, SIZE_MAX);
    struct ph_error cause = {0};
    ph_flat_row_put(&request, ph_i64(kind), ph_i64(number), ph_blob(bytes), keys);
    const int result =
        m->options->ask(m->options->ctx, ph_buf_view(&request), write_within_budget, &response, &cause);
    return result == PH_OK ? PH_OK : ph_fail(m->err, result, "cannot read the source: %.200s", cause.text);
}

int ph_migration_ask(struct ph_migration *m, enum ph_request_kind kind, int64_t number, struct ph_bytes bytes,
                     ph_migration_write *write, void *ctx)
{
    return ask(m, kind, number, bytes, ph_null(), write, ctx);
}

int ph_migration_ask_list(struct ph_migration *m, enum ph_request_kind kind, int64_t number,
                          struct ph_bytes bytes, const struct ph_buf *keys, struct ph_buf *out)
{
    const bool has_keys = keys != NULL && keys->len > 0 && keys->len <= KEYS_BYTES_MAX;
    return ask(m, kind, number, bytes, has_keys ? ph_blob(ph_buf_view(keys)) : ph_null(),
               ph_migration_write_buf, out);
}

/* All entries get one stage, so that they run in the order in which separate plans would have. */
static void append_plan(struct ph_plan *commit, const struct ph_plan *plan)
{
    assert(!ph_plan_has_hooks(plan));
    for (unsigned stage = 0; stage < PH_STAGE_COUNT; stage++) {
        for (const struct ph_plan_entry *entry = plan->first; entry != NULL; entry = entry->next) {
            if ((unsigned)entry->stage == stage) {
                ph_plan_add_values(commit, PH_STAGE_TRUTH, entry->stmt, entry->required, entry->params,
                                   entry->param_count);
            }
        }
    }
}

int ph_migration_flush(struct ph_migration *m, struct ph_plan *plan)
{
    struct ph_arena *arena = plan->arena;
    struct ph_error cause = {0};
    if (m->commit != NULL) {
        append_plan(m->commit, plan);
    }
    const int result =
        plan->count == 0 || m->commit != NULL ? PH_OK : ph_db_apply(m->target->db, plan, &cause);
    ph_arena_reset(arena);
    ph_plan_init(plan, arena);
    return result == PH_OK ? check_canceled(m, m->err)
                           : ph_fail(m->err, result, "cannot write to the target: %.200s", cause.text);
}

void ph_migration_report(struct ph_migration *m, const struct ph_mailbox_row *mailbox,
                         const struct ph_uuid *message, const char *text)
{
    PH_LOCAL_BUF(where, SIZE_MAX);
    char id[PH_UUID_TEXT_LEN + 1];
    if (mailbox != NULL) {
        const struct ph_id account = ph_hidden_account(mailbox->user);
        ph_buf_bytes(&where, ph_id_address(m->states, account));
        ph_buf_bytes(&where, ph_bytes_from(mailbox->user.text, account.text.len));
        ph_buf_printf(&where, " %.*s%s", (int)mailbox->name.len, (const char *)mailbox->name.ptr,
                      message != NULL ? " " : "");
    }
    if (message != NULL) {
        ph_uuid_format(message, id);
        ph_buf_str(&where, id);
    }
    m->counts->problems++;
    m->options->problem(m->options->ctx, where.len > 0 ? ph_buf_cstr(&where) : "target", text);
}

/* ---- Checks ---- */

static int refuse_queued(const struct ph_queue_message *message, const char *owner, void *ctx,
                         struct ph_error *err)
{
    (void)message;
    (void)owner;
    (void)ctx;
    return ph_fail(err, PH_ECONFLICT, "the target holds other data (queued mail): use a new store");
}

static int check_unused(struct ph_migration *m)
{
    PH_LOCAL(ph_buf_wipe) struct ph_buf list = PH_BUF(SIZE_MAX);
    char running[160];
    const char *table = "mailboxPathV3";
    PH_TRY(ph_migration_processes(m->target->db, running, sizeof running, m->err));
    PH_TRY(ph_mailboxes_read(m->target, false, &list, m->err));
    for (size_t i = 0; list.len == 0 && i < ph_store_table_count; i++) {
        table = ph_store_tables[i].name;
        if (!ph_store_tables[i].is_bookkeeping) {
            PH_TRY(ph_table_read(&ph_store_tables[i],
                                 &(struct ph_table_reading){m->target, 0, NULL, &list, m->err}));
        }
    }
    if (list.len > 0) {
        return ph_fail(m->err, PH_ECONFLICT, "the target holds other data (table %s): use a new store",
                       table);
    } else if (running[0] != '\0') {
        return ph_fail(m->err, PH_EBUSY, "the target is in use by %s: stop its servers first", running);
    } else if (m->target->queue != NULL) {
        PH_TRY(ph_queue_list(m->target->queue, NULL, 1, refuse_queued, NULL, m->err));
    }
    return PH_OK;
}

static int refuse_older_source(struct ph_migration *m, const char *event)
{
    m->counts->is_other_source = true;
    return ph_fail(
        m->err, PH_ECONFLICT,
        "the source %s since the last pass: another pass would delete newer mail that only the target has",
        event);
}

static int check_pair(struct ph_migration *m, const struct ph_value *source, const struct ph_value *target,
                      const struct ph_checkpoint *checkpoint)
{
    const bool is_same = ph_bytes_eq(source[PH_IS_IDENTITY].bytes, target[PH_IS_IDENTITY].bytes);
    if (m->options->is_restore) {
        return source[PH_IS_SEPARATOR].i64 == target[PH_IS_SEPARATOR].i64
                   ? PH_OK
                   : ph_fail(m->err, PH_EINVALID, "the stores have different hierarchy separators");
    }
    /* If the target is a copy and the source is none, they are two stores. */
    if (is_same && checkpoint->state == PH_MIGRATION_COPYING && source[PH_IS_UNFINISHED].i64 == 0) {
        return refuse_older_source(m, "was restored from a backup of the target");
    }
    if (is_same) {
        return ph_fail(m->err, PH_ECONFLICT, "the target is the source, or was restored from a backup of it");
    }
    if (target[PH_IS_SHARED].i64 != 0) {
        return ph_fail(m->err, PH_EINVALID, "the target must not be a keyspace shared with James");
    }
    if (source[PH_IS_UNFINISHED].i64 != 0) {
        return ph_fail(m->err, PH_EINVALID, "the source is itself the target of an unfinished migration");
    }
    if (source[PH_IS_SEPARATOR].i64 != target[PH_IS_SEPARATOR].i64) {
        return ph_fail(m->err, PH_EINVALID,
                       "the stores have different hierarchy separators, and a store cannot change its own: "
                       "use a new target with mailboxes.separator \"%c\"",
                       (char)source[PH_IS_SEPARATOR].i64);
    }
    if (checkpoint->state == PH_MIGRATION_NONE) {
        return check_unused(m);
    }
    if (!ph_bytes_eq(source[PH_IS_IDENTITY].bytes, ph_bytes_of(checkpoint->digest, PH_DIGEST_BYTES))) {
        m->counts->is_other_source = true;
        return ph_fail(m->err, PH_ECONFLICT,
                       "the target holds other data (a copy of another store): use a new store");
    }
    return checkpoint->state == PH_MIGRATION_SERVED
               ? ph_fail(
                     m->err, PH_ECONFLICT,
                     "the migration is finished and a server has used the target: another pass would delete new mail")
               : PH_OK;
}

/* Writes nothing if the target is marked already. */
static int mark_target(struct ph_migration *m, const struct ph_value *source, const struct ph_value *target,
                       bool is_marked)
{
    struct ph_checkpoint checkpoint = {PH_MIGRATION_COPYING};
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    memcpy(checkpoint.digest, source[PH_IS_IDENTITY].bytes.ptr, PH_DIGEST_BYTES);
    if (!is_marked) {
        ph_checkpoint_put(&plan, NULL, &checkpoint);
    }
    if (source[PH_IS_UID_VALIDITY].i64 > target[PH_IS_UID_VALIDITY].i64) {
        ph_store_uid_validity_raise(&plan, (uint32_t)source[PH_IS_UID_VALIDITY].i64);
    }
    return ph_migration_flush(m, &plan);
}

/* A source that is older than the target would make a pass delete mail. The evidence for that may expire, so after one such refusal
 * only a journal that has the target's position is trusted. */
static int check_history(struct ph_migration *m, const struct ph_value *header, bool *out_went_back)
{
    const struct ph_position *position = &m->pass->position;
    const int64_t flags = header[PH_CHANGES_FLAGS].i64;
    if (position->exists &&
        !ph_bytes_eq(header[PH_CHANGES_RESTORED].bytes, ph_buf_view(&position->restored))) {
        return refuse_older_source(m, "was restored from a backup");
    }
    *out_went_back = (flags & PH_CHANGES_WENT_BACK) != 0 ||
                     (m->pass->stop.went_back && (flags & PH_CHANGES_ARE_KNOWN) == 0);
    return *out_went_back ? refuse_older_source(m, "went back to an earlier state") : PH_OK;
}

/* Stores why a copy has refused its source, or removes that if RESULT is PH_OK. Returns RESULT, unless that is PH_OK. */
static int record_stop(struct ph_migration *m, int result, bool went_back)
{
    struct ph_standby_stop *stop = &m->pass->stop;
    if (result == PH_OK ? stop->reason.code == PH_OK : !m->counts->is_other_source) {
        return result;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    *stop = result == PH_OK ? (struct ph_standby_stop){0}
                            : (struct ph_standby_stop){*m->err, went_back || stop->went_back};
    ph_plan_init(&plan, &arena);
    ph_standby_stop_put(&plan, stop);
    const int stored = ph_db_apply(m->target->db, &plan, result == PH_OK ? m->err : &(struct ph_error){0});
    return result == PH_OK ? stored : result;
}

int ph_migration_begin(struct ph_migration *m, const struct ph_source_changes *changes, bool *out_was_copying)
{
    const struct ph_value *source = changes->description.at;
    struct ph_checkpoint checkpoint = {PH_MIGRATION_NONE};
    PH_LOCAL_BUF(request, SIZE_MAX);
    PH_LOCAL_BUF(answer, SIZE_MAX);
    struct ph_flat_row target = {0};
    ph_flat_row_put(&request, ph_i64(PH_REQUEST_DESCRIPTION), ph_null(), ph_null());
    int result =
        ph_migration_answer(m->target, ph_buf_view(&request), ph_migration_write_buf, &answer, m->err);
    result = result == PH_OK ? ph_flat_row_decode(ph_buf_view(&answer), PH_DESCRIPTION_TYPES, &target, m->err)
                             : result;
    result = result == PH_OK ? ph_checkpoint_get(m->target->db, NULL, &checkpoint, m->err) : result;
    result = result == PH_OK ? check_pair(m, source, target.at, &checkpoint) : result;
    bool went_back = false;
    const bool is_restore = m->options->is_restore;
    result = result == PH_OK && !is_restore ? check_history(m, changes->header.at, &went_back) : result;
    *out_was_copying = checkpoint.state == PH_MIGRATION_COPYING;
    result = m->options->is_copy && *out_was_copying ? record_stop(m, result, went_back) : result;
    result = result == PH_OK ? mark_target(m, source, target.at, *out_was_copying || is_restore) : result;
    m->source_has_uids = source[PH_IS_NUMBERED].i64 != 0;
    m->target_has_uids = target.at[PH_IS_NUMBERED].i64 != 0;
    m->counts->is_from_james = source[PH_IS_SHARED].i64 != 0;
    return result;
}

/* ---- The pass ---- */

static int check_source_stopped(struct ph_migration *m)
{
    char *running = m->counts->running;
    int result = PH_OK;
    if (m->options->source == NULL) {
        (void)snprintf(running, sizeof m->counts->running, "the server on this host");
    } else {
        result = ph_migration_processes(m->options->source->db, running, sizeof m->counts->running, m->err);
    }
    m->is_final = running[0] == '\0';
    return result;
}

int ph_migration_run(const struct ph_migration_options *options, struct ph_migration_counts *out_counts,
                     struct ph_error *err)
{
    struct ph_migration m = {.options = options,
                             .target = &options->target,
                             .states = ph_mailboxes_account_states(options->target.mailboxes),
                             .counts = out_counts,
                             .err = err};
    struct ph_checkpoint checkpoint = {PH_MIGRATION_NONE};
    *out_counts = (struct ph_migration_counts){0};
    int result = options->is_copy ? PH_OK : check_source_stopped(&m);
    const uint64_t begun_us = ph_mono_us(m.target->clock);
    m.replica = ph_replica_begin(m.target->mailboxes);
    result = result == PH_OK ? ph_rounds_run(&m) : result;
    result = result == PH_OK ? ph_holds_admit_copied(m.target->db, err) : result;
    if (options->is_restore) {
        result = result == PH_OK ? ph_queue_copy(&m) : result;
        m.is_final = false;
    }
    result = result == PH_OK && m.is_final ? ph_checkpoint_get(m.target->db, NULL, &checkpoint, err) : result;
    result = result == PH_OK && m.is_final ? check_source_stopped(&m) : result;
    if (result == PH_OK && m.is_final && out_counts->is_from_james && options->check_james != NULL) {
        result = options->check_james(options->ctx, out_counts, err);
    }
    if (result == PH_OK && m.is_final && (out_counts->problems == 0 || options->accepts_incomplete)) {
        ph_migration_await_settled(m.target, begun_us);
        result = ph_queue_move(&m);
        checkpoint.state = PH_MIGRATION_COMPLETE;
        if (result == PH_OK && (out_counts->problems == 0 || options->accepts_incomplete)) {
            ph_replica_end(&m.replica);
            result = out_counts->problems == 0 ? ph_checkpoint_set(m.target->db, NULL, &checkpoint, err)
                                               : ph_migration_complete_partial(m.target, err);
            out_counts->is_complete = result == PH_OK;
        }
    }
    ph_selection_end(&m);
    ph_replica_end(&m.replica);
    return result;
}
