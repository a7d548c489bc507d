/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The journal copy: a report with the envelope, and the message as its attachment. It is a delivery of its own that joins the plan
 * of the message, so both are stored or neither is.
 *
 * The sender's journal lists all recipients. Any other lists only its own, so one domain learns nothing about another's. Where an
 * address of an isolated domain leads stays private too: a journal of another customer lists only that address.
 */
#include "account/domain_settings.h"
#include "account/holds.h"
#include "base/local.h"
#include "base/text/idna.h"
#include "base/text/spelling.h"
#include "delivery/filing/filing.h"
#include "delivery/notice/original.h"
#include "delivery/outgoing/owner.h"
#include "delivery/policy/policy.h"
#include "mime/field_writer.h"

enum { TEXT_BYTES_MAX = 32 * 1024 * 1024 };

/* The copy for one journal, while it is written. */
struct journal {
    struct ph_bytes setting;
    bool has_sender;
    struct ph_buf recipients;
    struct journal *next;
    const struct ph_delivery_recipient *hidden; /* the last one that was listed without its destinations */
    enum ph_rule_author author;
};

struct journals {
    struct ph_delivery *delivery;
    struct journal *first;
    enum ph_rule_author author; /* of the settings that are looked up */
};

static struct journal *journal_of(struct journals *journals, struct ph_id user, struct ph_bytes address)
{
    struct ph_delivery *delivery = journals->delivery;
    const struct ph_bytes setting =
        !ph_id_is_set(user) && address.len == 0
            ? PH_BYTES("")
            : ph_policy_journal(delivery->shared->options.accounts, journals->author, user, address,
                                &delivery->lookup);
    struct journal **link = &journals->first;
    if (setting.len == 0) {
        return NULL;
    }
    while (*link != NULL && !ph_bytes_eq((*link)->setting, setting)) {
        link = &(*link)->next;
    }
    if (*link == NULL) {
        *link = ph_arena_alloc(&delivery->arena, sizeof **link);
        **link = (struct journal){ph_arena_bytes(&delivery->arena, setting),
                                  .recipients = PH_BUF(TEXT_BYTES_MAX), .author = journals->author};
    }
    return *link;
}

/* A user who sends as another one, or under an alias of theirs, also writes for that user's journal. */
static struct journal *journal_of_represented(struct journals *journals, struct ph_bytes address)
{
    struct ph_delivery *delivery = journals->delivery;
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_targets targets;
    if (!ph_delivery_has(delivery, PH_ORIGIN_LOGGED_IN) || address.len == 0 ||
        ph_address_eq(address, ph_delivery_name(delivery, delivery->origin.account)) ||
        ph_recipient_expand_sender(options->accounts, options->subaddress_separator, address,
                                   &delivery->lookup, &targets, &(struct ph_error){0}) != PH_OK) {
        return NULL;
    }
    return journal_of(journals, targets.owner, PH_BYTES(""));
}

/* Reports whether the message was held on its way to another customer. The sender's journal got its copy then. */
static bool is_released_crossing(const struct ph_delivery *delivery)
{
    const struct ph_queue_message *message = delivery->outgoing.resumed;
    return message != NULL &&
           (message->marks & (PH_QUEUE_CROSSING | PH_QUEUE_UNEXPANDED)) == PH_QUEUE_CROSSING;
}

/* A stranger's sender address says nothing about whose mail it is. */
static void add_sender(struct journals *journals)
{
    struct ph_delivery *delivery = journals->delivery;
    const struct ph_id account =
        delivery->origin.entry == PH_ENTRY_SENDMAIL ? PH_NO_ID : delivery->origin.account;
    struct ph_bytes sender = PH_BYTES("@"); /* in no domain, so only the site's journal applies */
    if (!ph_delivery_has(delivery, PH_ORIGIN_RELAYS) || is_released_crossing(delivery)) {
        return;
    }
    (void)!ph_address_canonical(delivery->sender, &delivery->arena, &sender, NULL);
    const struct ph_delivery_recipient *about = delivery->outgoing.about;
    struct journal *own[] = {about != NULL ? journal_of(journals, about->owner, about->local)
                                           : journal_of(journals, account, PH_BYTES("")),
                             about != NULL || ph_bytes_eq(sender, ph_delivery_name(delivery, account)) ||
                                     (ph_id_is_set(account) && delivery->sender.len == 0)
                                 ? NULL
                                 : journal_of(journals, PH_NO_ID, sender),
                             journal_of_represented(journals, delivery->sender),
                             journal_of_represented(journals, ph_bytes_str(delivery->origin.by.from))};
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++) {
        if (own[i] != NULL) {
            own[i]->has_sender = true;
        }
    }
}

static void put_line(struct journal *journal, struct ph_bytes destination, const char *how,
                     struct ph_bytes source)
{
    ph_buf_str(&journal->recipients, "Recipient: ");
    ph_buf_bytes(&journal->recipients, destination);
    if (!ph_bytes_ieq(source, destination)) {
        ph_buf_printf(&journal->recipients, ", %s: ", how);
        ph_buf_bytes(&journal->recipients, source);
    }
    ph_buf_str(&journal->recipients, "\r\n");
}

