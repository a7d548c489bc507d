/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A record is named "ID<TAB>SESSION", and its value is "UNTIL MADE STAMP TERMS MAKER". The times are Unix milliseconds. The maker is
 * "admin:" and an account's id, "token:" and its name, or another actor, who needed no grant.
 */
#include "admin/account/links.h"

#include "account/account_state.h"
#include "account/customers.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "account/epoch.h"
#include "account/ids.h"
#include "account/records.h"
#include "admin/core/operations-private.h"
#include "admin/core/rights.h"
#include "auth/credential/tokens.h"
#include "auth/roles.h"
#include "base/local.h"

#include <inttypes.h>
#include <xxhash.h>

#define ADMINISTRATOR PH_BYTES("admin:")
#define TOKEN PH_BYTES("token:")

static const char *text_of(const struct ph_account_job *job, struct ph_bytes text)
{
    return ph_arena_strdup(job->arena, text);
}

static uint64_t now_ms(const struct ph_account_job *job)
{
    return ph_real_us(job->admin->clock) / 1000;
}

static struct ph_bytes name_of(const struct ph_account_job *job, const struct ph_web_session *session)
{
    return ph_bytes_str(ph_arena_printf(job->arena, "%s\t%s", text_of(job, session->user.text),
                                        text_of(job, ph_web_session_id(session, job->arena))));
}

/* The rename of a domain implies a customer and widens its roles to the new domain. Neither counts here. */
uint64_t ph_link_terms(struct ph_accounts *accounts, struct ph_id user)
{
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes domain = ph_domain_of(ph_user_name(accounts, user));
    const struct ph_bytes customer =
        ph_domain_has_customer(accounts, domain) ? ph_customer_name(accounts, domain, &arena) : PH_BYTES("");
    struct ph_role role = {"user"};
    (void)ph_role_get(accounts, user, &arena, &role);
    const char *text = ph_arena_printf(&arena, "%s\n%s\n%s", role.name,
                                       ph_arena_strdup(&arena, ph_role_given_domains(accounts, user, &arena)),
                                       ph_arena_strdup(&arena, customer));
    return XXH3_64bits(text, strlen(text));
}

/* A lockdown of the administrator who made the link changes these terms too. MAKER is not set for other makers. */
static uint64_t terms_of(struct ph_accounts *accounts, struct ph_id user, struct ph_id maker)
{
    return ph_link_terms(accounts, user) ^
           (ph_id_is_set(maker) ? ph_epoch_of(ph_accounts_states(accounts), maker) : 0);
}

static uint64_t digest_of(const struct ph_password_stamp *stamp)
{
    return XXH3_64bits(stamp->hash, sizeof stamp->hash);
}

/* ---- Making and ending ---- */

int ph_link_make(const struct ph_account_job *job, const struct ph_admin_request *request, unsigned seconds,
                 struct ph_bytes *out_token)
{
    const struct ph_admin *admin = job->admin;
    struct ph_account_states *states = ph_accounts_states(admin->accounts);
    struct ph_web_session session = {.user = job->user, .page = PH_WEB_INVITATION, .via = PH_BYTES("link")};
    const char *maker = request->actor == NULL ? "local" : request->actor;
    struct ph_id id = PH_NO_ID;
    if (ph_bytes_starts(ph_bytes_str(maker), ADMINISTRATOR)) {
        id = ph_id_of(states, ph_bytes_str(maker + ADMINISTRATOR.len));
        maker = ph_arena_printf(job->arena, "admin:%s", text_of(job, id.text));
    }
    PH_TRY(ph_password_stamp_get(admin->accounts, job->user, &session.stamp, job->err));
    PH_TRY(ph_web_session_begin(admin->db, admin->clock, &session, seconds, job->arena, job->err));
    const char *value =
        ph_arena_printf(job->arena, "%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64 " %s",
                        now_ms(job) + (seconds * UINT64_C(1000)), now_ms(job), digest_of(&session.stamp),
                        terms_of(admin->accounts, job->user, id), maker);
    *out_token = session.token;
    return ph_account_state_set(states, PH_ACCOUNT_LINK, name_of(job, &session), ph_bytes_str(value),
                                job->err);
}

int ph_link_revoke(const struct ph_account_job *job, const struct ph_link *link)
{
    return ph_account_state_set(ph_accounts_states(job->admin->accounts), PH_ACCOUNT_LINK, link->name,
                                PH_BYTES(""), job->err);
}

