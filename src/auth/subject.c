/* SPDX-License-Identifier: Apache-2.0 */
#include "auth/subject.h"

#include "auth/account_notes.h"
#include "auth/accounts-private.h"
#include "auth/identity.h"

static const char NOTE[] = "/oidc"; /* the issuer, a newline and the subject */

static int read_binding(struct ph_accounts *accounts, struct ph_bytes key, struct ph_arena *arena,
                        struct ph_subject *out_subject, struct ph_error *err)
{
    struct ph_bytes text = PH_BYTES("");
    bool is_there = false;
    int result = PH_OK;
    if (!ph_name_cache_get(accounts->names, PH_NAME_SUBJECT, key, arena, &is_there, &text)) {
        const uint64_t mark = ph_name_cache_mark(accounts->names);
        result = ph_account_note_get(accounts->db, key, NOTE, arena, &text, err);
        if (result == PH_OK) {
            ph_name_cache_put(accounts->names, mark, PH_NAME_SUBJECT, key, true, text);
        }
    }
    const size_t end = ph_bytes_find(text, '\n');
    *out_subject = (struct ph_subject){ph_bytes_first(text, end), ph_bytes_from(text, end + 1)};
    return result;
}

int ph_subject_get(struct ph_accounts *accounts, struct ph_bytes user, struct ph_arena *arena,
                   struct ph_subject *out_subject, struct ph_error *err)
{
    const struct ph_bytes key = ph_identity_key(accounts->states, user, arena);
    ph_name_cache_drop(accounts->names, PH_NAME_SUBJECT, key);
    return read_binding(accounts, key, arena, out_subject, err);
}

int ph_subject_set(struct ph_accounts *accounts, struct ph_bytes user, const struct ph_subject *subject,
                   struct ph_error *err)
{
    if (subject->subject.len > PH_OIDC_SUBJECT_MAX) {
        return ph_fail(err, PH_EINVALID, "an OIDC subject has at most %d bytes", PH_OIDC_SUBJECT_MAX);
    }
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    const struct ph_bytes key = ph_identity_key(accounts->states, user, &arena);
    const char *text = subject->subject.len == 0
                           ? ""
                           : ph_arena_printf(&arena, "%s\n%s", ph_arena_strdup(&arena, subject->issuer),
                                             ph_arena_strdup(&arena, subject->subject));
    const int result = ph_account_note_set(accounts->db, key, NOTE, ph_bytes_str(text), err);
    ph_name_cache_drop(accounts->names, PH_NAME_SUBJECT, key);
    ph_arena_fini(&arena);
    return result;
}

/* A binding to an earlier provider says nothing about the subjects of the present one. */
static bool applies(const struct ph_subject *bound, const struct ph_oidc_verdict *token)
{
    return bound->subject.len > 0 && (bound->issuer.len == 0 || ph_bytes_eq(bound->issuer, token->issuer));
}

static int check_former_holders(struct ph_accounts *accounts, struct ph_bytes user,
                                const struct ph_oidc_verdict *token, struct ph_arena *arena,
                                struct ph_error *err)
{
    struct ph_former_holders former;
    ph_identity_former(accounts->states, user, arena, &former);
    if (token->issued_seconds > 0 && (uint64_t)token->issued_seconds < former.until_us / 1000000) {
        return ph_fail(err, PH_EDENIED, "the token is older than the account");
    }
    int result = PH_OK;
    for (unsigned i = 0; result == PH_OK && i < former.count; i++) {
        struct ph_subject bound;
        result = read_binding(accounts, former.keys[i], arena, &bound, err);
        if (result == PH_OK && applies(&bound, token) && ph_bytes_eq(bound.subject, token->subject)) {
            result = ph_fail(
                err, PH_EDENIED,
                "the token's subject had an earlier account with this address: see user set --oidc-subject");
        }
    }
    return result;
}

int ph_subject_check(struct ph_accounts *accounts, struct ph_bytes user, const struct ph_oidc_verdict *token,
                     struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_subject bound;
    ph_arena_init(&arena, 0);
    int result = read_binding(accounts, ph_identity_key(accounts->states, user, &arena), &arena, &bound, err);
    if (result == PH_OK && !applies(&bound, token) && token->subject.len > 0) {
        result =
            ph_subject_get(accounts, user, &arena, &bound, err); /* another server may just have bound it */
    }
    if (result == PH_OK && !applies(&bound, token)) {
        result = check_former_holders(accounts, user, token, &arena, err);
        if (result == PH_OK && token->subject.len > 0) {
            /* A full disk must not prevent logins. The next one tries again. */
            (void)!ph_subject_set(accounts, user, &(struct ph_subject){token->issuer, token->subject},
                                  &(struct ph_error){0});
        }
    } else if (result == PH_OK && !ph_bytes_eq(bound.subject, token->subject)) {
        result =
            ph_fail(err, PH_EDENIED, "the account is bound to another subject: see user set --oidc-subject");
    }
    ph_arena_fini(&arena);
    return result;
}
