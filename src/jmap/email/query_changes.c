/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Clients hide a message that is listed as removed, even if it is also listed as added. So a message is listed only if it
 * entered or left the results, or if its sort keys changed. A query state is the Email state, "~", and the digest of the
 * results (jmap/email/query_digest.h). If the digest gives no answer, every changed message is listed as removed, as
 * RFC 8620 allows. That also applies past a digested head, except to a new message and to a result whose change cannot have affected
 * the filter.
 */
#include "jmap/email/query_changes.h"

#include "base/local.h"
#include "jmap/email/query_digest.h"

enum {
    SUSPECTS_MAX = 2 * PH_JMAP_CHANGES_MAX,
    WORD_BYTES = 8,
    DIGEST_BYTES = PH_QUERY_DIGEST_WORDS * WORD_BYTES,
    HEAD_STATE_BYTES = DIGEST_BYTES + WORD_BYTES + PH_UUID_BYTES, /* with the boundary */
};

/* What is known about one changed message. */
struct verdict {
    bool is_result;
    bool is_past_head;
    unsigned sort_bits;
    bool was_result;
    bool is_in_place; /* it was a result with the same sort keys */
};

/* The part of a query state after "~". */
struct summary {
    bool has_digest; /* false in the state of an unfiltered page (query_page.c) */
    bool has_boundary;
    bool has_raced;
    struct ph_query_digest digest;
    struct ph_query_boundary boundary;
};

static unsigned sort_bits_of(const struct ph_jmap_email_results *results, size_t at)
{
    return results->sort_bits == NULL ? 0 : results->sort_bits[at];
}

static void put_word(uint64_t word, uint8_t *out)
{
    for (unsigned i = 0; i < WORD_BYTES; i++) {
        out[i] = (uint8_t)(word >> (8 * i));
    }
}

static uint64_t take_word(const uint8_t *bytes)
{
    uint64_t word = 0;
    for (unsigned i = 0; i < WORD_BYTES; i++) {
        word |= (uint64_t)bytes[i] << (8 * i);
    }
    return word;
}

const char *ph_jmap_email_query_state(struct ph_jmap_call *call, const char *email_state,
                                      const struct ph_jmap_email_results *results)
{
    const bool has_head = results->dates != NULL && results->found.count > PH_QUERY_HEAD;
    const size_t count = has_head ? PH_QUERY_HEAD : results->found.count;
    struct ph_query_digest digest = {0};
    uint8_t bytes[HEAD_STATE_BYTES];
    PH_LOCAL_BUF(text, SIZE_MAX);
    for (size_t i = 0; i < count; i++) {
        ph_query_digest_toggle(&digest, &results->found.ids[i], sort_bits_of(results, i));
    }
    for (size_t i = 0; i < PH_QUERY_DIGEST_WORDS; i++) {
        put_word(digest.words[i], bytes + (i * WORD_BYTES));
    }
    if (has_head) {
        put_word((uint64_t)results->dates[count - 1], bytes + DIGEST_BYTES);
        memcpy(bytes + DIGEST_BYTES + WORD_BYTES, results->found.ids[count - 1].b, PH_UUID_BYTES);
    }
    ph_buf_str(&text, email_state);
    ph_buf_byte(&text, '~');
    ph_jmap_put_base64(ph_bytes_of(bytes, has_head ? HEAD_STATE_BYTES : DIGEST_BYTES), &text);
    ph_buf_str(&text, has_head && results->has_raced ? PH_QUERY_RACED_SUFFIX : "");
    return ph_arena_strdup(&call->arena, ph_buf_view(&text));
}

static struct summary parse_summary(const char *state)
{
    const struct ph_bytes all = ph_bytes_str(state);
    const struct ph_bytes rest = ph_bytes_from(all, ph_bytes_find(all, '~') + 1);
    const struct ph_bytes text = ph_bytes_first(rest, ph_bytes_find(rest, '~'));
    const char *suffix = strrchr(state, '~');
    PH_LOCAL_BUF(bytes, text.len + 4);
    struct summary summary = {.has_raced = suffix != NULL && strcmp(suffix, PH_QUERY_RACED_SUFFIX) == 0};
    if (text.len > 0 && text.len < (size_t)2 * HEAD_STATE_BYTES && ph_jmap_take_base64(text, &bytes)) {
        summary.has_boundary = bytes.len == HEAD_STATE_BYTES;
        summary.has_digest = summary.has_boundary || bytes.len == DIGEST_BYTES;
    }
    for (size_t i = 0; summary.has_digest && i < PH_QUERY_DIGEST_WORDS; i++) {
        summary.digest.words[i] = take_word(bytes.ptr + (i * WORD_BYTES));
    }
    if (summary.has_boundary) {
        summary.boundary.date_ms = (int64_t)take_word(bytes.ptr + DIGEST_BYTES);
        memcpy(summary.boundary.id.b, bytes.ptr + DIGEST_BYTES + WORD_BYTES, PH_UUID_BYTES);
    }
    return summary;
}

