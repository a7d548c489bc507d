/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A password is 24 characters from an alphabet of 32, in groups of four. 120 random bits need neither a salt nor a slow hash.
 * The fixed form lets a login with an ordinary password skip the table. The stored hash is followed by the account's epoch as text,
 * unless that is 0.
 */
#include "auth/credential/app_passwords.h"

#include <sodium.h>

#include "account/epoch.h"
#include "auth/access.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/utf8.h"

enum { CHARACTERS = 24, GROUP = 4, SHOWN_MAX = 60 };
static const char ALPHABET[] = "abcdefghijkmnpqrstuvwxyz23456789"; /* without l, o, 0 and 1 */
_Static_assert(PH_APP_PASSWORD_TEXT_MAX == CHARACTERS + CHARACTERS / GROUP, "hyphens and the NUL");
_Static_assert(PH_APP_PASSWORD_HASH == crypto_hash_sha256_BYTES, "the hash is SHA-256");

static int shown(struct ph_bytes text)
{
    return (int)(text.len > SHOWN_MAX ? SHOWN_MAX : text.len);
}

bool ph_app_password_hash(struct ph_bytes text, uint8_t out_hash[PH_APP_PASSWORD_HASH])
{
    uint8_t plain[CHARACTERS];
    size_t count = 0;
    bool has_form = true;
    for (size_t i = 0; has_form && i < text.len; i++) {
        uint8_t c =
            text.ptr[i] >= 'A' && text.ptr[i] <= 'Z' ? (uint8_t)(text.ptr[i] - 'A' + 'a') : text.ptr[i];
        if (c != '-' && c != ' ') {
            has_form = count < CHARACTERS && memchr(ALPHABET, c, sizeof ALPHABET - 1) != NULL;
            if (has_form) {
                plain[count++] = c;
            }
        }
    }
    has_form = has_form && count == CHARACTERS;
    if (has_form) {
        crypto_hash_sha256(out_hash, plain, sizeof plain);
    }
    ph_wipe(plain, sizeof plain);
    return has_form;
}

static struct ph_bytes stored_form(const uint8_t hash[PH_APP_PASSWORD_HASH], uint64_t epoch,
                                   struct ph_arena *arena)
{
    PH_LOCAL_BUF(stored, SIZE_MAX);
    ph_buf_bytes(&stored, ph_bytes_of(hash, PH_APP_PASSWORD_HASH));
    if (epoch != 0) {
        ph_buf_printf(&stored, "%llu", (unsigned long long)epoch);
    }
    return ph_arena_bytes(arena, ph_buf_view(&stored));
}

bool ph_app_password_is_valid(struct ph_accounts *accounts, struct ph_id user,
                              const struct ph_app_password_row *row)
{
    uint64_t epoch = 0;
    return (row->hash.len == PH_APP_PASSWORD_HASH ||
            ph_bytes_to_u64(ph_bytes_from(row->hash, PH_APP_PASSWORD_HASH), &epoch)) &&
           epoch == ph_epoch_of(ph_accounts_states(accounts), user) &&
           ph_credential_survives(accounts, user, row->created_ms);
}

int ph_app_password_list(struct ph_db *db, struct ph_id user, ph_app_password_each *each, void *ctx,
                         struct ph_error *err)
{
    return !ph_id_is_set(user) ? PH_OK : ph_store_app_password_list(db, user, each, ctx, err);
}

/* ---- Creating and revoking ---- */

static void generate(char out_text[PH_APP_PASSWORD_TEXT_MAX])
{
    for (size_t i = 0; i < PH_APP_PASSWORD_TEXT_MAX - 1; i++) {
        out_text[i] = ALPHABET[randombytes_uniform(sizeof ALPHABET - 1)];
        if (i % (GROUP + 1) == GROUP) {
            out_text[i] = '-';
        }
    }
    out_text[PH_APP_PASSWORD_TEXT_MAX - 1] = '\0';
}

static const struct {
    const char *name;
    const char *alias;
} protocols[] = {
    {"imap", "imaps"}, {"pop3", "pop"}, {"submission", "smtp"}, {"managesieve", "sieve"}, {"jmap", "jmap"},
};
enum { PROTOCOL_COUNT = sizeof protocols / sizeof protocols[0], ALL_PROTOCOLS = (1 << PROTOCOL_COUNT) - 1 };

