/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Users. A name that SASLprep changes is refused: its owner could never log in, because clients prepare names so
 * (RFC 4616 section 2, RFC 5802 section 5.1).
 */
#include "account/accounts-private.h"

#include "account/account_state.h"
#include "account/address.h"
#include "account/customers.h"
#include "account/directory/directory-private.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "account/listing.h"
#include "account/unclaimed.h"
#include "account/unicode.h"
#include "account/user_name.h"
#include "base/local.h"
#include "net/pool.h"
#include "store/account/account_index.h"
#include "store/account/mapping.h"

enum { PREPARED_NAME_MAX = 4 * PH_ADDRESS_MAX };

static int lack_user(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    const struct ph_bytes name = ph_user_name(accounts, user);
    return ph_fail(err, PH_ENOTFOUND, "user %.*s does not exist", (int)name.len, (const char *)name.ptr);
}

int ph_accounts_check_user(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    bool is_there = false;
    if (!ph_name_cache_get(accounts->names, PH_NAME_USER, user.text, NULL, &is_there, NULL)) {
        const uint64_t mark = ph_name_cache_mark(accounts->names);
        const int result = ph_store_user_check(accounts->db, user, err);
        PH_TRY(result == PH_ENOTFOUND ? PH_OK : result);
        is_there = result == PH_OK;
        ph_name_cache_put(accounts->names, mark, PH_NAME_USER, user.text, is_there, (struct ph_bytes){0});
    }
    return is_there ? PH_OK : lack_user(accounts, user, err);
}

int ph_user_check(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    return ph_user_is_current(accounts, user) ? ph_accounts_check_user(accounts, user, err)
                                              : lack_user(accounts, user, err);
}

int ph_user_find(struct ph_accounts *accounts, struct ph_bytes address, struct ph_arena *arena,
                 struct ph_id *out_user, struct ph_error *err)
{
    *out_user = PH_NO_ID;
    if (ph_user_canonical(accounts, address, arena, &address, err) != PH_OK) {
        return ph_fail(err, PH_ENOTFOUND, "no such user: the name is not a valid address");
    }
    /* This settles who has the address. An account that exists can be managed whatever the directory says. */
    const int result = accounts->directory == NULL ? PH_OK : ph_user_check_current(accounts, address, err);
    *out_user = ph_id_copy(arena, ph_user_id(accounts, address));
    if (accounts->directory == NULL) {
        return ph_accounts_check_user(accounts, *out_user, err);
    }
    return result == PH_OK || ph_accounts_check_user(accounts, *out_user, NULL) == PH_OK ? PH_OK : result;
}

int ph_accounts_check_name(struct ph_bytes address, struct ph_error *err)
{
    struct ph_buf prepared = PH_BUF(PREPARED_NAME_MAX);
    int result = ph_unicode_saslprep(address, PH_SASLPREP_STORED, &prepared, err);
    if (result == PH_OK && !ph_bytes_eq(ph_buf_view(&prepared), address)) {
        result = ph_fail(err, PH_EINVALID,
                         "SASLprep normalization changes this name, so it could not be used to log in");
    }
    if (result == PH_OK && ph_accounts_is_reserved(address)) {
        result = ph_fail(err, PH_EINVALID, "* is reserved and cannot be a user name");
    }
    ph_buf_fini(&prepared);
    return result;
}

