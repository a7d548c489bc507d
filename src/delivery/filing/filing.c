/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The default mailbox is Junk for spam that is not only tagged, else the folder that the subaddress names, else INBOX. A keep stores the message there,
 * and so does every error: of the script, or of one of its actions (RFC 5228 section 2.10.6). That copy gets an X-Sieve-Error field.
 */
#include "delivery/filing/filing.h"

#include "account/address.h"
#include "base/local.h"
#include "base/text/spelling.h"
#include "delivery/filing/compiled.h"
#include "delivery/filing/folders.h"
#include "delivery/intake/intake.h"
#include "delivery/notice/notice.h"
#include "delivery/notice/vacation.h"
#include "delivery/trace.h"
#include "mailbox/acl/rights.h"
#include "mailbox/user/duplicates.h"
#include "mailbox/user/quota.h"
#include "mime/field_writer.h"

enum { ERROR_FIELD_BYTES_MAX = 4096 };

/* The decision for one target, while it is made. The list of targets may grow, so it is known by its index. */
struct decision {
    struct ph_delivery *delivery;
    const struct ph_filing_input *input;
    unsigned index;
    struct ph_id user;
    struct ph_filing *filing;
    struct ph_filter *filter;
    struct ph_bytes header; /* with this user's trace fields */
    const struct ph_sieve_action *keep;
    const char *rejection;
    bool is_redirected;
    bool must_keep; /* a redirect was withheld */
    bool is_spam;   /* for this user, who may have allowed the sender */
    bool is_tagged; /* instead of being filed into Junk */
};

void ph_filing_add_event(struct ph_delivery *delivery, struct ph_filing *filing, const char *name,
                         const char *reason, const char *recipient)
{
    struct ph_filing_event *event = ph_arena_alloc(&delivery->arena, sizeof *event);
    *event = (struct ph_filing_event){filing->events, name, reason, recipient};
    filing->events = event;
}

/* ---- The default mailbox ---- */

/* Returns the folder that the recipient's subaddress names, or nothing. */
static struct ph_bytes subaddress_folder(struct ph_delivery *delivery, struct ph_id user,
                                         const struct ph_filing_input *input)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_bytes local;
    struct ph_bytes domain;
    if (!options->has_subaddress_folders || options->subaddress_separator == '\0' || !input->is_only_target ||
        ph_address_eq(input->recipient, ph_delivery_name(delivery, user)) ||
        !ph_address_split(input->recipient, &local, &domain)) {
        return (struct ph_bytes){0};
    }
    (void)ph_local_part_unquote(local, &delivery->arena, &local);
    return ph_bytes_from(local, ph_bytes_find(local, (uint8_t)options->subaddress_separator) + 1);
}

static int find_default_mailbox(struct decision *d, struct ph_bytes *out_name)
{
    struct ph_delivery *delivery = d->delivery;
    struct ph_folders folders = {.deliveries = delivery->shared,
                                 .user = d->user,
                                 .arena = &delivery->lookup,
                                 .is_dry_run = delivery->is_dry_run};
    const struct ph_bytes folder = subaddress_folder(delivery, d->user, d->input);
    struct ph_bytes name = {0};
    int result = PH_ENOTFOUND;
    if (d->is_spam && !d->is_tagged) {
        result = ph_folders_junk(&folders, &name, &delivery->error);
    } else if (folder.len > 0) {
        result = ph_folders_find(&folders, folder, 0, &name, &delivery->error);
    }
    *out_name = result == PH_OK ? ph_arena_bytes(&delivery->arena, name) : PH_BYTES("INBOX");
    ph_arena_reset(&delivery->lookup);
    return result == PH_ENOTFOUND ? PH_OK : result;
}

/* ---- Copies ---- */

static struct ph_bytes header_of(const struct decision *d, const struct ph_sieve_action *action)
{
    return action != NULL && action->header.ptr != NULL ? action->header : d->header;
}

