/* SPDX-License-Identifier: Apache-2.0 */
/* A binding is the issuer, a newline and the subject. In the index, each subject has "ID" -> "MICROSECONDS" for its accounts. */
#include "account/subject_rows.h"

#include "account/accounts-private.h"
#include "account/records.h"
#include "base/local.h"

static struct ph_subject parse_note(struct ph_bytes text)
{
    const size_t end = ph_bytes_find(text, '\n');
    return (struct ph_subject){ph_bytes_first(text, end), ph_bytes_from(text, end + 1)};
}

int ph_subject_row_get(struct ph_accounts *accounts, struct ph_id user, struct ph_arena *arena,
                       struct ph_subject *out_subject, struct ph_error *err)
{
    struct ph_bytes text = PH_BYTES("");
    bool is_there = false;
    int result = PH_OK;
    if (!ph_name_cache_get(accounts->names, PH_NAME_SUBJECT, user.text, arena, &is_there, &text)) {
        const uint64_t mark = ph_name_cache_mark(accounts->names);
        result = ph_record_get(accounts->db, PH_RECORD_OIDC_SUBJECT, user, PH_BYTES(""), arena, &text, err);
        if (result == PH_OK) {
            ph_name_cache_put(accounts->names, mark, PH_NAME_SUBJECT, user.text, true, text);
        }
    }
    *out_subject = parse_note(text);
    return result;
}

static void put_index_row(struct ph_accounts *accounts, struct ph_plan *plan, struct ph_bytes subject,
                          struct ph_id user)
{
    const char *now =
        ph_arena_printf(plan->arena, "%llu", (unsigned long long)ph_account_states_now_us(accounts->states));
    ph_record_put(plan, PH_RECORD_OIDC_INDEX, ph_id_stored(subject), user.text, ph_bytes_str(now));
}

int ph_subject_row_put(struct ph_accounts *accounts, struct ph_id user, const struct ph_subject *subject,
                       struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    const char *text = "";
    int result = PH_OK;
    if (subject->subject.len > 0) {
        ph_plan_init(&plan, &arena);
        put_index_row(accounts, &plan, subject->subject, user);
        result = ph_db_apply(accounts->db, &plan, err);
        text = ph_arena_printf(&arena, "%s\n%s", ph_arena_strdup(&arena, subject->issuer),
                               ph_arena_strdup(&arena, subject->subject));
    }
    ph_plan_init(&plan, &arena);
    ph_record_set(&plan, PH_RECORD_OIDC_SUBJECT, user, PH_BYTES(""), ph_bytes_str(text));
    ph_account_announce_with(accounts->states, &plan, PH_ACCOUNT_SUBJECT_CHANGED, user.text);
    result = result == PH_OK ? ph_db_apply(accounts->db, &plan, err) : result;
    ph_name_cache_drop(accounts->names, PH_NAME_SUBJECT, user.text);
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
    *one = (struct ph_subject_candidate){ph_id_stored(ph_arena_bytes(listing->arena, row->key)), 0,
                                         listing->first};
    (void)ph_bytes_to_u64(row->value, &one->bound_us);
    listing->first = one;
    return 0;
}

int ph_subject_index_get(struct ph_accounts *accounts, struct ph_bytes subject, struct ph_arena *arena,
                         struct ph_subject_candidate **out_first, struct ph_error *err)
{
    struct listing listing = {arena, NULL};
    const int result = ph_records_list(accounts->db, PH_RECORD_OIDC_INDEX, ph_id_stored(subject),
                                       PH_BYTES(""), add_candidate, &listing, err);
    *out_first = listing.first;
    return result;
}

/* ---- Filling the index ---- */

static int fill_page(struct ph_accounts *accounts, const struct ph_store_names *users, struct ph_arena *arena,
                     struct ph_error *err)
{
    struct ph_id *owners = ph_arena_alloc(arena, users->count * sizeof *owners);
    struct ph_bytes *keys = ph_arena_zalloc(arena, users->count * sizeof *keys);
    struct ph_bytes *values = ph_arena_alloc(arena, users->count * sizeof *values);
    struct ph_plan plan;
    size_t count = 0;
    ph_plan_init(&plan, arena);
    for (size_t i = 0; i < users->count; i++) {
        owners[i] = ph_id_stored(users->list[i]);
    }
    /* A binding has the empty key. In the index, the subject is the owner and the user is the key. */
    PH_TRY(
        ph_records_get(accounts->db, PH_RECORD_OIDC_SUBJECT, owners, keys, users->count, arena, values, err));
    for (size_t i = 0; i < users->count; i++) {
        owners[count] = ph_id_stored(parse_note(values[i]).subject);
        keys[count] = users->list[i];
        count += ph_id_is_set(owners[count]) ? 1 : 0;
    }
    PH_TRY(ph_records_get(accounts->db, PH_RECORD_OIDC_INDEX, owners, keys, count, arena, values, err));
    for (size_t i = 0; i < count; i++) {
        if (values[i].len == 0) {
            put_index_row(accounts, &plan, owners[i].text, ph_id_stored(keys[i]));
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
