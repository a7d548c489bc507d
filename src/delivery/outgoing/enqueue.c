/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The envelopes of queue messages. DSN parameters pass through mappings as RFC 3461 section 5.2.7 describes.
 *
 * Routed recipients get a message of their own, because its sender is never rewritten and no sending limit holds it.
 */
#include <stdio.h>

#include "account/address.h"
#include "account/epoch.h"
#include "base/local.h"
#include "base/utf8.h"
#include "delivery/expand/holders.h"
#include "delivery/filing/filing.h"
#include "delivery/notice/notice.h"
#include "delivery/outgoing/owner.h"
#include "delivery/policy/rules.h"
#include "delivery/resume.h"

enum { ORIGINAL_MAX = 254 };

enum way { DIRECT, MAPPED, ROUTED };

/* A message that the postmaster is told about. */
struct ph_held_message {
    struct ph_queue_message message; /* without its recipients, and with the owner as its user */
    struct ph_held_message *next;
};

static const char *or_empty(const char *text)
{
    return text == NULL ? "" : text;
}

static bool needs_utf8(const char *address)
{
    struct ph_bytes local;
    struct ph_bytes domain;
    return ph_address_split(ph_bytes_str(address), &local, &domain) && !ph_utf8_is_ascii(local);
}

/* ---- Any message ---- */

static void describe_origin(const struct ph_delivery *delivery, struct ph_queue_message *message)
{
    const struct ph_verdict *verdict = &delivery->verdict;
    const struct ph_by *by = &delivery->origin.by;
    struct ph_queue_origin *origin = &message->origin;
    origin->entry = delivery->origin.entry;
    origin->message_id = by->message_id;
    origin->from = ph_bytes_str(by->from);
    snprintf(origin->trace, sizeof origin->trace, "%s", by->trace);
    if (by->peer != NULL && by->peer->family == PH_ADDRESS_IP) {
        char text[PH_ADDRESS_TEXT_MAX];
        ph_address_format_ip(by->peer, text);
        snprintf(origin->client, sizeof origin->client, "%.*s", PH_QUEUE_CLIENT_MAX - 1, text);
    }
    message->marks |= (verdict->spam.is_spam ? PH_QUEUE_SPAM : 0U) |
                      (verdict->spam.is_tested ? PH_QUEUE_SPAM_TESTED : 0U) |
                      (verdict->is_sender_verified ? PH_QUEUE_SENDER_VERIFIED : 0U) |
                      (verdict->is_author_verified ? PH_QUEUE_AUTHOR_VERIFIED : 0U);
    if (verdict->quarantine != NULL) {
        message->hold = PH_HOLD_QUARANTINE;
        origin->hold_text = verdict->quarantine;
    } else if (delivery->outgoing.journal_fault != NULL) {
        message->hold = PH_HOLD_JOURNAL;
        origin->hold_text = delivery->outgoing.journal_fault;
    }
    message->is_held = message->hold != PH_HOLD_NONE;
    message->marks |= message->hold == PH_HOLD_ACCOUNT ? PH_QUEUE_DELEGATED : 0U;
    message->marks |= delivery->outgoing.has_stopped ? PH_QUEUE_ROUTED | PH_QUEUE_CROSSING : 0U;
}

/* Keeps the holders of the addresses that may be local when MESSAGE leaves the queue. */
static void find_holders(struct ph_delivery *delivery, struct ph_queue_message *message)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    const struct ph_queue_message *resumed = delivery->outgoing.resumed;
    const struct ph_bytes sender = ph_bytes_str(message->sender);
    if (resumed != NULL && strcmp(resumed->sender, message->sender) == 0) {
        message->sender_holder = resumed->sender_holder;
    } else if (strcmp(message->sender, message->user) == 0) {
        message->sender_holder = ph_bytes_eq(message->user_id.text, sender) ? PH_NO_ID : message->user_id;
    } else if (!ph_srs_is_address(sender)) {
        message->sender_holder =
            ph_holder_of(options->accounts, options->subaddress_separator, sender, &delivery->arena);
    }
    for (unsigned i = 0; ph_delivery_needs_resuming(message) && i < message->recipient_count; i++) {
        struct ph_queue_recipient *recipient = &message->recipients[i];
        PH_LOCAL_ARENA(arena);
        const struct ph_id holder = ph_holder_of(options->accounts, options->subaddress_separator,
                                                 ph_bytes_str(recipient->address), &arena);
        recipient->holder = ph_id_is_set(holder) ? ph_id_copy(&delivery->arena, holder) : PH_NO_ID;
    }
}