/* Refuses an address that would take over the mail of James's user without a domain. */
static int check_local_part_is_free(struct ph_accounts *accounts, struct ph_bytes local, struct ph_error *err)
{
    int result = ph_store_user_check(accounts->db, ph_user_id(accounts, local), err);
    if (result == PH_OK) {
        return ph_fail(err, PH_ECONFLICT, "user %.*s already exists without a domain, and has this address",
                       (int)local.len, (const char *)local.ptr);
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

static int check_has_no_user(struct ph_accounts *accounts, struct ph_bytes address, struct ph_error *err)
{
    PH_TRY(ph_accounts_check_name(address, err));
    PH_TRY(ph_accounts_check_domain(accounts, ph_domain_of(address), err));
    const int result = ph_store_user_check(accounts->db, ph_user_id(accounts, address), NULL);
    if (result == PH_OK) {
        return ph_fail(err, PH_ECONFLICT, "user %.*s already exists", (int)address.len,
                       (const char *)address.ptr);
    }
    return result == PH_ENOTFOUND ? PH_OK
                                  : ph_fail(err, result, "cannot check in the store whether the user exists");
}

/* Cheap refusals first; the conditions that count are those of the statement. */
int ph_user_check_new(struct ph_accounts *accounts, struct ph_bytes address, struct ph_error *err)
{
    bool has_alias = false;
    PH_TRY(check_has_no_user(accounts, address, err));
    if (accounts->is_shared_with_james) {
        PH_TRY(check_local_part_is_free(
            accounts, ph_bytes_first(address, address.len - ph_domain_of(address).len - 1), err));
    }
    PH_TRY(ph_accounts_has_alias(accounts, address, &has_alias, err));
    return has_alias ? ph_fail(err, PH_ECONFLICT, "%.*s is already an alias", (int)address.len,
                               (const char *)address.ptr)
                     : PH_OK;
}

int ph_user_check_rename(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes to,
                         struct ph_error *err)
{
    if (accounts->is_shared_with_james) {
        return ph_fail(
            err, PH_EINVALID,
            "cannot rename a user in a keyspace shared with James: use James's username change task");
    }
    PH_TRY(ph_store_user_check(accounts->db, user, err));
    PH_TRY(check_has_no_user(accounts, to, err));
    return ph_domains_have_same_customer(accounts, ph_domain_of(ph_user_name(accounts, user)),
                                         ph_domain_of(to))
               ? PH_OK
               : ph_domain_check_free_place(accounts, to, err);
}

/* Records that ADDRESS gets a user, without changing its id. The user is not one from before the domain changed hands, and the address
 * no longer stands in for an account that was renamed (account/old_names.h). */
static int note_new_holder(struct ph_accounts *accounts, struct ph_bytes address, struct ph_error *err)
{
    PH_TRY(ph_address_attach(accounts, address, PH_NO_ID, err));
    const struct ph_address_row row = ph_address_row(accounts->states, address);
    const uint64_t tenure_us = ph_domain_tenure_start_us(accounts, ph_domain_of(address));
    const bool was_renamed = !ph_id_eq(row.previous, row.id) && ph_user_is_current(accounts, row.previous);
    if (row.since_us >= tenure_us && !was_renamed) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    const struct ph_address_row noted = {row.id, row.since_us > tenure_us ? row.since_us : tenure_us,
                                         was_renamed ? PH_NO_ID : row.previous};
    return ph_account_state_set(accounts->states, PH_ACCOUNT_ADDRESS, address,
                                ph_address_row_format(noted, &arena), err);
}

int ph_user_plan_add(struct ph_accounts *accounts, const struct ph_user_row *row, struct ph_plan *plan,
                     struct ph_error *err)
{
    const struct ph_bytes address = ph_user_name(accounts, row->id);
    if (!ph_user_is_current(accounts, row->id)) {
        return ph_fail(err, PH_EBUSY, "%.*s changed hands during the command: try again", (int)address.len,
                       (const char *)address.ptr);
    }
    PH_TRY(ph_account_check_settled(accounts, row->id, err));
    PH_TRY(note_new_holder(accounts, address, err));
    PH_TRY(ph_james_exempt_new_user(accounts, row->id, err));
    ph_store_user_add(plan, row, ph_domain_of(address));
    ph_account_announce_with(accounts->states, plan, PH_ACCOUNT_USER_CHANGED, row->id.text);
    return PH_OK;
}

void ph_user_added(struct ph_accounts *accounts, struct ph_id user)
{
    ph_name_cache_drop(accounts->names, PH_NAME_USER, user.text);
}

static int insert_user(struct ph_accounts *accounts, const struct ph_user_row *row, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    PH_TRY(ph_user_plan_add(accounts, row, &plan, err));
    const int result = ph_db_apply(accounts->db, &plan, err);
    ph_user_added(accounts, row->id);
    return result;
}

int ph_user_insert(struct ph_accounts *accounts, const struct ph_user_row *row, struct ph_error *err)
{
    const struct ph_bytes address = ph_user_name(accounts, row->id);
    if (ph_domain_setting_get(accounts, ph_domain_of(address), PH_DOMAIN_USER_LIMIT) == PH_DOMAIN_UNSET) {
        return insert_user(accounts, row, err);
    }
    ph_pool_blocking_begin();
    pthread_mutex_lock(&accounts->user_limit_lock);
    int result = ph_domain_check_free_place(accounts, address, err);
    result = result == PH_OK ? insert_user(accounts, row, err) : result;
    pthread_mutex_unlock(&accounts->user_limit_lock);
    ph_pool_blocking_end();
    return result;
}

int ph_user_add_row(struct ph_accounts *accounts, const struct ph_user_row *row, struct ph_error *err)
{
    PH_TRY(ph_user_check_new(accounts, ph_user_name(accounts, row->id), err));
    return ph_user_insert(accounts, row, err);
}

int ph_user_remove(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    struct ph_bytes local;
    struct ph_bytes domain;
    ph_plan_init(&plan, &arena);
    if (ph_address_split(user.text, &local, &domain)) {
        ph_store_mapping_remove_source(&plan, local, domain);
    }
    ph_store_user_remove(&plan, user);
    ph_account_announce_with(accounts->states, &plan, PH_ACCOUNT_USER_CHANGED, user.text);
    const int result = ph_db_apply(accounts->db, &plan, err);
    ph_name_cache_drop(accounts->names, PH_NAME_USER, user.text);
    ph_name_cache_drop(accounts->names, PH_NAME_MAPPINGS, user.text);
    return result == PH_ENOTFOUND ? lack_user(accounts, user, err) : result;
}

/* ---- Lists ---- */

/* The store has each user under the first address of their id. Where it lists them in order, the renamed ones are merged in. */
struct listing {
    struct ph_accounts *accounts;
    struct ph_bytes domain;
    struct ph_bytes after;
    int (*each)(struct ph_id user, void *ctx);
    void *ctx;
    struct ph_error *err;
    bool is_merged;
    const struct ph_renamed *renamed; /* groups and aliases too */
    size_t count;
    size_t next;
    size_t checked; /* `exist` covers the items from `first_checked` to before this one */
    size_t first_checked;
    bool exist[PH_STORE_PAGE_ROWS];
};

static int check_next_renamed(struct listing *listing)
{
    struct ph_id users[PH_STORE_PAGE_ROWS];
    size_t count = 0;
    for (; count < PH_STORE_PAGE_ROWS && listing->next + count < listing->count; count++) {
        users[count] = listing->renamed[listing->next + count].id;
    }
    listing->first_checked = listing->next;
    listing->checked = listing->next + count;
    return ph_store_users_check(listing->accounts->db, users, count, listing->exist, listing->err);
}

/* Lists the renamed users whose address is before UNTIL, or the rest if that is NULL. */
static int list_renamed(struct listing *listing, const struct ph_bytes *until)
{
    int result = PH_OK;
    for (; result == PH_OK && listing->is_merged && listing->next < listing->count; listing->next++) {
        const struct ph_renamed *one = &listing->renamed[listing->next];
        if (until != NULL && ph_bytes_compare(one->address, *until) >= 0) {
            break;
        }
        PH_TRY(listing->next < listing->checked ? PH_OK : check_next_renamed(listing));
        if (listing->exist[listing->next - listing->first_checked]) {
            result = listing->each(one->id, listing->ctx);
        }
    }
    return result;
}

static int list_stored(struct ph_id user, void *ctx)
{
    struct listing *listing = ctx;
    const struct ph_bytes first = ph_id_first_address(user.text);
    const int result = list_renamed(listing, &first);
    const struct ph_bytes address = ph_user_name(listing->accounts, user);
    const bool is_listed =
        listing->is_merged ? ph_bytes_eq(address, first) && !ph_bytes_eq(address, listing->after)
                           : listing->domain.len == 0 || ph_bytes_eq(ph_domain_of(address), listing->domain);
    return result == PH_OK && is_listed && ph_user_is_current(listing->accounts, user)
               ? listing->each(user, listing->ctx)
               : result;
}

/* In the order of tokens, a list continues after the id that had the address. */
static int find_position(struct listing *listing, struct ph_address_row row, struct ph_bytes *out_after)
{
    const int result =
        ph_id_is_set(row.previous) ? ph_accounts_check_user(listing->accounts, row.id, listing->err) : PH_OK;
    *out_after = result == PH_ENOTFOUND ? row.previous.text : row.id.text;
    return result == PH_ENOTFOUND ? PH_OK : result;
}

int ph_user_list(struct ph_accounts *accounts, struct ph_bytes domain_or_empty,
                 int (*each)(struct ph_id user, void *ctx), void *ctx, struct ph_error *err)
{
    return ph_user_list_after(accounts, domain_or_empty, (struct ph_bytes){0}, each, ctx, err);
}

int ph_user_list_after(struct ph_accounts *accounts, struct ph_bytes domain_or_empty, struct ph_bytes after,
                       int (*each)(struct ph_id user, void *ctx), void *ctx, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_bytes domain = domain_or_empty;
    PH_TRY(domain.len > 0 ? ph_domain_canonical(domain, &arena, &domain, err) : PH_OK);
    struct listing listing = {
        accounts, domain, after, each, ctx, err, .is_merged = ph_db_traits(accounts->db)->is_local};
    const struct ph_address_row row = ph_address_row(accounts->states, after);
    listing.renamed = ph_ids_renamed(accounts->states, domain, &arena, &listing.count);
    if (!listing.is_merged && domain.len > 0 && (listing.count > 0 || row.since_us > 0)) {
        PH_TRY(ph_store_index_is_complete(accounts->db, &listing.is_merged, err));
    }
    if (!listing.is_merged) {
        PH_TRY(find_position(&listing, row, &after));
        return ph_store_user_each(accounts->db, listing.count > 0 ? PH_BYTES("") : domain, after, list_stored,
                                  &listing, err);
    }
    while (listing.next < listing.count &&
           ph_bytes_compare(listing.renamed[listing.next].address, after) <= 0) {
        listing.next++;
    }
    const int result = ph_store_user_each(accounts->db, domain, after, list_stored, &listing, err);
    return result == PH_OK ? list_renamed(&listing, NULL) : result;
}
