/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Adds a message to a mailbox. The statements are in the order that plan.h requires: messageV3, then imapUidTable (the
 * primary row), then messageIdTable and the listeners' tables.
 */
#include <stdlib.h>

#include "base/local.h"
#include "mailbox/changes/log.h"
#include "mailbox/email/email_index.h"
#include "mailbox/hidden.h"
#include "mailbox/history.h"
#include "mailbox/listener.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/maildrop/unique_uidl.h"
#include "mailbox/message/expunge_log.h"
#include "mailbox/message/summary.h"
#include "mailbox/message/unfinished.h"
#include "mailbox/name.h"
#include "mailbox/news.h"
#include "mailbox/tree/catalog.h"
#include "mailbox/tree/spelling.h"
#include "mailbox/tree/uid_validity.h"
#include "mailbox/user/james_usage.h"
#include "mailbox/user/quota.h"
#include "mailbox/view/views.h"
#include "mime/preview.h"
#include "store/cluster/pop3_floor.h"
#include "store/message/id.h"
#include "store/message/message.h"
#include "store/message/state.h"

/* A row whose id is old goes where floors do not hide it; one whose id is young is not written any more once it is
 * old: see store/cluster/pop3_floor.h. */
static void mind_floor(struct ph_mailboxes *mailboxes, struct ph_message_row *row, struct ph_plan *plan)
{
    if (!mailboxes->caps.has_floors) {
        return;
    }
    row->is_late = ph_pop3_is_late(row);
    uint64_t settled_us = ph_uuid_unix_us(&row->message_id) + (uint64_t)PH_POP3_LATE_MS * 1000;
    if (!row->is_late) {
        ph_plan_expire(plan, settled_us);
    }
}

/* Who adds a message and wants to know its numbers. */
struct asking {
    struct ph_plan_hook hook;
    struct ph_number_slots slots;
    struct ph_numbers *out_numbers;
};

static void answer(struct ph_plan *plan, struct ph_plan_hook *hook, int result)
{
    (void)plan;
    struct asking *asking = (struct asking *)hook;
    const struct ph_value *uid = asking->slots.uid;
    const struct ph_value *modseq = asking->slots.modseq;
    *asking->out_numbers = (struct ph_numbers){0, 0};
    if (result == PH_OK && uid->type == PH_VALUE_I64 && modseq->type == PH_VALUE_I64) {
        *asking->out_numbers = (struct ph_numbers){(uint64_t)uid->i64, (uint64_t)modseq->i64};
    }
}

static void ask(struct ph_plan *plan, const struct ph_number_slots *slots, struct ph_numbers *out_numbers)
{
    struct asking *asking = ph_arena_zalloc(plan->arena, sizeof *asking);
    asking->hook.done = answer;
    asking->slots = *slots;
    asking->out_numbers = out_numbers;
    ph_plan_hook_add(plan, &asking->hook);
}

static int add_metadata(struct ph_mailboxes *mailboxes, struct ph_message_row *row,
                        const struct ph_uid_wish *wish, struct ph_numbers *out_numbers, struct ph_plan *plan,
                        struct ph_error *err)
{
    struct ph_number_slots slots[2];
    int result = PH_OK;
    mind_floor(mailboxes, row, plan);
    struct ph_plan_entry **truth = plan->last;
    ph_store_imap_uid_add(plan, row, &slots[0]);
    (*truth)->goes_first = true; /* mailbox/maildrop/stale_row.h counts on it */
    if (mailboxes->uids->numbers_on_append) {
        ph_store_message_id_add(plan, row, &slots[1]);
        const struct ph_uid_wish delivery = {.delivered = &row->message_id};
        wish = row->kept == NULL && (wish == NULL || wish->uid == 0) ? &delivery : wish;
        result = mailboxes->uids->number(mailboxes->uids, plan, &row->mailbox_id, wish, slots, 2, err);
    }
    if (row->source == NULL) {
        ph_expunge_log_watch(mailboxes, &row->mailbox_id, &slots[0], plan);
    }
    ph_news_added(mailboxes, plan, row, &slots[0]);
    if (out_numbers != NULL) {
        ask(plan, &slots[0], out_numbers);
    }
    ph_email_index_add(mailboxes, plan, row);
    ph_listeners_added(plan, row);
    if (!mailboxes->caps.has_transactions) {
        const struct ph_news_item added = {.id = row->message_id};
        const struct ph_unfinished write = {row->mailbox_id, ph_arena_copy(plan->arena, &added, sizeof added),
                                            1};
        ph_unfinished_watch(mailboxes, &write, plan);
    }
    return result;
}

struct spooled_body {
    struct ph_spool *content;
    uint64_t offset;
};

