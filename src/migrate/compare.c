/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/compare.h"

#include "base/local.h"
#include "base/mem.h"
#include "migrate/import_flags.h"

/* Passes for Takeout copies: one pairs only copies, and one also matches by their digest. */
enum { ONLY_COPIES = 1 << 8, TAKEOUT_DIGEST = 1 << 9 };

/* An unpaired message, with the fields that the current pass matches. The others are zero. */
struct entry {
    struct {
        uint64_t uid;
        uint64_t octets;
        int64_t date_s;
        int64_t flags;
        uint8_t digest[PH_DIGEST_BYTES];
    } key;
    struct ph_compare_message *message;
};

static int by_key(const void *a, const void *b)
{
    const struct entry *left = a;
    const struct entry *right = b;
    const int order = memcmp(&left->key, &right->key, sizeof left->key);
    if (order == 0 && left->message->octets != right->message->octets) {
        return left->message->octets < right->message->octets ? -1 : 1;
    }
    return order != 0 ? order : (left->message > right->message) - (left->message < right->message);
}

/* Returns the unpaired messages of SIDE, sorted by FIELDS. The caller frees them. */
static struct entry *sort_unpaired(struct ph_compare_side *side, unsigned fields, size_t *out_count)
{
    static const uint8_t unknown[PH_DIGEST_BYTES];
    struct entry *entries = ph_zalloc((side->messages.count + 1) * sizeof *entries);
    *out_count = 0;
    for (size_t i = 0; i < side->messages.count; i++) {
        struct ph_compare_message *message = &side->messages.items[i];
        if (message->partner == NULL &&
            (fields != PH_COMPARE_CONTENT || memcmp(message->digest, unknown, sizeof unknown) != 0)) {
            struct entry *entry = &entries[(*out_count)++];
            entry->message = message;
            entry->key.uid = (fields & PH_COMPARE_UID) != 0 ? message->uid : 0;
            entry->key.octets = (fields & PH_COMPARE_SIZE) != 0 ? message->octets : 0;
            entry->key.date_s = (fields & PH_COMPARE_DATE) != 0 ? message->date_s : 0;
            entry->key.flags = (fields & PH_COMPARE_FLAGS) != 0 ? ph_import_flags_number(&message->kept) : 0;
            memcpy(entry->key.digest, message->digest,
                   (fields & PH_COMPARE_CONTENT) != 0 ? PH_DIGEST_BYTES : 0);
            memcpy(entry->key.digest, message->takeout.sha256,
                   (fields & TAKEOUT_DIGEST) != 0 ? PH_DIGEST_BYTES : 0);
        }
    }
    qsort(entries, *out_count, sizeof *entries, by_key);
    return entries;
}

static int by_import_key(const void *a, const void *b)
{
    const struct ph_compare_message *const *left = a;
    const struct ph_compare_message *const *right = b;
    const int order = memcmp((*left)->key, (*right)->key, sizeof(*left)->key);
    return order != 0 ? order : (*left > *right) - (*left < *right);
}

/* Removes the messages that an import would recognize as an earlier one, and keeps the order of the others. */
static void drop_repeats(struct ph_compare_side *side)
{
    const size_t count = side->messages.count;
    PH_LOCAL_HEAP struct ph_compare_message **sorted = ph_alloc((count + 1) * sizeof(void *));
    for (size_t i = 0; i < count; i++) {
        sorted[i] = &side->messages.items[i];
    }
    qsort((void *)sorted, count, sizeof(void *), by_import_key);
    for (size_t i = 1; i < count; i++) {
        sorted[i]->partner =
            memcmp(sorted[i]->key, sorted[i - 1]->key, sizeof sorted[i]->key) == 0 ? sorted[i - 1] : NULL;
    }
    side->messages.count = 0;
    for (size_t i = 0; i < count; i++) {
        if (side->messages.items[i].partner == NULL) {
            side->messages.items[side->messages.count++] = side->messages.items[i];
        }
    }
}

bool ph_compare_is_copy(const struct ph_compare_message *source, const struct ph_compare_message *stored)
{
    enum { SIZE_TOLERANCE = 256 };
    if (source->takeout.is_takeout == stored->takeout.is_takeout) {
        return false;
    }
    return source->lacks_content
               ? source->date_s == stored->date_s && source->octets <= stored->octets + SIZE_TOLERANCE &&
                     stored->octets <= source->octets + SIZE_TOLERANCE
               : memcmp(source->takeout.sha256, stored->takeout.sha256, PH_DIGEST_BYTES) == 0;
}