static bool has_own_copy(const struct ph_delivery_target *target)
{
    for (const struct ph_filed_copy *copy = target->filing == NULL ? NULL : target->filing->copies;
         copy != NULL; copy = copy->next) {
        if (!ph_id_is_set(copy->owner)) {
            return true;
        }
    }
    return target->filing == NULL;
}

/* Records what is needed after a lockdown of the owner. */
static void describe_owner(const struct ph_delivery *delivery, struct ph_queue_message *message)
{
    const struct ph_id owner = ph_queue_account_id(message);
    const unsigned count = ph_queue_is_passed_on(message) ? delivery->targets.count : 0;
    message->origin.epoch = ph_epoch_of(ph_accounts_states(delivery->shared->options.accounts), owner);
    for (unsigned i = 0; i < count; i++) {
        const struct ph_delivery_target *target = &delivery->targets.list[i];
        if (ph_id_eq(target->target.user, owner) && !ph_delivery_target_is_out(target) &&
            has_own_copy(target)) {
            message->marks |= PH_QUEUE_KEPT;
        }
    }
}

static void note_hold(struct ph_delivery *delivery, const struct ph_queue_message *message)
{
    struct ph_held_message held = {*message, delivery->outgoing.held};
    held.message.user = ph_queue_owner(message);
    held.message.user_id = ph_queue_owner_id(message);
    held.message.recipients = NULL;
    delivery->outgoing.held = ph_arena_copy(&delivery->arena, &held, sizeof held);
}

static const char *hold_reason(struct ph_delivery *delivery, const struct ph_queue_message *message)
{
    return ph_arena_printf(&delivery->arena, "%s%s",
                           message->hold == PH_HOLD_LIMIT        ? "sending limit: "
                           : message->hold == PH_HOLD_QUARANTINE ? "quarantine: "
                                                                 : "",
                           message->origin.hold_text);
}

/* The copy joins the plan before the bounce, so it is in the queue by the time that the bounce is sent. */
static int link_held_copy(struct ph_delivery *delivery, struct ph_queue_message *message)
{
    struct ph_outgoing *outgoing = &delivery->outgoing;
    ph_delivery_hold_copy *hold = outgoing->hold_copy;
    outgoing->hold_copy = NULL;
    const int result =
        hold == NULL ? PH_OK
                     : hold(outgoing->hold_copy_ctx, delivery->plan, &outgoing->origin, &delivery->error);
    message->origin.has_held_copy = outgoing->origin.has_held_copy;
    message->origin.held_copy = outgoing->origin.held_copy;
    return result;
}

int ph_enqueue_message(struct ph_delivery *delivery, struct ph_queue_message *message,
                       const struct ph_blob_content *content, const struct ph_outcome *about)
{
    struct ph_queue *queue = delivery->shared->options.sending.queue;
    const struct ph_uuid *id = ph_arena_copy(&delivery->arena, &message->id, sizeof message->id);
    describe_origin(delivery, message);
    describe_owner(delivery, message);
    find_holders(delivery, message);
    const char *reason = message->is_held ? hold_reason(delivery, message) : NULL;
    if (message->is_held && message->hold != PH_HOLD_ACCOUNT) {
        note_hold(delivery, message);
    }
    message->needs_utf8 = message->needs_utf8 || needs_utf8(message->sender);
    for (unsigned i = 0; i < message->recipient_count; i++) {
        struct ph_queue_recipient *recipient = &message->recipients[i];
        struct ph_outcome outcome = about[i];
        recipient->notify = ph_delivery_may_report(delivery) ? recipient->notify : PH_NOTIFY_NEVER;
        recipient->result = (struct ph_queue_result){.remote_host = "", .reply = ""};
        message->needs_utf8 = message->needs_utf8 || needs_utf8(recipient->address);
        outcome.recipient = recipient->address;
        outcome.id = id;
        outcome.route_sender = ph_queue_route_sender(message);
        if (message->is_held) {
            outcome.event = "held";
            outcome.reason = reason;
        }
        ph_outcome_add(delivery, outcome);
    }
    if (queue == NULL) {
        return ph_fail(&delivery->error, PH_EUNAVAILABLE,
                       "the store has no queue to hold the message in; run `posthouse schema upgrade`");
    }
    delivery->outgoing.has_queued = true;
    if (delivery->is_dry_run) {
        return PH_OK;
    }
    PH_TRY(link_held_copy(delivery, message));
    return ph_queue_add(queue, delivery->plan, message, content, &delivery->error);
}

