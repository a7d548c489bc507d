/* SPDX-License-Identifier: Apache-2.0 */
/* Applies a milter's changes to a delivery, and reads its spam verdict from the header fields that it has written. */
#include "base/local.h"
#include "delivery/filter/milter-private.h"
#include "delivery/filter/spam_header.h"

/* The fields of rspamd, SpamAssassin and amavisd. The last score counts. */
static const struct {
    const char *verdict;
    const char *score;
} spam_fields[] = {
    {"X-Spam", "X-Spamd-Result"},
    {"X-Spam-Flag", "X-Spam-Score"},
    {"X-Rspamd-Action: add header", NULL},
    {"X-Rspamd-Action: rewrite subject", "X-Rspamd-Score"},
    {"X-Spam-Status", NULL},
};

/* Fields that came with the message do not count, so a sender cannot choose the verdict. */
static void set_spam_verdict(const struct ph_milter_session *session, struct ph_delivery *delivery)
{
    const struct ph_milter_changes *changes = &session->request.changes;
    PH_LOCAL_BUF(written, SIZE_MAX / 2);
    for (size_t i = 0; i < changes->list.count; i++) {
        if (changes->list.items[i].name.len > 0) {
            ph_buf_bytes(&written, changes->list.items[i].text);
        }
    }
    for (size_t i = 0; i < sizeof spam_fields / sizeof spam_fields[0]; i++) {
        struct ph_spam_verdict verdict =
            ph_spam_header_read(ph_buf_view(&written), spam_fields[i].verdict, spam_fields[i].score);
        verdict.is_tested = verdict.is_tested || session->config->is_spam_filter;
        ph_delivery_set_spam(delivery, &verdict);
    }
}

static int change_content(struct ph_milter_request *request, struct ph_delivery *delivery,
                          struct ph_error *err)
{
    PH_LOCAL_BUF(fields, SIZE_MAX / 2);
    if (!request->has_new_body && !ph_milter_changes_affect_header(&request->changes)) {
        return PH_OK;
    }
    ph_milter_changes_apply(&request->changes, request->fields, &fields);
    return ph_delivery_replace_content(delivery, ph_buf_view(&fields),
                                       request->has_new_body ? request->new_body : NULL, err);
}

static int change_envelope(const struct ph_milter_change *change, struct ph_delivery *delivery,
                           struct ph_error *err)
{
    int result = PH_OK;
    switch (change->kind) {
    case PH_MILTER_CHANGE_SENDER: result = ph_delivery_change_sender(delivery, change->text, err); break;
    case PH_MILTER_ADD_RECIPIENT:
        result = ph_delivery_add_filter_recipient(delivery, change->text, err);
        break;
    case PH_MILTER_DELETE_RECIPIENT: (void)ph_delivery_remove_recipient(delivery, change->text); break;
    default: break;
    }
    const struct ph_bytes shown = ph_bytes_first(change->text, 100);
    return result == PH_OK ? PH_OK
                           : ph_fail(err, result, "cannot use the address <%.*s>: %s", (int)shown.len,
                                     shown.len > 0 ? (const char *)shown.ptr : "", err->text);
}

int ph_milter_session_apply(struct ph_milter_session *session, struct ph_error *err)
{
    struct ph_milter_request *request = &session->request;
    struct ph_delivery *delivery = session->call->delivery;
    int result = change_content(request, delivery, err);
    for (size_t i = 0; result == PH_OK && i < request->changes.list.count; i++) {
        result = change_envelope(&request->changes.list.items[i], delivery, err);
    }
    set_spam_verdict(session, delivery);
    return result;
}