/* Adds a copy, or only its flags if the mailbox has one already. ACTION may be NULL. */
static struct ph_filed_copy *add_copy(struct decision *d, const struct ph_folder_place *place,
                                      const struct ph_sieve_action *action)
{
    struct ph_arena *arena = &d->delivery->arena;
    struct ph_filed_copy **link = &d->filing->copies;
    const struct ph_id owner = ph_id_eq(place->owner, d->user) ? PH_NO_ID : place->owner;
    while (*link != NULL &&
           !(ph_id_eq((*link)->owner, owner) && ph_bytes_eq((*link)->mailbox, place->name))) {
        link = &(*link)->next;
    }
    if (*link == NULL) {
        *link = ph_arena_alloc(arena, sizeof **link);
        **link = (struct ph_filed_copy){.owner = owner, .mailbox = place->name, .kept.flags = PH_FLAG_RECENT};
        /* In another user's mailbox, Delivered-To still names this user. */
        if (ph_id_is_set(owner) || d->input->is_redirected || d->is_tagged ||
            (action != NULL && action->header.ptr != NULL)) {
            (*link)->header = ph_arena_bytes(arena, header_of(d, action));
        }
        d->filing->copy_count++;
    }
    if (action != NULL) {
        ph_filter_add_flags(action, arena, &(*link)->kept);
        (*link)->kept = ph_rights_kept(place->rights, &(*link)->kept);
    }
    return *link;
}

/* Inserts the error after the first field, which is Return-Path unless the script has changed that. */
static void add_error_field(struct decision *d, struct ph_filed_copy *copy)
{
    struct ph_bytes rest = copy->header.ptr != NULL ? copy->header : d->header;
    PH_LOCAL_BUF(text, rest.len + ERROR_FIELD_BYTES_MAX);
    struct ph_header_field first;
    if (ph_header_next(&rest, &first)) {
        ph_buf_bytes(&text, first.whole);
    }
    ph_buf_str(&text, "X-Sieve-Error: ");
    ph_header_put_text(&text, ph_bytes_str(d->filing->error), sizeof "X-Sieve-Error: " - 1);
    ph_buf_str(&text, "\r\n");
    ph_buf_bytes(&text, rest);
    if (!text.has_overflowed) {
        copy->header = ph_arena_bytes(&d->delivery->arena, ph_buf_view(&text));
    }
}

/* Returns the error for the log and the history. A script with variables can put the message's text into the cause, so only the
 * user's copy has that. */
static const char *loggable_error(const struct decision *d)
{
    const char *error = d->filing->error;
    const char *position = strstr(error, "\", line ");
    const int len = position == NULL ? 0 : (int)(strchrnul(position, ':') - error);
    return ph_filter_has_variables(d->filter)
               ? ph_arena_printf(&d->delivery->arena, "%.*s: see X-Sieve-Error in the user's copy", len,
                                 error)
               : error;
}

static int keep(struct decision *d)
{
    struct ph_folder_place place = {.owner = d->user, .rights = PH_RIGHTS_ALL};
    PH_TRY(find_default_mailbox(d, &place.name));
    struct ph_filed_copy *copy = add_copy(d, &place, d->keep);
    copy->reason = d->is_tagged ? "tagged as spam" : d->is_spam ? "spam" : NULL;
    if (d->filing->error != NULL) {
        add_error_field(d, copy);
        ph_filing_add_event(d->delivery, d->filing, "filter-error", loggable_error(d), NULL);
    }
    return PH_OK;
}

/* ---- Actions ---- */

/* Takes the delivery's error as the reason why ACTION failed. */
static int fail_action(struct decision *d, const struct ph_sieve_action *action, const char *command)
{
    if (d->filing->error == NULL) {
        d->filing->error =
            ph_arena_printf(&d->delivery->arena, "script \"%s\", line %u: %s: %s", action->script_name,
                            action->line, command, d->delivery->error.text);
    }
    return PH_OK;
}

