/* SPDX-License-Identifier: Apache-2.0 */
/*
 * 256 random bits need no slow hash: nobody guesses them, and every request is checked.
 */
#include "auth/credential/tokens.h"

#include <sodium.h>

#include "account/customers.h"
#include "account/domain_tenure.h"
#include "account/epoch.h"
#include "auth/access.h"
#include "auth/credential/user_tokens.h"
#include "base/buf.h"
#include "base/local.h"
#include "base/mem.h"

enum { SECRET_BYTES = 32, NAME_MAX_BYTES = 64 };
static const char PREFIX[] = "posthouse_";
static const char OF_USER[] = PH_TOKEN_OF_USER;
static const char IN_DOMAINS[] = PH_TOKEN_IN_DOMAINS;
static const int64_t DAY_MS = INT64_C(24) * 60 * 60 * 1000;

static const struct {
    const char *name;
    unsigned bits;
} scope_words[] = {
#define PH_TOKEN_SCOPE_WORD(name, text, doc) {text, PH_TOKEN_##name},
    PH_TOKEN_SCOPES(PH_TOKEN_SCOPE_WORD)
#undef PH_TOKEN_SCOPE_WORD
        {"all", PH_TOKEN_ALL},
};

static unsigned find_scope(struct ph_bytes word)
{
    for (size_t i = 0; i < sizeof scope_words / sizeof scope_words[0]; i++) {
        if (ph_bytes_eq(word, ph_bytes_str(scope_words[i].name))) {
            return scope_words[i].bits;
        }
    }
    return 0;
}

int ph_token_scopes_parse(struct ph_bytes text, unsigned *out_scopes, struct ph_error *err)
{
    *out_scopes = 0;
    while (text.len > 0) {
        size_t end = 0;
        while (end < text.len && text.ptr[end] != ' ' && text.ptr[end] != ',') {
            end++;
        }
        struct ph_bytes word = ph_bytes_first(text, end);
        unsigned bits = find_scope(word);
        if (word.len > 0 && bits == 0) {
            return ph_fail(
                err, PH_EINVALID,
                "expected scopes (metrics, read, accounts, mail, server, all, mirror, helpdesk, compliance), found \"%.*s\"",
                (int)(word.len > 60 ? 60 : word.len), (const char *)word.ptr);
        }
        *out_scopes |= bits;
        text = ph_bytes_from(text, end + 1);
    }
    return *out_scopes != 0 ? PH_OK : ph_fail(err, PH_EINVALID, "expected at least one scope");
}

void ph_token_hash(struct ph_bytes text, uint8_t out_hash[PH_TOKEN_HASH])
{
    _Static_assert(PH_TOKEN_HASH == crypto_hash_sha256_BYTES, "it is SHA-256");
    crypto_hash_sha256(out_hash, text.ptr, text.len);
}

static struct ph_bytes hash_token(struct ph_bytes text, struct ph_arena *arena)
{
    uint8_t *hash = ph_arena_alloc(arena, PH_TOKEN_HASH);
    ph_token_hash(text, hash);
    return ph_bytes_of(hash, PH_TOKEN_HASH);
}

/* ---- Making and revoking ---- */

struct search {
    struct ph_accounts *accounts; /* NULL: a token that has ended counts too */
    struct ph_plan *plan;         /* what removes it; NULL: only look */
    bool is_found;
};

static int note_found(const struct ph_admin_token_row *row, void *ctx)
{
    struct search *search = ctx;
    search->is_found |=
        search->accounts == NULL || ph_token_check_owner(search->accounts, row, NULL) == PH_OK;
    if (search->plan != NULL) {
        ph_store_admin_token_remove(search->plan, row->hash);
    }
    return 0;
}

