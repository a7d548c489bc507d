/* SPDX-License-Identifier: Apache-2.0 */
/* The index is in the table annotation, with one partition for each subject: "/KEY" -> "1". */
#include "account/subject_rows.h"

#include "account/account_notes.h"
#include "account/accounts-private.h"
#include "account/identity.h"
#include "store/mailbox/annotation.h"

static const char NOTE[] = "/oidc"; /* the issuer, a newline and the subject */

static struct ph_subject parse_note(struct ph_bytes text)
{
    const size_t end = ph_bytes_find(text, '\n');
    return (struct ph_subject){ph_bytes_first(text, end), ph_bytes_from(text, end + 1)};
}

struct index_row {
    struct ph_uuid id;
    struct ph_annotation entry;
};

static struct ph_uuid index_id(struct ph_bytes subject)
{
    return ph_uuid_from_name(PH_BYTES("#oidc-subject"), subject, PH_BYTES("accounts"));
}

static struct index_row index_row(struct ph_bytes subject, struct ph_bytes key, struct ph_arena *arena)
{
    const char *name = ph_arena_printf(arena, "/%s", ph_arena_strdup(arena, key));
    return (struct index_row){index_id(subject), {ph_bytes_str(name), PH_BYTES("1")}};
}

int ph_subject_row_get(struct ph_accounts *accounts, struct ph_bytes key, struct ph_arena *arena,
                       struct ph_subject *out_subject, struct ph_error *err)
{
    struct ph_bytes text = PH_BYTES("");
    bool is_there = false;
    int result = PH_OK;
    if (!ph_name_cache_get(accounts->names, PH_NAME_SUBJECT, key, arena, &is_there, &text)) {
        const uint64_t mark = ph_name_cache_mark(accounts->names);
        result = ph_account_note_get(accounts->db, key, NOTE, arena, &text, err);
        if (result == PH_OK) {
            ph_name_cache_put(accounts->names, mark, PH_NAME_SUBJECT, key, true, text);
        }
    }
    *out_subject = parse_note(text);
    return result;
}

int ph_subject_row_put(struct ph_accounts *accounts, struct ph_bytes key, const struct ph_subject *subject,
                       struct ph_error *err)
{
    struct ph_arena arena;
    const char *text = "";
    int result = PH_OK;
    ph_arena_init(&arena, 0);
    if (subject->subject.len > 0) {
        const struct index_row row = index_row(subject->subject, key, &arena);
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        ph_store_annotation_put(&plan, &row.id, &row.entry);
        result = ph_db_apply(accounts->db, &plan, err);
        text = ph_arena_printf(&arena, "%s\n%s", ph_arena_strdup(&arena, subject->issuer),
                               ph_arena_strdup(&arena, subject->subject));
    }
    result = result == PH_OK ? ph_account_note_set(accounts->db, key, NOTE, ph_bytes_str(text), err) : result;
    ph_name_cache_drop(accounts->names, PH_NAME_SUBJECT, key);
    ph_arena_fini(&arena);
    return result;
}

struct listing {
    struct ph_arena *arena;
    struct ph_subject_candidate *first;
};

static int add_candidate(const struct ph_annotation *row, void *ctx)
{
    struct listing *listing = ctx;
    struct ph_subject_candidate *one = ph_arena_alloc(listing->arena, sizeof *one);
    *one = (struct ph_subject_candidate){ph_arena_bytes(listing->arena, ph_bytes_from(row->key, 1)),
                                         listing->first};
    listing->first = one;
    return 0;
}

int ph_subject_index_get(struct ph_accounts *accounts, struct ph_bytes subject, struct ph_arena *arena,
                         struct ph_subject_candidate **out_first, struct ph_error *err)
{
    const struct ph_uuid id = index_id(subject);
    struct listing listing = {arena, NULL};
    const int result =
        ph_store_annotation_list(accounts->db, &id, PH_BYTES("/"), add_candidate, &listing, err);
    *out_first = listing.first;
    return result;
}

/* ---- Filling the index ---- */

struct filling {
    struct index_row rows[PH_STORE_PAGE_ROWS];
    struct ph_db_read reads[PH_STORE_PAGE_ROWS];
    struct ph_plan plan;
};

static int add_if_missing(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct filling *filling = ctx;
    const int result = ph_rows_next(rows, err);
    if (result == 0) {
        ph_store_annotation_put(&filling->plan, &filling->rows[index].id, &filling->rows[index].entry);
    }
    return result < 0 ? result : PH_OK;
}

static int fill_page(struct ph_accounts *accounts, const struct ph_store_names *users, struct ph_arena *arena,
                     struct ph_error *err)
{
    struct filling *filling = ph_arena_alloc(arena, sizeof *filling);
    struct ph_bytes keys[PH_STORE_PAGE_ROWS];
    struct ph_bytes notes[PH_STORE_PAGE_ROWS];
    size_t count = 0;
    ph_plan_init(&filling->plan, arena);
    for (size_t i = 0; i < users->count; i++) {
        keys[i] = ph_identity_key(accounts->states, users->list[i], arena);
    }
    int result = ph_account_notes_get(accounts->db, keys, users->count, NOTE, arena, notes, err);
    for (size_t i = 0; result == PH_OK && i < users->count; i++) {
        const struct ph_bytes subject = parse_note(notes[i]).subject;
        if (subject.len > 0) {
            const struct index_row row = index_row(subject, keys[i], arena);
            const struct ph_value params[] = {ph_uuid_value(&row.id), ph_text(row.entry.key)};
            filling->rows[count] = row;
            filling->reads[count++] =
                (struct ph_db_read){PH_STMT_ANNOTATION_GET, 2, ph_arena_copy(arena, params, sizeof params)};
        }
    }
    if (count > 0) {
        result = ph_db_query_each(accounts->db, filling->reads, count, NULL, add_if_missing, filling, err);
    }
    return result == PH_OK && filling->plan.count > 0 ? ph_db_apply(accounts->db, &filling->plan, err)
                                                      : result;
}

int ph_subject_index_fill(struct ph_accounts *accounts, const atomic_bool *stop, struct ph_error *err)
{
    struct ph_store_names page = {.count = PH_STORE_PAGE_ROWS};
    struct ph_buf after = PH_BUF(SIZE_MAX);
    struct ph_arena arena;
    int result = PH_OK;
    ph_arena_init(&arena, 0);
    while (result == PH_OK && page.count == PH_STORE_PAGE_ROWS) {
        ph_arena_reset(&arena);
        result = stop != NULL && atomic_load(stop)
                     ? ph_fail(err, PH_EBUSY, "the server is shutting down")
                     : ph_store_user_page(accounts->db, PH_BYTES(""), ph_bytes_str(ph_buf_cstr(&after)),
                                          &arena, &page, err);
        if (result == PH_OK && page.count > 0) {
            ph_buf_clear(&after);
            ph_buf_bytes(&after, page.list[page.count - 1]);
            result = fill_page(accounts, &page, &arena, err);
        }
    }
    ph_buf_fini(&after);
    ph_arena_fini(&arena);
    return result;
}