/* Returns PH_ENOTFOUND if OWNER, who is not a recipient, has no quota left for a copy with HEADER. */
static int check_quota_of(struct decision *d, struct ph_id owner, struct ph_bytes header)
{
    struct ph_delivery *delivery = d->delivery;
    const struct ph_usage usage = {1, header.len + delivery->spool.size - ph_delivery_header_bytes(delivery)};
    const int result = ph_quota_look(delivery->shared->options.mailboxes, owner, &usage, &delivery->error);
    return result == PH_EOVERQUOTA
               ? ph_fail(&delivery->error, PH_ENOTFOUND, "the account of %s is over quota",
                         ph_arena_strdup(&delivery->arena, ph_delivery_name(delivery, owner)))
               : result;
}

static int file_into(struct decision *d, const struct ph_sieve_action *action)
{
    struct ph_delivery *delivery = d->delivery;
    struct ph_folder_place place;
    int result = ph_filter_find_mailbox(d->filter, action, &delivery->arena, &place, &delivery->error);
    if (result == PH_OK && !ph_id_eq(place.owner, d->user)) {
        result = ph_script_check_owner(delivery, d->filter, d->user, action, place.owner);
        if (result == PH_EDENIED) {
            return fail_action(d, action, "fileinto");
        }
        result = result == PH_OK ? check_quota_of(d, place.owner, header_of(d, action)) : result;
    }
    if (result == PH_OK) {
        add_copy(d, &place, action)->reason =
            ph_arena_printf(&delivery->arena, "script \"%s\", line %u", action->script_name, action->line);
    }
    return result == PH_ENOTFOUND ? fail_action(d, action, "fileinto") : result;
}

static int redirect(struct decision *d, const struct ph_sieve_action *action)
{
    struct ph_sieve_action present = *action;
    int result = ph_script_follow_action(d->delivery, d->filter, d->user, &present);
    result =
        result == PH_OK ? ph_redirect_prepare(d->delivery, d->index, &present, d->header, d->input) : result;
    d->is_redirected = true;
    d->must_keep = d->must_keep || result == PH_ECONFLICT;
    return result == PH_EDENIED     ? fail_action(d, action, "redirect")
           : result == PH_ECONFLICT ? PH_OK
                                    : result;
}

static void track_duplicate(struct decision *d, const struct ph_sieve_action *action)
{
    struct ph_arena *arena = &d->delivery->arena;
    struct ph_duplicate_key *key = ph_arena_alloc(arena, sizeof *key);
    *key = (struct ph_duplicate_key){d->filing->duplicates, ph_arena_bytes(arena, action->duplicate.key),
                                     action->duplicate.seconds};
    d->filing->duplicates = key;
}

static int notify(struct decision *d, const struct ph_sieve_action *action)
{
    struct ph_sieve_action present = *action;
    int result = ph_script_follow_action(d->delivery, d->filter, d->user, &present);
    result = result == PH_OK
                 ? ph_notice_add_notification(d->delivery, d->index, &present, header_of(d, action))
                 : result;
    return result == PH_EDENIED ? fail_action(d, action, "notify") : result;
}

static int execute(struct decision *d, const struct ph_sieve_action *action)
{
    const struct ph_bytes recipient =
        d->input->is_only_target ? d->input->recipient : ph_delivery_name(d->delivery, d->user);
    switch (action->kind) {
    case PH_SIEVE_KEEP: d->keep = action; break;
    case PH_SIEVE_FILEINTO: return file_into(d, action);
    case PH_SIEVE_REDIRECT: return redirect(d, action);
    case PH_SIEVE_NOTIFY: return notify(d, action);
    case PH_SIEVE_TRACK_DUPLICATE: track_duplicate(d, action); break;
    case PH_SIEVE_REJECT: d->rejection = ph_arena_strdup(&d->delivery->arena, action->reject.reason); break;
    case PH_SIEVE_VACATION:
        d->filing->skips_auto_reply = true;
        ph_vacations_add(d->delivery, d->index, recipient, action, d->header);
        break;
    }
    return PH_OK;
}

static void log_error(const struct decision *d)
{
    struct ph_log_line line;
    ph_log_begin(&line, d->delivery->shared->options.log, PH_LOG_WARNING, "sieve-error");
    ph_log_str(&line, "id", d->delivery->id_text);
    ph_log_bytes(&line, "user", ph_delivery_name(d->delivery, d->user));
    ph_log_str(&line, "reason", loggable_error(d));
    ph_log_end(&line);
}

