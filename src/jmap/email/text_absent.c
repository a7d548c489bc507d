/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/email/text_absent.h"

#include <stdlib.h>

#include "jmap/core/query.h"
#include "jmap/email/text_match.h"
#include "mailbox/fts/text_index.h"

enum {
    TEXTS_MAX = 32,      /* of one filter; the others are looked for in the messages */
    WORTH_MESSAGES = 50, /* of a mailbox, to be read: then it is to be in the index */
};

struct text {
    const json_t *value;
    bool with_header;
    struct ph_grams_asked *words;
    size_t word_count;
};

struct entry {
    struct ph_uuid message;
    uint32_t lacks; /* a bit for each text */
};

struct ph_jmap_absent {
    struct text texts[TEXTS_MAX];
    unsigned text_count;
    struct entry *entries; /* by message */
    size_t count;
    size_t capacity;
    struct ph_arena *arena;
    size_t *seen; /* entries of each mailbox */
};

static int collect(struct ph_jmap_call *call, const char *name, const json_t *value, void *ctx)
{
    struct ph_jmap_absent *absent = ctx;
    bool is_text = strcmp(name, "text") == 0;
    if ((is_text || strcmp(name, "body") == 0) && absent->text_count < TEXTS_MAX) {
        struct ph_bytes words[PH_JMAP_WORDS_MAX];
        struct text *text = &absent->texts[absent->text_count++];
        size_t count = ph_jmap_words(json_string_value(value), &call->arena, words);
        *text = (struct text){value, is_text, ph_arena_alloc(&call->arena, (count + 1) * sizeof *text->words),
                              count};
        for (size_t i = 0; i < count; i++) {
            ph_grams_ask(words[i], &text->words[i]);
        }
    }
    return PH_OK;
}

static bool lacks(const struct text *text, const struct ph_text_known *known)
{
    for (size_t i = 0; i < text->word_count; i++) {
        if (!ph_grams_may_have(&known->body, &text->words[i]) &&
            !(text->with_header && ph_grams_may_have(&known->header, &text->words[i]))) {
            return true;
        }
    }
    return false;
}

static void take(const struct ph_text_known *known, void *ctx)
{
    struct ph_jmap_absent *absent = ctx;
    struct entry entry = {known->message, 0};
    for (unsigned i = 0; i < absent->text_count; i++) {
        entry.lacks |= lacks(&absent->texts[i], known) ? 1U << i : 0;
    }
    if (absent->count == absent->capacity) {
        absent->capacity = absent->capacity == 0 ? 256 : 4 * absent->capacity;
        struct entry *entries = ph_arena_alloc(absent->arena, absent->capacity * sizeof *entries);
        if (absent->count > 0) {
            memcpy(entries, absent->entries, absent->count * sizeof *entries);
        }
        absent->entries = entries;
    }
    absent->entries[absent->count++] = entry;
}

static int by_message(const void *a, const void *b)
{
    return memcmp(((const struct entry *)a)->message.b, ((const struct entry *)b)->message.b, PH_UUID_BYTES);
}

static int ask_index(struct ph_jmap_call *call, const struct ph_jmap_folders *folders, size_t first,
                     size_t end, const json_t *filter, struct ph_jmap_absent **out_absent)
{
    struct ph_jmap_absent *absent = ph_arena_zalloc(&call->arena, sizeof *absent);
    int result = ph_jmap_check_filter(call, filter, collect, absent);
    if (result != PH_OK || absent->text_count == 0) {
        return result;
    }
    *out_absent = absent;
    absent->arena = &call->arena;
    absent->seen = ph_arena_zalloc(&call->arena, (end + 1) * sizeof *absent->seen);
    for (size_t i = first; i < end; i++) {
        const size_t before = absent->count;
        ph_text_index_ask(call->request->jmap->mailboxes, &folders->list[i].mailbox->id, 1, UINT32_MAX, take,
                          absent);
        absent->seen[i] = absent->count - before;
    }
    if (absent->count > 0) {
        qsort(absent->entries, absent->count, sizeof *absent->entries, by_message);
    }
    return PH_OK;
}

int ph_jmap_find_absent(struct ph_jmap_call *call, const struct ph_jmap_mail *mail, size_t first, size_t end,
                        const json_t *filter, struct ph_jmap_absent **absent)
{
    const int result = *absent != NULL ? PH_OK : ask_index(call, mail->folders, first, end, filter, absent);
    for (size_t i = first; *absent != NULL && mail->rolls != NULL && i < end; i++) {
        const size_t seen = (*absent)->seen[i];
        if (mail->rolls[i].count >= seen + WORTH_MESSAGES || seen > mail->rolls[i].count) {
            ph_text_index_want(call->request->jmap->mailboxes, &mail->folders->list[i].mailbox->id);
        }
    }
    return result;
}

bool ph_jmap_is_absent(const struct ph_jmap_absent *absent, const struct ph_uuid *message, const char *name,
                       const json_t *value)
{
    const struct entry wanted = {*message, 0};
    const struct entry *found =
        absent == NULL || absent->count == 0
            ? NULL
            : bsearch(&wanted, absent->entries, absent->count, sizeof *absent->entries, by_message);
    for (unsigned i = 0; found != NULL && i < absent->text_count; i++) {
        if (absent->texts[i].value == value && absent->texts[i].with_header == (name[0] == 't')) {
            return (found->lacks & 1U << i) != 0;
        }
    }
    return false;
}
