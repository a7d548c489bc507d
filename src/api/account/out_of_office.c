/* SPDX-License-Identifier: Apache-2.0 */
/* The out-of-office reply. These are the settings of JMAP's VacationResponse and of `posthouse vacation`. */
#include "api/account/call-private.h"
#include "base/local.h"
#include "base/rfc3339.h"
#include "mailbox/user/vacation.h"

static int read_vacation(struct ph_account_call *call, struct ph_vacation *out_vacation)
{
    const struct ph_access access = {.user = call->session.user};
    return ph_vacation_get(call->admin->mailboxes, &access, access.user, &call->arena, out_vacation,
                           call->err);
}

static json_t *date_or_null(int64_t unix_ms)
{
    char date[PH_RFC3339_BYTES];
    if (unix_ms == 0) {
        return json_null();
    }
    ph_rfc3339_format(unix_ms, 0, date);
    return json_string(date);
}

int ph_account_out_of_office_get(struct ph_account_call *call)
{
    struct ph_vacation vacation = {0};
    PH_TRY(read_vacation(call, &vacation));
    json_object_update_new(call->answer,
                           json_pack("{s:b, s:o, s:o, s:o, s:o, s:b}", "enabled", vacation.is_enabled, "from",
                                     date_or_null(vacation.from_ms), "until", date_or_null(vacation.to_ms),
                                     "subject", ph_account_string(vacation.subject), "text",
                                     ph_account_string(vacation.text), "has_html", vacation.html.len > 0));
    return PH_OK;
}

/* Copies the string NAME from the body to ARGUMENTS, unless it is empty. */
static int pass_text(struct ph_account_call *call, const char *name, json_t *arguments)
{
    struct ph_bytes text;
    PH_TRY(ph_account_text(call, name, &text));
    if (text.len > 0) {
        json_object_set_new(arguments, name, ph_account_string(text));
    }
    return PH_OK;
}

/* Returns 0 for a missing or malformed date; the operation reports the latter. */
static int64_t date_of(const json_t *arguments, const char *name)
{
    const char *text = json_string_value(json_object_get(arguments, name));
    int64_t unix_ms = 0;
    return text != NULL && ph_rfc3339_parse(text, &unix_ms, NULL) ? unix_ms : 0;
}

/* Compares texts without their carriage returns, which a browser drops. */
static bool is_same_text(struct ph_bytes stored, struct ph_bytes sent)
{
    size_t at = 0;
    for (size_t i = 0; i < stored.len; i++) {
        if (at < sent.len && stored.ptr[i] == sent.ptr[at]) {
            at++;
        } else if (stored.ptr[i] != '\r') {
            return false;
        }
    }
    return at == sent.len;
}

static int fill_arguments(struct ph_account_call *call, json_t *arguments)
{
    static const char *const texts[] = {"from", "until", "subject", "text"};
    struct ph_vacation saved = {0};
    bool is_enabled = false;
    PH_TRY(ph_account_flag(call, "enabled", &is_enabled));
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        PH_TRY(pass_text(call, texts[i], arguments));
    }
    PH_TRY(read_vacation(call, &saved));
    const int64_t until_ms = date_of(arguments, "until");
    if (is_enabled && until_ms != 0 && until_ms <= date_of(arguments, "from")) {
        return ph_fail(call->err, PH_EINVALID, "the last day is before the first day");
    }
    if (is_enabled && until_ms != 0 && until_ms <= (int64_t)(ph_real_us(call->admin->clock) / 1000)) {
        return ph_fail(call->err, PH_EINVALID, "the last day has passed, so no reply would be sent");
    }
    json_object_set_new(arguments, "away", json_boolean(is_enabled));
    /* An HTML version from a JMAP client would contradict a changed text. */
    const struct ph_bytes text = ph_bytes_str(json_string_value(json_object_get(arguments, "text")));
    if (saved.html.len > 0 && is_same_text(saved.text, text)) {
        json_object_set_new(arguments, "html", ph_account_string(saved.html));
    }
    return PH_OK;
}

int ph_account_out_of_office_put(struct ph_account_call *call)
{
    json_t *arguments = json_object();
    const int result = fill_arguments(call, arguments);
    if (result != PH_OK) {
        json_decref(arguments);
        return result;
    }
    return ph_account_run(call,
                          &(struct ph_account_operation){.name = "vacation set", .arguments = arguments});
}