static int read_spooled(void *ctx, uint64_t offset, size_t max, struct ph_buf *out, struct ph_error *err)
{
    const struct spooled_body *body = ctx;
    uint8_t *space = ph_buf_reserve(out, max);
    const int result = ph_spool_read(body->content, body->offset + offset, space, max, err);
    out->len += result == PH_OK ? max : 0;
    return result;
}

void ph_append_add_preview(struct ph_append *append, const struct ph_part *root, struct ph_spool *content,
                           uint64_t body_offset, struct ph_arena *arena)
{
    struct spooled_body body = {content, body_offset};
    struct ph_buf preview = PH_BUF(PH_PREVIEW_OCTETS);
    /* Without a stored preview, whoever wants it will read the message. */
    if (root != NULL &&
        ph_preview_make(root, (struct ph_body_source){read_spooled, &body}, &preview, NULL) == PH_OK) {
        append->preview = preview.len == 0 ? PH_BYTES("") : ph_arena_bytes(arena, ph_buf_view(&preview));
    }
    ph_buf_fini(&preview);
}

static int64_t now_ms(const struct ph_mailboxes *mailboxes)
{
    return (int64_t)(ph_real_us(mailboxes->clock) / 1000);
}

static int add_rows(struct ph_mailboxes *mailboxes, const struct ph_append *message,
                    const struct ph_uuid *mailbox, struct ph_plan *plan, struct ph_error *err)
{
    const struct ph_append_origin *origin = message->origin;
    struct ph_message_row row = {
        .message_id = message->message_id,
        .mailbox_id = *mailbox,
        .internal_date_ms = message->internal_date_ms,
        .save_date_ms =
            origin != NULL && origin->save_date_ms != 0 ? origin->save_date_ms : now_ms(mailboxes),
        .kept = origin == NULL ? NULL : &origin->kept,
        .body_start_octet = message->header_bytes,
        .full_content_octets = message->total_bytes,
        .header_content = message->header_blob,
        .body_content = message->body_blob,
        .properties = message->properties,
    };
    if (message->has_summary) {
        row.envelope = ph_summary_column(message->envelope);
        row.bodystructure = ph_summary_column(message->bodystructure);
        row.preview = message->preview;
    }
    int result = ph_unique_uidl_check(mailboxes, &row, plan, err);
    if (result != PH_OK) {
        return result;
    }
    /* A store on this machine needs no row that is the message's own: each mailbox's says it all. */
    if (!message->has_message_row && mailboxes->caps.has_message_rows) {
        ph_store_message_add(plan, &row);
    }
    const struct ph_uid_wish wish = {origin == NULL ? 0 : origin->uid,
                                     origin == NULL ? 0 : origin->uid_limit};
    return add_metadata(mailboxes, &row, &wish, message->out_numbers, plan, err);
}

/* Of somebody else's message: with the flags alone that he may set there. */
static int add_allowed(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                       const struct ph_append *message, const struct ph_mailbox_row *row,
                       struct ph_plan *plan, struct ph_error *err)
{
    const struct ph_mailbox mailbox = {row->id, row->user, row->name, row->uid_validity};
    unsigned rights;
    int result = ph_rights_of(mailboxes, access, &mailbox, &rights, err);
    struct ph_append_origin origin = *message->origin;
    struct ph_append allowed = *message;
    origin.kept = ph_rights_kept(rights, &message->origin->kept);
    allowed.origin = &origin;
    return result == PH_OK ? add_rows(mailboxes, &allowed, &row->id, plan, err) : result;
}

/* OUT_KEPT must outlive the result. */
static struct ph_message_row row_of_copy(struct ph_mailboxes *mailboxes, const struct ph_message_row *source,
                                         const struct ph_message_kept *kept, const struct ph_uuid *mailbox,
                                         struct ph_message_kept *out_kept)
{
    struct ph_message_row row = *source;
    *out_kept = *kept;
    out_kept->flags |= PH_FLAG_RECENT;
    row.mailbox_id = *mailbox;
    row.save_date_ms = now_ms(mailboxes);
    row.kept = out_kept;
    row.has_twin = false;
    return row;
}

int ph_append_duplicate(struct ph_mailboxes *mailboxes, const struct ph_message_row *row,
                        const struct ph_message_kept *kept, const struct ph_uuid *mailbox,
                        struct ph_numbers *out_numbers, struct ph_plan *plan, struct ph_error *err)
{
    struct ph_message_kept recent;
    struct ph_message_row added = row_of_copy(mailboxes, row, kept, mailbox, &recent);
    if (mailboxes->caps.has_message_rows) {
        ph_store_message_add(plan, &added);
    }
    return add_metadata(mailboxes, &added, NULL, out_numbers, plan, err);
}

