/* SPDX-License-Identifier: Apache-2.0 */
/* Selects messages of the outbound queue, one page at a time. */
#include "admin/core/queue_rights.h"
#include "admin/operations/queue/queue-private.h"

#include "account/address.h"
#include "account/domain_settings.h"
#include "account/domain_tenure.h"
#include "admin/account/account_authors.h"
#include "admin/operations/permission.h"
#include "base/local.h"
#include "delivery/expand/queued_names.h"
#include "delivery/resume.h"

int ph_op_queue_check(struct ph_operation *op)
{
    if (op->admin->queue == NULL) {
        return ph_fail(op->err, PH_EUNAVAILABLE,
                       "the store has no outbound queue; run `posthouse schema upgrade` to add it");
    }
    return PH_OK;
}

const char *ph_op_queue_state(const struct ph_queue_message *message, uint64_t now_us)
{
    if (message->is_held) {
        return "held";
    }
    if (message->not_before_us > now_us) {
        return "scheduled";
    }
    return message->attempts > 0 ? "deferred" : "new";
}

static int read_condition(struct ph_operation *op, const char *key, struct ph_op_queue_filter *filter,
                          struct ph_bytes *out_value)
{
    if (json_object_get(op->request->arguments, key) == NULL) {
        return PH_OK;
    }
    filter->has_conditions = true;
    PH_TRY(ph_op_text(op, key, out_value));
    if (out_value->len == 0) {
        return ph_fail(op->err, PH_EINVALID, "%s: expected a value, found an empty text%s", key,
                       strcmp(key, "sender") == 0 ? "; the null sender is <>" : "");
    }
    return PH_OK;
}

/* Removes the angle brackets of "<user@example.org>". */
static struct ph_bytes without_brackets(struct ph_bytes address)
{
    bool has_brackets = address.len > 2 && address.ptr[0] == '<' && address.ptr[address.len - 1] == '>';
    return has_brackets ? ph_bytes_of(address.ptr + 1, address.len - 2) : address;
}

int ph_op_queue_filter(struct ph_operation *op, struct ph_op_queue_filter *out_filter)
{
    struct ph_op_queue_filter filter = {
        .now_us = ph_real_us(op->admin->clock), .grant = op->request->grant, .accounts = op->admin->accounts};
    int result = read_condition(op, "user", &filter, &filter.user);
    result = result == PH_OK ? read_condition(op, "sender", &filter, &filter.sender) : result;
    result = result == PH_OK ? read_condition(op, "recipient", &filter, &filter.recipient) : result;
    result = result == PH_OK ? read_condition(op, "domain", &filter, &filter.domain) : result;
    result = result == PH_OK ? read_condition(op, "state", &filter, &filter.state) : result;
    if (result == PH_OK && filter.state.len > 0 &&
        !ph_bytes_has_word(PH_BYTES("new deferred scheduled held quarantined undeliverable recovery"),
                           filter.state)) {
        struct ph_bytes shown = ph_bytes_first(filter.state, 60);
        result = ph_fail(
            op->err, PH_EINVALID,
            "state: expected new, deferred, scheduled, held, quarantined, undeliverable or recovery, found \"%.*s\"",
            (int)shown.len, (const char *)shown.ptr);
    }
    filter.subject = ph_op_subject_of(op->admin, filter.user, &op->arena);
    filter.sender = without_brackets(filter.sender);
    filter.recipient = without_brackets(filter.recipient);
    if (filter.domain.len > 1 && filter.domain.ptr[0] == '@') {
        filter.domain = ph_bytes_from(filter.domain, 1);
    }
    *out_filter = filter;
    return result;
}

