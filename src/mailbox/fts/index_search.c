/* SPDX-License-Identifier: Apache-2.0 */
/* A block answers all questions when it is read, and only the answers are kept. */
#include "mailbox/fts/index_search.h"

#include "base/mem.h"
#include "mailbox/fts/text_index-private.h"
#include "mailbox/mailbox-private.h"

enum {
    /* A request that lacks entries for so many messages has them indexed. A message costs about ten times its row. */
    MISSING_TEXTS = 50,
    MISSING_ROWS = 500,
    SCANS_MAX = 12,       /* of a mailbox's entries, before a hash table costs less */
    SHARED_TEXTS_MIN = 8, /* in a shared store, fewer messages are opened without asking */
};

struct question {
    unsigned zones;
    unsigned kinds;
    struct ph_bytes needle;
};

struct answers {
    bool is_tried;
    struct ph_block_matches *matches; /* by question; NULL: the block could not be read */
    struct ph_slots unknown;
    struct ph_bytes *values; /* by slot, for each zone that was asked for */
};

/* The blocks of one kind in one mailbox. A place is the number of a block times PH_BLOCK_SLOTS, plus a slot. */
struct shelf {
    struct ph_text_block_row *rows;
    struct answers *answers;
    size_t count;
    size_t entries;
    struct ph_hash_index places;
    size_t scanned; /* entries that were compared without `places` */
    bool has_place; /* the selected message is here */
    uint32_t place; /* of the last message that was found */
};

struct searched {
    struct ph_uuid mailbox;
    struct shelf shelves[PH_BLOCK_KINDS];
    bool has_missing;
    bool has_stale;
    bool has_damaged;
};

struct ph_index_search {
    struct ph_text_index *index;
    struct ph_block_store *store;
    struct ph_arena arena;
    struct question questions[PH_INDEX_QUESTIONS_MAX];
    unsigned count;
    unsigned value_zones;
    unsigned kinds;
    PH_ARRAY(struct searched *) mailboxes;
    struct ph_hash_index by_mailbox;
    struct searched *selected;
    struct ph_hash_index missing; /* the hashes of messages without an entry, to count each once */
    bool has_failed;              /* the store is not asked again */
};

struct ph_index_search *ph_index_search_new(struct ph_mailboxes *mailboxes)
{
    if (mailboxes->texts == NULL) {
        return NULL;
    }
    struct ph_index_search *search = ph_zalloc(sizeof *search);
    search->index = mailboxes->texts;
    search->store = ph_text_index_store(mailboxes->texts);
    ph_arena_init(&search->arena, 64U << 10);
    return search;
}

static bool needs_content(const struct ph_index_search *search)
{
    return (search->kinds & PH_KINDS_CONTENT) != 0;
}

void ph_index_search_end(struct ph_index_search **search, bool may_build)
{
    struct ph_index_search *one = *search;
    if (one == NULL) {
        return;
    }
    const bool builds =
        may_build && one->missing.count >= (needs_content(one) ? MISSING_TEXTS : MISSING_ROWS);
    for (size_t i = 0; i < one->mailboxes.count; i++) {
        struct searched *searched = one->mailboxes.items[i];
        if (searched->has_damaged) {
            ph_text_index_note_damaged(one->index, &searched->mailbox);
        }
        if (builds && searched->has_missing) {
            /* One reading of a message serves every later kind of text search. */
            ph_text_index_want(one->store->mailboxes, &searched->mailbox,
                               one->kinds | (needs_content(one) ? PH_KINDS_WORDS : 0U));
        } else if (searched->has_stale) {
            ph_text_index_want(one->store->mailboxes, &searched->mailbox, 0);
        }
        for (unsigned kind = 0; kind < PH_BLOCK_KINDS; kind++) {
            ph_hash_index_fini(&searched->shelves[kind].places);
        }
    }
    ph_array_fini(&one->mailboxes);
    ph_hash_index_fini(&one->by_mailbox);
    ph_hash_index_fini(&one->missing);
    ph_arena_fini(&one->arena);
    free(one);
    *search = NULL;
}

/* ---- Questions ---- */

