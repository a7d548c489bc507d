/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/email/append.h"

#include "blob/leftovers.h"
#include "mailbox/message/copy.h"
#include "mailbox/message/properties.h"
#include "mailbox/user/quota.h"
#include "mime/summary.h"

enum { PIECE_BYTES = 64 * 1024 };

static int summarize(struct ph_spool *content, struct ph_summary *summary, struct ph_header_end *end,
                     struct ph_error *err)
{
    struct ph_buf piece = PH_BUF(PIECE_BYTES);
    uint8_t *space = ph_buf_reserve(&piece, PIECE_BYTES);
    int result = PH_OK;
    for (uint64_t at = 0; result == PH_OK && at < content->size;) {
        size_t len = content->size - at < PIECE_BYTES ? (size_t)(content->size - at) : PIECE_BYTES;
        result = ph_spool_read(content, at, space, len, err);
        ph_header_end_feed(end, ph_bytes_of(space, len));
        ph_summary_feed(summary, ph_bytes_of(space, len));
        at += len;
    }
    ph_buf_fini(&piece);
    return result;
}

/* Into the first of its mailboxes. */
static int append_one(struct ph_jmap_call *call, const struct ph_jmap_append *append, struct ph_plan *plan,
                      struct ph_uuid *out_id)
{
    const struct ph_jmap *jmap = call->request->jmap;
    static const struct ph_access server = {.is_administrator = true};
    struct ph_summary summary;
    struct ph_header_end end = {0};
    ph_summary_init(&summary);
    int result = summarize(append->content, &summary, &end, call->err);
    const struct ph_append_origin origin = {.kept = {.flags = append->flags, .keywords = append->keywords}};
    struct ph_append message = {
        .message_id = ph_uuid_gen_next(ph_mailboxes_ids(jmap->mailboxes)),
        .header_bytes = end.offset,
        .total_bytes = append->content->size,
        .internal_date_ms =
            append->has_received ? append->received_ms : (int64_t)(ph_real_us(jmap->clock) / 1000),
        .has_summary = true,
        .create_mailbox = append->is_hidden,
        .origin = &origin,
    };
    struct ph_blob_item items[2] = {
        {.kind = PH_BLOB_HEADER,
         .content = {.spool = append->content, .length = message.header_bytes},
         .references = 1,
         .message = &message.message_id},
        {.kind = PH_BLOB_BODY,
         .content = {.spool = append->content,
                     .offset = message.header_bytes,
                     .length = message.total_bytes - message.header_bytes},
         .references = 1},
    };
    if (result == PH_OK) {
        const struct ph_blob_content whole = {.spool = append->content, .length = message.total_bytes};
        result = ph_message_properties(jmap->mailboxes, &whole, &call->arena, &message.properties, call->err);
    }
    if (result == PH_OK) {
        ph_summary_finish(&summary, (struct ph_bytes){NULL, 0}, &message.envelope, &message.bodystructure);
        if (!append->is_hidden) {
            ph_append_add_preview(&message, ph_summary_tree(&summary), append->content, message.header_bytes,
                                  &call->arena);
        }
        result = ph_blob_put_all(jmap->blobs, plan, items, 2, call->err);
    }
    if (result == PH_OK) {
        message.header_blob = items[0].id;
        message.body_blob = items[1].id;
        result = ph_mailbox_append(jmap->mailboxes, append->is_hidden ? &server : &call->request->access,
                                   append->user, append->names[0], &message, plan, call->err);
    }
    ph_summary_fini(&summary);
    *out_id = message.message_id;
    return result;
}

int ph_jmap_append(struct ph_jmap_call *call, const struct ph_jmap_append *append, struct ph_uuid *out_id)
{
    struct ph_mailboxes *mailboxes = call->request->jmap->mailboxes;
    const struct ph_access *access = &call->request->access;
    struct ph_plan plan;
    ph_plan_init(&plan, &call->arena);
    int result = append_one(call, append, &plan, out_id);
    if (result == PH_OK) {
        result = ph_db_apply(ph_mailboxes_db(mailboxes), &plan, call->err);
    } else {
        ph_quota_give_back(&plan);
        ph_leftovers_give_back(&plan);
    }
    struct ph_mailbox first;
    if (result == PH_OK && append->name_count > 1) {
        result = ph_mailbox_open(mailboxes, access, append->user, append->names[0], &call->arena, &first,
                                 call->err);
    }
    for (size_t i = 1; result == PH_OK && i < append->name_count; i++) {
        struct ph_mailbox other;
        size_t copied;
        result = ph_mailbox_open(mailboxes, access, append->user, append->names[i], &call->arena, &other,
                                 call->err);
        if (result == PH_OK) {
            result = ph_message_copy(mailboxes, access, &first, out_id, 1, &other, &copied, call->err);
        }
    }
    return result;
}
