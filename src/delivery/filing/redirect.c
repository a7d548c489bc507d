/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Sieve's redirect (RFC 5228 section 4.2). A local destination becomes another target of the same delivery, and its own script
 * runs at once. Outside destinations become a queued message in the delivery's plan. So a redirect is durable when the
 * message is acknowledged, and one that cannot be made is known in time to keep the message.
 *
 * The queued copy has an X-Loop field with a keyed hash of the user's id, and lacks our Delivered-To and X-Original-To. If it returns, it is
 * therefore kept instead of being redirected again or refused.
 */
#include "account/customers.h"
#include "account/domain_settings.h"
#include "base/local.h"
#include "base/text/spelling.h"
#include "base/utf8.h"
#include "delivery/filing/compiled.h"
#include "delivery/filing/filing.h"
#include "delivery/intake/auth_results.h"
#include "delivery/intake/intake.h"
#include "delivery/intake/sender.h"
#include "delivery/notice/dsn.h"
#include "delivery/outgoing/crossing.h"
#include "delivery/outgoing/owner.h"
#include "delivery/trace.h"
#include "mailbox/user/quota.h"
#include "mime/newline.h"

enum { DEPTH_MAX = 10, PIECE_BYTES = 32768, LOOP_FIELD_BYTES = 64 };

static void loop_token(struct ph_delivery *delivery, struct ph_id user, char out_token[PH_SRS_DIGEST_LEN + 1])
{
    const struct ph_srs_key key = ph_sending_key(delivery->shared);
    const char *text =
        ph_arena_printf(&delivery->arena, "redirect=%.*s", (int)user.text.len, (const char *)user.text.ptr);
    ph_srs_digest(&key, ph_bytes_str(text), &delivery->arena, out_token);
}

static bool has_field(struct ph_bytes header, const char *name, struct ph_bytes value)
{
    struct ph_header_field field;
    while (ph_header_next(&header, &field)) {
        if (ph_header_is(&field, ph_bytes_str(name)) &&
            ph_address_eq(ph_trace_read_delivered_to(field.value), value)) {
            return true;
        }
    }
    return false;
}

/* ---- Local destinations ---- */

static int redirect_to_user(struct ph_delivery *delivery, const struct ph_target *target,
                            const struct ph_filing_input *input)
{
    struct ph_error *err = &delivery->error;
    const struct ph_usage usage = {1, delivery->spool.size};
    struct ph_mailboxes *mailboxes = delivery->shared->options.mailboxes;
    if (input->redirect_depth > DEPTH_MAX ||
        has_field(input->common, "Delivered-To", ph_delivery_name(delivery, target->user))) {
        return ph_fail(err, PH_EDENIED, "mail loop");
    }
    if (ph_access_is_blocked(delivery, target->user)) {
        return ph_fail(err, PH_EDENIED, "the recipient does not accept mail from this sender");
    }
    int result = ph_quota_is_in_use(mailboxes) ? ph_quota_look(mailboxes, target->user, &usage, err) : PH_OK;
    if (result != PH_OK) {
        return result == PH_EOVERQUOTA ? ph_fail(err, PH_EDENIED, "the mailbox is full") : result;
    }
    const unsigned index = ph_target_set_add(&delivery->targets, target);
    if (delivery->targets.list[index].is_loop || delivery->targets.list[index].state == PH_TARGET_DECIDING) {
        return ph_fail(err, PH_EDENIED, "mail loop");
    }
    delivery->targets.list[index].ignores_quota = true;
    result = ph_filing_decide_target(delivery, index, input);
    if (result == PH_OK && delivery->targets.list[index].rejection != NULL) {
        return ph_fail(err, PH_EDENIED, "the recipient's filter rejected the message");
    }
    return result == PH_EDENIED ? PH_EUNAVAILABLE : result;
}

/* Tries every target, even after one has failed. */
static int redirect_to_users(struct ph_delivery *delivery, struct ph_targets targets,
                             const struct ph_filing_input *input)
{
    struct ph_error refusal = {0};
    for (unsigned i = 0; i < targets.count; i++) {
        const int result = redirect_to_user(delivery, &targets.list[i], input);
        if (result == PH_EDENIED) {
            refusal = delivery->error;
        } else if (result != PH_OK) {
            return result;
        }
    }
    return refusal.code == PH_OK ? PH_OK : ph_fail(&delivery->error, PH_EDENIED, "%s", refusal.text);
}

