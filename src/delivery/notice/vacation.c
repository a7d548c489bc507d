/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/notice/vacation.h"

#include <stdlib.h>

#include "base/jobs.h"
#include "base/mem.h"
#include "base/problems.h"
#include "base/text/idna.h"
#include "base/text/spelling.h"
#include "delivery/filing/filing.h"
#include "delivery/intake/sender.h"
#include "delivery/language/choice.h"
#include "delivery/notice/letter.h"
#include "delivery/notice/notice.h"
#include "delivery/notice/original.h"
#include "mailbox/user/vacation.h"

enum {
    ANSWERS_MAX = 25, /* for one message */
    LETTER_MAX = 4 * 1024 * 1024,
};

struct ph_vacation_answer {
    struct ph_job job;
    struct ph_vacation_answer *next;
    struct ph_deliveries *deliveries;
    struct ph_arena arena; /* has all that follows */
    struct ph_id user;
    struct ph_bytes name;    /* the user's own address */
    struct ph_bytes address; /* of his, as the sender wrote it */
    struct ph_bytes sender;
    struct ph_original original;
    const char *trace;
    int target; /* negative if the user keeps no copy */
    /* The rest is for a Sieve action only. */
    struct ph_bytes handle; /* empty: the user's vacation settings apply */
    uint64_t seconds;
    struct ph_vacation content;
    struct ph_bytes from;
    bool is_mime;
    bool
        is_named; /* the header lists the user's name or one of :addresses, so ADDRESS need not be the user's */
};

/* ---- Before the message is stored ---- */

static void write_answer(struct ph_job *job);

static struct ph_vacation_answer *note(struct ph_delivery *delivery, int target, struct ph_id user,
                                       struct ph_bytes address, struct ph_bytes header)
{
    struct ph_vacation_answer *answer = ph_zalloc(sizeof *answer);
    ph_arena_init(&answer->arena, 0);
    answer->job.run = write_answer;
    answer->deliveries = delivery->shared;
    answer->target = target;
    answer->user = ph_id_copy(&answer->arena, user);
    answer->name = ph_delivery_name(delivery, answer->user);
    answer->trace = ph_arena_strdup(&answer->arena, ph_bytes_str(delivery->origin.by.trace));
    answer->address = ph_arena_bytes(&answer->arena, address);
    answer->sender = ph_arena_bytes(&answer->arena, delivery->sender);
    ph_original_read(header, &answer->arena, &answer->original);
    answer->next = delivery->answers;
    delivery->answers = answer;
    return answer;
}

static bool is_answerable(const struct ph_delivery *delivery)
{
    return delivery->sender.len > 0 && !ph_original_is_role(delivery->sender) &&
           !ph_delivery_has(delivery, PH_ORIGIN_AUTOMATIC) && !delivery->verdict.spam.is_spam;
}

/* Returns the first of :addresses that LISTED has, else OWN if it has that, else nothing. */
static struct ph_bytes find_named(const struct ph_listed *listed, struct ph_bytes own,
                                  struct ph_sieve_strings addresses)
{
    for (size_t i = 0; i < addresses.count; i++) {
        if (ph_original_is_listed(listed, addresses.items[i])) {
            return addresses.items[i];
        }
    }
    return ph_original_is_listed(listed, own) ? own : (struct ph_bytes){0};
}

void ph_vacations_add(struct ph_delivery *delivery, unsigned index, struct ph_bytes recipient,
                      const struct ph_sieve_action *action, struct ph_bytes header)
{
    if (!is_answerable(delivery) || ph_original_is_automatic(header)) {
        return;
    }
    for (size_t i = 0; i < action->vacation.addresses.count; i++) {
        if (ph_address_eq(action->vacation.addresses.items[i], delivery->sender)) {
            return; /* the user's own message */
        }
    }
    const struct ph_listed *listed = ph_original_listed(header, &delivery->lookup);
    const struct ph_bytes named =
        find_named(listed, ph_delivery_name(delivery, delivery->targets.list[index].target.user),
                   action->vacation.addresses);
    const bool has_recipient = ph_original_is_listed(listed, recipient);
    ph_arena_reset(&delivery->lookup);
    if (!has_recipient && named.len == 0) {
        return;
    }
    struct ph_vacation_answer *answer = note(delivery, (int)index, delivery->targets.list[index].target.user,
                                             has_recipient ? recipient : named, header);
    struct ph_arena *arena = &answer->arena;
    answer->handle = ph_arena_bytes(arena, action->vacation.handle);
    answer->seconds = action->vacation.seconds;
    answer->content.subject = ph_arena_bytes(arena, action->vacation.subject);
    answer->content.text = ph_arena_bytes(arena, action->vacation.reason);
    answer->from = ph_arena_bytes(arena, action->vacation.from);
    answer->is_mime = action->vacation.is_mime;
    answer->is_named = named.len > 0;
}

