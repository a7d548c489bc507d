/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who gets no copy because his account is full.
 *
 * LMTP has an answer for each recipient: whoever is full is left out, and the client told so. SMTP has one for all, after which the client sends the
 * message again to all or to none: so it is refused where it fits nowhere, and where it fits somewhere, whoever was let in at RCPT may pass his limit
 * by this one message. Who is full then is refused at RCPT the next time, and the others get theirs.
 *
 * An address that stands for several mailboxes (a group) is one recipient, of which nobody can refuse a part: as long as one of them
 * has room, or it has an outside member, all get the message. None is lost in silence.
 *
 * A user who forwards mail and keeps a copy is no group: that user's quota decides for the address, wherever the forward leads.
 */
#include "account/domain_settings.h"
#include "base/problems.h"
#include "delivery/filing/filing.h"
#include "delivery/policy/rules.h"
#include "delivery/trace.h"
#include "mailbox/user/quota.h"

static const char full[] = "the account is over quota";

/* Records that USER has no room for USAGE. The quota's error starts with the name of what is full: the user or the domain. */
static void refuse_full(struct ph_delivery *delivery, struct ph_bytes to, struct ph_id user,
                        struct ph_usage usage)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_error cause = {0};
    ph_outcome_refuse(delivery, to, user, full);
    if (delivery->is_dry_run || ph_quota_look(options->mailboxes, user, &usage, &cause) != PH_EOVERQUOTA) {
        return;
    }
    const struct ph_bytes name = ph_delivery_name(delivery, user);
    const bool is_own = ph_bytes_starts(ph_bytes_str(cause.text), name) && cause.text[name.len] == ' ';
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    const char *domain = ph_arena_strdup(&arena, ph_domain_of(name));
    const char *what = usage.octets > 1 ? ph_arena_printf(&arena, "a message of %llu bytes",
                                                          (unsigned long long)usage.octets)
                                        : "mail";
    ph_problem_raise(
        options->log,
        &(struct ph_problem){PH_PROBLEM_ACCOUNT_FULL,
                             ph_arena_printf(&arena, "%s was refused, because %s", what, cause.text),
                             ph_arena_strdup(&arena, is_own ? name : ph_term_domain(name)), domain,
                             .command = ph_arena_printf(&arena, "posthouse %s %s",
                                                        is_own ? "user list --long" : "domain show", domain),
                             .bytes = usage.octets});
    ph_arena_fini(&arena);
}

/* ---- At RCPT ---- */

/* Returns TARGETS as they will be after ph_forwarding_apply, if that withholds all outside copies whatever the message is. */
static struct ph_targets with_withheld_forwards(struct ph_delivery *delivery, struct ph_targets targets)
{
    for (unsigned i = 0; i < targets.outside_count; i++) {
        const struct ph_outside_target *outside = &targets.outside[i];
        if (outside->is_routed || !ph_id_is_set(outside->forwarder)) {
            return targets;
        }
        const enum ph_forwarding decision =
            ph_forwarding_decide(delivery, outside->forwarder, outside->source, outside->address, false);
        if (decision == PH_FORWARDING_ALLOWED || decision == PH_FORWARDING_SPAM) {
            return targets;
        }
    }
    struct ph_targets kept = {.owner = targets.owner,
                              .list =
                                  ph_arena_alloc(&delivery->lookup, (targets.count + targets.outside_count) *
                                                                        sizeof *targets.list)};
    for (unsigned i = 0; i < targets.count + targets.outside_count; i++) {
        const struct ph_id user =
            i < targets.count ? targets.list[i].user : targets.outside[i - targets.count].forwarder;
        if (kept.count == 0 || !ph_id_eq(kept.list[kept.count - 1].user, user)) {
            kept.list[kept.count++] = (struct ph_target){user, PH_BYTES("INBOX")};
        }
    }
    return kept;
}

