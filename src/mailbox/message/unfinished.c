/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/message/unfinished.h"

#include "base/local.h"
#include "base/mem.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/message/expunge-private.h"
#include "store/cluster/deletion.h"
#include "store/message/id.h"
#include "store/message/pop3_metadata.h"

enum { BATCH = 250 };

/* ---- Telling an expunge from a delivery ---- */

struct suspects {
    struct ph_message_state **states;
    size_t count;
    size_t kept;
};

static int keep_if_absent(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct suspects *suspects = ctx;
    const int result = ph_rows_next(rows, err);
    if (result == 0) {
        suspects->states[suspects->kept++] = suspects->states[index];
    }
    return result < 0 ? result : PH_OK;
}

/* Drops the suspects that have a row in the maildrop, or in the IMAP listing. */
static int drop_listed(struct ph_db *db, struct suspects *suspects, bool in_maildrop, struct ph_arena *arena,
                       struct ph_error *err)
{
    if (suspects->count == 0) {
        return PH_OK;
    }
    struct ph_db_read *reads = ph_arena_alloc(arena, suspects->count * sizeof *reads);
    struct ph_value *params = ph_arena_alloc(arena, 2 * suspects->count * sizeof *params);
    for (size_t i = 0; i < suspects->count; i++) {
        const struct ph_message_row *row = &suspects->states[i]->row;
        reads[i] = in_maildrop
                       ? ph_store_pop3_size_read(false, &row->mailbox_id, &row->message_id, &params[2 * i])
                       : ph_store_message_id_read(&row->mailbox_id, row->uid, &params[2 * i]);
    }
    suspects->kept = 0;
    const int result = ph_db_query_each(db, reads, suspects->count, NULL, keep_if_absent, suspects, err);
    suspects->count = suspects->kept;
    return result;
}

/* Leaves the suspects whose maildrop row has a tombstone. */
static int probe(struct ph_mailboxes *mailboxes, struct suspects *suspects, struct ph_arena *arena,
                 struct ph_error *err)
{
    struct ph_plan plan;
    size_t kept = 0;
    ph_plan_init(&plan, arena);
    for (size_t i = 0; i < suspects->count; i++) {
        struct ph_message_row row = suspects->states[i]->row;
        struct ph_error cause = {0};
        const int result =
            row.has_full_content_octets ? PH_OK : ph_message_row_complete(mailboxes, &row, &cause);
        if (result == PH_OK) {
            ph_store_pop3_metadata_add_at(&plan, &row.mailbox_id, &row.message_id, row.full_content_octets,
                                          row.written_us);
            suspects->states[kept++] = suspects->states[i];
        } else if (result != PH_ENOTFOUND) {
            return ph_fail(err, result, "%s", cause.text);
        }
    }
    suspects->count = kept;
    PH_TRY(kept == 0 ? PH_OK : ph_db_apply(mailboxes->db, &plan, err));
    return drop_listed(mailboxes->db, suspects, true, arena, err);
}

/* Drops the suspects of a deletion record that arrived after they were read. It may still have to copy them into the vault. */
static int drop_recorded(struct ph_db *db, struct suspects *suspects, struct ph_error *err)
{
    PH_LOCAL(ph_deletions_fini) struct ph_deletions deletions = {0};
    size_t kept = 0;
    const int result = suspects->count == 0 ? PH_OK
                                            : ph_store_deletion_list(db, &suspects->states[0]->row.mailbox_id,
                                                                     1, false, &deletions, err);
    for (size_t i = 0; i < suspects->count; i++) {
        struct ph_message_state *state = suspects->states[i];
        if (ph_deletions_hide(&deletions, &state->row.mailbox_id, &state->row.message_id, state->row.uid)) {
            state->exists = false;
        } else {
            suspects->states[kept++] = state;
        }
    }
    suspects->count = kept;
    return result;
}

static int remove_rows(struct ph_mailboxes *mailboxes, const struct suspects *suspects,
                       struct ph_arena *arena, struct ph_error *err)
{
    struct ph_message_row *rows = ph_arena_alloc(arena, suspects->count * sizeof *rows);
    struct ph_plan plan;
    ph_plan_init(&plan, arena);
    for (size_t i = 0; i < suspects->count; i++) {
        rows[i] = suspects->states[i]->row;
    }
    PH_TRY(ph_expunge_unlisted(mailboxes, rows, suspects->count, &plan, err));
    PH_TRY(ph_db_apply(mailboxes->db, &plan, err));
    for (size_t i = 0; i < suspects->count; i++) {
        suspects->states[i]->exists = false;
    }
    char mailbox[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&rows[0].mailbox_id, mailbox);
    ph_log_event(mailboxes->log, PH_LOG_INFO, "deletion-completed",
                 "completed the interrupted deletion of %zu messages in mailbox %s", suspects->count,
                 mailbox);
    return PH_OK;
}