/* ---- Outside destinations ---- */

static int count_recipients(struct ph_delivery *delivery, struct ph_id user, unsigned count)
{
    const char *limit = NULL;
    PH_TRY(count == 0 ? PH_OK : ph_sending_take(delivery, user, count, &limit));
    return limit == NULL ? PH_OK
                         : ph_fail(&delivery->error, PH_EDENIED, "the sending limit is reached (%s)", limit);
}

/* COUNTED: how many of its recipients count toward the sending limits. */
static int redirect_outside(struct ph_delivery *delivery, unsigned index, struct ph_redirect *redirect,
                            unsigned counted, const struct ph_filing_input *input)
{
    const struct ph_delivery_target *target = &delivery->targets.list[index];
    char token[PH_SRS_DIGEST_LEN + 1];
    loop_token(delivery, target->target.user, token);
    if (has_field(input->common, "X-Loop", ph_bytes_str(token)) ||
        has_field(input->rest, "X-Loop", ph_bytes_str(token))) {
        return ph_fail(&delivery->error, PH_EDENIED, "mail loop");
    }
    PH_TRY(count_recipients(delivery, target->target.user, counted));
    redirect->header = ph_arena_bytes(&delivery->arena, redirect->header);
    redirect->next = target->filing->redirects;
    target->filing->redirects = redirect;
    return PH_OK;
}

/* ---- Preparing ---- */

/* Reports whether the headers differ in the fields that NAMES lists. */
static bool differ(struct ph_bytes one, struct ph_bytes other, const char *names)
{
    struct ph_bytes *rests[] = {&one, &other};
    struct ph_header_field fields[2];
    do {
        for (size_t i = 0; i < 2; i++) {
            bool has_next;
            while ((has_next = ph_header_next(rests[i], &fields[i])) &&
                   !ph_bytes_has_word(ph_bytes_str(names), fields[i].name)) {
            }
            fields[i].whole = has_next ? fields[i].whole : PH_BYTES("");
        }
    } while (fields[0].whole.len > 0 && ph_bytes_eq(fields[0].whole, fields[1].whole));
    return fields[0].whole.len > 0 || fields[1].whole.len > 0;
}

/* Replaces *HEADER with the script's version. A user who changes the author submits a message, and passes the same check. */
static int take_edited_header(struct ph_delivery *delivery, struct ph_id user,
                              const struct ph_sieve_action *action, struct ph_bytes *header)
{
    const char *authserv_id = delivery->shared->options.authserv_id;
    const struct ph_bytes before = *header;
    *header = action->header.ptr != NULL ? action->header : before;
    if (action->header.ptr == NULL || action->is_trusted) {
        return PH_OK;
    }
    const bool has_new_author = differ(before, *header, "From Sender");
    if (authserv_id != NULL && (has_new_author || differ(before, *header, "Authentication-Results"))) {
        PH_LOCAL_BUF(stripped, header->len);
        (void)ph_auth_results_strip(*header, authserv_id, &stripped);
        *header = ph_arena_bytes(&delivery->arena, ph_buf_view(&stripped));
    }
    const struct ph_author author = {delivery->shared, user, &delivery->lookup, &delivery->error};
    return has_new_author ? ph_sender_check_header(&author, *header) : PH_OK;
}

/* What a redirect leads to, outside the lookup arena, which the destinations' own scripts use. */
struct destinations {
    struct ph_targets users;
    struct ph_redirect *redirect;
    unsigned counted;
    enum ph_forwarding refusal;
};