static int check_name(struct ph_accounts *accounts, struct ph_bytes name, struct ph_error *err)
{
    if (name.len == 0 || name.len > NAME_MAX_BYTES) {
        return ph_fail(err, PH_EINVALID, "expected a name of 1 to %d bytes", NAME_MAX_BYTES);
    }
    struct search search = {.accounts = accounts};
    int result =
        ph_store_admin_token_find(ph_accounts_db(accounts), PH_TOKEN_BY_NAME, name, note_found, &search, err);
    return result == PH_OK && search.is_found ? ph_fail(err, PH_ECONFLICT, "token %.*s already exists",
                                                        (int)name.len, (const char *)name.ptr)
                                              : result;
}

static void make_text(char out_text[PH_TOKEN_TEXT_MAX])
{
    uint8_t secret[SECRET_BYTES];
    randombytes_buf(secret, sizeof secret);
    memcpy(out_text, PREFIX, sizeof PREFIX - 1);
    sodium_bin2base64(out_text + sizeof PREFIX - 1, PH_TOKEN_TEXT_MAX - (sizeof PREFIX - 1), secret,
                      sizeof secret, sodium_base64_VARIANT_URLSAFE_NO_PADDING);
    ph_wipe(secret, sizeof secret);
}

static char *format_scopes(unsigned scopes, struct ph_bytes domains, struct ph_arena *arena)
{
    char *text = ph_arena_strdup(arena, PH_BYTES(""));
    for (size_t i = 0; i < PH_TOKEN_SCOPE_COUNT; i++) {
        if ((scopes & scope_words[i].bits) != 0) {
            text = ph_arena_printf(arena, "%s%s%s", text, text[0] == '\0' ? "" : " ", scope_words[i].name);
        }
    }
    return domains.len == 0 ? text
                            : ph_arena_printf(arena, "%s%s%.*s", text, IN_DOMAINS, (int)domains.len,
                                              (const char *)domains.ptr);
}

