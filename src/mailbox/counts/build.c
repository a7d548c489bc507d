/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The full count of an account. Mailboxes are read in the order of their keys, and messages by UID. After every run of
 * messages the new entries are stored as a temporary page, and then a checkpoint that names all such pages. Any process can
 * resume from it; that lists the current mailbox again, but reads no envelope twice.
 *
 * The log position is taken before the first read, so whatever changes during the count is applied afterwards.
 */
#include "base/local.h"
#include "mailbox/counts/scan.h"
#include "mailbox/counts/snapshot.h"
#include "mailbox/counts/words.h"
#include "mailbox/mailbox-private.h"
#include "store/cluster/count_page.h"

enum { FORMAT = 2, RUNS_AT_ONCE = 16 };

static const uint64_t CHECKPOINT_AGE_MAX_US = 7 * PH_COUNT_DAY_US;

struct build {
    struct ph_count_snapshot *snapshot;
    const atomic_bool *stop;
    uint64_t started_us;
    uint64_t mailbox; /* with the next: everything up to this key and UID is counted */
    uint64_t uid;
    uint64_t timestamp_us; /* of the last checkpoint; 0: there is none */
    PH_ARRAY(uint64_t) runs;
    struct ph_count_entries entries;
    size_t stored; /* the entries that are in runs */
};

static int take_checkpoint(size_t index, struct ph_bytes data, void *ctx)
{
    struct build *build = ctx;
    struct ph_words words = {data, false};
    (void)index;
    const uint64_t format = ph_words_take(&words);
    build->timestamp_us = ph_words_take(&words);
    build->started_us = ph_words_take(&words);
    build->mailbox = ph_words_take(&words);
    build->uid = ph_words_take(&words);
    for (size_t left = ph_words_take_count(&words, 1); left > 0; left--) {
        ph_array_push(&build->runs, ph_words_take(&words));
    }
    ph_buf_clear(&build->snapshot->position);
    ph_buf_bytes(&build->snapshot->position, words.rest);
    const bool is_too_old =
        ph_real_us(build->snapshot->mailboxes->clock) > build->started_us + CHECKPOINT_AGE_MAX_US;
    return words.is_bad || format != FORMAT || is_too_old ? PH_COUNT_NEEDS_BUILD : PH_OK;
}

static int take_run(size_t index, struct ph_bytes data, void *entries)
{
    (void)index;
    return ph_words_take_entries(data, entries) ? PH_OK : PH_COUNT_NEEDS_BUILD;
}

/* Loads the checkpoint, or starts from the beginning if there is no complete one. */
static int begin(struct build *build, struct ph_error *err)
{
    struct ph_count_snapshot *snapshot = build->snapshot;
    struct ph_db *db = snapshot->mailboxes->db;
    const uint64_t checkpoint = PH_COUNT_PAGE_CHECKPOINT;
    int result =
        ph_store_count_pages_get(db, &snapshot->account, &checkpoint, 1, take_checkpoint, build, err);
    for (size_t at = 0; result == PH_OK && at < build->runs.count; at += RUNS_AT_ONCE) {
        size_t count = build->runs.count - at < RUNS_AT_ONCE ? build->runs.count - at : RUNS_AT_ONCE;
        result = ph_store_count_pages_get(db, &snapshot->account, build->runs.items + at, count, take_run,
                                          &build->entries, err);
    }
    if (result == PH_COUNT_NEEDS_BUILD) {
        build->started_us = ph_real_us(snapshot->mailboxes->clock);
        build->mailbox = 0;
        build->uid = 0;
        build->runs.count = 0;
        build->entries.count = 0;
        result = ph_count_snapshot_mark(snapshot, err);
    }
    build->stored = build->entries.count;
    return result;
}

static int save_checkpoint(struct build *build, struct ph_error *err)
{
    struct ph_count_snapshot *snapshot = build->snapshot;
    const uint64_t now_us = ph_real_us(snapshot->mailboxes->clock);
    const uint64_t run = ph_count_new_page_id();
    PH_LOCAL_BUF(data, SIZE_MAX);
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_words_put_entries(&data, build->entries.items + build->stored, build->entries.count - build->stored);
    ph_store_count_page_put(&plan, PH_STAGE_CONTENT, &snapshot->account, run, ph_buf_view(&data), now_us);
    ph_array_push(&build->runs, run);
    build->stored = build->entries.count;
    build->timestamp_us = now_us > build->timestamp_us ? now_us : build->timestamp_us + 1;
    ph_buf_clear(&data);
    const uint64_t head[] = {FORMAT,         build->timestamp_us, build->started_us,
                             build->mailbox, build->uid,          build->runs.count};
    for (size_t i = 0; i < sizeof head / sizeof head[0]; i++) {
        ph_words_put(&data, head[i]);
    }
    for (size_t i = 0; i < build->runs.count; i++) {
        ph_words_put(&data, build->runs.items[i]);
    }
    ph_buf_bytes(&data, ph_buf_view(&snapshot->position));
    ph_store_count_page_put(&plan, PH_STAGE_PROJECTION, &snapshot->account, PH_COUNT_PAGE_CHECKPOINT,
                            ph_buf_view(&data), build->timestamp_us);
    return ph_db_apply(snapshot->mailboxes->db, &plan, err);
}