unsigned ph_index_search_ask(struct ph_index_search *search, unsigned zones, struct ph_bytes needle)
{
    if (search == NULL || search->count == PH_INDEX_QUESTIONS_MAX || needle.len == 0 || zones == 0) {
        return PH_INDEX_QUESTIONS_MAX;
    }
    search->questions[search->count] = (struct question){zones, ph_block_kinds_of(zones), needle};
    search->kinds |= search->questions[search->count].kinds;
    return search->count++;
}

void ph_index_search_ask_values(struct ph_index_search *search, enum ph_zone zone)
{
    if (search != NULL) {
        search->value_zones |= 1U << zone;
        search->kinds |= 1U << PH_BLOCK_KEYS;
    }
}

bool ph_index_search_is_worthwhile(const struct ph_index_search *search, size_t messages)
{
    if (search == NULL || search->kinds == 0) {
        return false;
    }
    return search->store->file != NULL
               ? messages > 0
               : messages >= (needs_content(search) ? SHARED_TEXTS_MIN : MISSING_ROWS);
}

/* ---- Finding a message ---- */

static void fill_shelf(struct ph_index_search *search, struct shelf *shelf, unsigned kind,
                       const struct ph_text_block_row *rows, size_t count)
{
    shelf->rows = ph_arena_alloc(&search->arena, count * sizeof *rows);
    for (size_t i = 0; i < count; i++) {
        if (ph_block_row_kind(&rows[i]) == kind) {
            shelf->rows[shelf->count++] = rows[i];
            shelf->entries += ph_block_row_count(&rows[i]);
        }
    }
    shelf->answers = ph_arena_zalloc(&search->arena, (shelf->count + 1) * sizeof *shelf->answers);
}

static void list_blocks(struct ph_index_search *search, struct searched *searched)
{
    struct ph_error err = {0};
    struct ph_text_block_row *rows;
    size_t count = 0;
    if (search->has_failed || !ph_text_index_may_have(search->index, &searched->mailbox)) {
        return;
    }
    if (ph_block_store_list(search->store, &searched->mailbox, search->kinds, &search->arena, &rows, &count,
                            &err) != PH_OK) {
        search->has_failed = true;
        ph_text_index_note_error(search->index, &err);
    } else if (count > 0) {
        ph_text_index_note_searched(search->index, &searched->mailbox);
        for (unsigned rest = search->kinds; rest != 0; rest &= rest - 1) {
            const unsigned kind = (unsigned)__builtin_ctz(rest);
            fill_shelf(search, &searched->shelves[kind], kind, rows, count);
        }
    }
}

static struct searched *find_mailbox(const struct ph_index_search *search, const struct ph_uuid *mailbox)
{
    struct ph_hash_probe probe = ph_hash_index_probe(&search->by_mailbox, ph_hash_uuid(mailbox));
    for (const uint32_t *at; (at = ph_hash_probe_next(&probe)) != NULL;) {
        if (memcmp(&search->mailboxes.items[*at]->mailbox, mailbox, sizeof *mailbox) == 0) {
            return search->mailboxes.items[*at];
        }
    }
    return NULL;
}

static inline bool move_to(struct shelf *shelf, size_t place, const struct ph_uuid *message)
{
    const size_t block = place / PH_BLOCK_SLOTS;
    const size_t slot = place % PH_BLOCK_SLOTS;
    const bool is_there = block < shelf->count && slot < ph_block_row_count(&shelf->rows[block]) &&
                          memcmp(ph_block_row_id(&shelf->rows[block], slot), message, sizeof *message) == 0;
    shelf->place = is_there ? (uint32_t)place : shelf->place;
    return is_there;
}

static bool scan_block(struct shelf *shelf, size_t block, const struct ph_uuid *message)
{
    const size_t count = block < shelf->count ? ph_block_row_count(&shelf->rows[block]) : 0;
    shelf->scanned += count;
    for (size_t slot = 0; slot < count; slot++) {
        if (memcmp(ph_block_row_id(&shelf->rows[block], slot), message, sizeof *message) == 0) {
            return move_to(shelf, (block * PH_BLOCK_SLOTS) + slot, message);
        }
    }
    return false;
}

