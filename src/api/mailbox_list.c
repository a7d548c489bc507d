/* SPDX-License-Identifier: Apache-2.0 */
/* The list of a user's mailboxes. Messages are counted only for the mailboxes on the requested page. */
#include "api/search.h"
#include "base/local.h"

struct page {
    uint64_t to_skip;
    uint64_t limit;
    json_t *mailboxes;
};

static int take_mailbox(struct ph_api_call *call, const json_t *item, void *ctx)
{
    struct page *page = ctx;
    if (json_array_size(page->mailboxes) >= page->limit || !ph_api_member_matches(call, item, "name")) {
        return PH_OK;
    }
    if (page->to_skip > 0) {
        page->to_skip--;
        return PH_OK;
    }
    json_array_append_new(page->mailboxes,
                          json_pack("{s:O, s:O}", "mailboxName", json_object_get(item, "name"), "mailboxId",
                                    json_object_get(item, "id")));
    return PH_OK;
}

/* A mailbox that was deleted or renamed since it was listed gets null counts. */
static int add_counts(struct ph_api_call *call, json_t *mailbox)
{
    json_auto_t *status = NULL;
    json_object_set(call->arguments, "mailbox", json_object_get(mailbox, "mailboxName"));
    int result = ph_api_run(call, "mailbox status", NULL, NULL, &status);
    if (result == PH_ENOTFOUND) {
        *call->err = (struct ph_error){0};
        result = PH_OK;
    }
    json_object_update_new(mailbox, json_pack("{s:O?, s:O?, s:O?}", "messageCount",
                                              json_object_get(status, "messages"), "unseenMessageCount",
                                              json_object_get(status, "unseen"), "size",
                                              json_object_get(status, "bytes")));
    return result;
}

int ph_api_mailboxes(struct ph_api_call *call)
{
    json_auto_t *mailboxes = json_array();
    struct page page = {.mailboxes = mailboxes};
    json_object_set_new(call->arguments, "names", json_true());
    PH_TRY(ph_api_number(call, PH_API_LIMIT, UINT64_MAX, &page.limit));
    PH_TRY(ph_api_number(call, PH_API_OFFSET, 0, &page.to_skip));
    PH_TRY(ph_api_run(call, "mailbox list", take_mailbox, &page, NULL));
    const size_t to_count = ph_api_flag(call, PH_API_COUNTS) ? json_array_size(mailboxes) : 0;
    for (size_t i = 0; i < to_count; i++) {
        PH_TRY(add_counts(call, json_array_get(mailboxes, i)));
    }
    return ph_api_json(call, PH_HTTP_OK, json_incref(mailboxes));
}
