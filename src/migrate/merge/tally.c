/* SPDX-License-Identifier: Apache-2.0 */
/* Each rule has a sorted index, made at its first use. Paired copies are skipped only once, so many equal messages cost no more. */
#include "migrate/merge/tally.h"

#include <stdlib.h>

#include "base/mem.h"

struct key {
    uint8_t identity[16];
    uint64_t mailbox;
    uint64_t uid;
};

struct entry {
    struct key key;
    size_t copy;
    size_t skipped; /* in the first entry of a key: how many of that key's entries are known to be paired */
};

struct ph_tally_index {
    size_t count;
    struct entry entries[];
};

/* Returns false if COPY lacks something that RULE compares. */
static bool key_of(const struct ph_copy *copy, unsigned rule, struct key *out)
{
    static const uint8_t unknown[sizeof out->identity];
    *out = (struct key){.mailbox = (rule & PH_BY_MAILBOX) != 0 ? copy->mailbox : 0,
                        .uid = (rule & PH_BY_UID) != 0 ? copy->uid : 1};
    memcpy(out->identity, (rule & PH_BY_DIGEST) != 0 ? copy->digest.b : copy->origin.b, sizeof out->identity);
    return out->uid != 0 && memcmp(out->identity, unknown, sizeof unknown) != 0;
}

static int compare(const void *a, const void *b)
{
    const struct entry *left = a;
    const struct entry *right = b;
    const int order = memcmp(&left->key, &right->key, sizeof left->key);
    return order != 0 ? order : (left->copy > right->copy) - (left->copy < right->copy);
}

static struct ph_tally_index *index_of(struct ph_tally *tally, unsigned rule)
{
    if (tally->indexes[rule] == NULL) {
        struct ph_tally_index *index = ph_zalloc(sizeof *index + ((tally->count + 1) * sizeof(struct entry)));
        for (size_t i = 0; i < tally->count; i++) {
            struct entry *entry = &index->entries[index->count];
            entry->copy = i;
            index->count +=
                !tally->copies[i].is_paired && key_of(&tally->copies[i], rule, &entry->key) ? 1 : 0;
        }
        qsort(index->entries, index->count, sizeof(struct entry), compare);
        tally->indexes[rule] = index;
    }
    return tally->indexes[rule];
}

struct ph_copy *ph_tally_find(struct ph_tally *tally, const struct ph_copy *wanted, unsigned rule)
{
    struct key key;
    if (!key_of(wanted, rule, &key)) {
        return NULL;
    }
    struct ph_tally_index *index = index_of(tally, rule);
    size_t from = 0;
    for (size_t to = index->count; from < to;) {
        const size_t middle = from + ((to - from) / 2);
        if (memcmp(&index->entries[middle].key, &key, sizeof key) < 0) {
            from = middle + 1;
        } else {
            to = middle;
        }
    }
    for (struct entry *first = &index->entries[from];
         from + first->skipped < index->count && memcmp(&first[first->skipped].key, &key, sizeof key) == 0;
         first->skipped++) {
        struct ph_copy *copy = &tally->copies[first[first->skipped].copy];
        if (!copy->is_paired) {
            return copy;
        }
    }
    return NULL;
}

void ph_tally_subtract(struct ph_tally *tally, unsigned identity, struct ph_copy *source, size_t count,
                       struct ph_copy **out_pairs)
{
    static const unsigned places[] = {PH_BY_MAILBOX | PH_BY_UID, PH_BY_MAILBOX, 0};
    for (size_t k = 0; k < sizeof places / sizeof places[0]; k++) {
        for (size_t i = 0; i < count; i++) {
            struct ph_copy *pair =
                source[i].is_paired ? NULL : ph_tally_find(tally, &source[i], identity | places[k]);
            if (pair != NULL) {
                pair->is_paired = true;
                source[i].is_paired = true;
                out_pairs[i] = pair;
            }
        }
    }
}

void ph_tally_fini(struct ph_tally *tally)
{
    for (size_t i = 0; i < PH_TALLY_RULES; i++) {
        free(tally->indexes[i]);
        tally->indexes[i] = NULL;
    }
}