static unsigned protocol_bits(struct ph_bytes word)
{
    for (unsigned i = 0; i < PROTOCOL_COUNT; i++) {
        if (ph_bytes_ieq(word, ph_bytes_str(protocols[i].name)) ||
            ph_bytes_ieq(word, ph_bytes_str(protocols[i].alias))) {
            return 1U << i;
        }
    }
    return ph_bytes_ieq(word, PH_BYTES("all")) ? ALL_PROTOCOLS : 0;
}

static int parse_protocols(struct ph_bytes text, struct ph_arena *arena, struct ph_bytes *out_names,
                           struct ph_error *err)
{
    unsigned bits = text.len == 0 ? ALL_PROTOCOLS : 0;
    while (text.len > 0) {
        struct ph_bytes word = ph_bytes_first(text, ph_bytes_find(text, ','));
        word = ph_bytes_first(word, ph_bytes_find(word, ' '));
        if (word.len > 0 && protocol_bits(word) == 0) {
            return ph_fail(
                err, PH_EINVALID,
                "expected protocols (imap, pop3, submission, managesieve, jmap, all), found \"%.*s\"",
                shown(word), (const char *)word.ptr);
        }
        bits |= protocol_bits(word);
        text = ph_bytes_from(text, word.len + 1);
    }
    const char *names = "";
    for (unsigned i = 0; i < PROTOCOL_COUNT; i++) {
        if ((bits & (1U << i)) != 0) {
            names = ph_arena_printf(arena, "%s%s%s", names, names[0] == '\0' ? "" : " ", protocols[i].name);
        }
    }
    *out_names = ph_bytes_str(names);
    return bits != 0 ? PH_OK : ph_fail(err, PH_EINVALID, "expected at least one protocol");
}

/* A name is one segment of a URL in the admin API. */
static int check_name(struct ph_bytes name, struct ph_error *err)
{
    bool is_valid = ph_bytes_trim(name).len > 0 && name.len <= PH_APP_PASSWORD_NAME_MAX &&
                    ph_utf8_is_valid(name) && !ph_bytes_eq(name, PH_BYTES(".")) &&
                    !ph_bytes_eq(name, PH_BYTES(".."));
    for (size_t i = 0; is_valid && i < name.len; i++) {
        is_valid = name.ptr[i] >= ' ' && name.ptr[i] != 0x7F;
    }
    return is_valid
               ? PH_OK
               : ph_fail(err, PH_EINVALID,
                         "expected a name of 1 to %d bytes without control characters, such as \"phone\"",
                         PH_APP_PASSWORD_NAME_MAX);
}

struct search {
    struct ph_bytes name;
    struct ph_accounts *accounts; /* NULL: a password that has ended counts too */
    unsigned count;
    bool is_found;
};

static int compare_name(const struct ph_app_password_row *row, void *ctx)
{
    struct search *search = ctx;
    if (search->accounts == NULL || ph_app_password_is_valid(search->accounts, row->user, row)) {
        search->count++;
        search->is_found |= ph_bytes_eq(row->name, search->name);
    }
    return PH_OK;
}

static int check_room(struct ph_accounts *accounts, const struct ph_app_password_options *options,
                      struct ph_error *err)
{
    struct search search = {options->name, accounts};
    PH_TRY(ph_store_app_password_list(ph_accounts_db(accounts), options->user, compare_name, &search, err));
    if (search.is_found) {
        return ph_fail(err, PH_ECONFLICT,
                       "app password \"%.*s\" already exists: revoke it or choose another name",
                       (int)options->name.len, (const char *)options->name.ptr);
    }
    if (search.count >= PH_APP_PASSWORDS_MAX) {
        return ph_fail(err, PH_ELIMIT, "a user can have at most %d app passwords: revoke one first",
                       PH_APP_PASSWORDS_MAX);
    }
    return PH_OK;
}