const char *ph_op_queue_closure(const struct ph_operation *op, const struct ph_queue_message *message)
{
    const struct ph_grant *grant = op->request->grant;
    const char *refusal = NULL;
    if (!ph_grant_is_limited(grant)) {
        return NULL;
    }
    if (ph_queue_account(message)[0] != '\0') {
        return ph_admin_mail_refusal(op->admin, grant, ph_op_address(op, ph_queue_account_id(message)));
    }
    if (ph_op_queue_is_of_own_domain(grant, op->admin->accounts, message)) {
        refusal = ph_admin_mail_refusal(op->admin, grant, ph_bytes_str(ph_queue_owner(message)));
    }
    for (unsigned i = 0; refusal == NULL && i < message->recipient_count; i++) {
        const struct ph_bytes address = ph_bytes_str(message->recipients[i].address);
        refusal =
            ph_grant_covers_text(grant, address) ? ph_admin_mail_refusal(op->admin, grant, address) : NULL;
    }
    return refusal;
}

static bool is_suspended_by_site(struct ph_operation *op, const struct ph_queue_message *message)
{
    PH_LOCAL_ARENA(arena);
    struct ph_account_job job = {.admin = op->admin, .arena = &arena};
    return ph_queued_owner(op->admin->accounts, message, &job.user) && ph_account_is_suspended_by_site(&job);
}

/* A customer may overrule the end of a right to send only as their own addresses. */
static bool is_sent_as_stranger(struct ph_operation *op, const struct ph_op_queue_filter *filter,
                                const struct ph_queue_message *message)
{
    const struct ph_bytes from = message->origin.from;
    return message->is_held && op->admin->deliveries != NULL &&
           (!ph_grant_covers_text(filter->grant, ph_bytes_str(message->sender)) ||
            (from.len > 0 && !ph_grant_covers_text(filter->grant, from))) &&
           ph_delivery_check_queued_sender(op->admin->deliveries, message, &(struct ph_error){0}) != PH_OK;
}

const char *ph_op_queue_refusal(struct ph_operation *op, const struct ph_op_queue_filter *filter,
                                const struct ph_queue_message *message, enum ph_queue_action action)
{
    if (!ph_grant_is_limited(filter->grant)) {
        return NULL;
    }
    if (action == PH_QUEUE_RELEASE &&
        (ph_queue_is_held_by_site(message) || is_suspended_by_site(op, message))) {
        return "the site holds the message or has suspended its user, so this needs rights for all domains";
    }
    if (action == PH_QUEUE_RELEASE && is_sent_as_stranger(op, filter, message)) {
        return "the user may no longer send as the address of the message, so this needs rights for all domains";
    }
    if (ph_queue_account(message)[0] == '\0' &&
        !ph_op_queue_is_of_own_domain(filter->grant, filter->accounts, message)) {
        return ph_op_queue_count_own_recipients(filter->grant, filter->accounts, message) ==
                       message->recipient_count
                   ? NULL
                   : "the message has other recipients, so this needs rights for all domains";
    }
    return action == PH_QUEUE_RELEASE && message->is_held && message->hold != PH_HOLD_NONE &&
                   message->hold != PH_HOLD_ACCOUNT && message->hold != PH_HOLD_UNDELIVERABLE &&
                   message->hold != PH_HOLD_RECOVERY
               ? "a sending limit or a filter holds the message, so this needs rights for all domains"
               : NULL;
}

static bool meets(struct ph_bytes condition, const char *value)
{
    return condition.len == 0 || ph_bytes_ieq(condition, ph_bytes_str(value));
}

static bool has_recipient(const struct ph_op_queue_filter *filter, const struct ph_queue_message *message)
{
    for (unsigned i = 0; i < message->recipient_count; i++) {
        const struct ph_queue_recipient *recipient = &message->recipients[i];
        const char *at = strrchr(recipient->address, '@');
        if (ph_op_queue_shows_recipient(filter->grant, filter->accounts, message, i) &&
            recipient->result.state == PH_QUEUE_PENDING && meets(filter->recipient, recipient->address) &&
            meets(filter->domain, at == NULL ? "" : at + 1)) {
            return true;
        }
    }
    return filter->recipient.len == 0 && filter->domain.len == 0;
}

