/* SPDX-License-Identifier: Apache-2.0 */
#include "auth/access.h"

#include "account/account_state.h"
#include "auth/auth-private.h"
#include "auth/credential/app_passwords.h"
#include "auth/credential/web_sessions.h"
#include "auth/roles.h"
#include "base/local.h"

enum { LIST_BYTES_MAX = 4096, CLOCK_ERROR_MS = 5 * 60 * 1000 };

int ph_access_end_sessions(struct ph_auth *auth, struct ph_id user, const char *selection,
                           struct ph_error *err)
{
    PH_LOCAL_BUF(text, SIZE_MAX);
    ph_buf_bytes(&text, user.text);
    ph_buf_printf(&text, "\n%s", selection);
    ph_auth_forget(auth, user);
    return ph_account_state_announce(ph_accounts_states(auth->options.accounts), PH_ACCOUNT_END_SESSIONS,
                                     ph_buf_view(&text), err);
}

void ph_access_parse_ending(struct ph_bytes text, struct ph_id *out_user, struct ph_bytes *out_selection)
{
    out_user->text = ph_bytes_first(text, ph_bytes_find(text, '\n'));
    *out_selection = ph_bytes_from(text, out_user->text.len + 1);
}

/* Times matter only in a keyspace shared with James. A removal that is dated in the future says nothing about them. */
bool ph_credential_survives(struct ph_accounts *accounts, struct ph_id user, int64_t created_ms)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    if (ph_address_row(states, ph_id_address(states, user)).since_us > ph_account_states_now_us(states)) {
        return ph_id_is_current(states, user);
    }
    return ph_id_survives(states, user, (uint64_t)(created_ms + CLOCK_ERROR_MS) * 1000);
}

/* ---- Limits; the state has one line for each list ---- */

struct ph_login_limits ph_access_limits(struct ph_accounts *accounts, struct ph_id user,
                                        struct ph_arena *arena)
{
    struct ph_bytes text = PH_BYTES("");
    (void)ph_account_state_get(ph_accounts_states(accounts), PH_ACCOUNT_LIMITS, user.text, arena, &text);
    const size_t end = ph_bytes_find(text, '\n');
    return (struct ph_login_limits){ph_bytes_first(text, end), ph_bytes_from(text, end + 1)};
}

static int check_protocol(struct ph_bytes *word, struct ph_arena *arena, struct ph_error *err)
{
    static const char names[] = PH_APP_PASSWORD_PROTOCOLS " " PH_WEB_PROTOCOL " " PH_CONSOLE_PROTOCOL;
    *word = ph_bytes_ieq(*word, PH_BYTES("smtp"))    ? PH_BYTES("submission")
            : ph_bytes_ieq(*word, PH_BYTES("sieve")) ? PH_BYTES("managesieve")
                                                     : *word;
    return ph_bytes_has_word(ph_bytes_str(names), *word)
               ? PH_OK
               : ph_fail(err, PH_EINVALID, "expected protocols (%s, or all), found \"%.60s\"", names,
                         ph_arena_strdup(arena, *word));
}

static int check_network(struct ph_bytes *word, struct ph_arena *arena, struct ph_error *err)
{
    struct ph_network network;
    return ph_network_parse(ph_arena_strdup(arena, *word), &network, err);
}

static int put_list(struct ph_bytes list,
                    int (*check)(struct ph_bytes *word, struct ph_arena *arena, struct ph_error *err),
                    struct ph_arena *arena, struct ph_buf *out, struct ph_error *err)
{
    if (list.len > LIST_BYTES_MAX) {
        return ph_fail(err, PH_ELIMIT, "the list is longer than %d bytes", LIST_BYTES_MAX);
    }
    char *text = ph_arena_strdup(arena, list);
    for (char *at = text; *at != '\0'; at++) {
        *at = ph_ascii_lower(*at == ',' ? ' ' : *at);
    }
    struct ph_bytes rest = ph_bytes_trim(ph_bytes_str(text));
    rest = ph_bytes_eq(rest, PH_BYTES("all")) ? PH_BYTES("") : rest;
    int result = PH_OK;
    for (const char *space = ""; result == PH_OK && rest.len > 0; space = " ") {
        struct ph_bytes word = ph_bytes_next_word(&rest);
        result = check(&word, arena, err);
        ph_buf_str(out, space);
        ph_buf_bytes(out, word);
    }
    return result;
}

