/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/counts/table.h"

#include <xxhash.h>

#include "base/local.h"
#include "base/mem.h"
#include "mailbox/email/email_flags.h"

/* The average page has at most FILLED entries after a fill. The table grows when it would have more than FULL. */
enum { PAGE_FILLED = 64, PAGE_FULL = 192 };

uint64_t ph_count_key(const struct ph_uuid *id)
{
    return XXH3_64bits(id->b, sizeof id->b);
}

struct ph_count_entry ph_count_entry(uint64_t mailbox, const struct ph_uuid *message,
                                     const struct ph_uuid *thread, uint64_t size, unsigned flags)
{
    return (struct ph_count_entry){
        .message = ph_count_key(message),
        .thread = ph_count_key(thread),
        .mailbox = mailbox,
        .size = size < UINT32_MAX ? (uint32_t)size : 0, /* otherwise the row has no size */
        .flags = flags & (PH_FLAG_SEEN | PH_FLAG_DRAFT | PH_FLAG_DELETED),
    };
}

struct ph_count_entry ph_count_entry_gone(uint64_t mailbox, const struct ph_uuid *message)
{
    return (struct ph_count_entry){
        .message = ph_count_key(message), .mailbox = mailbox, .flags = PH_COUNT_GONE};
}

/* ---- Life cycle ---- */

void ph_count_table_init(struct ph_count_table *table, unsigned bits)
{
    *table = (struct ph_count_table){.bits = bits};
    table->pages = ph_zalloc(ph_count_table_page_count(table) * sizeof *table->pages);
}

static void free_pages(struct ph_count_table *table)
{
    for (size_t i = 0; table->pages != NULL && i < ph_count_table_page_count(table); i++) {
        ph_array_fini(&table->pages[i].entries);
    }
    free(table->pages);
    table->pages = NULL;
}

void ph_count_table_fini(struct ph_count_table *table)
{
    free_pages(table);
    ph_array_fini(&table->mailboxes);
    ph_array_fini(&table->dropped);
}

/* ---- Mailboxes ---- */