int ph_append_copy(struct ph_mailboxes *mailboxes, const struct ph_message_row *source,
                   const struct ph_message_row *replaced, const struct ph_message_kept *kept,
                   const struct ph_uuid *mailbox, struct ph_numbers *out_numbers, struct ph_plan *plan,
                   struct ph_error *err)
{
    struct ph_message_kept recent;
    struct ph_message_row row = row_of_copy(mailboxes, source, kept, mailbox, &recent);
    row.source = mailboxes->caps.has_conditional_copies ? source : NULL;
    row.has_twin = replaced != NULL;
    if (replaced != NULL && replaced->save_date_ms >= row.save_date_ms) {
        row.save_date_ms = replaced->save_date_ms + 1;
    }
    struct ph_plan_entry **first = plan->last;
    int result = add_metadata(mailboxes, &row, NULL, out_numbers, plan, err);
    ph_plan_date_behind(*first, source->written_us);
    ph_plan_date_behind(*first, replaced == NULL ? 0 : replaced->written_us);
    return result;
}

enum { NAME_VALID_US = 60 * 1000 * 1000 }; /* less than PH_CATALOG_WRITE_SECONDS */

/* INBOX never gets another name, so its row in the index needs no check. */
static int find_target(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                       struct ph_bytes name, struct ph_mailbox_row *out_row, bool *out_exists,
                       struct ph_error *err)
{
    int result = ph_rights_find_now(mailboxes, access, user, name, PH_RIGHT_INSERT, out_row, out_exists, err);
    result = result == PH_OK && !ph_mailbox_name_is_inbox(name) ? ph_catalog_verify(mailboxes, out_row, err)
                                                                : result;
    return result == 1
               ? ph_rights_find_now(mailboxes, access, user, name, PH_RIGHT_INSERT, out_row, out_exists, err)
               : result;
}

int ph_mailbox_append(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                      struct ph_bytes name, const struct ph_append *message, struct ph_plan *plan,
                      struct ph_error *err)
{
    struct ph_bytes canonical;
    int result = ph_mailbox_name_resolve(mailboxes, user, name, plan->arena, &canonical, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_mailbox_row mailbox;
    bool exists;
    bool is_owner = ph_rights_are_owners(access, user);
    const bool is_inbox = ph_mailbox_name_is_inbox(canonical);
    result = find_target(mailboxes, access, user, canonical, &mailbox, &exists, err);
    if (result == PH_ENOTFOUND && message->create_mailbox && is_owner) {
        mailbox = (struct ph_mailbox_row){.user = user, .name = canonical};
        ph_news_named(mailboxes, plan, user, &(struct ph_feed_name){PH_FEED_CREATED, canonical, {0}});
        exists = false;
        result = PH_OK;
    }
    if (result == PH_OK || result == PH_ENOTFOUND) {
        PH_TRY(ph_mailbox_check_owner(mailboxes, user, err));
    }
    if (result != PH_OK) {
        return result;
    }
    const struct ph_usage usage = {1, message->total_bytes};
    result = ph_quota_take(mailboxes, user, &usage, message->quota, plan, err);
    if (result != PH_OK) {
        return result;
    }
    if (!exists && mailboxes->caps.has_catalog) {
        result = ph_catalog_create(mailboxes, &mailbox, (struct ph_mailbox_creation){0}, plan, err);
    } else if (!exists) {
        ph_mailbox_row_new(mailboxes, user, canonical, &mailbox);
        result = ph_mailbox_choose_id(mailboxes, &mailbox, err);
        ph_uid_validity_give(mailboxes, &mailbox, plan);
    }
    if (result != PH_OK) {
        return result;
    }
    if (!exists || !is_inbox) {
        ph_append_path(mailboxes, &mailbox, plan);
    }
    if (!is_inbox && mailboxes->caps.has_catalog) {
        ph_plan_expire(plan, ph_real_us(mailboxes->clock) + NAME_VALID_US);
    }
    ph_change_log_note_owner(mailboxes, &mailbox.id, user);
    const struct ph_history_event stored = {
        .name = "stored",
        .user = user,
        .mailbox = canonical,
        .size = message->total_bytes,
        .has_sender = message->has_sender,
        .sender = message->sender,
        .ids = {&message->message_id, 0, 1},
    };
    if (!message->has_sender ||
        !ph_hidden_is(user)) { /* a delivery into the vault would reveal a legal hold */
        ph_history_tell(mailboxes, access, &stored, plan);
    }
    ph_james_usage_add(mailboxes, user, &usage, plan);
    return message->origin == NULL || is_owner ? add_rows(mailboxes, message, &mailbox.id, plan, err)
                                               : add_allowed(mailboxes, access, message, &mailbox, plan, err);
}