int ph_delivery_look_for_room(struct ph_delivery *delivery, struct ph_bytes address,
                              struct ph_targets targets, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = delivery->shared->options.mailboxes;
    const struct ph_usage usage = {1, delivery->expected_bytes > 0 ? delivery->expected_bytes : 1};
    int result = PH_OK;
    if (!ph_quota_is_in_use(mailboxes)) {
        return PH_OK;
    }
    targets = targets.outside_count > 0 ? with_withheld_forwards(delivery, targets) : targets;
    if (targets.outside_count > 0 && !ph_id_is_set(targets.owner)) {
        return PH_OK;
    }
    for (unsigned i = 0; i < targets.count; i++) {
        if (ph_id_eq(targets.list[i].user, targets.owner)) {
            targets = (struct ph_targets){.list = &targets.list[i], .count = 1};
        }
    }
    for (unsigned i = 0; i < targets.count; i++) {
        result = ph_quota_look(mailboxes, targets.list[i].user, &usage, err);
        if (result != PH_EOVERQUOTA) {
            break;
        }
    }
    for (unsigned i = 0; result == PH_EOVERQUOTA && i < targets.count; i++) {
        refuse_full(delivery, address, targets.list[i].user, usage);
    }
    return result;
}

/* ---- When the message is there ---- */

static uint64_t size_of_edited(const struct ph_delivery *delivery, const struct ph_filed_copy *copy)
{
    return copy->header.len + delivery->spool.size - ph_delivery_header_bytes(delivery);
}

/* Counts the copies that a script filed into other users' mailboxes. Their quotas were checked then. */
static int take_shared(struct ph_delivery *delivery, const struct ph_filed_copy *copy)
{
    int result = PH_OK;
    for (; copy != NULL && result == PH_OK; copy = copy->next) {
        if (ph_id_is_set(copy->owner)) {
            const struct ph_usage usage = {1, size_of_edited(delivery, copy)};
            result = ph_quota_take(delivery->shared->options.mailboxes, copy->owner, &usage, PH_QUOTA_PASS,
                                   delivery->plan, &delivery->error);
        }
    }
    return result;
}

static struct ph_usage usage_of(struct ph_delivery *delivery, const struct ph_delivery_target *target,
                                uint64_t octets)
{
    const struct ph_filed_copy *first = target->filing == NULL ? NULL : target->filing->copies;
    struct ph_buf trace = PH_BUF(PH_COPY_TRACE_BYTES_MAX);
    (void)ph_filing_put_trace(&trace, delivery, target);
    octets += trace.len;
    ph_buf_fini(&trace);
    struct ph_usage usage = target->filing == NULL ? (struct ph_usage){1, octets} : (struct ph_usage){0};
    for (const struct ph_filed_copy *copy = first; copy != NULL; copy = copy->next) {
        if (!ph_id_is_set(copy->owner)) {
            usage.messages++;
            usage.octets += copy->header.ptr != NULL ? size_of_edited(delivery, copy) : octets;
        }
    }
    return usage;
}

static int take(struct ph_delivery *delivery, struct ph_delivery_target *target, uint64_t octets,
                enum ph_quota_how how)
{
    const struct ph_filed_copy *first = target->filing == NULL ? NULL : target->filing->copies;
    const struct ph_usage usage = usage_of(delivery, target, octets);
    how = target->ignores_quota ? PH_QUOTA_PASS : how;
    const int result = usage.messages == 0
                           ? PH_OK
                           : ph_quota_take(delivery->shared->options.mailboxes, target->target.user, &usage,
                                           how, delivery->plan, &delivery->error);
    target->is_full = result == PH_EOVERQUOTA;
    return target->is_full ? PH_OK : result == PH_OK ? take_shared(delivery, first) : result;
}