/* Returns 0 if a pass on FIELDS pairs the entries. Otherwise the sign tells which one to skip; negative: SOURCE. */
static int match(const struct entry *source, const struct entry *stored, unsigned fields)
{
    const int order = memcmp(&source->key, &stored->key, sizeof source->key);
    if (order != 0 || (fields & ONLY_COPIES) == 0 || ph_compare_is_copy(source->message, stored->message)) {
        return order;
    }
    return stored->message->takeout.is_takeout && source->message->octets < stored->message->octets ? -1 : 1;
}

void ph_compare_pair(struct ph_compare_side *source, struct ph_compare_side *stored, bool has_same_uids)
{
    enum { BYTES = PH_COMPARE_SIZE | PH_COMPARE_CONTENT };
    /* The fields that must match. A size alone identifies no message, so the pass on content alone needs digests. */
    static const unsigned passes[] = {BYTES | PH_COMPARE_DATE | PH_COMPARE_UID,
                                      BYTES | PH_COMPARE_DATE | PH_COMPARE_FLAGS,
                                      BYTES | PH_COMPARE_DATE,
                                      ONLY_COPIES | TAKEOUT_DIGEST | PH_COMPARE_DATE,
                                      ONLY_COPIES | TAKEOUT_DIGEST,
                                      ONLY_COPIES | PH_COMPARE_DATE,
                                      PH_COMPARE_UID,
                                      PH_COMPARE_CONTENT,
                                      PH_COMPARE_DATE | PH_COMPARE_SIZE};
    drop_repeats(source);
    for (size_t i = 0; !has_same_uids && i < source->messages.count; i++) {
        source->messages.items[i].uid = 0;
    }
    for (size_t pass = 0; pass < sizeof passes / sizeof passes[0]; pass++) {
        size_t left_count = 0;
        size_t right_count = 0;
        PH_LOCAL_HEAP struct entry *left = sort_unpaired(source, passes[pass], &left_count);
        PH_LOCAL_HEAP struct entry *right = sort_unpaired(stored, passes[pass], &right_count);
        for (size_t i = 0, k = 0; i < left_count && k < right_count;) {
            const int order = match(&left[i], &right[k], passes[pass]);
            if (order == 0) {
                left[i].message->partner = right[k].message;
                right[k].message->partner = left[i].message;
            }
            i += order <= 0;
            k += order >= 0;
        }
    }
}

static bool has_all(struct ph_bytes words, struct ph_bytes wanted)
{
    while (wanted.len > 0) {
        const struct ph_bytes word = ph_bytes_next_word(&wanted);
        if (word.len > 0 && !ph_bytes_has_word(words, word)) {
            return false;
        }
    }
    return true;
}

unsigned ph_compare_fields(const struct ph_compare_message *source, const struct ph_compare_message *stored)
{
    const struct ph_message_kept *left = &source->kept;
    const struct ph_message_kept *right = &stored->kept;
    const bool has_same_keywords =
        has_all(left->keywords, right->keywords) && has_all(right->keywords, left->keywords);
    const unsigned fields =
        (source->uid != 0 && source->uid != stored->uid ? PH_COMPARE_UID : 0U) |
        (((left->flags ^ right->flags) & ~(unsigned)PH_FLAG_RECENT) != 0 ? PH_COMPARE_FLAGS : 0U) |
        (has_same_keywords ? 0U : PH_COMPARE_KEYWORDS) |
        (source->date_s != stored->date_s ? PH_COMPARE_DATE : 0U) |
        (source->octets != stored->octets ? PH_COMPARE_SIZE : 0U) |
        (memcmp(source->digest, stored->digest, PH_DIGEST_BYTES) != 0 ? PH_COMPARE_CONTENT : 0U) |
        (left->uidl.len > 0 && !ph_bytes_eq(left->uidl, right->uidl) ? PH_COMPARE_UIDL : 0U);
    const unsigned changed_by_takeout = PH_COMPARE_DATE | PH_COMPARE_SIZE | PH_COMPARE_CONTENT;
    return ph_compare_is_copy(source, stored) ? fields & ~changed_by_takeout : fields;
}