int ph_enqueue_undeliverable(struct ph_deliveries *deliveries, struct ph_plan *plan,
                             struct ph_queue_message *copy, const struct ph_blob_content *content,
                             struct ph_error *err)
{
    copy->id = ph_uuid_gen_next(deliveries->options.ids);
    copy->is_held = true;
    copy->hold = PH_HOLD_UNDELIVERABLE;
    return ph_queue_add(deliveries->options.sending.queue, plan, copy, content, err);
}

/* Appends the host name to a sender without a domain. */
static const char *qualified_sender(struct ph_delivery *delivery)
{
    const char *sender = ph_arena_strdup(&delivery->arena, delivery->sender);
    return sender[0] == '\0' || strchr(sender, '@') != NULL
               ? sender
               : ph_arena_printf(&delivery->arena, "%s@%s", sender, delivery->shared->options.hostname);
}

/* The empty sender counts as local. */
static int is_sender_local(struct ph_delivery *delivery, bool *out_is_local)
{
    struct ph_error reason = {0};
    const int result = ph_deliveries_check_local(delivery->shared, qualified_sender(delivery), &reason);
    *out_is_local = result == PH_OK;
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK
                                                     : ph_fail(&delivery->error, result, "%s", reason.text);
}

/* An origin that may relay is trusted, or had its sender checked against its login. */
int ph_enqueue_is_sender_unproven(struct ph_delivery *delivery, bool *out_is_unproven)
{
    *out_is_unproven = false;
    return ph_delivery_has(delivery, PH_ORIGIN_RELAYS) || delivery->sender.len == 0
               ? PH_OK
               : is_sender_local(delivery, out_is_unproven);
}

/* An owner without a domain uses that of the first local recipient. */
static struct ph_bytes srs_domain(const struct ph_delivery *delivery, struct ph_id owner)
{
    struct ph_bytes domain = ph_term_domain(ph_delivery_name(delivery, owner));
    for (unsigned i = 0; domain.len == 0 && i < delivery->recipient_count; i++) {
        domain = ph_term_domain(delivery->recipients[i].local);
    }
    return domain.len > 0 ? ph_bytes_from(domain, 1) : ph_bytes_str(delivery->shared->options.hostname);
}

int ph_enqueue_sender(struct ph_delivery *delivery, struct ph_id owner, enum ph_sender_use use,
                      const char **out_sender)
{
    const bool is_proven = ph_delivery_has(delivery, PH_ORIGIN_RELAYS) && use != PH_SENDER_EDITED;
    bool is_local = false;
    *out_sender = qualified_sender(delivery);
    if (use == PH_SENDER_KEPT || delivery->sender.len == 0 || (use == PH_SENDER_DIRECT && is_proven)) {
        return PH_OK;
    }
    PH_TRY(is_sender_local(delivery, &is_local));
    if (is_local ? is_proven : use == PH_SENDER_DIRECT) {
        return PH_OK;
    }
    const struct ph_srs_key key = ph_sending_key(delivery->shared);
    struct ph_bytes rewritten;
    if (ph_srs_forward(&key, ph_sending_day(delivery->shared), ph_bytes_str(*out_sender),
                       srs_domain(delivery, owner), &delivery->arena, &rewritten)) {
        *out_sender = ph_arena_strdup(&delivery->arena, rewritten);
    } else if (is_local) {
        *out_sender = "";
    }
    return PH_OK;
}

