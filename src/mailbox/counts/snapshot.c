/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/counts/snapshot.h"

#include "base/mem.h"
#include "mailbox/counts/words.h"
#include "mailbox/mailbox-private.h"
#include "store/cluster/count_page.h"

enum {
    FORMAT = 2, /* a root of another format is replaced by a full count */
    MAILBOX_WORDS = 8,
    PLAN_BYTES = 1 << 20,
    REMOVALS_MAX = 256,
    PAGES_AT_ONCE = 64,
    RUN_ENTRIES = 4096
};

/* A replaced page outlives its root by more than a request takes and the clocks differ, for readers and concurrent writers. */
static const uint64_t RETIRED_US = UINT64_C(180) * 1000 * 1000;
/* The pages of an older root may be about to expire. */
static const uint64_t AGE_MAX_US = (PH_COUNT_PAGE_TTL_DAYS - 5) * PH_COUNT_DAY_US;

uint64_t ph_count_new_page_id(void)
{
    uint64_t id;
    ph_rand_fill(&ph_rand_system, &id, sizeof id);
    return id >> 2 | UINT64_C(1) << 62;
}

/* ---- Reading ---- */

static int take_page(size_t index, struct ph_bytes data, void *ctx)
{
    struct ph_count_page *page = (*(struct ph_count_page *const **)ctx)[index];
    page->entries.count = 0;
    return ph_words_take_entries(data, &page->entries) ? PH_OK : PH_COUNT_NEEDS_BUILD;
}

static int load_pages(struct ph_count_page *const *pages, size_t count, void *ctx, struct ph_error *err)
{
    const struct ph_count_snapshot *snapshot = ctx;
    int result = PH_OK;
    for (size_t first = 0; result == PH_OK && first < count; first += PAGES_AT_ONCE) {
        struct ph_count_page *const *some = pages + first;
        const size_t some_count = count - first < PAGES_AT_ONCE ? count - first : PAGES_AT_ONCE;
        uint64_t ids[PAGES_AT_ONCE];
        for (size_t i = 0; i < some_count; i++) {
            ids[i] = some[i]->id;
        }
        result = ph_store_count_pages_get(snapshot->mailboxes->db, &snapshot->account, ids, some_count,
                                          take_page, (void *)&some, err);
    }
    return result;
}

static void init_table(struct ph_count_snapshot *snapshot, unsigned bits)
{
    ph_count_table_fini(&snapshot->table);
    ph_count_table_init(&snapshot->table, bits);
    snapshot->table.load = load_pages;
    snapshot->table.load_ctx = snapshot;
}

void ph_count_snapshot_init(struct ph_count_snapshot *snapshot, struct ph_mailboxes *mailboxes,
                            struct ph_id user)
{
    *snapshot = (struct ph_count_snapshot){
        .mailboxes = mailboxes,
        .user = user,
        .account = ph_store_count_account(user),
        .position = PH_BUF(SIZE_MAX),
        .run_entries = RUN_ENTRIES,
    };
    init_table(snapshot, 0);
}

void ph_count_snapshot_fini(struct ph_count_snapshot *snapshot)
{
    ph_count_table_fini(&snapshot->table);
    ph_buf_fini(&snapshot->position);
    ph_array_fini(&snapshot->retired);
    ph_array_fini(&snapshot->list);
}

static void take_mailboxes(struct ph_words *words, struct ph_count_table *table)
{
    for (size_t left = ph_words_take_count(words, MAILBOX_WORDS); left > 0; left--) {
        struct ph_count_mailbox mailbox;
        mailbox.key = ph_words_take(words);
        mailbox.group = ph_words_take(words) == PH_COUNT_TRASH ? PH_COUNT_TRASH : PH_COUNT_NORMAL;
        mailbox.usage.messages = ph_words_take(words);
        mailbox.usage.octets = ph_words_take(words);
        mailbox.counts.emails = ph_words_take(words);
        mailbox.counts.unread_emails = ph_words_take(words);
        mailbox.counts.threads = ph_words_take(words);
        mailbox.counts.unread_threads = ph_words_take(words);
        ph_array_push(&table->mailboxes, mailbox);
    }
}