/* Reports whether the owner of MESSAGE, an account or a domain, is in the filter's domain. The domain that it was renamed from counts too,
 * unless that is another customer's by now. */
static bool is_of_domain(const struct ph_op_queue_filter *filter, const struct ph_queue_message *message)
{
    const struct ph_bytes owner = ph_bytes_str(ph_queue_owner(message));
    PH_LOCAL_ARENA(arena);
    struct ph_bytes domain = PH_BYTES("");
    struct ph_id user = {0};
    if (ph_bytes_starts(owner, PH_BYTES("@"))) {
        domain = ph_domain_follow(ph_accounts_states(filter->accounts), ph_domain_of(owner),
                                  message->queued_us, &arena);
    } else if (ph_queued_owner(filter->accounts, message, &user)) {
        domain = ph_domain_of(ph_user_name(filter->accounts, user));
    }
    if (meets(filter->user, strchrnul(ph_queue_owner(message), '@'))) {
        return domain.len == 0 ||
               !ph_domains_are_apart(filter->accounts, owner, ph_address_join(PH_BYTES(""), domain, &arena));
    }
    return domain.len > 0 && ph_bytes_ieq(domain, ph_bytes_from(filter->user, 1));
}

/* A message belongs to the account that submitted it, and to its owner. */
static bool is_of_user(const struct ph_op_queue_filter *filter, const struct ph_queue_message *message)
{
    const char *owner = ph_queue_owner(message);
    if (filter->user.len == 0 || filter->user.ptr[0] == '@') {
        return filter->user.len == 0 || is_of_domain(filter, message);
    }
    return ph_op_subject_had(&filter->subject, ph_bytes_str(message->user), message->user_id,
                             message->queued_us) ||
           (owner != message->user && ph_op_subject_had(&filter->subject, ph_bytes_str(owner),
                                                        message->origin.owner_id, message->queued_us));
}

bool ph_op_queue_matches(const struct ph_op_queue_filter *filter, const struct ph_queue_message *message)
{
    return is_of_user(filter, message) &&
           meets(filter->sender, message->sender[0] == '\0' ? "<>" : message->sender) &&
           (meets(filter->state, ph_op_queue_state(message, filter->now_us)) ||
            (message->hold == PH_HOLD_QUARANTINE && meets(filter->state, "quarantined")) ||
            (message->hold == PH_HOLD_RECOVERY && meets(filter->state, "recovery")) ||
            (message->hold == PH_HOLD_UNDELIVERABLE && meets(filter->state, "undeliverable"))) &&
           has_recipient(filter, message) && ph_op_queue_is_visible(filter->grant, filter->accounts, message);
}

struct page {
    const struct ph_op_queue_filter *filter;
    ph_queue_each *each;
    void *ctx;
    struct ph_uuid last;
    unsigned count;
};

static int visit(const struct ph_queue_message *message, const char *owner, void *ctx, struct ph_error *err)
{
    struct page *page = ctx;
    page->last = message->id;
    page->count++;
    return ph_op_queue_matches(page->filter, message) ? page->each(message, owner, page->ctx, err) : PH_OK;
}

int ph_op_queue_next_page(struct ph_operation *op, const struct ph_op_queue_filter *filter,
                          struct ph_op_queue_cursor *cursor, ph_queue_each *each, void *ctx)
{
    struct page page = {.filter = filter, .each = each, .ctx = ctx, .last = cursor->after};
    int result = ph_queue_list(op->admin->queue, cursor->has_after ? &cursor->after : NULL, PH_OP_QUEUE_PAGE,
                               visit, &page, op->err);
    /* A short page is not the end: messages may have left the queue while it was read. */
    *cursor =
        (struct ph_op_queue_cursor){.after = page.last, .has_after = true, .is_at_end = page.count == 0};
    return result;
}