int ph_app_password_create(struct ph_accounts *accounts, const struct ph_clock *clock,
                           const struct ph_app_password_options *options,
                           char out_text[PH_APP_PASSWORD_TEXT_MAX], struct ph_error *err)
{
    struct ph_db *db = ph_accounts_db(accounts);
    uint8_t hash[PH_APP_PASSWORD_HASH] = {0};
    struct ph_app_password_row row = {
        .user = options->user,
        .name = options->name,
        .created_ms = (int64_t)(ph_real_us(clock) / 1000),
    };
    PH_LOCAL_ARENA(arena);
    PH_TRY(check_name(options->name, err));
    PH_TRY(parse_protocols(options->protocols, &arena, &row.protocols, err));
    PH_TRY(check_room(accounts, options, err));
    struct ph_plan plan;
    generate(out_text);
    (void)ph_app_password_hash(ph_bytes_str(out_text), hash);
    row.hash = stored_form(hash, ph_epoch_of(ph_accounts_states(accounts), options->user), &arena);
    ph_plan_init(&plan, &arena);
    ph_store_app_password_put(&plan, &row);
    return ph_db_apply(db, &plan, err);
}

int ph_app_password_revoke(struct ph_accounts *accounts, struct ph_id user, struct ph_bytes name,
                           struct ph_error *err)
{
    struct ph_db *db = ph_accounts_db(accounts);
    struct search search = {.name = name};
    PH_TRY(ph_app_password_list(db, user, compare_name, &search, err));
    if (!search.is_found) {
        const struct ph_bytes address = ph_user_name(accounts, user);
        return ph_fail(err, PH_ENOTFOUND, "%.*s has no app password \"%.*s\"", (int)address.len,
                       (const char *)address.ptr, shown(name), (const char *)name.ptr);
    }
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_store_app_password_remove(&plan, user, name);
    return ph_db_apply(db, &plan, err);
}

static int plan_removal(const struct ph_app_password_row *row, void *plan)
{
    ph_store_app_password_remove(plan, row->user, row->name);
    return PH_OK;
}

int ph_app_password_forget_user(struct ph_db *db, struct ph_id user, struct ph_plan *plan,
                                struct ph_error *err)
{
    return ph_id_is_set(user) ? ph_store_app_password_list_with_remains(db, user, plan_removal, plan, err)
                              : PH_OK;
}

/* ---- Checking ---- */

struct check {
    struct ph_accounts *accounts;
    const struct ph_app_password_use *use;
    struct ph_plan plan;
    bool is_use_due;
    int result;
    struct ph_error *err;
};

static int compare_hash(const struct ph_app_password_row *row, void *ctx)
{
    struct check *check = ctx;
    const struct ph_app_password_use *use = check->use;
    if (!ph_app_password_is_valid(check->accounts, use->user, row) ||
        sodium_memcmp(row->hash.ptr, use->hash, PH_APP_PASSWORD_HASH) != 0) {
        return PH_OK;
    }
    if (!ph_bytes_has_word(row->protocols, ph_bytes_str(use->protocol))) {
        check->result = ph_fail(check->err, PH_EDENIED, "app password \"%.*s\" is not valid for %s",
                                (int)row->name.len, (const char *)row->name.ptr, use->protocol);
        return PH_OK;
    }
    check->result = PH_OK;
    if (use->out_name != NULL) {
        (void)snprintf(use->out_name, PH_APP_PASSWORD_NAME_MAX + 1, "%.*s", (int)row->name.len,
                       (const char *)row->name.ptr);
    }
    int64_t now_ms = use->clock == NULL ? 0 : (int64_t)(ph_real_us(use->clock) / 1000);
    if (use->clock != NULL && row->last_used_ms <= now_ms - PH_APP_PASSWORD_USE_SECONDS * INT64_C(1000)) {
        check->is_use_due = true;
        ph_store_app_password_touch(&check->plan, row, now_ms);
    }
    return PH_OK;
}

int ph_app_password_check(struct ph_accounts *accounts, const struct ph_app_password_use *use,
                          struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_db *db = ph_accounts_db(accounts);
    struct check check = {.accounts = accounts, .use = use, .result = PH_ENOTFOUND, .err = err};
    ph_plan_init(&check.plan, &arena);
    PH_TRY(ph_app_password_list(db, use->user, compare_hash, &check, err));
    if (check.is_use_due) {
        /* A full disk must not prevent logins. The next login tries again. */
        struct ph_error ignored = {0};
        (void)!ph_db_apply(db, &check.plan, &ignored);
    }
    if (check.result == PH_ENOTFOUND) {
        return ph_fail(err, PH_ENOTFOUND, "no such app password");
    }
    return check.result;
}