/* Every format starts with the same three words, so that a new root can always get a higher timestamp. */
static int take_root(size_t index, struct ph_bytes data, void *ctx)
{
    struct ph_count_snapshot *snapshot = ctx;
    struct ph_count_table *table = &snapshot->table;
    struct ph_words words = {data, false};
    (void)index;
    const uint64_t format = ph_words_take(&words);
    snapshot->built_us = ph_words_take(&words);
    snapshot->saves = ph_words_take(&words);
    const uint64_t bits = ph_words_take(&words);
    if (words.is_bad || format != FORMAT || bits > PH_COUNT_BITS_MAX) {
        return PH_COUNT_NEEDS_BUILD;
    }
    init_table(snapshot, (unsigned)bits);
    for (size_t i = 0; i < ph_count_table_page_count(table); i++) {
        table->pages[i].id = ph_words_take(&words);
        table->pages[i].is_absent = table->pages[i].id != 0;
    }
    table->account.emails = ph_words_take(&words);
    table->account.threads = ph_words_take(&words);
    take_mailboxes(&words, table);
    for (size_t left = ph_words_take_count(&words, 2); left > 0; left--) {
        const uint64_t page = ph_words_take(&words);
        ph_array_push(&snapshot->retired, (struct ph_count_retired){page, ph_words_take(&words)});
    }
    ph_buf_bytes(&snapshot->position, words.rest);
    const bool is_too_old = ph_real_us(snapshot->mailboxes->clock) > snapshot->built_us + AGE_MAX_US;
    return words.is_bad || is_too_old ? PH_COUNT_NEEDS_BUILD : PH_OK;
}

static int add_mailbox(const struct ph_mailbox *mailbox, void *ctx)
{
    struct ph_count_snapshot *snapshot = ctx;
    ph_array_push(&snapshot->list, (struct ph_mailbox){.id = mailbox->id,
                                                       .user = snapshot->user,
                                                       .name = PH_BYTES(""),
                                                       .uid_validity = mailbox->uid_validity});
    return PH_OK;
}

static int by_key(const void *a, const void *b)
{
    uint64_t left = ph_count_key(&((const struct ph_mailbox *)a)->id);
    uint64_t right = ph_count_key(&((const struct ph_mailbox *)b)->id);
    return left < right ? -1 : left > right;
}

static void sort_mailboxes(struct ph_count_snapshot *snapshot)
{
    struct ph_mailbox *list = snapshot->list.items;
    size_t kept = 0;
    if (snapshot->list.count > 1) {
        qsort(list, snapshot->list.count, sizeof *list, by_key);
    }
    for (size_t i = 0; i < snapshot->list.count; i++) {
        /* A mailbox has two names while it is being renamed. */
        if (kept == 0 || !ph_uuid_eq(&list[kept - 1].id, &list[i].id)) {
            list[kept++] = list[i];
        }
    }
    snapshot->list.count = kept;
}

int ph_count_snapshot_list_mailboxes(struct ph_count_snapshot *snapshot, struct ph_error *err)
{
    const struct ph_access administrator = {.is_administrator = true};
    snapshot->list.count = 0;
    int result =
        ph_mailbox_list(snapshot->mailboxes, &administrator, snapshot->user, add_mailbox, snapshot, err);
    sort_mailboxes(snapshot);
    return result;
}

int ph_count_snapshot_load(struct ph_count_snapshot *snapshot, const struct ph_mailbox *list, size_t count,
                           struct ph_error *err)
{
    const uint64_t root = PH_COUNT_PAGE_ROOT;
    ph_count_snapshot_fini(snapshot);
    ph_count_snapshot_init(snapshot, snapshot->mailboxes, snapshot->user);
    int result = ph_store_count_pages_get(snapshot->mailboxes->db, &snapshot->account, &root, 1, take_root,
                                          snapshot, err);
    for (size_t i = 0; i < count; i++) {
        (void)add_mailbox(&list[i], snapshot);
    }
    sort_mailboxes(snapshot);
    return result == PH_OK && count == 0 ? ph_count_snapshot_list_mailboxes(snapshot, err) : result;
}

/* ---- Writing ---- */

