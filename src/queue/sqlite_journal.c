/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The journal on SQLite: one row for each message, replaced by each snapshot. One process owns the store, so there is no takeover.
 */
#include "base/local.h"
#include "base/mem.h"
#include "base/problems.h"
#include "db/statement_ids.h"
#include "queue/queue-private.h"

enum { LOAD_PAGE_ROWS = 1024 };

struct sqlite_journal {
    struct ph_journal base;
    struct ph_queue *queue;
    const struct ph_queue_options *options;
    pthread_mutex_t act_lock; /* so that a request cannot adopt a row that another has just deleted */
};

/* ---- Reading ---- */

/* Calls EACH for all ROWS and ends them. */
static int visit_rows(struct sqlite_journal *journal, struct ph_rows *rows, ph_journal_each *each, void *ctx,
                      unsigned *out_count, struct ph_error *err)
{
    unsigned count = 0;
    int result = PH_OK;
    while (result == PH_OK && (result = ph_rows_next(rows, err)) == 1) {
        struct ph_journal_entry entry = {0};
        (void)ph_row_bytes(rows, 1, &entry.record);
        result = ph_row_uuid(rows, 0, &entry.id)
                     ? each(&entry, journal->options->hostname, ctx, err)
                     : ph_fail(err, PH_ECORRUPT, "a row of table outboundQueue has no id");
        count++;
    }
    ph_rows_end(&rows);
    *out_count = count;
    return result;
}

static int visit_page(struct sqlite_journal *journal, const struct ph_uuid *after, unsigned max,
                      ph_journal_each *each, void *ctx, unsigned *out_count, struct ph_error *err)
{
    static const struct ph_uuid lowest_id;
    struct ph_rows *rows = NULL;
    *out_count = 0;
    PH_TRY(ph_db_query(journal->options->db, &rows, err, PH_STMT_QUEUE_PAGE,
                       ph_uuid_value(after == NULL ? &lowest_id : after), ph_i64(max)));
    return visit_rows(journal, rows, each, ctx, out_count, err);
}

static int list(struct ph_journal *base, const struct ph_uuid *after, unsigned max, ph_journal_each *each,
                void *ctx, struct ph_error *err)
{
    unsigned count = 0;
    return visit_page((struct sqlite_journal *)base, after, max, each, ctx, &count, err);
}

static int get(struct ph_journal *base, const struct ph_uuid *id, ph_journal_each *each, void *ctx,
               struct ph_error *err)
{
    struct sqlite_journal *journal = (struct sqlite_journal *)base;
    struct ph_rows *rows = NULL;
    unsigned count = 0;
    PH_TRY(ph_db_query(journal->options->db, &rows, err, PH_STMT_QUEUE_GET, ph_uuid_value(id)));
    PH_TRY(visit_rows(journal, rows, each, ctx, &count, err));
    return count == 0 ? ph_queue_fail_not_found(id, err) : PH_OK;
}

struct load {
    struct ph_queue *queue;
    struct ph_uuid last;
    int adopted; /* the result for the last row */
    struct ph_error reason;
};

/* A damaged record is logged and stays in the table. It does not keep the other messages from being sent. */
static int load_row(const struct ph_journal_entry *entry, const char *owner, void *ctx, struct ph_error *err)
{
    (void)owner;
    (void)err;
    struct load *load = ctx;
    load->last = entry->id;
    load->adopted = ph_queue_adopt(load->queue, entry, &load->reason);
    return PH_OK;
}

static int start(struct ph_journal *base, struct ph_error *err)
{
    struct sqlite_journal *journal = (struct sqlite_journal *)base;
    struct load load = {.queue = journal->queue};
    unsigned count = LOAD_PAGE_ROWS;
    while (count == LOAD_PAGE_ROWS) {
        PH_TRY(visit_page(journal, &load.last, LOAD_PAGE_ROWS, load_row, &load, &count, err));
    }
    return PH_OK;
}

/* ---- Writing ---- */

static int add(struct ph_journal *base, struct ph_plan *plan, struct ph_journal_entry *entry,
               struct ph_error *err)
{
    (void)base;
    (void)err;
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_QUEUE_INSERT, ph_uuid_value(&entry->id),
                ph_blob_id_value(&entry->content), ph_blob(entry->record));
    return PH_OK;
}

static int update(struct ph_journal *base, struct ph_plan *plan, struct ph_journal_entry *entry,
                  struct ph_error *err)
{
    (void)base;
    (void)err;
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_QUEUE_UPDATE, ph_uuid_value(&entry->id),
                ph_blob(entry->record));
    return PH_OK;
}

static void add_removal(struct ph_plan *plan, const struct ph_uuid *id)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_QUEUE_CONTENT_DELETE, ph_uuid_value(id));
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_QUEUE_DELETE, ph_uuid_value(id));
}

static int remove_entry(struct ph_journal *base, struct ph_plan *plan, struct ph_journal_entry *entry,
                        struct ph_error *err)
{
    (void)base;
    (void)err;
    add_removal(plan, &entry->id);
    return PH_OK;
}

static int delete_damaged(struct ph_db *db, const struct ph_log *log, const struct ph_uuid *id,
                          struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    add_removal(&plan, id);
    PH_TRY(ph_db_apply(db, &plan, err));
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(id, text);
    ph_problem_clear(log, PH_PROBLEM_QUEUE_UNREADABLE, text);
    return PH_OK;
}

/* A row is not in memory if the process is brief, if its record is damaged, or if the outcome of its plan was unknown. */
static int act(struct ph_journal *base, const struct ph_uuid *id, struct ph_queue_change change,
               struct ph_error *err)
{
    struct sqlite_journal *journal = (struct sqlite_journal *)base;
    struct load load = {.queue = journal->queue};
    pthread_mutex_lock(&journal->act_lock);
    int result = get(base, id, load_row, &load, err);
    if (result == PH_OK && load.adopted == PH_OK) {
        result = ph_queue_act_owned(journal->queue, id, change, err);
    } else if (result == PH_OK && change.action == PH_QUEUE_DELETE) {
        result = delete_damaged(journal->options->db, journal->options->log, id, err);
    } else if (result == PH_OK) {
        result = ph_fail(err, load.adopted, "%.200s; the message can only be deleted", load.reason.text);
    }
    pthread_mutex_unlock(&journal->act_lock);
    return result;
}

/* ---- Opening and closing ---- */

static bool is_owner(struct ph_journal *base)
{
    (void)base;
    return true;
}

static void close_journal(struct ph_journal *base, bool is_complete)
{
    (void)is_complete;
    struct sqlite_journal *journal = (struct sqlite_journal *)base;
    pthread_mutex_destroy(&journal->act_lock);
    free(journal);
}

static const struct ph_journal_ops ops = {
    .start = start,
    .close = close_journal,
    .add = add,
    .update = update,
    .remove = remove_entry,
    .is_owner = is_owner,
    .list = list,
    .get = get,
    .act = act,
};

int ph_sqlite_journal_open(struct ph_queue *queue, const struct ph_queue_options *options,
                           struct ph_journal **out_journal, struct ph_error *err)
{
    (void)err;
    struct sqlite_journal *journal = ph_zalloc(sizeof *journal);
    journal->base.ops = &ops;
    journal->queue = queue;
    journal->options = options;
    pthread_mutex_init(&journal->act_lock, NULL);
    *out_journal = &journal->base;
    return PH_OK;
}