/* Gives the messages that the probe has put into the maildrop their other listing rows. */
static int list_delivered(struct ph_mailboxes *mailboxes, const struct suspects *probed, struct ph_error *err)
{
    for (size_t i = 0; i < probed->count; i++) {
        const struct ph_message_state *state = probed->states[i];
        const struct ph_news_item item = {.id = state->row.message_id};
        struct ph_unfinished write = {state->row.mailbox_id, &item, 1};
        PH_TRY(state->exists ? mailboxes->backend->settle_write(mailboxes, &write, false, err) : PH_OK);
    }
    return PH_OK;
}

int ph_unfinished_complete(struct ph_mailboxes *mailboxes, struct ph_message_state *states, size_t count,
                           struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct suspects suspects = {.states = (struct ph_message_state **)ph_arena_alloc(
                                    &arena, (count + 1) * sizeof(struct ph_message_state *))};
    for (size_t i = 0; i < count; i++) {
        if (states[i].exists && states[i].row.written_us != 0) {
            suspects.states[suspects.count++] = &states[i];
        }
    }
    PH_TRY(drop_listed(mailboxes->db, &suspects, false, &arena, err));
    PH_TRY(drop_listed(mailboxes->db, &suspects, true, &arena, err));
    PH_TRY(drop_recorded(mailboxes->db, &suspects, err));
    const struct suspects probed = {
        (struct ph_message_state **)ph_arena_copy(&arena, (const void *)suspects.states,
                                                  (suspects.count + 1) * sizeof(struct ph_message_state *)),
        suspects.count};
    PH_TRY(probe(mailboxes, &suspects, &arena, err));
    PH_TRY(suspects.count > 0 ? remove_rows(mailboxes, &suspects, &arena, err) : PH_OK);
    return list_delivered(mailboxes, &probed, err);
}

/* ---- In the background ---- */

struct queued {
    struct ph_retry retry;
    struct ph_mailboxes *mailboxes;
    struct ph_unfinished write;
    struct ph_news_item items[];
};

static int attempt(struct ph_retry *retry, struct ph_error *err)
{
    struct queued *queued = (struct queued *)retry;
    const bool was_bulk = ph_db_set_bulk(true);
    const int result = queued->mailboxes->backend->settle_write(queued->mailboxes, &queued->write, true, err);
    (void)ph_db_set_bulk(was_bulk);
    return result;
}

void ph_unfinished_queue(struct ph_mailboxes *mailboxes, const struct ph_unfinished *write, unsigned delay_ms)
{
    for (size_t at = 0; at < write->count; at += BATCH) {
        const size_t size = write->count - at < BATCH ? write->count - at : BATCH;
        const size_t bytes = sizeof(struct queued) + (size * sizeof *write->items);
        struct queued *queued = ph_zalloc(bytes);
        queued->retry = (struct ph_retry){.attempt = attempt,
                                          .what = "complete an interrupted change of messages",
                                          .bytes = bytes,
                                          .again_ms = PH_UNFINISHED_LATE_WRITE_MS};
        queued->mailboxes = mailboxes;
        queued->write = *write;
        queued->write.items = memcpy(queued->items, write->items + at, size * sizeof *write->items);
        queued->write.count = size;
        ph_retries_add(mailboxes->node.retries, &queued->retry, delay_ms);
    }
}

void ph_unfinished_settle(struct ph_mailboxes *mailboxes, const struct ph_unfinished *write)
{
    struct ph_unfinished rest = *write;
    if (rest.count > 0 &&
        (mailboxes->backend->settle_write(mailboxes, &rest, false, &(struct ph_error){0}) != PH_OK ||
         rest.needs_all_datacenters)) {
        ph_unfinished_queue(mailboxes, &rest, PH_UNFINISHED_DELAY_MS);
    }
}

struct watch {
    struct ph_plan_hook hook;
    struct ph_mailboxes *mailboxes;
    struct ph_unfinished write;
};

static void on_done(struct ph_plan *plan, struct ph_plan_hook *hook, int result)
{
    const struct watch *watch = (const struct watch *)hook;
    (void)plan;
    if (result == PH_EUNKNOWN_OUTCOME || (result == PH_OK && watch->write.needs_all_datacenters)) {
        ph_unfinished_queue(watch->mailboxes, &watch->write, PH_UNFINISHED_DELAY_MS);
    }
}

void ph_unfinished_watch(struct ph_mailboxes *mailboxes, const struct ph_unfinished *write,
                         struct ph_plan *plan)
{
    if (write->count > 0 && !mailboxes->caps.has_transactions) {
        struct watch *watch = ph_arena_alloc(plan->arena, sizeof *watch);
        *watch = (struct watch){{.done = on_done}, mailboxes, *write};
        ph_plan_hook_add(plan, &watch->hook);
    }
}