static int add_outside(struct ph_delivery *delivery, unsigned index, const struct ph_sieve_action *action,
                       const struct ph_outside_target *outside, struct destinations *found)
{
    const struct ph_delivery_target *target = &delivery->targets.list[index];
    const struct ph_bytes name = ph_delivery_name(delivery, target->target.user);
    const bool is_own = !ph_id_is_set(outside->forwarder) && !action->is_trusted;
    const char *address = ph_arena_strdup(&delivery->arena, outside->address);
    enum ph_forwarding decision =
        outside->is_routed ? PH_FORWARDING_ALLOWED
                           : ph_forwarding_decide(delivery, is_own ? target->target.user : outside->forwarder,
                                                  name, outside->address, is_own);
    if (decision == PH_FORWARDING_ALLOWED && !action->is_trusted &&
        ph_owner_is_hold_full(delivery, target->target.user)) {
        decision = PH_FORWARDING_HOLD_FULL;
    }
    struct ph_redirect *redirect = found->redirect;
    const unsigned count = redirect->recipient_count;
    if (decision != PH_FORWARDING_ALLOWED) {
        /* The event is in this user's history, where another customer's outside address must not appear. */
        const bool is_private =
            outside->source.len > 0 &&
            !ph_domains_have_same_customer(delivery->shared->options.accounts, ph_domain_of(outside->source),
                                           ph_domain_of(name));
        ph_filing_add_event(delivery, target->filing, "withheld", ph_forwarding_reason(decision),
                            is_private ? ph_arena_strdup(&delivery->arena, action->redirect.address)
                                       : address);
        if (ph_id_is_set(outside->forwarder)) { /* the user who forwards it keeps it */
            found->users.list[found->users.count++] =
                (struct ph_target){ph_id_copy(&delivery->arena, outside->forwarder), PH_BYTES("INBOX")};
        } else {
            found->refusal = decision > found->refusal ? decision : found->refusal;
        }
        return PH_OK;
    }
    if (count > 0 && strcmp(redirect->recipients[count - 1].recipient.address, address) == 0) {
        return PH_OK;
    }
    const struct ph_id user = target->target.user;
    const bool is_counted = !outside->is_routed && !action->is_trusted;
    const struct ph_id owner = is_counted && outside->source.len > 0
                                   ? ph_owner_of_target(delivery, user, outside->forwarder, outside->source)
                                   : user;
    const bool is_forward = !ph_id_eq(owner, user) && ph_id_eq(owner, outside->forwarder);
    bool is_within_limit = false;
    PH_TRY(is_forward ? ph_owner_count_forward(delivery, owner, &is_within_limit) : PH_OK);
    if (is_forward && !is_within_limit) {
        found->users.list[found->users.count++] =
            (struct ph_target){ph_id_copy(&delivery->arena, owner), PH_BYTES("INBOX")};
    }
    const unsigned asked = target->named_by == 0 ? 0 : delivery->recipients[target->named_by - 1].notify;
    redirect->recipients[redirect->recipient_count++] = (struct ph_owned_copy){
        {address, "", ph_dsn_is_requested(asked, PH_DSN_FAILED) ? PH_NOTIFY_FAILURE : PH_NOTIFY_NEVER},
        {"forwarded", ph_filing_named_as(delivery, target),
         ph_id_is_set(outside->forwarder) ? ph_id_copy(&delivery->arena, outside->forwarder) : user},
        ph_id_copy(&delivery->arena, owner),
        is_within_limit};
    redirect->has_routed = redirect->has_routed || outside->is_routed;
    found->counted += is_counted && ph_id_eq(owner, user) ? 1 : 0;
    return PH_OK;
}

/* An address of another customer is counted like an outside one. If the forwarding rules withhold it, it is returned as one. */
static int resolve(struct ph_delivery *delivery, struct ph_id user, const struct ph_sieve_action *action,
                   struct ph_resolved *out)
{
    const struct ph_bytes name = ph_delivery_name(delivery, user);
    PH_TRY(ph_delivery_resolve_for_user(delivery, action->redirect.address, true, out));
    if (!action->is_trusted &&
        ph_address_is_of_other_customer(delivery->shared->options.accounts, name, out->local)) {
        if (ph_forwarding_decide(delivery, user, name, out->local, true) != PH_FORWARDING_ALLOWED) {
            *out = (struct ph_resolved){.direct = out->local};
            return PH_OK;
        }
        PH_TRY(ph_deliveries_can_send(delivery->shared) ? count_recipients(delivery, user, 1) : PH_OK);
    }
    for (bool has_stopped = true; has_stopped;) {
        PH_TRY(ph_crossings_decide(delivery, action->is_trusted ? PH_NO_ID : user, out->targets.crossings,
                                   &has_stopped));
        PH_TRY(has_stopped ? ph_delivery_resolve_for_user(delivery, action->redirect.address, true, out)
                           : PH_OK);
    }
    return PH_OK;
}