/* Scans the blocks by their distance from the last message that was found. */
static bool scan_nearby(struct shelf *shelf, const struct ph_uuid *message)
{
    const size_t from = shelf->place / PH_BLOCK_SLOTS;
    for (size_t distance = 0; distance < shelf->count; distance++) {
        if (scan_block(shelf, from + distance, message) ||
            (distance < from && scan_block(shelf, from - distance - 1, message))) {
            return true;
        }
    }
    return false;
}

/* Most requests go through a mailbox about in the order in which it was indexed, or backwards, and need no hash table. */
static bool find_place(struct shelf *shelf, const struct ph_uuid *message)
{
    if (shelf->count == 0 || move_to(shelf, shelf->place + 1, message) ||
        move_to(shelf, shelf->place, message) ||
        move_to(shelf, (shelf->place | (PH_BLOCK_SLOTS - 1)) + 1, message)) {
        return shelf->count > 0;
    }
    if (shelf->scanned < SCANS_MAX * shelf->entries) {
        return scan_nearby(shelf, message);
    }
    if (shelf->places.count == 0) {
        ph_hash_index_reserve(&shelf->places, shelf->entries);
        for (size_t block = 0; block < shelf->count; block++) {
            for (size_t slot = 0; slot < ph_block_row_count(&shelf->rows[block]); slot++) {
                ph_hash_index_add(&shelf->places, ph_hash_uuid(ph_block_row_id(&shelf->rows[block], slot)),
                                  (uint32_t)((block * PH_BLOCK_SLOTS) + slot));
            }
        }
    }
    struct ph_hash_probe probe = ph_hash_index_probe(&shelf->places, ph_hash_uuid(message));
    for (const uint32_t *place; (place = ph_hash_probe_next(&probe)) != NULL;) {
        if (move_to(shelf, *place, message)) {
            return true;
        }
    }
    return false;
}

bool ph_index_search_select(struct ph_index_search *search, const struct ph_uuid *mailbox,
                            const struct ph_uuid *message)
{
    if (search == NULL) {
        return false;
    }
    struct searched *searched = search->selected;
    if (searched == NULL || memcmp(&searched->mailbox, mailbox, sizeof *mailbox) != 0) {
        searched = find_mailbox(search, mailbox);
    }
    if (searched == NULL) {
        searched = ph_arena_zalloc(&search->arena, sizeof *searched);
        searched->mailbox = *mailbox;
        ph_hash_index_add(&search->by_mailbox, ph_hash_uuid(mailbox), (uint32_t)search->mailboxes.count);
        ph_array_push(&search->mailboxes, searched);
        list_blocks(search, searched);
    }
    search->selected = searched;
    bool is_indexed = true;
    for (unsigned rest = search->kinds; rest != 0; rest &= rest - 1) {
        struct shelf *shelf = &searched->shelves[__builtin_ctz(rest)];
        shelf->has_place = find_place(shelf, message);
        is_indexed &= shelf->has_place;
    }
    if (!is_indexed && !search->has_failed) {
        struct ph_hash_probe probe = ph_hash_index_probe(&search->missing, ph_hash_uuid(message));
        if (search->missing.count < MISSING_ROWS && ph_hash_probe_next(&probe) == NULL) {
            ph_hash_index_add(&search->missing, ph_hash_uuid(message), 0);
        }
        searched->has_missing = true;
    }
    return is_indexed;
}

void ph_index_search_expect(struct ph_index_search *search, const struct ph_uuid *mailbox, size_t messages)
{
    struct searched *searched =
        search == NULL || search->store->file != NULL ? NULL : find_mailbox(search, mailbox);
    for (unsigned kind = 0; searched != NULL && kind < PH_BLOCK_KINDS; kind++) {
        searched->has_stale |= searched->shelves[kind].entries > messages;
    }
}

/* ---- Reading blocks ---- */

struct reading {
    struct ph_index_search *search;
    enum ph_block_kind kind;
    struct answers *answers; /* of the first block that is read */
};

static void keep_values(struct ph_index_search *search, const struct ph_block *block, struct answers *answers)
{
    const size_t count = (size_t)__builtin_popcount(search->value_zones) * PH_BLOCK_SLOTS;
    answers->values = ph_arena_zalloc(&search->arena, count * sizeof *answers->values);
    struct ph_bytes *values = answers->values;
    for (unsigned rest = search->value_zones; rest != 0; rest &= rest - 1, values += PH_BLOCK_SLOTS) {
        ph_block_values(block, (enum ph_zone)__builtin_ctz(rest), &search->arena, values);
    }
}