static int execute_all(struct decision *d, const struct ph_filter_result *outcome)
{
    struct ph_filing *filing = d->filing;
    if (outcome->error != NULL) {
        filing->error = ph_arena_strdup(&d->delivery->arena, ph_bytes_str(outcome->error));
    }
    for (size_t i = 0; i < outcome->count; i++) {
        PH_TRY(execute(d, &outcome->actions[i]));
    }
    if (filing->error != NULL) {
        log_error(d);
        d->rejection = NULL;
    }
    if (filing->error != NULL || d->is_spam) {
        filing->duplicates = NULL; /* RFC 7352 section 3; a copy in Junk must not suppress one for INBOX */
    }
    if (d->rejection != NULL && filing->copies == NULL && !d->is_redirected) {
        struct ph_delivery_target *target = &d->delivery->targets.list[d->index];
        target->rejection = d->rejection;
        ph_outcome_refuse(d->delivery, ph_filing_named_as(d->delivery, target), d->user,
                          "a Sieve script rejected it");
        return PH_OK;
    }
    if (d->rejection != NULL && filing->copies == NULL) {
        filing->skips_auto_reply = true;
        ph_filing_add_event(d->delivery, filing, "discarded",
                            "a Sieve script rejected it after an earlier script had redirected it", NULL);
    }
    if (d->keep != NULL || filing->error != NULL || (d->must_keep && filing->copies == NULL)) {
        return keep(d);
    }
    if (filing->copies == NULL && !d->is_redirected) {
        filing->skips_auto_reply = true;
        ph_filing_add_event(d->delivery, filing, "discarded", "a Sieve script discarded it", NULL);
    }
    return PH_OK;
}

/* ---- Targets ---- */

static void put_header(struct ph_buf *out, const struct decision *d)
{
    struct ph_bytes rest = d->input->common;
    struct ph_header_field field;
    (void)ph_filing_put_trace(out, d->delivery, &d->delivery->targets.list[d->index]);
    ph_buf_str(out, d->is_tagged ? "X-Spam-Flag: YES\r\n" : "");
    while (d->input->is_redirected && ph_header_next(&rest, &field)) {
        if (!ph_header_is(&field, PH_BYTES("Return-Path"))) {
            ph_buf_bytes(out, field.whole);
        }
    }
    ph_buf_bytes(out, rest);
    ph_buf_bytes(out, d->input->rest);
}

/* The scripts that a redirect runs cannot be repeated, because the actions before it have been executed. So they must start on a
 * script thread. */
static bool runs_other_scripts(const struct decision *d, const struct ph_filter_result *outcome)
{
    for (size_t i = 0; i < outcome->count; i++) {
        struct ph_sieve_action action = outcome->actions[i];
        if (action.kind == PH_SIEVE_REDIRECT &&
            ph_script_follow_action(d->delivery, d->filter, d->user, &action) == PH_OK &&
            ph_redirect_runs_scripts(d->delivery, &action)) {
            return true;
        }
    }
    return false;
}

static int run_scripts(struct decision *d, const struct ph_active_script *active)
{
    struct ph_delivery *delivery = d->delivery;
    const struct ph_spam_verdict allowed = {.is_tested = true};
    const bool is_waived = delivery->verdict.spam.is_spam &&
                           !ph_access_is_spam(delivery, d->user, ph_delivery_name(delivery, d->user));
    const bool must_be_short = d->input->redirect_depth == 0 && delivery->long_target != d->index + 1;
    const struct ph_filter_message message = {
        .spool = &delivery->spool,
        .header_bytes = ph_delivery_header_bytes(delivery),
        .header = d->header,
        .sender = delivery->sender,
        .recipient = d->input->recipient,
        .other_recipients = {delivery->targets.list[d->index].also_named,
                             delivery->targets.list[d->index].also_named_count},
        .auth = ph_delivery_has(delivery, PH_ORIGIN_LOGGED_IN)
                    ? ph_delivery_name(delivery, delivery->origin.account)
                    : PH_BYTES(""),
        .helo = d->input->trace->helo,
        .peer = delivery->origin.by.peer,
        .spam = is_waived ? &allowed : &delivery->verdict.spam,
        .is_dry_run = delivery->is_dry_run,
        .work_left = must_be_short ? &delivery->script_work : NULL,
    };
    struct ph_filter_result outcome;
    d->filter = ph_filter_new(delivery->shared, d->user);
    int result = ph_filter_run_with(d->filter, active, NULL, NULL, &message, &outcome, &delivery->error);
    if (must_be_short &&
        (delivery->script_work < 0 || (result == PH_OK && runs_other_scripts(d, &outcome)))) {
        delivery->long_target = d->index + 1;
        delivery->awaits_script_thread = true;
        result = PH_EBUSY;
    }
    if (result == PH_OK) {
        result = execute_all(d, &outcome);
    }
    ph_filter_free(&d->filter);
    return result;
}

