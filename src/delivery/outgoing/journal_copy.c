/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The journal copy: a report with the envelope, and the message as its attachment. It is a delivery of its own that joins the plan
 * of the message, so both are stored or neither is.
 *
 * The sender's journal lists all recipients. Any other lists only its own, so one domain learns nothing about another's.
 */
#include "delivery/filing/filing.h"
#include "delivery/header_text.h"
#include "delivery/notice/original.h"
#include "delivery/policy/policy.h"

enum { TEXT_BYTES_MAX = 32 * 1024 * 1024 };

/* The copy for one journal, while it is written. */
struct journal {
    struct ph_bytes setting;
    bool has_sender;
    struct ph_buf recipients;
    struct journal *next;
};

struct journals {
    struct ph_delivery *delivery;
    struct journal *first;
    enum ph_rule_author author; /* of the settings that are looked up */
};

static struct journal *journal_of(struct journals *journals, struct ph_bytes user, struct ph_bytes address)
{
    struct ph_delivery *delivery = journals->delivery;
    const struct ph_bytes setting =
        user.len + address.len == 0 ? PH_BYTES("")
                                    : ph_policy_journal(delivery->shared->options.accounts, journals->author,
                                                        user, address, &delivery->lookup);
    struct journal **link = &journals->first;
    if (setting.len == 0) {
        return NULL;
    }
    while (*link != NULL && !ph_bytes_eq((*link)->setting, setting)) {
        link = &(*link)->next;
    }
    if (*link == NULL) {
        *link = ph_arena_alloc(&delivery->arena, sizeof **link);
        **link =
            (struct journal){ph_arena_bytes(&delivery->arena, setting), .recipients = PH_BUF(TEXT_BYTES_MAX)};
    }
    return *link;
}

/* A stranger's sender address says nothing about whose mail it is. */
static void add_sender(struct journals *journals)
{
    struct ph_delivery *delivery = journals->delivery;
    const struct ph_bytes account =
        delivery->origin.entry == PH_ENTRY_SENDMAIL ? PH_BYTES("") : delivery->origin.account;
    struct ph_bytes sender = PH_BYTES("@"); /* in no domain, so only the site's journal applies */
    if (!ph_delivery_has(delivery, PH_ORIGIN_RELAYS)) {
        return;
    }
    (void)!ph_address_canonical(delivery->sender, &delivery->arena, &sender, NULL);
    struct journal *own[] = {journal_of(journals, account, PH_BYTES("")),
                             ph_bytes_eq(sender, account) || (account.len > 0 && delivery->sender.len == 0)
                                 ? NULL
                                 : journal_of(journals, PH_BYTES(""), sender)};
    for (size_t i = 0; i < 2; i++) {
        if (own[i] != NULL) {
            own[i]->has_sender = true;
        }
    }
}

/* Lists DESTINATION, which is reached by the address VIA, in the journals of the sender, of VIA and of USER. */
static void add_line(struct journals *journals, struct ph_bytes destination,
                     const struct ph_delivery_recipient *via, const char *how, struct ph_bytes user)
{
    const struct journal *of_address = via == NULL ? NULL : journal_of(journals, via->owner, via->local);
    const struct journal *of_user = journal_of(journals, user, PH_BYTES(""));
    const struct ph_bytes source = via != NULL ? via->address : user;
    for (struct journal *journal = journals->first; journal != NULL; journal = journal->next) {
        if (journal->has_sender || journal == of_address || journal == of_user) {
            ph_buf_str(&journal->recipients, "Recipient: ");
            ph_buf_bytes(&journal->recipients, destination);
            if (!ph_bytes_ieq(source, destination)) {
                ph_buf_printf(&journal->recipients, ", %s: ", how);
                ph_buf_bytes(&journal->recipients, source);
            }
            ph_buf_str(&journal->recipients, "\r\n");
        }
    }
    ph_arena_reset(&journals->delivery->lookup);
}