static int take_block(size_t index, const struct ph_block *block, bool is_damaged, void *ctx)
{
    const struct reading *reading = ctx;
    struct ph_index_search *search = reading->search;
    struct answers *answers = &reading->answers[index];
    if (block == NULL) {
        /* A local block is missing only if a pass has just replaced it. */
        search->selected->has_damaged |= is_damaged || search->store->file == NULL;
        return PH_OK;
    }
    answers->unknown = block->unknown;
    answers->matches = ph_arena_alloc(&search->arena, (search->count + 1) * sizeof *answers->matches);
    for (unsigned i = 0; i < search->count; i++) {
        const struct question *question = &search->questions[i];
        if ((question->kinds & 1U << reading->kind) != 0) {
            ph_block_find(block, reading->kind, question->zones, question->needle, &answers->matches[i]);
        }
    }
    if (reading->kind == PH_BLOCK_KEYS) {
        keep_values(search, block, answers);
    }
    return PH_OK;
}

/* A shared store also reads the block's neighbours, in the same round trip. */
static void read_block(struct ph_index_search *search, unsigned kind, size_t block)
{
    struct shelf *shelf = &search->selected->shelves[kind];
    const size_t group = search->store->file != NULL ? 1 : PH_BLOCKS_AT_ONCE;
    const size_t first = block - (block % group);
    const size_t count = shelf->count - first < group ? shelf->count - first : group;
    struct reading reading = {search, (enum ph_block_kind)kind, &shelf->answers[first]};
    struct ph_error err = {0};
    if (!search->has_failed &&
        ph_block_store_read(search->store, &search->selected->mailbox, &shelf->rows[first], count, true,
                            take_block, &reading, &err) != PH_OK) {
        search->has_failed = true;
        ph_text_index_note_error(search->index, &err);
    }
    for (size_t i = 0; i < count; i++) {
        shelf->answers[first + i].is_tried = true;
    }
}

/* Returns the answers of the selected message's block of KIND, or NULL. */
static const struct answers *answers_of(struct ph_index_search *search, unsigned kind, size_t *out_slot)
{
    const struct shelf *shelf = &search->selected->shelves[kind];
    if (!shelf->has_place) {
        return NULL;
    }
    const struct answers *answers = &shelf->answers[shelf->place / PH_BLOCK_SLOTS];
    if (!answers->is_tried) {
        read_block(search, kind, shelf->place / PH_BLOCK_SLOTS);
    }
    *out_slot = shelf->place % PH_BLOCK_SLOTS;
    return answers->matches == NULL ? NULL : answers;
}

enum ph_index_answer ph_index_search_answer(struct ph_index_search *search, unsigned question)
{
    if (question == PH_INDEX_QUESTIONS_MAX) {
        return PH_INDEX_UNKNOWN;
    }
    enum ph_index_answer answer = PH_INDEX_NO;
    for (unsigned rest = search->questions[question].kinds; rest != 0; rest &= rest - 1) {
        size_t slot = 0;
        const struct answers *answers = answers_of(search, (unsigned)__builtin_ctz(rest), &slot);
        if (answers != NULL && ph_slots_have(&answers->matches[question].sure, slot)) {
            return PH_INDEX_YES;
        }
        if (answers == NULL || ph_slots_have(&answers->matches[question].possible, slot)) {
            answer = PH_INDEX_UNKNOWN;
        }
    }
    return answer;
}

bool ph_index_search_value(struct ph_index_search *search, enum ph_zone zone, struct ph_bytes *out_value)
{
    size_t slot = 0;
    const struct answers *answers = search == NULL ? NULL : answers_of(search, PH_BLOCK_KEYS, &slot);
    if (answers == NULL || ph_slots_have(&answers->unknown, slot)) {
        return false;
    }
    const size_t column = (size_t)__builtin_popcount(search->value_zones & ((1U << zone) - 1));
    *out_value = answers->values[(column * PH_BLOCK_SLOTS) + slot];
    return true;
}