/* ACTIVE is NULL without scripts. */
static int decide(struct decision *d, const struct ph_active_script *active)
{
    PH_TRY(ph_delivery_check_user(d->delivery, d->user));
    return active != NULL ? run_scripts(d, active) : keep(d);
}

static int decide_target(struct ph_delivery *delivery, unsigned index, const struct ph_filing_input *input)
{
    const struct ph_compiled_scripts *scripts = delivery->shared->scripts;
    struct ph_delivery_target *target = &delivery->targets.list[index];
    struct decision d = {.delivery = delivery, .input = input, .index = index, .user = target->target.user};
    struct ph_active_script active;
    if (ph_delivery_target_is_out(target) || target->state != PH_TARGET_UNDECIDED) {
        return PH_OK;
    }
    target->state = PH_TARGET_DECIDED;
    PH_TRY(ph_scripts_active(delivery->shared->options.mailboxes, d.user, &active, &delivery->error));
    const bool has_scripts = active.exists || ph_compiled_scripts_has_admin(scripts);
    d.is_spam = ph_access_is_junk(delivery, d.user);
    PH_TRY(d.is_spam ? ph_spam_is_tagged(delivery, d.user, &d.is_tagged) : PH_OK);
    if (!has_scripts && !d.is_spam && !input->is_redirected &&
        subaddress_folder(delivery, d.user, input).len == 0) {
        return PH_OK;
    }
    PH_LOCAL_BUF(header, input->common.len + input->rest.len + PH_COPY_TRACE_BYTES_MAX);
    (void)ph_buf_reserve(&header, input->common.len + input->rest.len + PH_TRACE_BYTES_MAX / 8);
    put_header(&header, &d);
    d.header = ph_buf_view(&header);
    d.filing = ph_arena_zalloc(&delivery->arena, sizeof *d.filing);
    target->filing = d.filing;
    target->state = PH_TARGET_DECIDING;
    const int result = header.has_overflowed
                           ? ph_fail(&delivery->error, PH_EBUG, "the trace header fields are too large")
                           : decide(&d, has_scripts ? &active : NULL);
    target = &delivery->targets.list[index];
    target->state = PH_TARGET_DECIDED;
    if (delivery->awaits_script_thread) {
        target->state = PH_TARGET_UNDECIDED;
        target->filing =
            NULL; /* the user may have no script by then, and an empty filing would discard the message */
    }
    return result;
}

int ph_filing_decide_target(struct ph_delivery *delivery, unsigned index, const struct ph_filing_input *input)
{
    const unsigned named_by = delivery->targets.list[index].named_by;
    if (named_by == 0) {
        return decide_target(delivery, index, input);
    }
    const struct ph_delivery_recipient *recipient = &delivery->recipients[named_by - 1];
    struct ph_filing_input named = *input->received;
    named.recipient = recipient->address;
    named.is_only_target = recipient->target_count == 1;
    named.redirect_depth = input->redirect_depth;
    return decide_target(delivery, index, &named);
}