static bool has_copy(const struct ph_delivery *delivery, const struct ph_delivery_recipient *recipient)
{
    for (unsigned i = 0; i < recipient->target_count; i++) {
        if (!ph_delivery_target_is_out(&delivery->targets.list[recipient->targets[i]])) {
            return true;
        }
    }
    return recipient->remote_count > 0 && !recipient->is_loop &&
           (recipient->target_count == 0 || !ph_id_is_set(recipient->owner));
}

/* The full ones of RECIPIENT, once more. */
static int take_anyway(struct ph_delivery *delivery, const struct ph_delivery_recipient *recipient,
                       uint64_t octets, enum ph_quota_how how)
{
    int result = PH_OK;
    for (unsigned i = 0; result == PH_OK && i < recipient->target_count; i++) {
        struct ph_delivery_target *target = &delivery->targets.list[recipient->targets[i]];
        if (target->is_full) {
            result = take(delivery, target, octets, how);
        }
    }
    return result;
}

static unsigned count_full(const struct ph_delivery *delivery)
{
    unsigned count = 0;
    for (unsigned i = 0; i < delivery->targets.count; i++) {
        count += delivery->targets.list[i].is_full ? 1 : 0;
    }
    return count;
}

static bool has_full_owner(const struct ph_delivery *delivery, const struct ph_delivery_recipient *recipient)
{
    for (unsigned i = 0; i < recipient->target_count; i++) {
        const struct ph_delivery_target *target = &delivery->targets.list[recipient->targets[i]];
        if (target->is_full && ph_id_eq(target->target.user, recipient->owner)) {
            return true;
        }
    }
    return false;
}

static bool is_accepted_anywhere(const struct ph_delivery *delivery)
{
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        const struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        if ((has_copy(delivery, recipient) && !has_full_owner(delivery, recipient)) ||
            recipient->is_discarded) {
            return true;
        }
    }
    return false;
}

static int take_room(struct ph_delivery *delivery, uint64_t octets)
{
    const bool has_reply_each = ph_delivery_has_reply_each(delivery);
    enum ph_quota_how how = ph_delivery_has(delivery, PH_ORIGIN_METERED) ? PH_QUOTA_KEEP : PH_QUOTA_PASS;
    int result = PH_OK;
    if (!ph_quota_is_in_use(delivery->shared->options.mailboxes)) {
        return PH_OK;
    }
    for (unsigned i = 0; result == PH_OK && i < delivery->targets.count; i++) {
        if (!ph_delivery_target_is_out(&delivery->targets.list[i])) {
            result = take(delivery, &delivery->targets.list[i], octets, how);
        }
    }
    if (result != PH_OK || count_full(delivery) == 0) {
        return result;
    }
    if (!is_accepted_anywhere(delivery)) {
        return PH_EOVERQUOTA;
    }
    for (unsigned i = 0; result == PH_OK && i < delivery->recipient_count; i++) {
        if (has_copy(delivery, &delivery->recipients[i])) {
            result = take_anyway(delivery, &delivery->recipients[i], octets, PH_QUOTA_PASS);
        } else if (!has_reply_each) {
            /* RCPT accepts a group for a member with room, whose script may then reject the message. A retry would fail again. */
            const bool is_group = delivery->recipients[i].target_count > 1;
            result = take_anyway(delivery, &delivery->recipients[i], octets,
                                 is_group ? PH_QUOTA_PASS : PH_QUOTA_LAST);
        }
    }
    return result == PH_OK && !has_reply_each && count_full(delivery) > 0 ? PH_EOVERQUOTA : result;
}

int ph_delivery_take_room(struct ph_delivery *delivery, uint64_t octets)
{
    int result = take_room(delivery, octets);
    for (unsigned i = 0; i < delivery->targets.count; i++) {
        const struct ph_delivery_target *target = &delivery->targets.list[i];
        if (target->is_full) {
            refuse_full(delivery, ph_filing_named_as(delivery, target), target->target.user,
                        usage_of(delivery, target, octets));
        }
    }
    return result;
}
