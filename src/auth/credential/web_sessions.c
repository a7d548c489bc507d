/* SPDX-License-Identifier: Apache-2.0 */
/* A session is a mark (account/records.h). */
#include "auth/credential/web_sessions.h"

#include <sodium.h>

#include "account/epoch.h"
#include "account/records.h"
#include "auth/auth.h"
#include "base/local.h"
#include "base/utf8.h"
#include "store/account/user.h"

enum { RANDOM_BYTES = 32, TOKEN_BYTES_MAX = 2048 };

static struct ph_record_mark mark_of(const struct ph_web_session *session, struct ph_arena *arena)
{
    crypto_hash_sha256_state state;
    uint8_t hash[crypto_hash_sha256_BYTES];
    char text[(2 * sizeof hash) + 1];
    crypto_hash_sha256_init(&state);
    crypto_hash_sha256_update(&state, session->stamp.hash, sizeof session->stamp.hash);
    crypto_hash_sha256_update(&state, session->token.ptr, session->token.len);
    crypto_hash_sha256_final(&state, hash);
    sodium_bin2hex(text, sizeof text, hash, sizeof hash);
    return (struct ph_record_mark){PH_RECORD_WEB_SESSIONS, session->user,
                                   ph_arena_bytes(arena, ph_bytes_str(text))};
}

struct ph_bytes ph_web_session_id(const struct ph_web_session *session, struct ph_arena *arena)
{
    return mark_of(session, arena).name;
}

int ph_password_stamp_get(struct ph_accounts *accounts, struct ph_id user,
                          struct ph_password_stamp *out_stamp, struct ph_error *err)
{
    _Static_assert(sizeof out_stamp->hash == crypto_hash_sha256_BYTES, "a stamp is a SHA-256 hash");
    PH_LOCAL_ARENA(arena);
    struct ph_user_row row = {0};
    *out_stamp = (struct ph_password_stamp){0};
    PH_TRY(ph_store_user_get(ph_accounts_db(accounts), user, &arena, &row, err));
    const uint64_t epoch = ph_epoch_of(ph_accounts_states(accounts), user);
    struct ph_bytes stored = row.password.len > 0 ? row.password : PH_BYTES("");
    if (epoch != 0) {
        stored = ph_bytes_str(
            ph_arena_printf(&arena, "%llu %s", (unsigned long long)epoch, ph_arena_strdup(&arena, stored)));
    }
    crypto_hash_sha256(out_stamp->hash, stored.ptr, stored.len);
    return PH_OK;
}

/* The stored hash covers the prefix too, so a token cannot be taken to the other page. */
static struct ph_bytes prefix_of(enum ph_web_page page)
{
    static const char *const prefixes[] = {
        [PH_WEB_SELF_SERVICE] = "", [PH_WEB_CONSOLE] = "console_", [PH_WEB_INVITATION] = "invite_"};
    return ph_bytes_str(prefixes[page]);
}

enum ph_web_page ph_web_token_page(struct ph_bytes token)
{
    if (ph_bytes_starts(token, prefix_of(PH_WEB_INVITATION))) {
        return PH_WEB_INVITATION;
    }
    return ph_bytes_starts(token, prefix_of(PH_WEB_CONSOLE)) ? PH_WEB_CONSOLE : PH_WEB_SELF_SERVICE;
}

static struct ph_bytes make_token(const struct ph_web_session *session, struct ph_arena *arena)
{
    PH_LOCAL(ph_buf_wipe) struct ph_buf raw = PH_BUF(SIZE_MAX);
    PH_LOCAL(ph_buf_wipe) struct ph_buf text = PH_BUF(SIZE_MAX);
    randombytes_buf(ph_buf_reserve(&raw, TOKEN_BYTES_MAX), RANDOM_BYTES);
    raw.len = RANDOM_BYTES;
    ph_buf_bytes(&raw, session->user.text);
    ph_buf_str(&raw, session->via.len > 0 ? "\n" : "");
    ph_buf_bytes(&raw, session->via);
    (void)ph_buf_reserve(&text, TOKEN_BYTES_MAX);
    ph_buf_bytes(&text, prefix_of(session->page));
    ph_base64_encode(ph_buf_view(&raw), &text);
    return ph_arena_bytes(arena, ph_buf_view(&text));
}

int ph_web_session_begin(struct ph_db *db, const struct ph_clock *clock, struct ph_web_session *session,
                         unsigned seconds, struct ph_arena *arena, struct ph_error *err)
{
    struct ph_plan plan;
    ph_plan_init(&plan, arena);
    session->token = make_token(session, arena);
    ph_record_mark(db, clock, &plan, mark_of(session, arena), seconds);
    return ph_db_apply(db, &plan, err);
}

/* Returns the text after the random bytes of TOKEN, or nothing if it is malformed. */
static struct ph_bytes claim_of(struct ph_bytes token, struct ph_arena *arena)
{
    struct ph_buf raw = PH_BUF(TOKEN_BYTES_MAX);
    struct ph_bytes user = {0};
    if (token.len <= TOKEN_BYTES_MAX && ph_base64_decode(token, &raw) == PH_OK && raw.len > RANDOM_BYTES) {
        user = ph_arena_bytes(arena, ph_bytes_from(ph_buf_view(&raw), RANDOM_BYTES));
    }
    ph_buf_wipe(&raw);
    return ph_utf8_is_valid(user) ? user : (struct ph_bytes){0};
}

int ph_web_session_find(struct ph_accounts *accounts, const struct ph_clock *clock, struct ph_bytes token,
                        struct ph_arena *arena, struct ph_web_session *out_session, struct ph_error *err)
{
    struct ph_web_session session = {.token = token, .page = ph_web_token_page(token)};
    const struct ph_bytes claim = claim_of(ph_bytes_from(token, prefix_of(session.page).len), arena);
    session.user = ph_id_stored(ph_bytes_first(claim, ph_bytes_find(claim, '\n')));
    session.via = ph_bytes_from(claim, session.user.text.len + 1);
    if (!ph_id_is_set(session.user)) {
        return ph_fail(err, PH_EDENIED, "malformed session token");
    }
    int result = ph_password_stamp_get(accounts, session.user, &session.stamp, err);
    /* An unknown user costs the same two reads, so the response time does not reveal who exists. */
    if (result == PH_OK || result == PH_ENOTFOUND) {
        result = ph_record_is_marked(ph_accounts_db(accounts), clock, mark_of(&session, arena), err);
    }
    if (result != 1) {
        return result < 0 ? result : ph_fail(err, PH_EDENIED, "the session has ended");
    }
    *out_session = session;
    return PH_OK;
}

int ph_web_session_end(struct ph_db *db, const struct ph_web_session *session, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_record_unmark(&plan, mark_of(session, &arena));
    return ph_db_apply(db, &plan, err);
}
