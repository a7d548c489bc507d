/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/user/uploads.h"

#include "base/array.h"
#include "mailbox/hidden.h"

enum { UPLOAD_BYTES_MIN = 64 * 1024 };

struct expiry {
    int64_t before_ms;
    struct ph_uploads *totals;
    PH_ARRAY(struct ph_uuid) expired;
};

static int sort_upload(const struct ph_message *message, void *ctx)
{
    struct expiry *expiry = ctx;
    if (message->internal_date_ms < expiry->before_ms) {
        ph_array_push(&expiry->expired, message->id);
    } else {
        expiry->totals->kept++;
        expiry->totals->kept_bytes += message->size < UPLOAD_BYTES_MIN ? UPLOAD_BYTES_MIN : message->size;
    }
    return PH_OK;
}

int ph_uploads_expire(struct ph_mailboxes *mailboxes, struct ph_id user, int64_t before_ms,
                      struct ph_uploads *totals, struct ph_error *err)
{
    static const struct ph_access server = {.is_administrator = true};
    struct expiry expiry = {.before_ms = before_ms, .totals = totals};
    struct ph_mailbox uploads;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    int result = ph_mailbox_open(mailboxes, &server, ph_hidden_user(user, PH_HIDDEN_UPLOADS, &arena),
                                 PH_BYTES("INBOX"), &arena, &uploads, err);
    result =
        result == PH_OK ? ph_message_list(mailboxes, &server, &uploads, sort_upload, &expiry, err) : result;
    if (result == PH_OK && expiry.expired.count > 0) {
        struct ph_plan plan;
        size_t found = 0;
        ph_plan_init(&plan, &arena);
        result = ph_message_expunge(mailboxes, &server, &uploads, expiry.expired.items, expiry.expired.count,
                                    &plan, &found, err);
        result = result == PH_OK ? ph_db_apply(ph_mailboxes_db(mailboxes), &plan, err) : result;
        totals->removed += result == PH_OK ? found : 0;
    }
    ph_array_fini(&expiry.expired);
    ph_arena_fini(&arena);
    return result;
}