/* An alias belongs to its own domain, whoever gets its mail. Only a user of that domain can exempt it. */
static struct journal *journal_of_domain(struct journals *journals, struct ph_id owner,
                                         struct ph_bytes address)
{
    const struct ph_bytes domain = ph_domain_of(ph_delivery_name(journals->delivery, owner));
    const bool is_owners = domain.len == 0 || ph_bytes_eq(domain, ph_domain_of(address));
    return journal_of(journals, is_owners ? owner : PH_NO_ID, address);
}

/* Lists DESTINATION, which is reached by the address VIA, in the journals of the sender, of VIA and of USER. HOLDER is the local
 * address that is DESTINATION, or that names it. */
static void add_line(struct journals *journals, struct ph_bytes destination,
                     const struct ph_delivery_recipient *via, const char *how, struct ph_id user,
                     struct ph_bytes holder)
{
    const struct ph_delivery *delivery = journals->delivery;
    struct ph_accounts *accounts = delivery->shared->options.accounts;
    const struct journal *of_address = via == NULL ? NULL : journal_of(journals, via->owner, via->local);
    const struct journal *of_domain =
        via == NULL ? NULL : journal_of_domain(journals, via->owner, via->local);
    const struct journal *of_user = journal_of(journals, user, PH_BYTES(""));
    const struct ph_bytes name = ph_delivery_name(delivery, user);
    const struct ph_bytes submitter = ph_delivery_name(delivery, delivery->origin.account);
    /* The account of a local program has no domain. */
    const struct ph_bytes author = ph_domain_of(submitter).len > 0 ? submitter : delivery->sender;
    const struct journal *of_holder = ph_id_is_set(user) && !ph_domains_are_apart(accounts, name, holder)
                                          ? of_user
                                          : journal_of(journals, PH_NO_ID, holder);
    for (struct journal *journal = journals->first; journal != NULL; journal = journal->next) {
        const bool has_address = via != NULL && (journal == of_address || journal == of_domain);
        if (!journal->has_sender && !has_address && journal != of_user) {
            continue;
        }
        const struct ph_bytes reader = has_address ? via->local : journal->has_sender ? author : name;
        if (journal == of_holder || !ph_domains_are_apart(accounts, reader, holder)) {
            put_line(journal, destination, how, via != NULL ? via->address : name);
        } else if (via != NULL && journal->hidden != via) {
            journal->hidden = via;
            put_line(journal, via->address, "", via->address);
        }
    }
    ph_arena_reset(&journals->delivery->lookup);
}

/* Lists an address that the message only passed through, in a journal that would otherwise get no copy. */
static void add_passed(struct journals *journals, const struct ph_passed_address *passed)
{
    for (; passed != NULL; passed = passed->next) {
        struct journal *journal = journal_of_domain(journals, passed->user, passed->address);
        if (journal != NULL && journal->recipients.len == 0) {
            put_line(journal, passed->address, "", passed->address);
        }
        ph_arena_reset(&journals->delivery->lookup);
    }
}

struct ph_passed_address *ph_journal_keep_passed(struct ph_delivery *delivery,
                                                 const struct ph_targets *targets,
                                                 struct ph_passed_address *list)
{
    struct ph_arena *arena = &delivery->arena;
    struct ph_accounts *accounts = delivery->shared->options.accounts;
    if (targets->passed == NULL ||
        !(ph_rules_exist(accounts, PH_RULE_SETTING) || ph_holds_may_exist(accounts))) {
        return list;
    }
    for (const struct ph_passed_address *one = targets->passed; one != NULL; one = one->next) {
        const struct ph_passed_address kept = {
            ph_arena_bytes(arena, one->address),
            ph_id_copy(arena, ph_id_is_set(one->user) ? one->user : targets->owner), list};
        list = ph_arena_copy(arena, &kept, sizeof kept);
    }
    return list;
}

static bool is_journaled(const struct ph_delivery *delivery, unsigned index)
{
    const struct ph_delivery_recipient *recipient = &delivery->recipients[index];
    return !recipient->is_removed && !(recipient->is_direct && delivery->outgoing.is_admitted) &&
           ph_delivery_recipient_result(delivery, index) == PH_OK;
}