/* ---- The delivery's remote addresses ---- */

/* Returns ORCPT. A mapped recipient gets one, so that a bounce names the address that the sender knows. */
static const char *original_of(struct ph_delivery *delivery, const struct ph_delivery_recipient *recipient)
{
    if (recipient->original != NULL || recipient->loop_token[0] == '\0' ||
        recipient->address.len > ORIGINAL_MAX || !ph_utf8_is_ascii(recipient->address)) {
        return or_empty(recipient->original);
    }
    return ph_arena_printf(&delivery->arena, "rfc822;%.*s", (int)recipient->address.len,
                           (const char *)recipient->address.ptr);
}

static unsigned notify_of(const struct ph_delivery_recipient *recipient)
{
    if (ph_report_is_passed_on(recipient)) {
        return recipient->notify;
    }
    return recipient->notify == PH_NOTIFY_SUCCESS ? PH_NOTIFY_NEVER
                                                  : recipient->notify & ~(unsigned)PH_NOTIFY_SUCCESS;
}

static struct ph_owned_copies new_copies(struct ph_delivery *delivery)
{
    const struct ph_outgoing *outgoing = &delivery->outgoing;
    struct ph_arena *arena = &delivery->arena;
    return (struct ph_owned_copies){
        .envelope = {.user = ph_arena_strdup(arena, ph_delivery_name(delivery, delivery->origin.account)),
                     .user_id = delivery->origin.account,
                     .envelope_id = or_empty(outgoing->envelope_id),
                     .ret = outgoing->ret,
                     .is_8bit = outgoing->is_8bit,
                     .needs_utf8 = outgoing->trace.is_utf8 && outgoing->has_utf8_header,
                     .not_before_us = outgoing->not_before_us,
                     .marks = ph_delivery_is_postponed(delivery) ? PH_QUEUE_UNEXPANDED : 0},
        .content = &outgoing->sign.content,
        .list = ph_arena_alloc(arena, outgoing->remotes.count * sizeof(struct ph_owned_copy)),
        .owner = delivery->origin.owner,
        .may_take_id = true,
    };
}

static void add_copies(struct ph_delivery *delivery, enum way way, bool with_suspended,
                       struct ph_owned_copies *copies)
{
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        const struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        if (recipient->remote_count == 0 || recipient->is_direct != (way == DIRECT) || recipient->is_loop ||
            ph_delivery_recipient_result(delivery, i) != PH_OK) {
            continue;
        }
        const char *original = original_of(delivery, recipient);
        for (unsigned k = 0; k < recipient->remote_count; k++) {
            const struct ph_remote_link *link = &recipient->remotes[k];
            if (link->remote->is_listed || link->is_routed != (way == ROUTED)) {
                continue;
            }
            const struct ph_id owner = way == MAPPED ? ph_owner_of_target(delivery, delivery->origin.account,
                                                                          link->forwarder, link->source)
                                                     : copies->owner;
            if (!with_suspended && ph_owner_is_suspended(delivery, owner)) {
                continue;
            }
            link->remote->is_listed = true;
            copies->list[copies->count++] =
                (struct ph_owned_copy){{link->remote->address, original, notify_of(recipient)},
                                       {way == DIRECT ? "queued" : "forwarded", recipient->address,
                                        way == DIRECT ? delivery->origin.account : link->forwarder,
                                        .reason = way == ROUTED ? "it has a route" : NULL},
                                       owner,
                                       link->remote->is_counted && ph_id_eq(owner, link->forwarder)};
        }
    }
}

static void list_recipients(struct ph_delivery *delivery, enum way way, struct ph_owned_copies *copies)
{
    /* An address gets one copy. If several owners lead to it, a suspended one must not keep it from the others. */
    if (way == MAPPED) {
        add_copies(delivery, way, false, copies);
    }
    add_copies(delivery, way, true, copies);
}