static int find_destinations(struct ph_delivery *delivery, unsigned index,
                             const struct ph_sieve_action *action, struct destinations *found)
{
    struct ph_arena *arena = &delivery->arena;
    struct ph_resolved resolved;
    PH_TRY(resolve(delivery, delivery->targets.list[index].target.user, action, &resolved));
    const struct ph_targets *targets = &resolved.targets;
    struct ph_filing *filing = delivery->targets.list[index].filing;
    filing->passed = ph_journal_keep_passed(delivery, targets, filing->passed);
    found->users.list =
        ph_arena_alloc(arena, (targets->count + targets->outside_count) * sizeof *targets->list);
    for (unsigned i = 0; i < targets->count; i++) {
        found->users.list[found->users.count++] =
            (struct ph_target){ph_id_copy(arena, targets->list[i].user), PH_BYTES("INBOX")};
    }
    found->redirect->recipients =
        ph_arena_alloc(arena, (targets->outside_count + 1) * sizeof(struct ph_owned_copy));
    if (resolved.direct.len > 0) {
        PH_TRY(add_outside(delivery, index, action, &(struct ph_outside_target){resolved.direct}, found));
    }
    for (unsigned i = 0; i < targets->outside_count; i++) {
        PH_TRY(add_outside(delivery, index, action, &targets->outside[i], found));
    }
    return PH_OK;
}

int ph_redirect_prepare(struct ph_delivery *delivery, unsigned index, const struct ph_sieve_action *action,
                        struct ph_bytes header, const struct ph_filing_input *input)
{
    struct destinations found = {.redirect = ph_arena_zalloc(&delivery->arena, sizeof *found.redirect)};
    const char *shown = ph_arena_strdup(&delivery->arena, action->redirect.address);
    const bool is_edited = input->is_edited || (action->header.ptr != NULL && !action->is_trusted);
    int result = take_edited_header(delivery, delivery->targets.list[index].target.user, action, &header);
    result = result == PH_OK ? find_destinations(delivery, index, action, &found) : result;
    ph_arena_reset(&delivery->lookup);
    if (result == PH_OK && found.redirect->recipient_count > 0) {
        found.redirect->header = header;
        found.redirect->is_edited = is_edited;
        found.redirect->is_own = !action->is_trusted;
        result = redirect_outside(delivery, index, found.redirect, found.counted, input);
    }
    if (result == PH_OK) {
        const struct ph_filing_input next = {.trace = input->trace,
                                             .common = header,
                                             .recipient = action->redirect.address,
                                             .is_only_target = found.users.count == 1,
                                             .redirect_depth = input->redirect_depth + 1,
                                             .is_redirected = true,
                                             .received = input->received,
                                             .is_edited = is_edited};
        delivery->targets.list[index].ignores_quota |= found.users.count > 0;
        result = redirect_to_users(delivery, found.users, &next);
    }
    if (result == PH_OK &&
        (found.refusal == PH_FORWARDING_ALLOWED || found.users.count + found.redirect->recipient_count > 0)) {
        ph_filing_add_event(delivery, delivery->targets.list[index].filing, "redirected", NULL, shown);
    }
    if (result == PH_OK && found.refusal != PH_FORWARDING_ALLOWED) {
        result = ph_fail(&delivery->error, found.refusal == PH_FORWARDING_SPAM ? PH_ECONFLICT : PH_EDENIED,
                         "%s", ph_forwarding_reason(found.refusal));
    }
    return result == PH_EDENIED ? ph_fail(&delivery->error, result, "%.100s: %s", shown, delivery->error.text)
                                : result;
}

/* ph_redirect_prepare meets any error again, and reports it. */
bool ph_redirect_runs_scripts(struct ph_delivery *delivery, const struct ph_sieve_action *action)
{
    struct ph_resolved resolved;
    struct ph_active_script active = {0};
    const bool is_resolved =
        ph_delivery_resolve_for_user(delivery, action->redirect.address, true, &resolved) == PH_OK;
    /* A group counts without a check of its members. So does a forward, whose user keeps the message if it is withheld. */
    const bool runs_scripts =
        !is_resolved || resolved.targets.count > 1 || resolved.targets.crossings != NULL ||
        resolved.targets.outside_count > 0 ||
        (resolved.targets.count == 1 &&
         (ph_compiled_scripts_has_admin(delivery->shared->scripts) ||
          ph_scripts_active(delivery->shared->options.mailboxes, resolved.targets.list[0].user, &active,
                            &delivery->error) != PH_OK ||
          active.exists));
    ph_arena_reset(&delivery->lookup);
    return runs_scripts;
}