int ph_access_parse_limits(struct ph_login_limits *limits, struct ph_arena *arena, struct ph_error *err)
{
    PH_LOCAL_BUF(text, SIZE_MAX);
    int result = put_list(limits->protocols, check_protocol, arena, &text, err);
    const size_t end = text.len;
    result = result == PH_OK ? put_list(limits->networks, check_network, arena, &text, err) : result;
    const struct ph_bytes both = ph_bytes_str(ph_arena_strdup(arena, ph_buf_view(&text)));
    *limits = (struct ph_login_limits){ph_bytes_first(both, end), ph_bytes_from(both, end)};
    return result;
}

int ph_access_set_limits(struct ph_accounts *accounts, struct ph_id user,
                         const struct ph_login_limits *limits, struct ph_error *err)
{
    struct ph_account_states *states = ph_accounts_states(accounts);
    struct ph_login_limits parsed = *limits;
    PH_LOCAL_ARENA(arena);
    PH_TRY(ph_access_parse_limits(&parsed, &arena, err));
    const struct ph_bytes text =
        ph_bytes_str(ph_arena_printf(&arena, "%s\n%s", ph_arena_strdup(&arena, parsed.protocols),
                                     ph_arena_strdup(&arena, parsed.networks)));
    if (text.len > 1 || ph_account_state_get(states, PH_ACCOUNT_LIMITS, user.text, NULL, NULL)) {
        return ph_account_state_set(states, PH_ACCOUNT_LIMITS, user.text, text.len > 1 ? text : PH_BYTES(""),
                                    err);
    }
    return PH_OK;
}

static bool is_in_networks(struct ph_bytes networks, const struct ph_address *peer, struct ph_arena *arena)
{
    while (networks.len > 0) {
        struct ph_network network;
        if (ph_network_parse(ph_arena_strdup(arena, ph_bytes_next_word(&networks)), &network, NULL) ==
                PH_OK &&
            ph_network_has(&network, peer)) {
            return true;
        }
    }
    return false;
}

static int check_role(struct ph_accounts *accounts, struct ph_id user, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_role role;
    const bool has_role = ph_role_get(accounts, user, &arena, &role);
    return has_role ? PH_OK : ph_fail(err, PH_EDENIED, "the user is not an administrator");
}

int ph_access_check(struct ph_accounts *accounts, struct ph_id user, const char *protocol,
                    const struct ph_address *peer, struct ph_error *err)
{
    if (!ph_user_is_current(accounts, user)) {
        return ph_fail(err, PH_EDENIED, "the user was removed");
    }
    PH_TRY(ph_user_check_active(accounts, user, err));
    if (strcmp(protocol, PH_CONSOLE_PROTOCOL) == 0) {
        PH_TRY(check_role(accounts, user, err));
    }
    /* `user verify` logs in as "admin". */
    if (!ph_account_state_get(ph_accounts_states(accounts), PH_ACCOUNT_LIMITS, user.text, NULL, NULL) ||
        strcmp(protocol, "admin") == 0) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    const struct ph_login_limits limits = ph_access_limits(accounts, user, &arena);
    if (limits.protocols.len > 0 && !ph_bytes_has_word(limits.protocols, ph_bytes_str(protocol))) {
        return ph_fail(err, PH_EDENIED, "the account may not use %s", protocol);
    } else if (limits.networks.len > 0 && peer != NULL && !is_in_networks(limits.networks, peer, &arena)) {
        return ph_fail(err, PH_EDENIED, "the account may not log in from this address");
    }
    return PH_OK;
}
