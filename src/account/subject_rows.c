/* SPDX-License-Identifier: Apache-2.0 */
/* A binding is the issuer, a newline and the subject. In the index, each subject has "KEY" -> "1" for its accounts. */
#include "account/subject_rows.h"

#include "account/accounts-private.h"
#include "account/identity.h"
#include "account/records.h"
#include "base/local.h"

static struct ph_subject parse_note(struct ph_bytes text)
{
    const size_t end = ph_bytes_find(text, '\n');
    return (struct ph_subject){ph_bytes_first(text, end), ph_bytes_from(text, end + 1)};
}

int ph_subject_row_get(struct ph_accounts *accounts, struct ph_bytes key, struct ph_arena *arena,
                       struct ph_subject *out_subject, struct ph_error *err)
{
    struct ph_bytes text = PH_BYTES("");
    bool is_there = false;
    int result = PH_OK;
    if (!ph_name_cache_get(accounts->names, PH_NAME_SUBJECT, key, arena, &is_there, &text)) {
        const uint64_t mark = ph_name_cache_mark(accounts->names);
        result = ph_record_get(accounts->db, PH_RECORD_OIDC_SUBJECT, key, PH_BYTES(""), arena, &text, err);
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
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    const char *text = "";
    int result = PH_OK;
    if (subject->subject.len > 0) {
        ph_plan_init(&plan, &arena);
        ph_record_put(&plan, PH_RECORD_OIDC_INDEX, subject->subject, key, PH_BYTES("1"));
        result = ph_db_apply(accounts->db, &plan, err);
        text = ph_arena_printf(&arena, "%s\n%s", ph_arena_strdup(&arena, subject->issuer),
                               ph_arena_strdup(&arena, subject->subject));
    }
    ph_plan_init(&plan, &arena);
    ph_record_set(&plan, PH_RECORD_OIDC_SUBJECT, key, PH_BYTES(""), ph_bytes_str(text));
    ph_account_announce_with(accounts->states, &plan, PH_ACCOUNT_SUBJECT_CHANGED, key);
    result = result == PH_OK ? ph_db_apply(accounts->db, &plan, err) : result;
    ph_name_cache_drop(accounts->names, PH_NAME_SUBJECT, key);
    return result;
}

struct listing {
    struct ph_arena *arena;
    struct ph_subject_candidate *first;
};

static int add_candidate(const struct ph_record_entry *row, void *ctx)
{
    struct listing *listing = ctx;
    struct ph_subject_candidate *one = ph_arena_alloc(listing->arena, sizeof *one);
    *one = (struct ph_subject_candidate){ph_arena_bytes(listing->arena, row->key), listing->first};
    listing->first = one;
    return 0;
}

int ph_subject_index_get(struct ph_accounts *accounts, struct ph_bytes subject, struct ph_arena *arena,
                         struct ph_subject_candidate **out_first, struct ph_error *err)
{
    struct listing listing = {arena, NULL};
    const int result = ph_records_list(accounts->db, PH_RECORD_OIDC_INDEX, subject, PH_BYTES(""),
                                       add_candidate, &listing, err);
    *out_first = listing.first;
    return result;
}

/* ---- Filling the index ---- */

static int fill_page(struct ph_accounts *accounts, const struct ph_store_names *users, struct ph_arena *arena,
                     struct ph_error *err)
{
    struct ph_bytes *keys = ph_arena_alloc(arena, users->count * sizeof *keys);
    struct ph_bytes *subjects = ph_arena_zalloc(arena, users->count * sizeof *subjects);
    struct ph_bytes *values = ph_arena_alloc(arena, users->count * sizeof *values);
    struct ph_plan plan;
    size_t count = 0;
    ph_plan_init(&plan, arena);
    for (size_t i = 0; i < users->count; i++) {
        keys[i] = ph_identity_key(accounts->states, users->list[i], arena);
    }
    /* A binding has the empty key, which is what SUBJECTS holds so far. */
    PH_TRY(ph_records_get(accounts->db, PH_RECORD_OIDC_SUBJECT, keys, subjects, users->count, arena, values,
                          err));
    for (size_t i = 0; i < users->count; i++) {
        keys[count] = keys[i];
        subjects[count] = parse_note(values[i]).subject;
        count += subjects[count].len > 0 ? 1 : 0;
    }
    PH_TRY(ph_records_get(accounts->db, PH_RECORD_OIDC_INDEX, subjects, keys, count, arena, values, err));
    for (size_t i = 0; i < count; i++) {
        if (values[i].len == 0) {
            ph_record_put(&plan, PH_RECORD_OIDC_INDEX, subjects[i], keys[i], PH_BYTES("1"));
        }
    }
    return plan.count > 0 ? ph_db_apply(accounts->db, &plan, err) : PH_OK;
}

int ph_subjects_index(struct ph_accounts *accounts, struct ph_error *err)
{
    struct ph_store_names page = {.count = PH_STORE_PAGE_ROWS};
    PH_LOCAL_BUF(after, SIZE_MAX);
    PH_LOCAL_ARENA(arena);
    while (page.count == PH_STORE_PAGE_ROWS) {
        ph_arena_reset(&arena);
        PH_TRY(ph_store_user_page(accounts->db, PH_BYTES(""), ph_bytes_str(ph_buf_cstr(&after)), &arena,
                                  &page, err));
        if (page.count > 0) {
            ph_buf_clear(&after);
            ph_buf_bytes(&after, page.list[page.count - 1]);
            PH_TRY(fill_page(accounts, &page, &arena, err));
        }
    }
    return PH_OK;
}