static void add_recipients(struct journals *journals)
{
    const struct ph_delivery *delivery = journals->delivery;
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        const struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        if (recipient->is_removed || (recipient->is_direct && delivery->outgoing.is_admitted) ||
            ph_delivery_recipient_result(delivery, i) != PH_OK) {
            continue;
        }
        if (recipient->is_discarded) {
            add_line(journals, recipient->address, recipient, "", PH_BYTES(""));
        }
        for (unsigned k = 0; k < recipient->target_count; k++) {
            const struct ph_bytes user = delivery->targets.list[recipient->targets[k]].target.user;
            const bool is_forwarded = recipient->owner.len > 0 && !ph_bytes_eq(recipient->owner, user);
            add_line(journals, user, recipient, is_forwarded ? "Forwarded" : "Expanded", user);
        }
        for (unsigned k = 0; k < recipient->remote_count; k++) {
            const struct ph_remote_link *link = &recipient->remotes[k];
            add_line(journals, ph_bytes_str(link->remote->address), recipient,
                     link->forwarder.len > 0 ? "Forwarded" : "Expanded", link->forwarder);
        }
    }
    for (unsigned i = 0; i < delivery->targets.count; i++) {
        const struct ph_delivery_target *target = &delivery->targets.list[i];
        if (target->named_by == 0 && target->resolved_at == 0 && !ph_delivery_target_is_out(target)) {
            add_line(journals, target->target.user, NULL, "", target->target.user);
        }
        for (const struct ph_filing_event *event = target->filing == NULL ? NULL : target->filing->events;
             event != NULL; event = event->next) {
            if (strcmp(event->name, "redirected") == 0) {
                add_line(journals, ph_bytes_str(event->recipient), NULL, "Forwarded", target->target.user);
            }
        }
    }
}

/* The caller calls release_journals. */
static struct journals find_journals(struct ph_delivery *delivery)
{
    struct ph_accounts *accounts = delivery->shared->options.accounts;
    struct journals journals = {.delivery = delivery};
    struct journals added = {.delivery = delivery, .author = PH_AUTHOR_CUSTOMER};
    if (!ph_delivery_has(delivery, PH_ORIGIN_JOURNALED) || !ph_rules_exist(accounts, PH_RULE_SETTING)) {
        return journals;
    }
    add_sender(&journals);
    add_recipients(&journals);
    if (ph_rules_exist(accounts, PH_RULE_AUTHOR)) {
        add_sender(&added);
        add_recipients(&added);
    }
    struct journal **end = &journals.first;
    while (*end != NULL) {
        end = &(*end)->next;
    }
    *end = added.first;
    return journals;
}

static void release_journals(const struct journals *journals)
{
    for (struct journal *journal = journals->first; journal != NULL; journal = journal->next) {
        ph_buf_fini(&journal->recipients);
    }
}

bool ph_journal_is_wanted(struct ph_delivery *delivery)
{
    const struct journals journals = find_journals(delivery);
    release_journals(&journals);
    return journals.first != NULL;
}

static void put_report(struct ph_buf *out, struct ph_delivery *delivery, const struct journal *journal,
                       const char *address, const char *boundary)
{
    struct ph_original original;
    ph_original_read(delivery->header, &delivery->lookup, &original);
    ph_buf_printf(out, "From: Mail Delivery System <MAILER-DAEMON@%s>\r\nTo: <%s>\r\nSubject: ",
                  delivery->shared->options.hostname, address);
    ph_header_put_text(out, original.subject, sizeof "Subject: " - 1);
    ph_buf_printf(out,
                  "\r\nAuto-Submitted: auto-generated\r\nX-Journal-Report: %s\r\nMIME-Version: 1.0\r\n"
                  "Content-Type: multipart/mixed; boundary=\"=_%s\"\r\n\r\n--=_%s\r\n"
                  "Content-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: 8bit\r\n\r\n"
                  "Sender: %s\r\nMessage-Id: %s\r\nOrigin: %s\r\n",
                  delivery->origin.by.trace, boundary, boundary,
                  delivery->sender.len == 0 ? "<>" : ph_arena_strdup(&delivery->lookup, delivery->sender),
                  ph_arena_strdup(&delivery->lookup, original.message_id),
                  ph_entry_info(delivery->origin.entry)->name);
    if (journal->has_sender && delivery->origin.account.len > 0) {
        ph_buf_printf(out, "Account: %s\r\n", ph_arena_strdup(&delivery->lookup, delivery->origin.account));
    }
    ph_buf_bytes(out, ph_buf_view(&journal->recipients));
    ph_buf_printf(out,
                  "\r\n--=_%s\r\nContent-Type: message/rfc822\r\nContent-Transfer-Encoding: 8bit\r\n\r\n",
                  boundary);
    ph_buf_bytes(out, delivery->trace_fields);
    ph_arena_reset(&delivery->lookup);
}