static int check_stop(const struct build *build, struct ph_error *err)
{
    return build->stop != NULL && atomic_load(build->stop)
               ? ph_fail(err, PH_EUNAVAILABLE, "the count was interrupted by a shutdown")
               : PH_OK;
}

static int count_mailbox(struct build *build, const struct ph_mailbox *mailbox, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = build->snapshot->mailboxes;
    const uint64_t key = ph_count_key(&mailbox->id);
    struct ph_roll roll = {0};
    PH_LOCAL_ARENA(arena);
    int result = ph_count_list_rows(mailboxes, mailbox, &arena, &roll, err);
    size_t at = 0;
    while (key == build->mailbox && at < roll.count && roll.list[at].uid <= build->uid) {
        at++;
    }
    while (result == PH_OK && at < roll.count) {
        const size_t room = build->snapshot->run_entries - (build->entries.count - build->stored);
        const size_t count = roll.count - at < room ? roll.count - at : room;
        result = ph_count_scan_messages(mailboxes, mailbox, roll.list + at, count, &build->entries, err);
        at += count;
        build->mailbox = key;
        build->uid = roll.list[at - 1].uid;
        if (result == PH_OK && count == room) {
            result = save_checkpoint(build, err);
            result = result == PH_OK ? check_stop(build, err) : result;
        }
    }
    return result;
}

static int remove_checkpoint(const struct build *build, struct ph_error *err)
{
    const struct ph_count_snapshot *snapshot = build->snapshot;
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_store_count_page_remove(&plan, &snapshot->account, PH_COUNT_PAGE_CHECKPOINT);
    for (size_t i = 0; i < build->runs.count; i++) {
        ph_store_count_page_remove(&plan, &snapshot->account, build->runs.items[i]);
    }
    return ph_db_apply(snapshot->mailboxes->db, &plan, err);
}

static int finish(struct build *build, struct ph_error *err)
{
    struct ph_count_snapshot *snapshot = build->snapshot;
    struct ph_count_table *table = &snapshot->table;
    /* The groups of the old root are kept, which spares the next JMAP request a recount. */
    const struct ph_count_table old = {.mailboxes = table->mailboxes};
    memset(&table->mailboxes, 0, sizeof table->mailboxes);
    for (size_t i = 0; i < snapshot->list.count; i++) {
        const uint64_t key = ph_count_key(&snapshot->list.items[i].id);
        const struct ph_count_mailbox *before = ph_count_table_mailbox(&old, key);
        ph_array_push(
            &table->mailboxes,
            (struct ph_count_mailbox){.key = key, .group = before == NULL ? PH_COUNT_NORMAL : before->group});
    }
    free(old.mailboxes.items);
    ph_count_table_fill(table, &build->entries);
    ph_array_fini(&build->entries);
    const uint64_t now_us = ph_real_us(snapshot->mailboxes->clock);
    const uint64_t replaced_us = snapshot->built_us + snapshot->saves;
    snapshot->built_us = now_us > replaced_us ? now_us : replaced_us;
    snapshot->saves = 0;
    snapshot->is_changed = true;
    int result = ph_count_snapshot_confirm(snapshot, err);
    result = result == PH_OK ? ph_count_snapshot_save(snapshot, err) : result;
    return result == PH_OK && build->timestamp_us != 0 ? remove_checkpoint(build, err) : result;
}

int ph_count_snapshot_build(struct ph_count_snapshot *snapshot, const atomic_bool *stop, struct ph_error *err)
{
    struct build build = {.snapshot = snapshot, .stop = stop};
    int result = begin(&build, err);
    result = result == PH_OK ? ph_count_snapshot_list_mailboxes(snapshot, err) : result;
    for (size_t i = 0; result == PH_OK && i < snapshot->list.count; i++) {
        const struct ph_mailbox *mailbox = &snapshot->list.items[i];
        result = ph_count_key(&mailbox->id) < build.mailbox ? PH_OK : count_mailbox(&build, mailbox, err);
        result = result == PH_OK && i + 1 < snapshot->list.count ? check_stop(&build, err) : result;
    }
    result = result == PH_OK ? finish(&build, err) : result;
    ph_array_fini(&build.runs);
    ph_array_fini(&build.entries);
    return result;
}