/* ---- Queueing ---- */

/* Copies the body with CRLF line endings, once for all redirects of the delivery. */
static int normalize_body(struct ph_delivery *delivery)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    if (delivery->redirected_body != NULL) {
        return PH_OK;
    }
    const uint64_t size = delivery->spool.size;
    PH_LOCAL_BUF(text, ph_line_normalize_room(PIECE_BYTES));
    struct ph_line_normalizer normalizer = {0};
    uint8_t space[PIECE_BYTES];
    delivery->redirected_body = ph_arena_alloc(&delivery->arena, sizeof *delivery->redirected_body);
    ph_spool_init(delivery->redirected_body, options->spool_directory, options->memory_max_bytes,
                  2 * size + 2);
    for (uint64_t at = ph_delivery_header_bytes(delivery); at < size; at += PIECE_BYTES) {
        const struct ph_bytes piece =
            ph_bytes_of(space, size - at < PIECE_BYTES ? (size_t)(size - at) : PIECE_BYTES);
        PH_TRY(ph_spool_read(&delivery->spool, at, space, piece.len, &delivery->error));
        delivery->has_8bit_body = delivery->has_8bit_body || !ph_utf8_is_ascii(piece);
        ph_buf_clear(&text);
        ph_line_normalize(&normalizer, piece, at + piece.len == size, &text);
        PH_TRY(ph_spool_write(delivery->redirected_body, ph_buf_view(&text), &delivery->error));
    }
    return PH_OK;
}

static struct ph_bytes outgoing_header(struct ph_delivery *delivery, struct ph_id user,
                                       struct ph_bytes header)
{
    PH_LOCAL_BUF(normal, ph_line_normalize_room(header.len));
    PH_LOCAL_BUF(text, normal.max + LOOP_FIELD_BYTES);
    struct ph_line_normalizer normalizer = {0};
    struct ph_header_field field;
    char token[PH_SRS_DIGEST_LEN + 1];
    bool is_ours = true; /* above this server's Received field */
    loop_token(delivery, user, token);
    ph_buf_printf(&text, "X-Loop: %s\r\n", token);
    ph_line_normalize(&normalizer, header, true, &normal);
    struct ph_bytes rest = ph_buf_view(&normal);
    while (ph_header_next(&rest, &field)) {
        is_ours = is_ours && !ph_header_is(&field, PH_BYTES("Received"));
        if (!(is_ours && ph_bytes_has_word(PH_BYTES("Delivered-To X-Original-To"), field.name)) &&
            !ph_header_is(&field, PH_BYTES("Return-Path"))) {
            ph_buf_bytes(&text, field.whole);
        }
    }
    ph_buf_bytes(&text, rest.len > 0 ? rest : PH_BYTES("\r\n"));
    header = ph_arena_bytes(&delivery->arena, ph_buf_view(&text));
    return header;
}

int ph_redirect_enqueue(struct ph_delivery *delivery, const struct ph_delivery_target *target,
                        const struct ph_redirect *redirect, bool is_utf8)
{
    const struct ph_id user = target->target.user;
    PH_TRY(normalize_body(delivery));
    struct ph_spool *body = delivery->redirected_body;
    const struct ph_blob_content content = {outgoing_header(delivery, user, redirect->header), body, 0,
                                            body->size};
    const bool has_8bit_header = !ph_utf8_is_ascii(content.prefix);
    const struct ph_owned_copies copies = {
        .envelope = {.user = ph_arena_strdup(&delivery->arena, ph_delivery_name(delivery, user)),
                     .user_id = user,
                     .envelope_id = "",
                     .is_8bit = has_8bit_header || delivery->has_8bit_body,
                     .needs_utf8 = is_utf8 && has_8bit_header,
                     .marks = (redirect->has_routed ? PH_QUEUE_ROUTED : 0U) |
                              (redirect->is_own ? PH_QUEUE_REDIRECTED : 0U)},
        .content = &content,
        .list = redirect->recipients,
        .count = redirect->recipient_count,
        .owner = user,
        .sender_use = redirect->is_edited ? PH_SENDER_EDITED : PH_SENDER_FORWARDED};
    return ph_owner_enqueue(delivery, &copies);
}
