/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/recovery/person.h"

#include <xxhash.h>

#include "base/local.h"
#include "store/account/directory_link.h"
#include "store/account/user.h"

struct ph_bytes ph_person_entry(const struct ph_user_row *row)
{
    return ph_bytes_eq(row->alg, PH_DIRECTORY_ALG) ? row->password : PH_BYTES("");
}

int64_t ph_person_password_mark(const struct ph_user_row *row)
{
    return (int64_t)(XXH3_64bits(row->password.ptr, row->password.len) >> 16) + 1;
}

struct search {
    const struct ph_admin *admin;
    const struct ph_person *person;
    struct ph_person_match *match;
    struct ph_arena *arena;
    struct ph_error *err;
};

/* Accepts USER unless it has another directory entry. With NEEDS_ENTRY, it must have the person's. */
static int offer(const struct search *s, struct ph_id user, bool needs_entry)
{
    struct ph_user_row row = {0};
    const int result = ph_user_is_current(s->admin->accounts, user)
                           ? ph_store_user_get(s->admin->db, user, s->arena, &row, s->err)
                           : PH_ENOTFOUND;
    const struct ph_bytes entry = ph_person_entry(&row);
    if (result == PH_OK && !ph_id_is_set(s->match->user) &&
        (entry.len > 0 && s->person->entry.len > 0 ? ph_bytes_eq(entry, s->person->entry) : !needs_entry)) {
        s->match->user = user;
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

/* *OUT_USER is not set if ADDRESS has no user. */
static int look_up(const struct search *s, struct ph_bytes address, struct ph_id *out_user)
{
    const int result = address.len > 0 ? ph_user_find(s->admin->accounts, address, s->arena, out_user, s->err)
                                       : PH_ENOTFOUND;
    *out_user = result == PH_OK ? *out_user : PH_NO_ID;
    return result == PH_ENOTFOUND ? PH_OK : result;
}

static int offer_linked(const struct search *s)
{
    struct ph_id linked = {0};
    struct ph_id ignored = {0};
    PH_TRY(ph_store_directory_link_get(s->admin->db, s->person->entry, s->arena, &linked, s->err));
    if (!ph_user_is_current(s->admin->accounts, linked)) {
        return PH_OK;
    }
    PH_TRY(look_up(s, ph_user_name(s->admin->accounts, linked), &ignored)); /* may rename the account */
    return offer(s, linked, true);
}

int ph_person_find(const struct ph_admin *admin, const struct ph_person *person, struct ph_arena *arena,
                   struct ph_person_match *out_match, struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(admin->accounts);
    const struct search s = {admin, person, out_match, arena, err};
    struct ph_id namesake = {0};
    *out_match = (struct ph_person_match){0};
    PH_TRY(look_up(&s, person->name, &namesake));
    if (person->entry.len > 0) {
        PH_TRY(offer(&s, namesake, true));
        PH_TRY(offer_linked(&s));
    }
    PH_TRY(offer(&s, person->id, false));
    if (!ph_id_is_set(out_match->user)) {
        const struct ph_address_row row = ph_address_row(states, ph_id_address(states, person->id));
        out_match->is_ended = !ph_id_is_current(states, person->id);
        out_match->is_removed = out_match->is_ended &&
                                (ph_id_eq(row.previous, person->id) || ph_id_is_renamed(states, person->id));
    }
    return PH_OK;
}