/* ---- Reading ---- */

struct record {
    uint64_t until_ms;
    uint64_t made_ms;
    uint64_t stamp;
    uint64_t terms;
    struct ph_bytes maker;
};

/* A record that cannot be read has expired. */
static struct record parse(struct ph_bytes value)
{
    struct record record = {0};
    const bool is_valid = ph_bytes_to_u64(ph_bytes_next_word(&value), &record.until_ms) &&
                          ph_bytes_to_u64(ph_bytes_next_word(&value), &record.made_ms) &&
                          ph_bytes_to_u64(ph_bytes_next_word(&value), &record.stamp) &&
                          ph_bytes_to_u64(ph_bytes_next_word(&value), &record.terms);
    record.maker = ph_bytes_trim(value);
    record.until_ms = is_valid ? record.until_ms : 0;
    return record;
}

static struct ph_id user_of(struct ph_bytes name)
{
    return ph_id_stored(ph_bytes_first(name, ph_bytes_find(name, '\t')));
}

/* Returns PH_NO_ID unless an administrator made the link. */
static struct ph_id administrator_of(const struct record *record)
{
    return ph_bytes_starts(record->maker, ADMINISTRATOR)
               ? ph_id_stored(ph_bytes_from(record->maker, ADMINISTRATOR.len))
               : PH_NO_ID;
}

/* Completes a LINK that has its name and value. */
static void describe(const struct ph_account_job *job, struct ph_link *link)
{
    struct ph_account_states *states = ph_accounts_states(job->admin->accounts);
    const struct record record = parse(link->value);
    const struct ph_id user = user_of(link->name);
    const struct ph_id maker = administrator_of(&record);
    const bool is_current = ph_id_is_current(states, user);
    link->user = is_current ? user : PH_NO_ID;
    link->address = is_current ? ph_id_address(states, user) : PH_BYTES("");
    link->until_ms = record.until_ms;
    link->maker = record.maker;
    if (ph_id_is_set(maker)) {
        link->maker =
            ph_bytes_str(ph_arena_printf(job->arena, "admin:%s", text_of(job, ph_id_address(states, maker))));
    }
}

struct listing {
    struct ph_arena *arena;
    unsigned selection;
    struct ph_id user;
    struct ph_link *first;
};

static void add_link(struct ph_bytes name, struct ph_bytes value, void *ctx)
{
    struct listing *listing = ctx;
    bool is_selected = listing->selection == PH_LINKS_ALL || ((listing->selection & PH_LINKS_FOR_USER) != 0 &&
                                                              ph_id_eq(user_of(name), listing->user));
    if (!is_selected && (listing->selection & PH_LINKS_BY_USER) != 0) {
        const struct record record = parse(value);
        is_selected = ph_id_is_set(listing->user) && ph_id_eq(administrator_of(&record), listing->user);
    }
    if (is_selected) {
        const struct ph_link link = {ph_arena_bytes(listing->arena, name),
                                     ph_arena_bytes(listing->arena, value), .next = listing->first};
        listing->first = ph_arena_copy(listing->arena, &link, sizeof link);
    }
}

struct ph_link *ph_links_recorded(const struct ph_account_job *job, unsigned selection)
{
    struct ph_account_states *states = ph_accounts_states(job->admin->accounts);
    struct listing listing = {job->arena, selection, job->user};
    ph_account_state_each(states, PH_ACCOUNT_LINK,
                          selection == PH_LINKS_FOR_USER ? job->user.text : PH_BYTES(""), add_link, &listing);
    for (struct ph_link *link = listing.first; link != NULL; link = link->next) {
        describe(job, link);
    }
    return listing.first;
}

int ph_links_list(const struct ph_account_job *job, unsigned selection, struct ph_link **out_links)
{
    *out_links = ph_links_recorded(job, selection);
    for (struct ph_link **link = out_links; *link != NULL;) {
        const int result = ph_link_check(job, *link);
        if (result == PH_EDENIED) {
            *link = (*link)->next;
        } else {
            PH_TRY(result);
            link = &(*link)->next;
        }
    }
    return PH_OK;
}