/* The outside recipients of a delayed message stay in it, so the limit holds that. */
static void note_held_delayed(struct ph_delivery *delivery, struct ph_queue_message held)
{
    held.id = delivery->outgoing.resumed->id;
    held.sender = delivery->outgoing.resumed->sender;
    held.recipient_count = delivery->outgoing.left_in_queue;
    describe_origin(delivery, &held);
    note_hold(delivery, &held);
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        const struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        if (recipient->is_direct) {
            ph_outcome_add(delivery, (struct ph_outcome){"held", recipient->address, delivery->origin.account,
                                                         .recipient = recipient->remotes[0].remote->address,
                                                         .reason = hold_reason(delivery, &held),
                                                         .id = &delivery->outgoing.resumed->id});
        }
    }
}

/* Admits the copies of the origin's own owner. A delayed message is counted when it is due. */
static int admit_own(struct ph_delivery *delivery, struct ph_owned_copies *copies)
{
    struct ph_outgoing *outgoing = &delivery->outgoing;
    const unsigned delayed = outgoing->is_admitted ? 0 : outgoing->left_in_queue;
    unsigned count = delayed;
    if (ph_id_is_set(delivery->origin.account) && !ph_delivery_has(delivery, PH_ORIGIN_LIMITED)) {
        return PH_OK;
    }
    for (unsigned i = 0; i < copies->count; i++) {
        count += ph_id_eq(copies->list[i].owner, copies->owner) ? 1 : 0;
    }
    const int result = ph_owner_admit(delivery, copies->owner, count, &copies->envelope);
    outgoing->limit = copies->envelope.hold == PH_HOLD_LIMIT ? copies->envelope.origin.hold_text : NULL;
    if (outgoing->limit != NULL && delayed > 0) {
        note_held_delayed(delivery, copies->envelope);
    }
    return result;
}

/* A milter can add a direct recipient to a stranger's mail. A postponed message passes here again. */
int ph_enqueue(struct ph_delivery *delivery)
{
    if (delivery->outgoing.remotes.count == 0) {
        return PH_OK;
    }
    struct ph_owned_copies outside = new_copies(delivery);
    struct ph_owned_copies routed = new_copies(delivery);
    const bool is_postponed = ph_delivery_is_postponed(delivery);
    list_recipients(delivery, DIRECT, &outside);
    PH_TRY(outside.count > 0 ? ph_owner_reserve_share(delivery) : PH_OK);
    outside.sender_use = is_postponed        ? PH_SENDER_KEPT
                         : outside.count > 0 ? PH_SENDER_DIRECT
                                             : PH_SENDER_FORWARDED;
    list_recipients(delivery, MAPPED, &outside);
    list_recipients(delivery, ROUTED, &routed);
    routed.sender_use = PH_SENDER_KEPT;
    routed.envelope.marks |= PH_QUEUE_ROUTED;
    PH_TRY(is_postponed ? PH_OK : admit_own(delivery, &outside));
    PH_TRY(ph_owner_enqueue(delivery, &outside));
    return ph_owner_enqueue(delivery, &routed);
}

/* ---- After the plan ---- */

static void report_holds(struct ph_delivery *delivery)
{
    for (const struct ph_held_message *held = delivery->outgoing.held; held != NULL; held = held->next) {
        const struct ph_queue_message *message = &held->message;
        if (message->hold == PH_HOLD_LIMIT) {
            char id[PH_UUID_TEXT_LEN + 1];
            struct ph_log_line line;
            atomic_fetch_add(&delivery->shared->sending->held_by_limit, 1);
            ph_uuid_format(&message->id, id);
            ph_log_begin(&line, delivery->shared->options.log, PH_LOG_WARNING, "sending-limit");
            ph_log_str(&line, "id", id);
            ph_log_str(&line, "user", message->user);
            ph_log_u64(&line, "recipients", message->recipient_count);
            ph_log_str(&line, "limit", message->origin.hold_text);
            ph_log_end(&line);
        }
        ph_deliveries_report_hold(delivery->shared, message);
    }
}

int ph_enqueue_confirm(struct ph_delivery *delivery)
{
    report_holds(delivery);
    for (struct ph_delivery *copy = delivery->joined; copy != NULL; copy = copy->next) {
        report_holds(copy);
    }
    return delivery->outgoing.has_queued
               ? ph_queue_confirm(delivery->shared->options.sending.queue, &delivery->error)
               : PH_OK;
}
