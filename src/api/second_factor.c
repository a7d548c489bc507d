/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A user's own second factor, on either page. Nothing is stored before it is confirmed: the page gets a new secret, and sends it
 * back with a code and the password.
 */
#include "auth/credential/second_factor.h"

#include <qrencode.h>

#include "admin/account/account_data.h"
#include "admin/audit/audit.h"
#include "api/sign_in.h"
#include "auth/credential/totp.h"
#include "auth/grant.h"
#include "base/local.h"
#include "base/mem.h"

static void put_escaped(struct ph_buf *out, struct ph_bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        const char lower = ph_ascii_lower((char)text.ptr[i]);
        const bool is_plain =
            (lower >= 'a' && lower <= 'z') || (lower >= '0' && lower <= '9') || lower == '.';
        ph_buf_printf(out, is_plain ? "%c" : "%%%02X", text.ptr[i]);
    }
}

/* Returns one string of "0" and "1" for each row, or no rows if TEXT is too long. */
static json_t *qr_code_of(const char *text, struct ph_arena *arena)
{
    json_t *rows = json_array();
    QRcode *code = QRcode_encodeString8bit(text, 0, QR_ECLEVEL_M);
    const size_t width = code == NULL ? 0 : (size_t)code->width;
    char *row = ph_arena_alloc(arena, width + 1);
    for (size_t y = 0; y < width; y++) {
        for (size_t x = 0; x < width; x++) {
            row[x] = (code->data[(y * width) + x] & 1) != 0 ? '1' : '0';
        }
        json_array_append_new(rows, json_stringn(row, width));
    }
    QRcode_free(code);
    return rows;
}

static json_t *new_setup(const struct ph_page_call *call)
{
    char secret[PH_TOTP_SECRET_CHARS + 1];
    struct ph_buf uri = PH_BUF(SIZE_MAX);
    ph_totp_random(secret, PH_TOTP_SECRET_CHARS);
    ph_buf_str(&uri, "otpauth://totp/");
    put_escaped(&uri, ph_page_user_name(call));
    ph_buf_printf(&uri, "?secret=%s&issuer=", secret);
    put_escaped(&uri, ph_grant_domain_of(ph_page_user_name(call)));
    const char *text = ph_buf_cstr(&uri);
    json_t *setup =
        json_pack("{s:s, s:s, s:o}", "secret", secret, "uri", text, "qr", qr_code_of(text, call->arena));
    ph_buf_wipe(&uri);
    ph_wipe(secret, sizeof secret);
    return setup;
}

int ph_page_second_factor(const struct ph_page_call *call)
{
    struct ph_accounts *accounts = call->admin->accounts;
    const enum ph_second_factor factor = ph_second_factor_of(accounts, call->session->user);
    unsigned left = 0;
    json_object_set_new(call->answer, "method", json_string(ph_second_factor_name(factor)));
    if (factor != PH_SECOND_FACTOR_OIDC) {
        json_object_set_new(call->answer, "setup", new_setup(call));
    }
    const int result = factor == PH_SECOND_FACTOR_TOTP
                           ? ph_recovery_codes_count(accounts, call->session->user, &left, call->err)
                           : PH_OK;
    json_object_set_new(call->answer, "recovery_codes_left", json_integer(left));
    return result;
}

/* ---- Changes ---- */

static void audit(const struct ph_page_call *call, const char *operation, int result)
{
    const bool is_console = call->page == PH_WEB_CONSOLE;
    const char *user = ph_arena_strdup(call->arena, ph_page_user_name(call));
    const struct ph_by by = {.protocol = is_console ? "api" : PH_WEB_PROTOCOL, .peer = &call->request->peer};
    json_auto_t *arguments = json_pack("{s:s}", "user", user);
    const struct ph_admin_request request = {
        .operation = operation,
        .arguments = arguments,
        .by = &by,
        .account = {ph_bytes_str(user), call->session->user},
        .actor = ph_arena_printf(call->arena, "%s:%s", is_console ? "admin" : "user", user)};
    ph_audit_record(call->admin, &request, PH_AUDIT_CHANGE, result);
}

typedef int change_step(const struct ph_page_call *call, struct ph_recovery_codes *out_codes);

/* Runs STEP if the password is right. The answer gets the recovery codes that it makes. */
static int change(const struct ph_page_call *call, const char *operation, change_step *step)
{
    struct ph_recovery_codes codes = {0};
    struct ph_bytes password = {0};
    int result = ph_page_text(call, "password", &password);
    result = result == PH_OK ? ph_account_learn_changes(call->admin, call->err) : result;
    result = result == PH_OK ? ph_page_check_password(call, password, "the password is wrong") : result;
    result = result == PH_OK ? step(call, &codes) : result;
    audit(call, operation, result);
    if (result == PH_OK && codes.text[0][0] != '\0') {
        json_t *list = json_array();
        for (size_t i = 0; i < PH_RECOVERY_CODES; i++) {
            json_array_append_new(list, json_string(codes.text[i]));
        }
        json_object_set_new(call->answer, "recovery_codes", list);
    }
    ph_wipe(&codes, sizeof codes);
    return result;
}

/* Every change of the factor ends the user's sessions, so the answer has the token of a new one. */
static int restart_session(const struct ph_page_call *call, struct ph_bytes via)
{
    PH_TRY(ph_second_factor_end_sessions(call->admin->auth, call->session->user, call->err));
    return ph_page_begin_session(call, call->session->user, via);
}

static int turn_on(const struct ph_page_call *call, struct ph_recovery_codes *out_codes)
{
    struct ph_bytes secret = {0};
    struct ph_bytes code = {0};
    PH_TRY(ph_page_text(call, "secret", &secret));
    PH_TRY(ph_page_text(call, "code", &code));
    PH_TRY(ph_second_factor_enrol(call->admin->accounts, call->session->user, secret, code, out_codes,
                                  call->err));
    return restart_session(call, PH_BYTES(PH_WEB_VIA_CODE));
}

static int check_is_on(const struct ph_page_call *call)
{
    return ph_second_factor_of(call->admin->accounts, call->session->user) == PH_SECOND_FACTOR_TOTP
               ? PH_OK
               : ph_fail(call->err, PH_ECONFLICT, "the second factor is not on");
}

static int turn_off(const struct ph_page_call *call, struct ph_recovery_codes *out_codes)
{
    (void)out_codes;
    PH_TRY(check_is_on(call));
    PH_TRY(
        ph_second_factor_set(call->admin->accounts, call->session->user, PH_SECOND_FACTOR_NONE, call->err));
    return restart_session(call, PH_BYTES(""));
}

static int renew_codes(const struct ph_page_call *call, struct ph_recovery_codes *out_codes)
{
    PH_TRY(check_is_on(call));
    return ph_recovery_codes_renew(call->admin->accounts, call->session->user, out_codes, call->err);
}

int ph_page_second_factor_on(const struct ph_page_call *call)
{
    return change(call, "second-factor on", turn_on);
}

int ph_page_second_factor_off(const struct ph_page_call *call)
{
    return change(call, "second-factor off", turn_off);
}

int ph_page_recovery_codes(const struct ph_page_call *call)
{
    return change(call, "second-factor recovery-codes", renew_codes);
}