static size_t mailbox_position(const struct ph_count_table *table, uint64_t key)
{
    size_t low = 0;
    for (size_t high = table->mailboxes.count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (table->mailboxes.items[middle].key < key) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct ph_count_mailbox *ph_count_table_mailbox(const struct ph_count_table *table, uint64_t key)
{
    size_t at = mailbox_position(table, key);
    return at < table->mailboxes.count && table->mailboxes.items[at].key == key ? &table->mailboxes.items[at]
                                                                                : NULL;
}

void ph_count_table_add_mailbox(struct ph_count_table *table, uint64_t key)
{
    if (ph_count_table_mailbox(table, key) == NULL) {
        ph_array_insert(&table->mailboxes, mailbox_position(table, key),
                        (struct ph_count_mailbox){.key = key});
    }
}

void ph_count_table_remove_mailbox(struct ph_count_table *table, const struct ph_count_mailbox *mailbox)
{
    size_t at = (size_t)(mailbox - table->mailboxes.items);
    ph_array_remove(&table->mailboxes, at, at + 1);
}

uint64_t ph_count_table_messages(const struct ph_count_table *table)
{
    uint64_t messages = 0;
    for (size_t i = 0; i < table->mailboxes.count; i++) {
        messages += table->mailboxes.items[i].usage.messages;
    }
    return messages;
}

void ph_count_table_get(const struct ph_count_table *table, const struct ph_mailbox *list, size_t count,
                        struct ph_mailbox_counts *out_counts)
{
    for (size_t i = 0; i < count; i++) {
        const struct ph_count_mailbox *mailbox = ph_count_table_mailbox(table, ph_count_key(&list[i].id));
        out_counts[i] = mailbox == NULL ? (struct ph_mailbox_counts){0} : mailbox->counts;
    }
    out_counts[count] = table->account;
}

/* ---- Pages ---- */

static int compare_keys(uint64_t left, uint64_t right)
{
    return left < right ? -1 : left > right;
}

static int by_message(const void *a, const void *b)
{
    const struct ph_count_entry *left = a;
    const struct ph_count_entry *right = b;
    int order = compare_keys(left->message, right->message);
    return order != 0 ? order : compare_keys(left->mailbox, right->mailbox);
}

static int by_thread(const void *a, const void *b)
{
    const struct ph_count_entry *left = a;
    const struct ph_count_entry *right = b;
    int order = compare_keys(left->thread, right->thread);
    order = order != 0 ? order : compare_keys(left->mailbox, right->mailbox);
    return order != 0 ? order : compare_keys(left->message, right->message);
}

static int (*const orders[PH_COUNT_INDEXES])(const void *, const void *) = {by_message, by_thread};

static struct ph_count_page *page_of(const struct ph_count_table *table, enum ph_count_index index,
                                     const struct ph_count_entry *entry)
{
    uint64_t key = index == PH_COUNT_BY_MESSAGE ? entry->message : entry->thread;
    return &table->pages[((size_t)index << table->bits) + (table->bits == 0 ? 0 : key >> (64 - table->bits))];
}

/* Returns the entry that equals ENTRY in INDEX, or NULL. *OUT_AT is its position, or where it belongs. */
static const struct ph_count_entry *find(const struct ph_count_table *table, enum ph_count_index index,
                                         const struct ph_count_entry *entry, size_t *out_at)
{
    const struct ph_count_entries *entries = &page_of(table, index, entry)->entries;
    size_t low = 0;
    for (size_t high = entries->count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (orders[index](&entries->items[middle], entry) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    *out_at = low;
    return low < entries->count && orders[index](&entries->items[low], entry) == 0 ? &entries->items[low]
                                                                                   : NULL;
}

/* A set of pages, which are marked while they are in it. */
struct page_set {
    struct ph_count_page **items;
    size_t count;
    size_t capacity;
};

static void set_add(struct page_set *set, struct ph_count_page *page)
{
    if (!page->is_marked) {
        page->is_marked = true;
        ph_array_push(set, page);
    }
}

static void set_fini(struct page_set *set)
{
    for (size_t i = 0; i < set->count; i++) {
        set->items[i]->is_marked = false;
    }
    ph_array_fini(set);
}

static int set_load(struct ph_count_table *table, const struct page_set *set, struct ph_error *err)
{
    struct page_set absent = {0};
    for (size_t i = 0; i < set->count; i++) {
        if (set->items[i]->is_absent) {
            ph_array_push(&absent, set->items[i]);
        }
    }
    int result = absent.count == 0 ? PH_OK : table->load(absent.items, absent.count, table->load_ctx, err);
    for (size_t i = 0; result == PH_OK && i < absent.count; i++) {
        absent.items[i]->is_absent = false;
    }
    ph_array_fini(&absent);
    return result;
}

static struct ph_count_page *thread_page(const struct ph_count_table *table, size_t number)
{
    return &table->pages[((size_t)PH_COUNT_BY_THREAD << table->bits) + number];
}

static int load_thread_pages(struct ph_count_table *table, struct ph_error *err)
{
    struct page_set all = {0};
    for (size_t i = 0; i < (size_t)1 << table->bits; i++) {
        set_add(&all, thread_page(table, i));
    }
    int result = set_load(table, &all, err);
    set_fini(&all);
    return result;
}

/* ---- Totals ---- */

static void add_to(uint64_t *total, uint64_t amount, bool is_added)
{
    *total = is_added ? *total + amount : *total - amount;
}

/* A message with the merged flags of its copies. */
struct email {
    uint64_t message;
    unsigned flags;
};

static int by_email(const void *a, const void *b)
{
    return compare_keys(((const struct email *)a)->message, ((const struct email *)b)->message);
}

static bool is_visible(const struct ph_count_entry *entry)
{
    return (entry->flags & PH_FLAG_DELETED) == 0;
}

static bool is_shown(const struct ph_count_mailbox *mailbox, const struct ph_count_entry *entry)
{
    return mailbox != NULL && mailbox->group != PH_COUNT_HIDDEN && is_visible(entry);
}

/* Lists the different shown messages among the COUNT entries of one thread, sorted, and returns their number. */
static size_t merge_copies(const struct ph_count_table *table, const struct ph_count_entry *entries,
                           size_t count, struct email *out_emails)
{
    size_t shown = 0;
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        if (is_shown(ph_count_table_mailbox(table, entries[i].mailbox), &entries[i])) {
            out_emails[shown++] = (struct email){entries[i].message, entries[i].flags};
        }
    }
    if (shown > 1) {
        qsort(out_emails, shown, sizeof *out_emails, by_email);
    }
    for (size_t i = 0; i < shown; i++) {
        if (kept > 0 && out_emails[kept - 1].message == out_emails[i].message) {
            out_emails[kept - 1].flags =
                ph_email_flags_merge(out_emails[kept - 1].flags, out_emails[i].flags);
        } else {
            out_emails[kept++] = out_emails[i];
        }
    }
    return kept;
}

static bool is_unread(const struct email *emails, size_t count, uint64_t message)
{
    const struct email wanted = {.message = message};
    const struct email *found = bsearch(&wanted, emails, count, sizeof wanted, by_email);
    return found != NULL && ph_email_flags_are_unread(found->flags);
}

/* Adds or subtracts the COUNT entries of one thread, which are sorted by mailbox. */
static void count_thread(struct ph_count_table *table, const struct ph_count_entry *entries, size_t count,
                         bool is_added)
{
    struct email single = {0};
    struct email *emails = count == 1 ? &single : ph_alloc(count * sizeof *emails);
    const size_t email_count = merge_copies(table, entries, count, emails);
    add_to(&table->account.emails, email_count, is_added);
    add_to(&table->account.threads, email_count > 0, is_added);
    bool has_unread[PH_COUNT_GROUPS] = {false};
    for (size_t i = 0; i < count; i++) {
        struct ph_count_mailbox *mailbox = ph_count_table_mailbox(table, entries[i].mailbox);
        if (is_shown(mailbox, &entries[i]) && is_unread(emails, email_count, entries[i].message)) {
            add_to(&mailbox->counts.unread_emails, 1, is_added);
            has_unread[mailbox->group] = true;
        }
    }
    if (emails != &single) {
        free(emails);
    }
    const struct ph_count_mailbox *counted = NULL;
    for (size_t i = 0; i < count; i++) {
        struct ph_count_mailbox *mailbox = ph_count_table_mailbox(table, entries[i].mailbox);
        if (mailbox == NULL) {
            continue;
        }
        add_to(&mailbox->usage.messages, 1, is_added);
        add_to(&mailbox->usage.octets, entries[i].size, is_added);
        add_to(&mailbox->counts.emails, is_visible(&entries[i]), is_added);
        if (is_visible(&entries[i]) && mailbox != counted) {
            add_to(&mailbox->counts.threads, 1, is_added);
            add_to(&mailbox->counts.unread_threads, has_unread[mailbox->group], is_added);
            counted = mailbox;
        }
    }
}

static void count_page(struct ph_count_table *table, const struct ph_count_page *page, bool is_added)
{
    const struct ph_count_entries *entries = &page->entries;
    size_t first = 0;
    for (size_t at = 1; at <= entries->count; at++) {
        if (at == entries->count || entries->items[at].thread != entries->items[first].thread) {
            count_thread(table, entries->items + first, at - first, is_added);
            first = at;
        }
    }
}

static void recount(struct ph_count_table *table)
{
    table->account = (struct ph_mailbox_counts){0};
    for (size_t i = 0; i < table->mailboxes.count; i++) {
        table->mailboxes.items[i].usage = (struct ph_usage){0};
        table->mailboxes.items[i].counts = (struct ph_mailbox_counts){0};
    }
    for (size_t i = 0; i < (size_t)1 << table->bits; i++) {
        count_page(table, thread_page(table, i), true);
    }
}

int ph_count_table_group(struct ph_count_table *table, const struct ph_mailbox *list, size_t count,
                         const bool *is_trash, enum ph_count_group others, bool *out_is_changed,
                         struct ph_error *err)
{
    struct ph_count_mailbox *known = table->mailboxes.items;
    PH_LOCAL_HEAP enum ph_count_group *groups = ph_alloc((table->mailboxes.count + 1) * sizeof *groups);
    for (size_t i = 0; i < table->mailboxes.count; i++) {
        groups[i] = others;
    }
    for (size_t i = 0; i < count; i++) {
        const struct ph_count_mailbox *mailbox = ph_count_table_mailbox(table, ph_count_key(&list[i].id));
        if (mailbox != NULL) {
            groups[mailbox - known] = is_trash[i] ? PH_COUNT_TRASH : PH_COUNT_NORMAL;
        }
    }
    bool needs_recount = false;
    *out_is_changed = false;
    for (size_t i = 0; i < table->mailboxes.count; i++) {
        *out_is_changed |= groups[i] != known[i].group;
        needs_recount |= groups[i] != known[i].group && known[i].counts.emails > 0;
    }
    PH_TRY(needs_recount ? load_thread_pages(table, err) : PH_OK);
    for (size_t i = 0; i < table->mailboxes.count; i++) {
        known[i].group = groups[i];
    }
    if (needs_recount) {
        recount(table);
    }
    return PH_OK;
}

/* ---- Filling ---- */

static void sort_unique(struct ph_count_entries *entries, enum ph_count_index index)
{
    size_t kept = 0;
    if (entries->count > 1) {
        qsort(entries->items, entries->count, sizeof *entries->items, orders[index]);
    }
    for (size_t i = 0; i < entries->count; i++) {
        if (kept == 0 || orders[index](&entries->items[kept - 1], &entries->items[i]) != 0) {
            entries->items[kept++] = entries->items[i];
        }
    }
    entries->count = kept;
}

static void add_unsorted(struct ph_count_table *table, enum ph_count_index index,
                         const struct ph_count_entry *entry)
{
    struct ph_count_page *page = page_of(table, index, entry);
    ph_array_push(&page->entries, *entry);
    page->is_changed = true;
}

/* Replaces the pages with enough of them for EXPECTED entries. */
static void fill(struct ph_count_table *table, struct ph_count_entries *entries, uint64_t expected)
{
    for (size_t i = 0; i < ph_count_table_page_count(table); i++) {
        if (table->pages[i].id != 0) {
            ph_array_push(&table->dropped, table->pages[i].id);
        }
    }
    free_pages(table);
    table->bits = 0;
    while (table->bits < PH_COUNT_BITS_MAX && expected > (uint64_t)PAGE_FILLED << table->bits) {
        table->bits++;
    }
    table->pages = ph_zalloc(ph_count_table_page_count(table) * sizeof *table->pages);
    for (size_t i = 0; i < entries->count; i++) {
        if (ph_count_table_mailbox(table, entries->items[i].mailbox) != NULL) {
            add_unsorted(table, PH_COUNT_BY_MESSAGE, &entries->items[i]);
        }
    }
    /* Sorting each page takes less than half the comparisons of sorting all entries. */
    for (size_t i = 0; i < (size_t)1 << table->bits; i++) {
        struct ph_count_entries *unique = &table->pages[i].entries;
        sort_unique(unique, PH_COUNT_BY_MESSAGE);
        for (size_t at = 0; at < unique->count; at++) {
            add_unsorted(table, PH_COUNT_BY_THREAD, &unique->items[at]);
        }
    }
    for (size_t i = 0; i < (size_t)1 << table->bits; i++) {
        sort_unique(&thread_page(table, i)->entries, PH_COUNT_BY_THREAD);
    }
    recount(table);
}

void ph_count_table_fill(struct ph_count_table *table, struct ph_count_entries *entries)
{
    fill(table, entries, entries->count);
}

static int grow(struct ph_count_table *table, uint64_t expected, struct ph_error *err)
{
    if (table->bits == PH_COUNT_BITS_MAX || expected <= (uint64_t)PAGE_FULL << table->bits) {
        return PH_OK;
    }
    struct ph_count_entries all = {0};
    int result = load_thread_pages(table, err);
    for (size_t i = 0; result == PH_OK && i < (size_t)1 << table->bits; i++) {
        const struct ph_count_entries *entries = &thread_page(table, i)->entries;
        for (size_t at = 0; at < entries->count; at++) {
            ph_array_push(&all, entries->items[at]);
        }
    }
    if (result == PH_OK) {
        fill(table, &all, expected);
    }
    ph_array_fini(&all);
    return result;
}

/* ---- Changes ---- */

static bool is_applied(const struct ph_count_entry *old, const struct ph_count_entry *change)
{
    return old == NULL ? (change->flags & PH_COUNT_GONE) != 0 : memcmp(old, change, sizeof *old) == 0;
}

static void apply_one(struct ph_count_table *table, const struct ph_count_entry *change)
{
    size_t at;
    const struct ph_count_entry *found = find(table, PH_COUNT_BY_MESSAGE, change, &at);
    if (is_applied(found, change)) {
        return;
    }
    const bool has_old = found != NULL;
    const struct ph_count_entry old = has_old ? *found : *change;
    for (unsigned index = 0; index < PH_COUNT_INDEXES; index++) {
        if (has_old && find(table, index, &old, &at) != NULL) {
            ph_array_remove(&page_of(table, index, &old)->entries, at, at + 1);
            page_of(table, index, &old)->is_changed = true;
        }
        if ((change->flags & PH_COUNT_GONE) == 0 && find(table, index, change, &at) == NULL) {
            ph_array_insert(&page_of(table, index, change)->entries, at, *change);
            page_of(table, index, change)->is_changed = true;
        }
    }
}

/* Loads the pages by message that CHANGES name, and counts the messages that they add. */
static int load_message_pages(struct ph_count_table *table, const struct ph_count_entries *changes,
                              uint64_t *out_added, struct ph_error *err)
{
    struct page_set pages = {0};
    for (size_t i = 0; i < changes->count; i++) {
        set_add(&pages, page_of(table, PH_COUNT_BY_MESSAGE, &changes->items[i]));
    }
    int result = set_load(table, &pages, err);
    set_fini(&pages);
    *out_added = 0;
    for (size_t i = 0, at; result == PH_OK && i < changes->count; i++) {
        const struct ph_count_entry *change = &changes->items[i];
        *out_added +=
            (change->flags & PH_COUNT_GONE) == 0 && find(table, PH_COUNT_BY_MESSAGE, change, &at) == NULL;
    }
    return result;
}

int ph_count_table_apply(struct ph_count_table *table, const struct ph_count_entries *changes,
                         struct ph_error *err)
{
    uint64_t added;
    int result = load_message_pages(table, changes, &added, err);
    if (result == PH_OK && added > 0) {
        result = grow(table, ph_count_table_messages(table) + added, err);
    }
    /* A change that is applied already may be undone and redone by others in the list. Those add the same pages. */
    struct page_set threads = {0};
    for (size_t i = 0, at; result == PH_OK && i < changes->count; i++) {
        const struct ph_count_entry *change = &changes->items[i];
        const struct ph_count_entry *old = find(table, PH_COUNT_BY_MESSAGE, change, &at);
        if (is_applied(old, change)) {
            continue;
        }
        if (old != NULL) {
            set_add(&threads, page_of(table, PH_COUNT_BY_THREAD, old));
        }
        if ((change->flags & PH_COUNT_GONE) == 0) {
            set_add(&threads, page_of(table, PH_COUNT_BY_THREAD, change));
        }
    }
    result = result == PH_OK ? set_load(table, &threads, err) : result;
    if (result == PH_OK) {
        for (size_t i = 0; i < threads.count; i++) {
            count_page(table, threads.items[i], false);
        }
        for (size_t i = 0; i < changes->count; i++) {
            apply_one(table, &changes->items[i]);
        }
        for (size_t i = 0; i < threads.count; i++) {
            count_page(table, threads.items[i], true);
        }
    }
    set_fini(&threads);
    return result;
}
