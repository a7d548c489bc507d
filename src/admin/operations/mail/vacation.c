/* SPDX-License-Identifier: Apache-2.0 */
/* What a user who is away tells those who write to him: the same that he says by JMAP. */
#include "mailbox/user/vacation.h"
#include "admin/operations/functions.h"
#include "base/rfc3339.h"
#include "base/utf8.h"

static json_t *date_or_null(int64_t unix_ms)
{
    return unix_ms == 0 ? json_null() : ph_op_date(unix_ms);
}

static json_t *text_or_null(struct ph_bytes text)
{
    return text.ptr == NULL ? json_null() : ph_op_string(text);
}

static int read_vacation(struct ph_operation *op, struct ph_id *out_user, struct ph_vacation *out_vacation)
{
    const struct ph_access access = ph_op_access(op);
    int result = ph_op_user(op, out_user);
    return result == PH_OK
               ? ph_vacation_get(op->admin->mailboxes, &access, *out_user, &op->arena, out_vacation, op->err)
               : result;
}

int ph_op_vacation_show(struct ph_operation *op)
{
    struct ph_vacation vacation;
    struct ph_id user;
    int result = read_vacation(op, &user, &vacation);
    return result == PH_OK
               ? ph_op_item(op,
                            json_pack("{s:o, s:b, s:o, s:o, s:o, s:o, s:o}", "user",
                                      ph_op_address_json(op, user), "away", vacation.is_enabled, "from",
                                      date_or_null(vacation.from_ms), "until", date_or_null(vacation.to_ms),
                                      "subject", text_or_null(vacation.subject), "text",
                                      text_or_null(vacation.text), "html", text_or_null(vacation.html)))
               : result;
}

/* "2026-12-24T12:00:00Z", or "2026-12-24", which is at the time DAY_TIME of that day. 0 where it is missing. */
static int take_date(struct ph_operation *op, const char *key, const char *day_time, int64_t *out_unix_ms)
{
    enum { DAY_LEN = 10 };
    struct ph_bytes text;
    int result = ph_op_text_or(op, key, PH_BYTES(""), &text);
    *out_unix_ms = 0;
    if (result != PH_OK || text.len == 0) {
        return result;
    }
    const char *whole = ph_arena_printf(&op->arena, "%.*s%s", (int)(text.len > 60 ? 60 : text.len),
                                        (const char *)text.ptr, text.len == DAY_LEN ? day_time : "");
    return ph_rfc3339_parse(whole, out_unix_ms, NULL) && *out_unix_ms > 0
               ? PH_OK
               : ph_fail(op->err, PH_EINVALID,
                         "%s: expected a date such as 2026-12-24 or 2026-12-24T12:00:00Z, found \"%s\"", key,
                         whole);
}

/* ptr NULL where it is missing. */
static int take_text(struct ph_operation *op, const char *key, struct ph_bytes *out_text)
{
    int result = ph_op_text_or(op, key, (struct ph_bytes){NULL, 0}, out_text);
    return result == PH_OK && !ph_utf8_is_valid(*out_text)
               ? ph_fail(op->err, PH_EINVALID, "%s: expected UTF-8", key)
               : result;
}

/* What came on standard input is the text. */
static int take_content(struct ph_operation *op, struct ph_bytes *out_text)
{
    struct ph_spool *content = op->request->content;
    if (content == NULL || content->size == 0) {
        return take_text(op, "text", out_text);
    }
    if (content->size > PH_VACATION_TEXT_MAX) {
        return ph_fail(op->err, PH_EINVALID, "the text is longer than %d bytes", PH_VACATION_TEXT_MAX);
    }
    uint8_t *octets = ph_arena_alloc(&op->arena, (size_t)content->size);
    int result = ph_spool_read(content, 0, octets, (size_t)content->size, op->err);
    *out_text = ph_bytes_of(octets, (size_t)content->size);
    return result == PH_OK && !ph_utf8_is_valid(*out_text)
               ? ph_fail(op->err, PH_EINVALID, "the text is not valid UTF-8")
               : result;
}

int ph_op_vacation_set(struct ph_operation *op)
{
    struct ph_access access = ph_op_access(op);
    access.is_copy = ph_op_flag(op, "restores");
    /* "away" is the API's: what he says may be changed while he is there. */
    struct ph_vacation vacation = {.is_enabled =
                                       !json_is_false(json_object_get(op->request->arguments, "away"))};
    struct ph_id user;
    int result = ph_op_user(op, &user);
    result = result == PH_OK ? take_date(op, "from", "T00:00:00Z", &vacation.from_ms) : result;
    result = result == PH_OK ? take_date(op, "until", "T23:59:59Z", &vacation.to_ms) : result;
    result = result == PH_OK ? take_text(op, "subject", &vacation.subject) : result;
    result = result == PH_OK ? take_text(op, "html", &vacation.html) : result;
    result = result == PH_OK ? take_content(op, &vacation.text) : result;
    return result == PH_OK ? ph_vacation_set(op->admin->mailboxes, &access, user, &vacation, op->err)
                           : result;
}

/* What he said stays for the next time. */
int ph_op_vacation_end(struct ph_operation *op)
{
    const struct ph_access access = ph_op_access(op);
    struct ph_vacation vacation;
    struct ph_id user;
    int result = read_vacation(op, &user, &vacation);
    if (result == PH_OK && (vacation.is_enabled || vacation.is_held)) {
        vacation.is_enabled = false;
        result = ph_vacation_set(op->admin->mailboxes, &access, user, &vacation, op->err);
    }
    return result;
}