static void put_root(const struct ph_count_snapshot *snapshot, struct ph_buf *out)
{
    const struct ph_count_table *table = &snapshot->table;
    ph_words_put(out, FORMAT);
    ph_words_put(out, snapshot->built_us);
    ph_words_put(out, snapshot->saves);
    ph_words_put(out, table->bits);
    for (size_t i = 0; i < ph_count_table_page_count(table); i++) {
        ph_words_put(out, table->pages[i].id);
    }
    ph_words_put(out, table->account.emails);
    ph_words_put(out, table->account.threads);
    ph_words_put(out, table->mailboxes.count);
    for (size_t i = 0; i < table->mailboxes.count; i++) {
        const struct ph_count_mailbox *mailbox = &table->mailboxes.items[i];
        const uint64_t words[MAILBOX_WORDS] = {
            mailbox->key,
            mailbox->group,
            mailbox->usage.messages,
            mailbox->usage.octets,
            mailbox->counts.emails,
            mailbox->counts.unread_emails,
            mailbox->counts.threads,
            mailbox->counts.unread_threads,
        };
        for (size_t at = 0; at < MAILBOX_WORDS; at++) {
            ph_words_put(out, words[at]);
        }
    }
    ph_words_put(out, snapshot->retired.count);
    for (size_t i = 0; i < snapshot->retired.count; i++) {
        ph_words_put(out, snapshot->retired.items[i].page);
        ph_words_put(out, snapshot->retired.items[i].since_us);
    }
    ph_buf_bytes(out, ph_buf_view(&snapshot->position));
}

struct saving {
    struct ph_count_snapshot *snapshot;
    uint64_t now_us;
    struct ph_arena arena;
    struct ph_plan plan;
    size_t plan_bytes;
    struct ph_buf data;
};

static int save_page(struct saving *saving, struct ph_count_page *page, struct ph_error *err)
{
    struct ph_count_snapshot *snapshot = saving->snapshot;
    if (page->id != 0) {
        ph_array_push(&snapshot->retired, (struct ph_count_retired){page->id, saving->now_us});
    }
    page->is_changed = false;
    page->id = page->entries.count == 0 ? 0 : ph_count_new_page_id();
    if (page->id == 0) {
        return PH_OK;
    }
    ph_buf_clear(&saving->data);
    ph_words_put_entries(&saving->data, page->entries.items, page->entries.count);
    ph_store_count_page_put(&saving->plan, PH_STAGE_CONTENT, &snapshot->account, page->id,
                            ph_buf_view(&saving->data), saving->now_us);
    saving->plan_bytes += saving->data.len;
    if (saving->plan_bytes < PLAN_BYTES) {
        return PH_OK;
    }
    int result = ph_db_apply(snapshot->mailboxes->db, &saving->plan, err);
    ph_arena_fini(&saving->arena);
    ph_arena_init(&saving->arena, 0);
    ph_plan_init(&saving->plan, &saving->arena);
    saving->plan_bytes = 0;
    return result;
}

static void remove_retired(struct saving *saving)
{
    struct ph_count_snapshot *snapshot = saving->snapshot;
    const struct ph_count_retired *retired = snapshot->retired.items;
    size_t count = 0;
    while (count < snapshot->retired.count && count < REMOVALS_MAX &&
           retired[count].since_us + RETIRED_US < saving->now_us) {
        ph_store_count_page_remove(&saving->plan, &snapshot->account, retired[count++].page);
    }
    ph_array_remove(&snapshot->retired, 0, count);
}

int ph_count_snapshot_save(struct ph_count_snapshot *snapshot, struct ph_error *err)
{
    if (!snapshot->is_changed) {
        return PH_OK;
    }
    struct ph_count_table *table = &snapshot->table;
    struct saving saving = {
        .snapshot = snapshot, .now_us = ph_real_us(snapshot->mailboxes->clock), .data = PH_BUF(SIZE_MAX)};
    ph_arena_init(&saving.arena, 0);
    ph_plan_init(&saving.plan, &saving.arena);
    for (size_t i = 0; i < table->dropped.count; i++) {
        ph_array_push(&snapshot->retired, (struct ph_count_retired){table->dropped.items[i], saving.now_us});
    }
    table->dropped.count = 0;
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < ph_count_table_page_count(table); i++) {
        result = table->pages[i].is_changed ? save_page(&saving, &table->pages[i], err) : PH_OK;
    }
    if (result == PH_OK) {
        remove_retired(&saving);
        snapshot->saves++;
        ph_buf_clear(&saving.data);
        put_root(snapshot, &saving.data);
        /* With this timestamp a root replaces its ancestors whatever the clocks are, and a newer full count wins. */
        ph_store_count_page_put(&saving.plan, PH_STAGE_PROJECTION, &snapshot->account, PH_COUNT_PAGE_ROOT,
                                ph_buf_view(&saving.data), snapshot->built_us + snapshot->saves);
        result = ph_db_apply(snapshot->mailboxes->db, &saving.plan, err);
    }
    snapshot->is_changed = false;
    ph_buf_fini(&saving.data);
    ph_arena_fini(&saving.arena);
    return result;
}
