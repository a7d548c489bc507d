/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Clients hide a message that is listed as removed, even if it is also listed as added. So a message is listed only if it
 * entered or left the results, or if its sort keys changed. A query state is the Email state, "~", and the digest of the
 * results (jmap/email/query_digest.h). If the digest gives no answer, every changed message that may have been a result
 * is listed as removed, as RFC 8620 allows.
 */
#include "jmap/email/query_changes.h"

#include "jmap/email/query_digest.h"
#include "jmap/state/changes.h"

enum {
    SUSPECTS_MAX = 2 * PH_JMAP_CHANGES_MAX,
    WORD_BYTES = 8,
    DIGEST_BYTES = PH_QUERY_DIGEST_WORDS * WORD_BYTES
};

/* What is known about one changed message. */
struct verdict {
    bool is_result;
    unsigned sort_bits;
    bool was_result;
    bool is_in_place; /* it was a result with the same sort keys */
};

const char *ph_jmap_email_query_state(struct ph_jmap_call *call, const char *email_state,
                                      const struct ph_jmap_email_results *results)
{
    struct ph_query_digest digest = {0};
    uint8_t bytes[DIGEST_BYTES];
    struct ph_buf text = PH_BUF(SIZE_MAX);
    for (size_t i = 0; i < results->found.count; i++) {
        ph_query_digest_toggle(&digest, &results->found.ids[i], results->sort_bits[i]);
    }
    for (unsigned i = 0; i < DIGEST_BYTES; i++) {
        bytes[i] = (uint8_t)(digest.words[i / WORD_BYTES] >> (8 * (i % WORD_BYTES)));
    }
    ph_buf_str(&text, email_state);
    ph_buf_byte(&text, '~');
    ph_jmap_put_base64(ph_bytes_of(bytes, sizeof bytes), &text);
    const char *state = ph_arena_strdup(&call->arena, ph_buf_view(&text));
    ph_buf_fini(&text);
    return state;
}

/* Returns false if TEXT is not a digest, as in a state from an earlier release. */
static bool parse_digest(struct ph_bytes text, struct ph_query_digest *out_digest)
{
    struct ph_buf bytes = PH_BUF(text.len + 4);
    bool is_digest = text.len > 0 && text.len < (size_t)2 * DIGEST_BYTES &&
                     ph_jmap_take_base64(text, &bytes) && bytes.len == DIGEST_BYTES;
    *out_digest = (struct ph_query_digest){0};
    for (unsigned i = 0; is_digest && i < DIGEST_BYTES; i++) {
        out_digest->words[i / WORD_BYTES] |= (uint64_t)bytes.ptr[i] << (8 * (i % WORD_BYTES));
    }
    ph_buf_fini(&bytes);
    return is_digest;
}

/* Marks the changed messages that are results now, and removes the unchanged results from DIGEST. */
static void match_results(const struct ph_jmap_changes *changes, const struct ph_jmap_email_results *results,
                          struct verdict *verdicts, struct ph_query_digest *digest)
{
    for (size_t i = 0; i < results->found.count; i++) {
        const struct ph_jmap_change *change = ph_jmap_changes_of(changes, &results->found.ids[i]);
        if (change == NULL) {
            ph_query_digest_toggle(digest, &results->found.ids[i], results->sort_bits[i]);
        } else {
            verdicts[change - changes->list].is_result = true;
            verdicts[change - changes->list].sort_bits = results->sort_bits[i];
        }
    }
}

/* Refines VERDICTS if RESIDUE shows which of the changed messages were results. WITH_NEW: suspect new messages too. */
static bool find_earlier_results(const struct ph_jmap_changes *changes, unsigned sort_bit_count,
                                 bool with_new, const struct ph_query_digest *residue,
                                 struct verdict *verdicts)
{
    const unsigned variants = 1U << sort_bit_count;
    if (changes->count * variants > SUSPECTS_MAX) {
        return false;
    }
    struct ph_query_suspect *suspects =
        ph_arena_alloc(&changes->call->arena, ((changes->count * variants) + 1) * sizeof *suspects);
    size_t count = 0;
    for (size_t i = 0; i < changes->count; i++) {
        const struct ph_jmap_change *change = &changes->list[i];
        for (unsigned bits = 0; (change->existed || with_new) && bits < variants; bits++) {
            bool is_current = verdicts[i].is_result && verdicts[i].sort_bits == bits;
            unsigned group = (is_current ? 1U : 0U) + (change->has_new_copy || !change->exists ? 2U : 0U);
            suspects[count++] =
                (struct ph_query_suspect){.id = change->id, .sort_bits = bits, .group = group};
        }
    }
    if (!ph_query_digest_solve(residue, suspects, count)) {
        return false;
    }
    for (size_t i = 0; i < changes->count; i++) {
        verdicts[i].was_result = false;
    }
    for (size_t i = 0; i < count; i++) {
        if (suspects[i].was_result) {
            struct verdict *verdict = &verdicts[ph_jmap_changes_of(changes, &suspects[i].id) - changes->list];
            verdict->was_result = true;
            verdict->is_in_place = verdict->is_result && verdict->sort_bits == suspects[i].sort_bits;
        }
    }
    return true;
}

static int answer(const struct ph_jmap_changes *changes, struct ph_bytes digest_text,
                  const struct ph_jmap_email_results *results)
{
    struct ph_arena *arena = &changes->call->arena;
    struct verdict *verdicts = ph_arena_zalloc(arena, (changes->count + 1) * sizeof *verdicts);
    struct ph_query_digest digest;
    bool has_digest = parse_digest(digest_text, &digest);
    for (size_t i = 0; i < changes->count; i++) {
        verdicts[i].was_result = changes->list[i].existed;
    }
    if (has_digest && changes->count > 0) {
        match_results(changes, results, verdicts, &digest);
        if (!find_earlier_results(changes, results->sort_bit_count, false, &digest, verdicts)) {
            /* A message that arrived during the query can be both a result and newer than the state. */
            (void)find_earlier_results(changes, results->sort_bit_count, true, &digest, verdicts);
        }
    }
    struct ph_uuid *ids = ph_arena_alloc(arena, (changes->count + 1) * sizeof *ids);
    bool *is_new = ph_arena_alloc(arena, (changes->count + 1) * sizeof *is_new);
    size_t count = 0;
    for (size_t i = 0; i < changes->count; i++) {
        if (!verdicts[i].is_in_place) {
            ids[count] = changes->list[i].id;
            is_new[count++] = !verdicts[i].was_result;
        }
    }
    return ph_jmap_answer_query_changes(changes->call, &results->found, ids, is_new, count);
}

int ph_jmap_answer_email_query_changes(struct ph_jmap_call *call, const char *since,
                                       const struct ph_jmap_email_results *results)
{
    struct ph_jmap_changes changes = {.call = call, .max = PH_JMAP_CHANGES_MAX};
    struct ph_bytes state = ph_bytes_str(since);
    size_t end = ph_bytes_find(state, '~');
    int result = ph_jmap_changes_find(&changes, ph_arena_strdup(&call->arena, ph_bytes_first(state, end)));
    if (result == PH_OK && changes.has_more) {
        result = ph_jmap_refuse(call, "tooManyChanges", "cannot calculate the changes: run the query again");
    }
    if (result == PH_OK) {
        result = answer(&changes, ph_bytes_from(state, end + 1), results);
    }
    ph_jmap_changes_fini(&changes);
    return result;
}