static int fail(struct ph_delivery *delivery, struct ph_bytes address, const struct ph_error *reason)
{
    return ph_fail(&delivery->error, PH_EUNAVAILABLE, "cannot make the journal copy for <%.100s>: %s",
                   ph_arena_strdup(&delivery->arena, address), reason->text);
}

/* Starts the copy for JOURNAL in *OUT_COPY, which the caller owns even after an error. */
static int begin_copy(struct ph_delivery *delivery, const struct journal *journal, bool is_dry_run,
                      struct ph_delivery **out_copy)
{
    const struct ph_origin origin = {.entry = PH_ENTRY_JOURNAL, .by.trace = delivery->origin.by.trace};
    struct ph_delivery *copy = ph_delivery_new(delivery->shared, &origin, PH_BYTES(""));
    const struct ph_bytes address =
        ph_term_name(delivery->shared->options.accounts, journal->setting, &copy->arena);
    struct ph_error reason = {0};
    unsigned index;
    copy->is_dry_run = is_dry_run;
    *out_copy = copy;
    const int result = address.len == 0 ? ph_fail(&reason, PH_ENOTFOUND, "its user was removed")
                                        : ph_delivery_add_recipient(copy, address, &index, &reason);
    return result == PH_OK ? PH_OK : fail(delivery, address, &reason);
}

int ph_journal_check(struct ph_delivery *delivery)
{
    int result = PH_OK;
    if (delivery->targets.count < 2) {
        return PH_OK;
    }
    const struct journals journals = find_journals(delivery);
    for (const struct journal *one = journals.first; result == PH_OK && one != NULL; one = one->next) {
        struct ph_delivery *copy;
        result = begin_copy(delivery, one, true, &copy);
        ph_delivery_free(&copy);
    }
    release_journals(&journals);
    return result;
}

static int add_copy(struct ph_delivery *delivery, const struct journal *journal)
{
    struct ph_delivery *copy;
    int result = begin_copy(delivery, journal, delivery->is_dry_run, &copy);
    copy->next = delivery->journal_copies;
    delivery->journal_copies = copy;
    if (result != PH_OK) {
        return result;
    }
    const struct ph_bytes address = copy->recipients[0].address;
    struct ph_buf text = PH_BUF(TEXT_BYTES_MAX);
    struct ph_error reason = {0};
    put_report(&text, delivery, journal, ph_arena_strdup(&copy->arena, address), copy->id_text);
    result = ph_delivery_write(copy, ph_buf_view(&text), &reason);
    result = result == PH_OK ? ph_delivery_write_spool(copy, &delivery->spool, 0, &reason) : result;
    ph_buf_fini(&text);
    if (result == PH_OK) {
        result = ph_delivery_write(
            copy, ph_bytes_str(ph_arena_printf(&copy->arena, "\r\n--=_%s--\r\n", copy->id_text)), &reason);
    }
    if (result == PH_OK) {
        result = ph_pipeline_join(copy, delivery->plan);
        reason = copy->error;
    }
    delivery->outgoing.has_queued = delivery->outgoing.has_queued || copy->outgoing.has_queued;
    for (const struct ph_outcome *one = ph_delivery_outcomes(copy); delivery->is_dry_run && one != NULL;
         one = one->next) {
        ph_outcome_add(delivery,
                       (struct ph_outcome){one->event, address, one->user, one->mailbox, one->recipient,
                                           "journal copy", .owner = PH_BYTES(PH_RULE_SITE)});
    }
    return result == PH_OK ? PH_OK : fail(delivery, address, &reason);
}

int ph_journal_copies_add(struct ph_delivery *delivery)
{
    const struct journals journals = find_journals(delivery);
    int result = PH_OK;
    for (const struct journal *journal = journals.first; result == PH_OK && journal != NULL;
         journal = journal->next) {
        result = journal->recipients.len > 0 ? add_copy(delivery, journal) : PH_OK;
    }
    release_journals(&journals);
    return result;
}