static void add_recipients(struct journals *journals)
{
    const struct ph_delivery *delivery = journals->delivery;
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        const struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        if (!is_journaled(delivery, i)) {
            continue;
        }
        if (recipient->is_discarded) {
            add_line(journals, recipient->address, recipient, "", PH_NO_ID, PH_BYTES(""));
        }
        for (unsigned k = 0; k < recipient->target_count; k++) {
            const struct ph_id user = delivery->targets.list[recipient->targets[k]].target.user;
            const bool is_forwarded = ph_id_is_set(recipient->owner) && !ph_id_eq(recipient->owner, user);
            const struct ph_bytes name = ph_delivery_name(delivery, user);
            add_line(journals, name, recipient, is_forwarded ? "Forwarded" : "Expanded", user, name);
        }
        for (unsigned k = 0; k < recipient->remote_count; k++) {
            const struct ph_remote_link *link = &recipient->remotes[k];
            add_line(journals, ph_bytes_str(link->remote->address), recipient,
                     ph_id_is_set(link->forwarder) ? "Forwarded" : "Expanded", link->forwarder, link->source);
        }
    }
    for (unsigned i = 0; i < delivery->targets.count; i++) {
        const struct ph_delivery_target *target = &delivery->targets.list[i];
        const struct ph_bytes name = ph_delivery_name(delivery, target->target.user);
        if (target->named_by == 0 && !target->is_named && !ph_delivery_target_is_out(target)) {
            add_line(journals, name, NULL, "", target->target.user, name);
        }
        for (const struct ph_filing_event *event = target->filing == NULL ? NULL : target->filing->events;
             event != NULL; event = event->next) {
            if (strcmp(event->name, "redirected") == 0) {
                add_line(journals, ph_bytes_str(event->recipient), NULL, "Forwarded", target->target.user,
                         name);
            }
        }
    }
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        add_passed(journals, is_journaled(delivery, i) ? delivery->recipients[i].passed : NULL);
    }
    for (unsigned i = 0; i < delivery->targets.count; i++) {
        const struct ph_filing *filing = delivery->targets.list[i].filing;
        add_passed(journals, filing == NULL ? NULL : filing->passed);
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
    ph_buf_printf(out, "From: Mail Delivery System <MAILER-DAEMON@%s>\r\nTo: <",
                  delivery->shared->options.hostname);
    ph_idna_put_address(out, ph_bytes_str(address));
    ph_buf_str(out, ">\r\nSubject: ");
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
    if (journal->has_sender && ph_id_is_set(delivery->origin.account)) {
        ph_buf_printf(
            out, "Account: %s\r\n",
            ph_arena_strdup(&delivery->lookup, ph_delivery_name(delivery, delivery->origin.account)));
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

/* Gives COPY its recipient. If the journal takes no mail, the copy is held, so that the message is not deferred for all recipients.
 * After a temporary failure, the queue retries it instead. The copy for a journal that was removed is held for the postmaster.
 * A customer's journal has a quota, and then the customer's share of the queue. PH_EOVERQUOTA: neither has room for BYTES. */
static int address_copy(struct ph_delivery *copy, const struct journal *journal, uint64_t bytes)
{
    const struct ph_bytes address =
        ph_term_name(copy->shared->options.accounts, journal->setting, &copy->arena);
    struct ph_error reason = {0};
    unsigned index;
    ph_delivery_expect(copy, bytes);
    copy->rules |= journal->author == PH_AUTHOR_SITE ? 0U : PH_ORIGIN_METERED;
    const int result = address.len == 0 ? ph_fail(&reason, PH_ENOTFOUND, "the journal's user was removed")
                                        : ph_delivery_add_recipient(copy, address, &index, &reason);
    copy->rules &=
        ~(unsigned)PH_ORIGIN_METERED; /* a later refusal would defer the message for all recipients */
    if (result == PH_OK) {
        return PH_OK;
    }
    if (journal->author != PH_AUTHOR_SITE) {
        copy->origin.owner = ph_owner_of_domain(address);
        PH_TRY(ph_owner_has_used_share(copy, copy->origin.owner) ? PH_EOVERQUOTA : PH_OK);
    }
    if (result == PH_EUNAVAILABLE && ph_deliveries_can_send(copy->shared)) {
        ph_delivery_set_not_before(copy, ph_real_us(copy->shared->options.clock));
        return ph_delivery_add_unresolved(copy, address, &reason);
    }
    copy->outgoing.journal_fault = ph_arena_strdup(&copy->arena, ph_bytes_str(reason.text));
    copy->verdict.holds_all = true;
    return ph_delivery_add_unresolved(copy, address.len > 0 ? address : PH_BYTES("postmaster"), &reason);
}

static int add_copy(struct ph_delivery *delivery, const struct journal *journal)
{
    const struct ph_origin origin = {.entry = PH_ENTRY_JOURNAL, .by.trace = delivery->origin.by.trace};
    struct ph_delivery *copy = ph_pipeline_add(delivery, &origin);
    int result = address_copy(copy, journal, delivery->spool.size);
    if (result ==
        PH_EOVERQUOTA) { /* only the customer's own sender waits, because other customers may be among the recipients */
        ph_delivery_note(copy, "refused", PH_BYTES(""),
                         "the journal and its domain's share of the queue are full");
        return journal->has_sender && ph_delivery_has(delivery, PH_ORIGIN_LOGGED_IN)
                   ? ph_fail(&delivery->error, PH_EUNAVAILABLE, "the journal of the sender is full")
                   : PH_OK;
    }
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
        result = ph_pipeline_join(delivery, copy);
        reason = copy->error;
    }
    for (const struct ph_outcome *one = ph_delivery_outcomes(copy); delivery->is_dry_run && one != NULL;
         one = one->next) {
        ph_outcome_add(delivery,
                       (struct ph_outcome){one->event, address, one->user, one->mailbox, one->recipient,
                                           "journal copy", .owner = ph_id_stored(PH_BYTES(PH_RULE_SITE))});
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
