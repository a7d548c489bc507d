/* SPDX-License-Identifier: Apache-2.0 */
/* Domains and users. */
#include "account/ids.h"
#include "account/listing.h"
#include "account/user_name.h"
#include "api/api-private.h"
#include "api/search.h"
#include "base/local.h"

/* ---- Domains ---- */

static json_t *domain_name(struct ph_api_call *call, const json_t *item)
{
    return ph_api_member_matches(call, item, "domain") ? json_incref(json_object_get(item, "domain")) : NULL;
}

int ph_api_domains(struct ph_api_call *call)
{
    return ph_api_list(call, "domain list", domain_name);
}

int ph_api_domain_get(struct ph_api_call *call)
{
    int result = ph_domain_check(call->api->admin->accounts, ph_api_path_value(call, "domain"), call->err);
    return result == PH_OK ? ph_api_no_content(call) : result;
}

/* ---- Users ---- */

static json_t *plain_name(struct ph_api_call *call, const json_t *item)
{
    (void)call;
    return json_incref(json_object_get(item, "user"));
}

static json_t *named_user(struct ph_api_call *call, const json_t *item)
{
    return ph_api_member_matches(call, item, "user")
               ? json_pack("{s:O}", "username", json_object_get(item, "user"))
               : NULL;
}

int ph_api_domain_users(struct ph_api_call *call)
{
    return ph_api_list(call, "user list", plain_name);
}

enum { SEARCH_BATCH = 64 }; /* users whose display names are read in one round trip */

struct user_search {
    struct ph_arena arena; /* of one batch */
    struct ph_bytes addresses[SEARCH_BATCH];
    struct ph_id users[SEARCH_BATCH];
    size_t count;
    json_t *found;
    uint64_t offset;
    uint64_t limit;
    bool is_full; /* FOUND reaches the end of the page */
};

static int search_batch(struct ph_api_call *call, struct user_search *search)
{
    struct ph_bytes names[SEARCH_BATCH];
    const int result = ph_user_display_names(call->api->admin->accounts, search->users, search->count,
                                             &search->arena, names, call->err);
    for (size_t i = 0; result == PH_OK && i < search->count; i++) {
        const struct ph_bytes user = search->addresses[i];
        if (ph_api_matches(call, user) || ph_api_matches(call, names[i])) {
            json_array_append_new(search->found,
                                  json_pack("{s:s%}", "username", (const char *)user.ptr, user.len));
        }
    }
    const size_t found = json_array_size(search->found);
    search->is_full = result == PH_OK && found >= search->offset && found - search->offset >= search->limit;
    search->count = 0;
    ph_arena_reset(&search->arena);
    return result;
}

/* The listing has read a whole page of names before it calls this, so other statements may run. */
static int search_user(struct ph_api_call *call, const json_t *item, void *ctx)
{
    struct user_search *search = ctx;
    const json_t *user = json_object_get(item, "user");
    const struct ph_bytes address =
        ph_arena_bytes(&search->arena, ph_bytes_of(json_string_value(user), json_string_length(user)));
    search->addresses[search->count] = address;
    search->users[search->count++] = ph_user_id(call->api->admin->accounts, address);
    const int result = search->count == SEARCH_BATCH ? search_batch(call, search) : PH_OK;
    return search->is_full ? PH_ELIMIT : result;
}

/* Reads only the display names of users whom `user list` shows to the caller, and stops when the page is full. */
static int search_with_display_names(struct ph_api_call *call)
{
    struct user_search search = {.found = json_array()};
    ph_arena_init(&search.arena, 0);
    int result = ph_api_number(call, PH_API_LIMIT, UINT64_MAX, &search.limit);
    result = result == PH_OK ? ph_api_number(call, PH_API_OFFSET, 0, &search.offset) : result;
    result = result == PH_OK ? ph_api_run(call, "user list", search_user, &search, NULL) : result;
    if (search.is_full) {
        *call->err = (struct ph_error){0};
        result = PH_OK;
    } else if (result == PH_OK && search.count > 0) {
        result = search_batch(call, &search);
    }
    ph_arena_fini(&search.arena);
    if (result != PH_OK) {
        json_decref(search.found);
        return result;
    }
    return ph_api_page(call, search.found);
}

int ph_api_users(struct ph_api_call *call)
{
    const char *text = call->parameters[PH_API_SEARCH];
    return text != NULL && text[0] != '\0' && ph_api_flag(call, PH_API_DISPLAY_NAMES)
               ? search_with_display_names(call)
               : ph_api_list(call, "user list", named_user);
}

int ph_api_path_user(struct ph_api_call *call, struct ph_id *out_user)
{
    struct ph_accounts *accounts = call->api->admin->accounts;
    struct ph_bytes name = {0};
    PH_TRY(ph_user_canonical(accounts, ph_api_path_value(call, "user"), &call->arena, &name, call->err));
    return ph_user_find(accounts, name, &call->arena, out_user, call->err);
}

int ph_api_user_get(struct ph_api_call *call)
{
    int result = ph_api_path_user(call, &(struct ph_id){0});
    call->response->status = PH_HTTP_OK;
    return result;
}

static int find_password(struct ph_api_call *call, struct ph_bytes *out_password)
{
    const json_t *value = json_object_get(call->content, "password");
    if (!json_is_string(value) || json_string_length(value) == 0) {
        return ph_fail(call->err, PH_EINVALID, "expected {\"password\": \"...\"}");
    }
    *out_password = ph_bytes_of(json_string_value(value), json_string_length(value));
    return PH_OK;
}

int ph_api_user_put(struct ph_api_call *call)
{
    struct ph_bytes password;
    int result = find_password(call, &password);
    if (result == PH_OK) {
        /* The help desk may set a password, but not add a user. */
        result = ph_api_flag(call, PH_API_FORCE) && ph_api_path_user(call, &(struct ph_id){0}) == PH_OK
                     ? PH_ECONFLICT
                     : ph_api_run_with(call, "user add", password);
    }
    if (result == PH_ECONFLICT && ph_api_flag(call, PH_API_FORCE)) {
        *call->err = (struct ph_error){0};
        result = ph_api_run_with(call, "user passwd", password);
    }
    return result == PH_OK ? ph_api_no_content(call) : result;
}

/* Whoever does not exist has a wrong password, like anybody. */
int ph_api_user_verify(struct ph_api_call *call)
{
    struct ph_bytes password;
    int result = find_password(call, &password);
    if (result == PH_OK) {
        result = ph_api_run_with(call, "user verify", password);
    }
    if (result == PH_EDENIED || result == PH_ENOTFOUND) {
        ph_api_problem(call->response, PH_HTTP_UNAUTHORIZED, "the password is wrong");
        return PH_OK;
    }
    return result == PH_OK ? ph_api_no_content(call) : result;
}