/* Fails the whole delivery if no recipient takes the message and some reject it. */
static int check_rejections(struct ph_delivery *delivery)
{
    const char *reason = NULL;
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        if (!delivery->recipients[i].is_removed && ph_delivery_recipient_result(delivery, i) == PH_OK) {
            return PH_OK;
        }
        reason = reason != NULL ? reason : ph_delivery_rejection(delivery, i);
    }
    if (reason == NULL || delivery->origin.entry == PH_ENTRY_REPORT ||
        delivery->origin.entry == PH_ENTRY_PROBLEM) {
        return PH_OK; /* a DSN or a digest cannot be returned */
    }
    delivery->is_rejected = true;
    return ph_fail(&delivery->error, PH_EDENIED, "the recipient's filter rejected the message: %.*s",
                   (int)strcspn(reason, "\r\n"), reason);
}

int ph_filing_decide(struct ph_delivery *delivery, const struct ph_filing_input *input)
{
    struct ph_filing_input received = *input;
    received.received = &received;
    ph_filing_name_targets(delivery);
    int result = PH_OK;
    for (unsigned i = 0;
         result == PH_OK && i < delivery->targets.count && ph_delivery_has(delivery, PH_ORIGIN_FILED); i++) {
        result = ph_filing_decide_target(delivery, i, &received);
    }
    if (result != PH_OK) {
        return result == PH_EDENIED || result == PH_EINVALID ? PH_EUNAVAILABLE : result;
    }
    delivery->error = (struct ph_error){0}; /* of lookups that found nothing */
    return check_rejections(delivery);
}

const char *ph_delivery_rejection(const struct ph_delivery *delivery, unsigned index)
{
    const struct ph_delivery_recipient *recipient = &delivery->recipients[index];
    if (recipient->rejection != NULL || ph_delivery_recipient_result(delivery, index) != PH_EDENIED) {
        return recipient->rejection;
    }
    for (unsigned i = 0; i < recipient->target_count; i++) {
        const struct ph_delivery_target *target = &delivery->targets.list[recipient->targets[i]];
        if (target->rejection != NULL) {
            return target->rejection;
        }
    }
    return NULL;
}

bool ph_delivery_is_rejected(const struct ph_delivery *delivery)
{
    return delivery->is_rejected;
}

/* ---- The plan ---- */

static int add_target_to_plan(struct ph_delivery *delivery, const struct ph_delivery_target *target,
                              bool is_utf8)
{
    const struct ph_id user = target->target.user;
    int result = PH_OK;
    for (const struct ph_filing_event *one = target->filing->events; one != NULL; one = one->next) {
        ph_outcome_add(delivery, (struct ph_outcome){one->name, ph_filing_named_as(delivery, target), user,
                                                     target->target.mailbox, one->recipient, one->reason,
                                                     .owner = one->recipient != NULL ? user : PH_NO_ID});
    }
    for (const struct ph_redirect *one = target->filing->redirects; result == PH_OK && one != NULL;
         one = one->next) {
        result = ph_redirect_enqueue(delivery, target, one, is_utf8);
    }
    for (const struct ph_duplicate_key *one = target->filing->duplicates; one != NULL; one = one->next) {
        ph_duplicates_add(delivery->shared->options.mailboxes, user, one->key, one->seconds, delivery->plan);
    }
    return result;
}

/* A recipient that rejects the message and has no reply of its own gets a notice. A group that accepts it sends none. */
int ph_filing_add_to_plan(struct ph_delivery *delivery, const struct ph_trace *trace)
{
    int result = PH_OK;
    for (unsigned i = 0; result == PH_OK && i < delivery->targets.count; i++) {
        const struct ph_delivery_target *target = &delivery->targets.list[i];
        if (target->filing != NULL && !ph_delivery_target_is_out(target)) {
            result = add_target_to_plan(delivery, target, trace->is_utf8);
        }
    }
    const bool has_notices = delivery->outcomes.has_refusal && !ph_delivery_has_reply_each(delivery);
    for (unsigned i = 0; result == PH_OK && has_notices && i < delivery->recipient_count; i++) {
        const char *reason = ph_delivery_rejection(delivery, i);
        if (reason != NULL) {
            ph_notice_add_rejection(delivery, i, reason);
        }
    }
    return result;
}