bool ph_jmap_query_state_has_digest(const char *state)
{
    return parse_summary(state).has_digest;
}

bool ph_jmap_query_state_boundary(const char *state, struct ph_query_boundary *out_boundary)
{
    const struct summary summary = parse_summary(state);
    *out_boundary = summary.boundary;
    return summary.has_boundary;
}

bool ph_jmap_query_is_past(const struct ph_jmap_email_results *results, size_t at,
                           const struct ph_query_boundary *boundary)
{
    const int64_t date_ms = results->dates[at];
    const int order = date_ms != boundary->date_ms ? (date_ms < boundary->date_ms ? -1 : 1)
                                                   : ph_uuid_compare(&results->found.ids[at], &boundary->id);
    return results->is_descending ? order < 0 : order > 0;
}

/* Marks the changed messages that are results now, and removes the unchanged results from the digest. */
static void match_results(const struct ph_jmap_changes *changes, const struct ph_jmap_email_results *results,
                          struct verdict *verdicts, struct summary *summary)
{
    for (size_t i = 0; i < results->found.count; i++) {
        const struct ph_jmap_change *change = ph_jmap_changes_of(changes, &results->found.ids[i]);
        const bool is_past_head =
            summary->has_boundary && ph_jmap_query_is_past(results, i, &summary->boundary);
        if (change != NULL) {
            struct verdict *verdict = &verdicts[change - changes->list];
            verdict->is_result = true;
            verdict->is_past_head = is_past_head;
            verdict->sort_bits = sort_bits_of(results, i);
        } else if (!is_past_head) {
            ph_query_digest_toggle(&summary->digest, &results->found.ids[i], sort_bits_of(results, i));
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

/* What a filter depends on that can change. */
struct dependence {
    bool on_keywords;
    bool on_mailboxes;
};

static int note_dependence(struct ph_jmap_call *call, const char *name, const json_t *value, void *ctx)
{
    struct dependence *dependence = ctx;
    (void)call;
    (void)value;
    dependence->on_keywords |= strstr(name, "Keyword") != NULL;
    dependence->on_mailboxes |= strstr(name, "Mailbox") != NULL;
    return PH_OK;
}

/* The digest proves nothing about a message that is past the head, or that is no result and so has no known place. */
static int judge_past_head(const struct ph_jmap_changes *changes, const json_t *filter,
                           const struct summary *summary, bool is_collapsed, struct verdict *verdicts)
{
    struct dependence dependence = {0};
    const int result = ph_jmap_check_filter(changes->call, filter, note_dependence, &dependence);
    for (size_t i = 0; i < changes->count; i++) {
        const struct ph_jmap_change *change = &changes->list[i];
        struct verdict *verdict = &verdicts[i];
        if (verdict->is_past_head || !verdict->is_result) {
            /* After a race, a move may have hidden the message from the index scan. */
            const bool is_moved = change->has_moved && (dependence.on_mailboxes || summary->has_raced);
            verdict->was_result |= change->existed || summary->has_raced;
            verdict->is_in_place = verdict->is_result && change->surely_existed && !is_collapsed &&
                                   !dependence.on_keywords && !is_moved;
        }
    }
    return result;
}

int ph_jmap_answer_email_query_changes(const struct ph_jmap_changes *changes, const char *since,
                                       const json_t *filter, const struct ph_jmap_email_results *results)
{
    struct ph_arena *arena = &changes->call->arena;
    struct verdict *verdicts = ph_arena_zalloc(arena, (changes->count + 1) * sizeof *verdicts);
    struct summary summary = parse_summary(since);
    for (size_t i = 0; i < changes->count; i++) {
        /* A digest does not say whether its results were newer than the Email state. */
        verdicts[i].was_result = changes->list[i].existed || summary.has_raced || summary.has_digest;
    }
    if (summary.has_digest && changes->count > 0 && (!summary.has_boundary || results->dates != NULL)) {
        match_results(changes, results, verdicts, &summary);
        if (!find_earlier_results(changes, results->sort_bit_count, false, &summary.digest, verdicts)) {
            /* A message that arrived during the query can be both a result and newer than the state. */
            (void)find_earlier_results(changes, results->sort_bit_count, true, &summary.digest, verdicts);
        }
        if (summary.has_boundary) {
            PH_TRY(judge_past_head(changes, filter, &summary, results->is_collapsed, verdicts));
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

int ph_jmap_email_query_changes_find(struct ph_jmap_changes *changes, const char *since)
{
    struct ph_jmap_call *call = changes->call;
    changes->max = PH_JMAP_CHANGES_MAX;
    PH_TRY(ph_jmap_changes_find(changes,
                                ph_arena_strdup(&call->arena, ph_bytes_of(since, strcspn(since, "~")))));
    return changes->has_more
               ? ph_jmap_refuse(call, "tooManyChanges", "cannot calculate the changes: run the query again")
               : PH_OK;
}
