/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/recovery/person.h"

#include <xxhash.h>

#include "account/identity.h"
#include "base/local.h"
#include "store/account/directory_link.h"
#include "store/account/user.h"

struct search {
    const struct ph_admin *admin;
    const struct ph_person *person;
    struct ph_bytes user;
    bool is_taken; /* a user has the person's name or key */
    struct ph_arena *arena;
    struct ph_error *err;
};

struct ph_bytes ph_person_entry(const struct ph_user_row *row)
{
    return ph_bytes_eq(row->alg, PH_DIRECTORY_ALG) ? row->password : PH_BYTES("");
}

int64_t ph_person_password_mark(const struct ph_user_row *row)
{
    return (int64_t)(XXH3_64bits(row->password.ptr, row->password.len) >> 16) + 1;
}

/* Accepts the user NAME unless it has another directory entry. With NEEDS_ENTRY, it must have the person's. */
static int offer(struct search *s, struct ph_bytes name, bool needs_entry)
{
    struct ph_user_row row = {0};
    const int result = ph_store_user_get(s->admin->db, name, s->arena, &row, s->err);
    const struct ph_bytes entry = ph_person_entry(&row);
    if (result == PH_OK && s->user.len == 0 &&
        (entry.len > 0 && s->person->entry.len > 0 ? ph_bytes_eq(entry, s->person->entry) : !needs_entry)) {
        s->user = name;
    }
    s->is_taken = s->is_taken || (result == PH_OK && !needs_entry);
    return result == PH_ENOTFOUND ? PH_OK : result;
}

static int offer_entry(struct search *s)
{
    struct ph_bytes linked = {0};
    PH_TRY(s->person->name.len > 0 ? offer(s, s->person->name, true) : PH_OK);
    PH_TRY(ph_store_directory_link_get(s->admin->db, s->person->entry, s->arena, &linked, s->err));
    int result = PH_OK;
    if (linked.len > 0) {
        result = ph_user_check(s->admin->accounts, linked, s->err); /* may rename the account */
        result = result == PH_OK || result == PH_ENOTFOUND
                     ? ph_store_directory_link_get(s->admin->db, s->person->entry, s->arena, &linked, s->err)
                     : result;
    }
    return result == PH_OK && linked.len > 0 ? offer(s, linked, true) : result;
}

int ph_person_find(const struct ph_admin *admin, const struct ph_person *person, struct ph_arena *arena,
                   struct ph_person_match *out_match, struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(admin->accounts);
    struct search s = {.admin = admin, .person = person, .arena = arena, .err = err};
    struct ph_bytes name;
    int result = person->name.len > 0 ? ph_user_check(admin->accounts, person->name, err) : PH_ENOTFOUND;
    s.is_taken = result == PH_OK;
    result = result == PH_ENOTFOUND ? PH_OK : result;
    result = result == PH_OK && person->entry.len > 0 ? offer_entry(&s) : result;
    if (result == PH_OK && ph_identity_find(states, person->key, arena, &name)) {
        result = offer(&s, name, false);
    }
    *out_match = (struct ph_person_match){.user = s.user};
    if (s.user.len > 0) {
        out_match->verdict = ph_bytes_eq(s.user, person->name) ? PH_VERDICT_SAME : PH_VERDICT_CHANGED;
    } else {
        out_match->verdict = s.is_taken ? PH_VERDICT_ANOTHERS : PH_VERDICT_MISSING;
        out_match->is_removed = ph_identity_was_removed(states, person->key, arena);
    }
    return result;
}

struct skipping {
    const struct ph_admin *admin;
    const struct ph_admin *other;
    struct ph_error *err;
};

static int skip_key(struct ph_bytes other_name, void *ctx)
{
    const struct skipping *s = ctx;
    struct ph_account_states *states = ph_accounts_states(s->admin->accounts);
    PH_LOCAL_ARENA(arena);
    struct ph_bytes name;
    const struct ph_bytes key = ph_identity_key(ph_accounts_states(s->other->accounts), other_name, &arena);
    const int result = ph_identity_find(states, key, &arena, &name)
                           ? ph_store_user_check(s->admin->db, name, s->err)
                           : PH_OK;
    return result == PH_ENOTFOUND ? ph_identity_skip_key(states, name, s->err) : result;
}

int ph_person_skip_keys(const struct ph_admin *admin, const struct ph_admin *other, struct ph_error *err)
{
    return ph_store_user_each(other->db, PH_BYTES(""), PH_BYTES(""), skip_key,
                              &(struct skipping){admin, other, err}, err);
}