int ph_token_create(struct ph_accounts *accounts, const struct ph_clock *clock,
                    const struct ph_token_options *options, char out_text[PH_TOKEN_TEXT_MAX],
                    struct ph_error *err)
{
    struct ph_db *db = ph_accounts_db(accounts);
    int result = check_name(accounts, options->name, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    make_text(out_text);
    int64_t now_ms = (int64_t)(ph_real_us(clock) / 1000);
    const struct ph_admin_token_row row = {
        .hash = hash_token(ph_bytes_str(out_text), &arena),
        .name = options->name,
        .scopes = ph_bytes_str(
            ph_id_is_set(options->user)
                ? ph_arena_printf(&arena, "%s%.*s", OF_USER, (int)options->user.text.len,
                                  (const char *)options->user.text.ptr)
                : format_scopes(options->scopes, ph_domain_ids(accounts, options->domains, &arena), &arena)),
        .created_ms = now_ms,
        .expires_ms = options->days == 0 ? 0 : now_ms + options->days * DAY_MS,
    };
    ph_store_admin_token_put(&plan, &row);
    if (ph_id_is_set(options->user)) {
        result =
            ph_epoch_approve(ph_accounts_states(accounts), options->user, PH_RECORD_TOKENS, row.hash, err);
    }
    result = result == PH_OK ? ph_db_apply(db, &plan, err) : result;
    ph_arena_fini(&arena);
    return result;
}

int ph_token_revoke(struct ph_db *db, struct ph_bytes name, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    struct search search = {.plan = &plan};
    int result = ph_store_admin_token_find(db, PH_TOKEN_BY_NAME, name, note_found, &search, err);
    if (result == PH_OK) {
        result = search.is_found ? ph_db_apply(db, &plan, err)
                                 : ph_fail(err, PH_ENOTFOUND, "token %.*s does not exist",
                                           (int)(name.len > 60 ? 60 : name.len), (const char *)name.ptr);
    }
    ph_arena_fini(&arena);
    return result;
}

/* ---- Domains ---- */

struct ph_bytes ph_token_split_domains(struct ph_bytes *scopes)
{
    const uint8_t *limit = scopes->len == 0 || ph_bytes_starts(*scopes, ph_bytes_str(OF_USER))
                               ? NULL
                               : memmem(scopes->ptr, scopes->len, IN_DOMAINS, sizeof IN_DOMAINS - 1);
    if (limit == NULL) {
        return PH_BYTES("");
    }
    const struct ph_bytes stored = *scopes;
    scopes->len = (size_t)(limit - stored.ptr);
    return ph_bytes_from(stored, scopes->len + sizeof IN_DOMAINS - 1);
}

struct ph_bytes ph_token_domains(struct ph_accounts *accounts, struct ph_bytes *scopes,
                                 struct ph_arena *arena)
{
    return ph_customer_domains(accounts, ph_domain_names(accounts, ph_token_split_domains(scopes), arena),
                               arena);
}

struct domain_search {
    struct ph_bytes domain;
    int (*each)(const struct ph_admin_token_row *row, void *ctx);
    void *ctx;
};

static int pass_if_named(const struct ph_admin_token_row *row, void *ctx)
{
    const struct domain_search *search = ctx;
    struct ph_bytes scopes = row->scopes;
    return ph_bytes_has_word(ph_token_split_domains(&scopes), search->domain) ? search->each(row, search->ctx)
                                                                              : 0;
}

int ph_token_each_of_domain(struct ph_db *db, struct ph_bytes domain,
                            int (*each)(const struct ph_admin_token_row *row, void *ctx), void *ctx,
                            struct ph_error *err)
{
    struct domain_search search = {domain, each, ctx};
    struct ph_buf alone = PH_BUF(SIZE_MAX);
    ph_buf_str(&alone, IN_DOMAINS);
    ph_buf_bytes(&alone, domain);
    int result =
        ph_store_admin_token_find(db, PH_TOKEN_BY_OWNER, ph_buf_view(&alone), pass_if_named, &search, err);
    if (result == PH_OK) {
        result = ph_store_admin_token_find(db, PH_TOKEN_BY_OWNER, ph_bytes_str(IN_DOMAINS), pass_if_named,
                                           &search, err);
    }
    ph_buf_fini(&alone);
    return result;
}

struct replacement {
    struct ph_bytes domain;
    struct ph_bytes successor;
    struct ph_plan plan;
};

static int drop_domain(const struct ph_admin_token_row *row, void *ctx)
{
    struct replacement *r = ctx;
    struct ph_arena *arena = r->plan.arena;
    struct ph_bytes scopes = row->scopes;
    const char *kept = ph_arena_strdup(
        arena, ph_grant_replace_domain(ph_token_split_domains(&scopes), r->domain, r->successor, arena));
    const struct ph_bytes hash = ph_arena_bytes(arena, row->hash);
    if (kept[0] == '\0') {
        ph_store_admin_token_remove(&r->plan, hash);
    } else {
        ph_store_admin_token_set_scopes(
            &r->plan, hash,
            ph_bytes_str(ph_arena_printf(arena, "%s%s%s", ph_arena_strdup(arena, scopes), IN_DOMAINS, kept)));
    }
    return 0;
}

int ph_token_forget_domain(struct ph_db *db, struct ph_bytes domain, struct ph_bytes successor,
                           struct ph_error *err)
{
    struct ph_arena arena;
    struct replacement r = {.domain = domain, .successor = successor};
    ph_arena_init(&arena, 0);
    ph_plan_init(&r.plan, &arena);
    int result = ph_token_each_of_domain(db, domain, drop_domain, &r, err);
    result = result == PH_OK && r.plan.count > 0 ? ph_db_apply(db, &r.plan, err) : result;
    ph_arena_fini(&arena);
    return result;
}

/* ---- Checking ---- */

static int find_hash(struct ph_db *db, const struct ph_clock *clock, struct ph_bytes hash,
                     struct ph_arena *arena, struct ph_admin_token_row *out_row, struct ph_error *err)
{
    int result = ph_store_admin_token_get(db, hash, arena, out_row, err);
    if (result == PH_ENOTFOUND) {
        return ph_fail(err, PH_EDENIED, "unknown token");
    }
    if (result == PH_OK && out_row->expires_ms != 0 &&
        out_row->expires_ms <= (int64_t)(ph_real_us(clock) / 1000)) {
        return ph_fail(err, PH_EDENIED, "the token %.*s has expired", (int)out_row->name.len,
                       (const char *)out_row->name.ptr);
    }
    return result;
}

static int find_token(struct ph_db *db, const struct ph_clock *clock, struct ph_bytes text,
                      struct ph_arena *arena, struct ph_admin_token_row *out_row, struct ph_error *err)
{
    return ph_bytes_starts(text, ph_bytes_str(PREFIX))
               ? find_hash(db, clock, hash_token(text, arena), arena, out_row, err)
               : ph_fail(err, PH_EDENIED, "malformed token");
}

int ph_token_check(struct ph_accounts *accounts, const struct ph_clock *clock, struct ph_bytes text,
                   struct ph_arena *arena, struct ph_grant *out_grant, struct ph_bytes *out_name,
                   struct ph_error *err)
{
    struct ph_admin_token_row row = {0};
    *out_grant = (struct ph_grant){0};
    int result = find_token(ph_accounts_db(accounts), clock, text, arena, &row, err);
    if (result != PH_OK) {
        return result;
    }
    if (ph_bytes_starts(row.scopes, ph_bytes_str(OF_USER))) {
        return ph_fail(err, PH_EDENIED, "this is a user's JMAP token, not an admin API token");
    }
    PH_TRY(ph_token_check_owner(accounts, &row, err));
    out_grant->domains = ph_token_domains(accounts, &row.scopes, arena);
    *out_name = row.name;
    return ph_token_scopes_parse(row.scopes, &out_grant->scopes, err);
}

int ph_token_check_owner(struct ph_accounts *accounts, const struct ph_admin_token_row *row,
                         struct ph_error *err)
{
    const struct ph_id user = ph_token_user(row->scopes);
    if (!ph_id_is_set(user)) {
        PH_LOCAL_ARENA(arena);
        struct ph_bytes scopes = row->scopes;
        return ph_bytes_eq(ph_domain_names(accounts, ph_token_split_domains(&scopes), &arena), PH_NO_DOMAINS)
                   ? ph_fail(err, PH_EDENIED, "the token's domains were removed or have changed hands")
                   : PH_OK;
    }
    if (!ph_epoch_allows(ph_accounts_states(accounts), user, PH_RECORD_TOKENS, row->hash)) {
        return ph_fail(err, PH_EDENIED, "the token dates from before the account was locked down");
    }
    return ph_credential_survives(accounts, user, row->created_ms)
               ? PH_OK
               : ph_fail(err, PH_EDENIED, "the token belongs to an earlier user of that name");
}

int ph_token_check_user(struct ph_accounts *accounts, const struct ph_clock *clock, struct ph_bytes text,
                        struct ph_arena *arena, struct ph_id *out_user, struct ph_bytes *out_name,
                        struct ph_error *err)
{
    struct ph_admin_token_row row = {0};
    PH_TRY(find_token(ph_accounts_db(accounts), clock, text, arena, &row, err));
    *out_user = ph_token_user(row.scopes);
    *out_name = row.name;
    return ph_id_is_set(*out_user) ? ph_token_check_owner(accounts, &row, err)
                                   : ph_fail(err, PH_EDENIED, "this is an admin API token, not a JMAP token");
}

int ph_token_check_hash(struct ph_accounts *accounts, const struct ph_clock *clock,
                        const uint8_t hash[PH_TOKEN_HASH], struct ph_id user, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_admin_token_row row = {0};
    PH_TRY(find_hash(ph_accounts_db(accounts), clock, ph_bytes_of(hash, PH_TOKEN_HASH), &arena, &row, err));
    return ph_id_eq(ph_token_user(row.scopes), user)
               ? ph_token_check_owner(accounts, &row, err)
               : ph_fail(err, PH_EDENIED, "the token belongs to another user");
}

int ph_token_forget_user(struct ph_db *db, struct ph_id user, struct ph_plan *plan, struct ph_error *err)
{
    return ph_user_tokens_list(db, user, note_found, &(struct search){.plan = plan}, err);
}