/* Returns the index of the owner's own mailbox among the targets of RECIPIENT, or -1. */
static int owner_target(const struct ph_delivery *delivery, const struct ph_delivery_recipient *recipient)
{
    for (unsigned i = 0; i < recipient->target_count; i++) {
        if (ph_id_eq(delivery->targets.list[recipient->targets[i]].target.user, recipient->owner)) {
            return (int)recipient->targets[i];
        }
    }
    return -1;
}

void ph_vacations_prepare(struct ph_delivery *delivery)
{
    const struct ph_bytes header = delivery->header;
    struct ph_mailboxes *mailboxes = delivery->shared->options.mailboxes;
    const struct ph_listed *listed = NULL;
    struct ph_arena arena;
    unsigned count = 0;
    if (!is_answerable(delivery)) {
        return;
    }
    ph_arena_init(&arena, 0);
    for (unsigned i = 0; i < delivery->recipient_count && count < ANSWERS_MAX; i++) {
        const struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        if (!ph_id_is_set(recipient->owner) || !ph_vacation_is_on(mailboxes, recipient->owner) ||
            ph_delivery_recipient_result(delivery, i) != PH_OK) {
            continue;
        }
        const int target = owner_target(delivery, recipient);
        const struct ph_filing *filing = target < 0 ? NULL : delivery->targets.list[target].filing;
        if (filing != NULL && filing->skips_auto_reply) {
            continue;
        }
        if (listed == NULL && ph_original_is_automatic(header)) {
            break;
        }
        listed = listed == NULL ? ph_original_listed(header, &arena) : listed;
        if (ph_original_is_listed(listed, recipient->address)) {
            (void)note(delivery, target, recipient->owner, recipient->address, header);
            count++;
        }
    }
    ph_arena_fini(&arena);
}

static void forget(struct ph_vacation_answer *answer)
{
    ph_arena_fini(&answer->arena);
    free(answer);
}

void ph_vacations_end(struct ph_delivery *delivery, bool is_stored)
{
    while (delivery->answers != NULL) {
        struct ph_vacation_answer *answer = delivery->answers;
        delivery->answers = answer->next;
        if (!is_stored ||
            (answer->target >= 0 && ph_delivery_target_is_out(&delivery->targets.list[answer->target])) ||
            ph_letters_submit(delivery->shared, &answer->job, answer->user, true) != PH_OK) {
            forget(answer);
        }
    }
}

/* ---- The letter ---- */

static void put_letter(struct ph_buf *out, struct ph_vacation_answer *answer,
                       const struct ph_vacation *vacation, const char *boundary)
{
    struct ph_bytes subject = vacation->subject;
    struct ph_bytes text = vacation->text;
    struct ph_buf automatic = PH_BUF((size_t)8 * PH_ORIGINAL_SUBJECT_MAX);
    if (subject.len == 0) {
        ph_buf_str(&automatic, "Auto: ");
        ph_buf_bytes(&automatic, answer->original.subject);
        subject = ph_buf_view(&automatic);
    }
    if (text.len == 0 && vacation->html.len == 0) {
        const struct ph_wording wording = ph_wording_for(answer->deliveries, answer->name, PH_BYTES(""));
        const char *usual =
            ph_say(&wording, &answer->arena,
                   PH_TEXT("I am out of the office and will read your message when I return."), NULL);
        text = ph_bytes_str(ph_arena_printf(&answer->arena, "%s\r\n", usual));
    }
    ph_notice_put_from(out, answer->deliveries, answer->user, answer->from, answer->address, &answer->arena);
    ph_buf_str(out, "To: <");
    ph_idna_put_address(out, answer->sender);
    ph_buf_str(out, ">\r\n");
    ph_notice_put_subject(out, subject);
    ph_buf_str(out, "Auto-Submitted: auto-replied (vacation)\r\nMIME-Version: 1.0\r\n");
    if (answer->original.message_id.len > 0) {
        ph_buf_str(out, "In-Reply-To: ");
        ph_buf_bytes(out, answer->original.message_id);
        ph_buf_str(out, "\r\nReferences: ");
        ph_buf_bytes(out, answer->original.references);
        ph_buf_str(out, "\r\n");
    }
    if (answer->is_mime) {
        ph_notice_put_entity(out, text);
    } else if (answer->handle.len > 0) {
        ph_notice_put_text(out, vacation->text);
    } else if (text.len > 0 && vacation->html.len > 0) {
        ph_buf_printf(out, "Content-Type: multipart/alternative; boundary=\"%s\"\r\n\r\n--%s\r\n", boundary,
                      boundary);
        ph_notice_put_base64(out, "text/plain", text);
        ph_buf_printf(out, "--%s\r\n", boundary);
        ph_notice_put_base64(out, "text/html", vacation->html);
        ph_buf_printf(out, "--%s--\r\n", boundary);
    } else {
        bool is_text = text.len > 0;
        ph_notice_put_base64(out, is_text ? "text/plain" : "text/html", is_text ? text : vacation->html);
    }
    ph_buf_fini(&automatic);
}

