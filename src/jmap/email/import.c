/* SPDX-License-Identifier: Apache-2.0 */
/* Email/import (RFC 8621 section 4.8): uploaded messages. Lines that end in LF alone are made CRLF, as everywhere where mail comes in. */
#include "jmap/blob/blobs.h"
#include "jmap/core/budget.h"
#include "jmap/email/email.h"
#include "jmap/email/write.h"
#include "jmap/methods.h"
#include "jmap/state/state.h"
#include "mime/mail_date.h"
#include "mime/opening.h"

static int write_lines(void *ctx, struct ph_bytes lines, struct ph_error *err)
{
    return ph_bytes_find(lines, '\0') < lines.len
               ? ph_fail(err, PH_EINVALID, "the message contains a NUL byte")
               : ph_spool_write(ctx, lines, err);
}

static int import(struct ph_jmap_call *call, const json_t *record, struct ph_uuid *out_id,
                  struct ph_jmap_refusal *refusal)
{
    const char *blob = json_string_value(json_object_get(record, "blobId"));
    struct ph_jmap_placing placing = {0};
    struct ph_spool content;
    struct ph_spool lines;
    int result = ph_jmap_is_late(call->request) ? ph_jmap_refuse_late(refusal)
                                                : ph_jmap_take_placing(call, record, &placing, refusal);
    result = ph_jmap_refusal_defer(refusal, result);
    if (result == PH_OK && blob == NULL) {
        result = ph_jmap_refuse_property(refusal, "blobId", "blobId is required");
    }
    if (result != PH_OK) {
        return result;
    }
    ph_jmap_spool_init(call->request->jmap, &content);
    ph_jmap_spool_init_message(call->request->jmap, &lines);
    result = ph_jmap_read_blob(call, blob, &content);
    if (result == PH_ENOTFOUND) {
        result = ph_jmap_refuse_property(refusal, "blobId", "no such blob");
    }
    result = ph_jmap_refusal_check(refusal, result);
    if (result == PH_OK) {
        result = ph_message_open_spool(&content, 0, PH_OPEN_TO_STORE, write_lines, &lines, call->err);
        if (result == PH_EINVALID || (result == PH_OK && lines.size == 0)) {
            result =
                ph_jmap_refusal_add(refusal, "invalidEmail", "blobId", "the blob is not a valid message");
        }
    }
    if (result == PH_OK) {
        placing.has_received =
            placing.has_received || ph_message_date(&lines, PH_DATE_RECEIVED, &placing.received_ms);
        result = ph_jmap_place(call, &placing, &lines, out_id);
    }
    ph_spool_fini(&content);
    ph_spool_fini(&lines);
    return result;
}

int ph_jmap_email_import(struct ph_jmap_call *call)
{
    const char *expected;
    const char *state;
    json_t *emails;
    int result = ph_jmap_string(call, "ifInState", &expected);
    if (result == PH_OK) {
        result = ph_jmap_object(call, "emails", &emails);
    }
    if (result == PH_OK && json_object_size(emails) > PH_JMAP_SET_MAX) {
        result = ph_jmap_refuse(call, "requestTooLarge", "more than %d messages", PH_JMAP_SET_MAX);
    }
    if (result == PH_OK) {
        result = ph_jmap_email_state(call, &state);
    }
    if (result == PH_OK && expected != NULL && strcmp(expected, state) != 0) {
        result = ph_jmap_refuse(call, "stateMismatch", "the given state does not match the current state");
    }
    if (result != PH_OK) {
        return result;
    }
    json_object_set_new(call->answer, "oldState", json_string(state));
    json_object_set_new(call->answer, "created", json_null());
    json_object_set_new(call->answer, "notCreated", json_null());
    const char *id;
    json_t *record;
    json_object_foreach(emails, id, record)
    {
        struct ph_jmap_refusal refusal = {0};
        struct ph_uuid made;
        json_t *object = NULL;
        result = import(call, record, &made, &refusal);
        result = result == PH_OK ? ph_jmap_created_email(call, &made, &object) : result;
        if (result == PH_OK) {
            ph_jmap_created(call, id, json_string_value(json_object_get(object, "id")));
            ph_jmap_set_done(call, "created", id, object);
        } else {
            (void)ph_jmap_refusal_report(call, "notCreated", id, &refusal, result,
                                         "cannot store the message");
            *call->err = (struct ph_error){0};
        }
    }
    return ph_jmap_end_email_state(call);
}