json_t *ph_link_item(const struct ph_link *link)
{
    return json_pack("{s:o, s:o, s:o}", "user", ph_op_string(link->address), "maker",
                     ph_op_string(link->maker), "until", ph_op_date((int64_t)link->until_ms));
}

/* ---- Checking ---- */

struct token_search {
    const struct ph_account_job *job;
    uint64_t made_ms;
    struct ph_grant *grant;
};

/* A later token of the same name is another one. */
static int take_token(const struct ph_admin_token_row *row, void *ctx)
{
    const struct token_search *search = ctx;
    const struct ph_account_job *job = search->job;
    struct ph_bytes scopes = ph_arena_bytes(job->arena, row->scopes);
    if ((uint64_t)row->created_ms <= search->made_ms &&
        (row->expires_ms == 0 || (uint64_t)row->expires_ms > now_ms(job))) {
        search->grant->domains = ph_token_domains(job->admin->accounts, &scopes, job->arena);
        (void)!ph_token_scopes_parse(scopes, &search->grant->scopes, NULL);
    }
    return PH_OK;
}

/* Sets *OUT_GRANT to what the maker may do now. It has no scopes if the maker is gone or suspended. */
static int read_grant(const struct ph_account_job *job, const struct record *record,
                      struct ph_grant *out_grant)
{
    struct ph_accounts *accounts = job->admin->accounts;
    const struct ph_id maker = administrator_of(record);
    struct ph_role role;
    *out_grant = (struct ph_grant){0};
    if (ph_bytes_starts(record->maker, TOKEN)) {
        return ph_store_admin_token_find(job->admin->db, PH_TOKEN_BY_NAME,
                                         ph_bytes_from(record->maker, TOKEN.len), take_token,
                                         &(struct token_search){job, record->made_ms, out_grant}, job->err);
    }
    if (!ph_user_is_blocked(accounts, maker) && ph_role_get(accounts, maker, job->arena, &role)) {
        *out_grant = role.grant;
    }
    return PH_OK;
}

static int check_maker(const struct ph_account_job *job, const struct record *record,
                       const struct ph_link *link)
{
    struct ph_grant grant;
    struct ph_role role;
    if (!ph_bytes_starts(record->maker, ADMINISTRATOR) && !ph_bytes_starts(record->maker, TOKEN)) {
        return PH_OK;
    }
    PH_TRY(read_grant(job, record, &grant));
    return ph_admin_check_scopes(&grant, "user invite", NULL) == PH_OK &&
                   ph_grant_covers(&grant, link->address) &&
                   (!ph_role_get(job->admin->accounts, link->user, job->arena, &role) ||
                    ph_grant_includes(&grant, &role.grant))
               ? PH_OK
               : PH_EDENIED;
}

int ph_link_check(const struct ph_account_job *job, const struct ph_link *link)
{
    const struct ph_admin *admin = job->admin;
    const struct record record = parse(link->value);
    const struct ph_record_mark session = {PH_RECORD_WEB_SESSIONS, link->user,
                                           ph_bytes_from(link->name, ph_bytes_find(link->name, '\t') + 1)};
    struct ph_password_stamp stamp;
    if (!ph_id_is_set(link->user) || record.until_ms <= now_ms(job) ||
        record.terms != terms_of(admin->accounts, link->user, administrator_of(&record)) ||
        ph_user_changed_hands_us(admin->accounts, link->user) / 1000 > record.made_ms) {
        return PH_EDENIED;
    }
    const int result = ph_password_stamp_get(admin->accounts, link->user, &stamp, job->err);
    if (result != PH_OK || digest_of(&stamp) != record.stamp) {
        return result == PH_OK || result == PH_ENOTFOUND ? PH_EDENIED : result;
    }
    const int is_marked = ph_record_is_marked(admin->db, admin->clock, session, job->err);
    if (is_marked != 1) {
        return is_marked < 0 ? is_marked : PH_EDENIED;
    }
    return check_maker(job, &record, link);
}

int ph_link_check_session(const struct ph_account_job *job, const struct ph_web_session *session)
{
    PH_TRY(ph_account_learn_changes(job->admin, job->err));
    struct ph_link link = {name_of(job, session)};
    if (!ph_account_state_get(ph_accounts_states(job->admin->accounts), PH_ACCOUNT_LINK, link.name,
                              job->arena, &link.value)) {
        return PH_EDENIED;
    }
    describe(job, &link);
    return ph_link_check(job, &link);
}