/* Who it goes to, by the id that all his addresses mean: one person, and another than the one who is away. */
static bool find_reader(const struct ph_vacation_answer *answer, const struct ph_delivery *delivery,
                        struct ph_bytes *out_reader)
{
    const struct ph_delivery_recipient *sender = &delivery->recipients[0];
    *out_reader = sender->owner.text;
    if (out_reader->len == 0 && sender->target_count == 0 && sender->remote_count == 1) {
        *out_reader = sender->remotes[0].remote->key;
    }
    return out_reader->len > 0 && !ph_id_eq(sender->owner, answer->user);
}

static int send_answer(struct ph_vacation_answer *answer, const struct ph_vacation *vacation,
                       struct ph_error *err)
{
    const struct ph_deliveries_options *options = &answer->deliveries->options;
    struct ph_vacation_reply reply = {.user = answer->user,
                                      .address = answer->sender,
                                      .handle = answer->handle,
                                      .seconds = answer->seconds};
    struct ph_bytes reader;
    bool is_due = false;
    unsigned index;
    /* Not one that leads to him by somebody else's forward: nobody is to learn of that. */
    int result = ph_sender_check(options->accounts, options->subaddress_separator, answer->user,
                                 answer->address, &answer->arena, err);
    if (result == PH_EDENIED && answer->is_named) {
        answer->address = ph_user_name(options->accounts, answer->user);
        result = PH_OK;
    }
    /* Nobody answers an answer: it has no sender. */
    const struct ph_origin origin = {PH_ENTRY_VACATION, answer->user, .by.trace = answer->trace};
    struct ph_delivery *delivery = ph_delivery_new(answer->deliveries, &origin, PH_BYTES(""));
    result = result == PH_OK ? ph_delivery_add_recipient(delivery, answer->sender, &index, err) : result;
    if (result == PH_OK && !find_reader(answer, delivery, &reader)) {
        result = ph_fail(err, PH_EDENIED, "the sender does not resolve to exactly one other user");
    }
    if (result == PH_OK) {
        reader = ph_arena_bytes(&answer->arena, reader);
        reply.reader = reader;
        result = ph_vacation_is_due(options->mailboxes, &reply, &is_due, err);
    }
    if (result != PH_OK || !is_due) {
        ph_delivery_free(&delivery);
        return result;
    }
    struct ph_buf text = PH_BUF(LETTER_MAX);
    const char *boundary = ph_arena_printf(&answer->arena, "=_%s", ph_delivery_id(delivery));
    put_letter(&text, answer, vacation, boundary);
    result = text.has_overflowed ? ph_fail(err, PH_ELIMIT, "the vacation reply is too long")
                                 : ph_letter_send(&delivery, ph_buf_view(&text), err);
    ph_delivery_free(&delivery);
    ph_buf_fini(&text);
    return result == PH_OK ? ph_vacation_note(options->mailboxes, &reply, err) : result;
}

static void log_answer(const struct ph_vacation_answer *answer, int result, const struct ph_error *err)
{
    /* A sender who cannot be reached, such as an outsider while sending is off, is no error. */
    bool is_elsewhere =
        result == PH_EDENIED || result == PH_ENOTFOUND || result == PH_EINVALID || result == PH_EOVERQUOTA;
    struct ph_log_line line;
    ph_log_begin(&line, answer->deliveries->options.log,
                 result == PH_OK ? PH_LOG_INFO
                 : is_elsewhere  ? PH_LOG_DEBUG
                                 : PH_LOG_ERROR,
                 "vacation-answer");
    ph_log_bytes(&line, "user", answer->name);
    ph_log_bytes(&line, "to", answer->sender);
    if (result != PH_OK) {
        ph_log_error(&line, err);
    } else {
        ph_problem_clear(answer->deliveries->options.log, PH_PROBLEM_NOTICES, NULL);
    }
    ph_log_end(&line);
}

/* On the letters' thread. What the user says may have changed since. */
static void write_answer(struct ph_job *job)
{
    struct ph_vacation_answer *answer = (struct ph_vacation_answer *)job;
    const struct ph_access access = {.is_administrator = true};
    struct ph_vacation vacation;
    struct ph_error err = {0};
    if (ph_letters_are_ending(answer->deliveries)) {
        forget(answer);
        return;
    }
    if (answer->handle.len > 0) {
        log_answer(answer, send_answer(answer, &answer->content, &err), &err);
        forget(answer);
        return;
    }
    int result = ph_vacation_get(answer->deliveries->options.mailboxes, &access, answer->user, &answer->arena,
                                 &vacation, &err);
    if (result != PH_OK || ph_vacation_is_active(answer->deliveries->options.mailboxes, &vacation)) {
        result = result == PH_OK ? send_answer(answer, &vacation, &err) : result;
        log_answer(answer, result, &err);
    }
    forget(answer);
}
