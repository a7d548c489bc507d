/* SPDX-License-Identifier: Apache-2.0 */
/* Loops are known by the number of Received fields (RFC 5321 section 6.3) and, mailbox by mailbox, by our own Delivered-To. */
#include "delivery/intake/intake.h"

#include "account/domain_settings.h"
#include "account/user_name.h"
#include "base/local.h"
#include "base/text/spelling.h"
#include "base/utf8.h"
#include "delivery/filter/spam_header.h"
#include "delivery/intake/from.h"
#include "delivery/intake/sender.h"
#include "delivery/trace.h"
#include "mime/address.h"
#include "mime/newline.h"

enum { USER_AGE_MAX_US = 1000 * 1000, MESSAGE_ID_BYTES_MAX = 1024 };

/* ---- The envelope ---- */

/* Any user may use the null sender, because notifications have it, unless senders are strict. */
int ph_delivery_check_sender(struct ph_delivery *delivery, struct ph_error *err)
{
    struct ph_error reason = {0};
    if (delivery->is_sender_checked || !ph_delivery_has(delivery, PH_ORIGIN_LOGGED_IN) ||
        (delivery->sender.len == 0 && !delivery->shared->options.has_strict_senders)) {
        return PH_OK;
    }
    const int result = ph_deliveries_check_sender(delivery->shared, delivery->origin.account,
                                                  delivery->sender, &delivery->lookup, &reason);
    ph_arena_reset(&delivery->lookup);
    if (result != PH_OK) {
        delivery->refusal = result == PH_EDENIED ? PH_REFUSAL_SENDER : PH_REFUSAL_NONE;
        ph_outcome_refuse(delivery, PH_BYTES(""), PH_NO_ID, reason.text);
        return ph_fail(err, result, "%s", reason.text);
    }
    delivery->is_sender_checked = true;
    delivery->verdict.is_sender_verified =
        !delivery->shared->options.allows_any_sender ||
        ph_address_eq(delivery->sender, ph_delivery_name(delivery, delivery->origin.account));
    return PH_OK;
}

bool ph_delivery_is_older(const struct ph_delivery *delivery, uint64_t age_us)
{
    return ph_real_us(delivery->shared->options.clock) > ph_uuid_unix_us(&delivery->id) + age_us;
}

unsigned ph_delivery_prefetch_window(const struct ph_delivery *delivery, unsigned index,
                                     struct ph_id out_users[PH_ACCOUNTS_PREFETCH_MAX])
{
    unsigned count = 0;
    if (index % PH_ACCOUNTS_PREFETCH_MAX != 0) {
        return 0;
    }
    for (; count < PH_ACCOUNTS_PREFETCH_MAX && index + count < delivery->targets.count; count++) {
        out_users[count] = delivery->targets.list[index + count].target.user;
    }
    return count;
}

static void prefetch_users(const struct ph_delivery *delivery, unsigned index)
{
    struct ph_id users[PH_ACCOUNTS_PREFETCH_MAX];
    struct ph_bytes names[PH_ACCOUNTS_PREFETCH_MAX];
    const unsigned count = ph_delivery_prefetch_window(delivery, index, users);
    for (unsigned i = 0; i < count; i++) {
        names[i] = ph_delivery_name(delivery, users[i]);
    }
    if (count > 0) {
        ph_accounts_prefetch(delivery->shared->options.accounts, names, count);
    }
}

/* A user who was removed since RCPT has no mailbox. */
int ph_intake_refresh(struct ph_delivery *delivery)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    if (!ph_delivery_is_older(delivery, USER_AGE_MAX_US)) {
        return PH_OK;
    }
    for (unsigned i = 0; i < delivery->targets.count; i++) {
        prefetch_users(delivery, i);
        PH_TRY(ph_delivery_check_user(delivery, delivery->targets.list[i].target.user));
        PH_TRY(ph_user_check(options->accounts, delivery->targets.list[i].target.user, &delivery->error));
    }
    if (ph_delivery_is_older(delivery, PH_ID_AGE_MAX_US)) {
        delivery->id = ph_uuid_gen_next(options->ids);
        ph_uuid_format(&delivery->id, delivery->id_text);
    }
    return PH_OK;
}

/* ---- The header ---- */

static int read_header(struct ph_delivery *delivery)
{
    struct ph_error reason = {0};
    if (ph_delivery_header(delivery, &delivery->header, &reason) != PH_OK) {
        return ph_fail(&delivery->error, PH_EUNAVAILABLE, "%s", reason.text);
    }
    delivery->header.len = (size_t)ph_delivery_header_bytes(delivery); /* with the empty line */
    return PH_OK;
}

/* Returns the first word after a comment, up to its ">". A malformed field may continue with any text. */
static struct ph_bytes identifier_in(struct ph_bytes value)
{
    while (value.len > 0 && value.ptr[0] <= ' ') {
        value = ph_bytes_from(value, 1);
    }
    const struct ph_bytes after_comment = ph_bytes_trim(ph_bytes_from(value, ph_bytes_find(value, ')') + 1));
    if (ph_bytes_starts(value, PH_BYTES("(")) && ph_bytes_starts(after_comment, PH_BYTES("<"))) {
        value = after_comment;
    }
    size_t len = 0;
    while (len < value.len && value.ptr[len] > ' ' && (len == 0 || value.ptr[len - 1] != '>')) {
        len++;
    }
    return ph_bytes_first(value, len);
}

void ph_intake_identify(struct ph_delivery *delivery, struct ph_bytes header)
{
    struct ph_bytes value;
    const char *from = ph_from_address(header, &delivery->arena);
    delivery->origin.by.from = ph_address_eq(ph_bytes_str(from), delivery->sender) ? NULL : from;
    if (!ph_header_find(header, PH_BYTES("Message-ID"), &value)) {
        return;
    }
    delivery->origin.by.message_id = ph_arena_strdup(
        &delivery->arena, identifier_in(ph_bytes_first(ph_field_own_text(value), MESSAGE_ID_BYTES_MAX)));
}

void ph_intake_read_message_id(struct ph_delivery *delivery)
{
    struct ph_bytes fields;
    if (delivery->origin.by.message_id == NULL && delivery->origin.by.from == NULL &&
        ph_delivery_header(delivery, &fields, NULL) == PH_OK) {
        ph_intake_identify(delivery, fields);
    }
}

static int check_author(struct ph_delivery *delivery)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    const bool is_authored = ph_delivery_has(delivery, PH_ORIGIN_AUTHORED) || options->has_strict_senders;
    struct ph_bytes from;
    if (!ph_delivery_has(delivery, PH_ORIGIN_LOGGED_IN) || delivery->is_resumed) {
        return PH_OK;
    }
    if (is_authored && !ph_header_find(delivery->header, PH_BYTES("From"), &from)) {
        return ph_fail(&delivery->error, PH_EDENIED, "the message has no From header field");
    }
    const bool is_free = options->allows_any_sender || (!options->checks_from_header && !is_authored);
    if (is_free &&
        (delivery->is_all_body || !ph_domain_setting_is_used(options->accounts, PH_DOMAIN_ISOLATION))) {
        return PH_OK;
    }
    if (delivery->is_all_body) {
        return ph_fail(&delivery->error, PH_EDENIED,
                       "the message has no header in which From can be checked");
    }
    const struct ph_author author = {
        delivery->shared,
        delivery->origin.account,
        &delivery->lookup,
        &delivery->error,
        .ignores_names = is_free || !(options->checks_from_header || options->has_strict_senders),
        .checks_only_isolation = is_free};
    const int result = ph_sender_check_header(&author, delivery->header);
    if (result == PH_EDENIED && ph_from_has_bare_cr(delivery->header)) {
        delivery->refusal = PH_REFUSAL_BARE_CR;
        (void)ph_fail(&delivery->error, result,
                      "the header has a bare CR, so its From field cannot be checked");
    }
    ph_arena_reset(&delivery->lookup);
    return result == PH_OK || result == PH_EDENIED ? result : (delivery->error.code = PH_EUNAVAILABLE);
}

bool ph_header_is_bcc(const struct ph_header_field *field)
{
    return ph_header_is(field, PH_BYTES("Bcc")) || ph_header_is(field, PH_BYTES("Resent-Bcc"));
}

/* Removes the fields that only this server may write, and Bcc (RFC 5322 section 3.6.3). Mail from other servers keeps Bcc, because a
 * signature may cover it. */
static int remove_fields(struct ph_delivery *delivery)
{
    const struct ph_bytes names[] = {PH_BYTES("X-Journal-Report"), PH_BYTES("X-Sieve-Error"), PH_BYTES("Bcc"),
                                     PH_BYTES("Resent-Bcc")};
    const size_t count = ph_delivery_has(delivery, PH_ORIGIN_RELAYS) ? 4 : 2;
    struct ph_bytes rest = delivery->header;
    struct ph_header_field field;
    if (delivery->origin.entry == PH_ENTRY_JOURNAL || !ph_header_next_of(&rest, names, count, &field)) {
        return PH_OK;
    }
    struct ph_buf kept = PH_BUF(delivery->header.len);
    struct ph_error reason = {0};
    for (rest = delivery->header; ph_header_next(&rest, &field);) {
        size_t at = 0;
        while (at < count && !ph_header_is(&field, names[at])) {
            at++;
        }
        ph_buf_bytes(&kept, at < count ? PH_BYTES("") : field.whole);
    }
    const int result = ph_delivery_replace_content(delivery, ph_buf_view(&kept), NULL, &reason);
    ph_buf_fini(&kept);
    return result == PH_OK ? read_header(delivery) : result;
}

/* Removes the byte order marks that editors put before a field. They would hide it from every check, and end the outgoing header. */
static int remove_byte_order_marks(struct ph_delivery *delivery)
{
    struct ph_bytes rest = delivery->header;
    struct ph_header_field field;
    if (!ph_delivery_has(delivery, PH_ORIGIN_RELAYS) || delivery->is_resumed || ph_utf8_is_ascii(rest)) {
        return PH_OK;
    }
    PH_LOCAL_BUF(kept, rest.len);
    while (ph_header_next(&rest, &field)) {
        struct ph_bytes unmarked = ph_after_byte_order_mark(field.whole);
        struct ph_header_field hidden;
        ph_buf_bytes(&kept,
                     ph_header_next(&unmarked, &hidden) && hidden.name.len > 0 ? hidden.whole : field.whole);
    }
    if (kept.len + rest.len == delivery->header.len) {
        return PH_OK;
    }
    PH_TRY(ph_delivery_replace_content(delivery, ph_buf_view(&kept), NULL, NULL));
    return read_header(delivery);
}

int ph_intake_accept_header(struct ph_delivery *delivery)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    PH_TRY(read_header(delivery));
    PH_TRY(remove_byte_order_marks(delivery));
    PH_TRY(check_author(delivery));
    PH_TRY(remove_fields(delivery));
    ph_intake_identify(delivery, delivery->header);
    if (delivery->origin.by.message_id == NULL && ph_delivery_has(delivery, PH_ORIGIN_COMPLETED)) {
        delivery->origin.by.message_id =
            ph_arena_printf(&delivery->arena, "<%s@%s>", delivery->id_text, options->hostname);
    }
    struct ph_spam_verdict spam =
        ph_spam_header_read(delivery->header, options->spam_header, options->spam_score_header);
    spam.has_score =
        spam.has_score && !delivery->verdict.spam.has_score; /* a milter's score is more recent */
    ph_delivery_set_spam(delivery, &spam);
    return PH_OK;
}

/* ---- Loops ---- */

static bool has_new_destination(const struct ph_delivery *delivery,
                                const struct ph_delivery_recipient *recipient)
{
    for (unsigned i = 0; i < recipient->target_count; i++) {
        const struct ph_delivery_target *target = &delivery->targets.list[recipient->targets[i]];
        if (!target->is_loop && !target->was_delivered) {
            return true;
        }
    }
    return recipient->is_discarded || recipient->rejection != NULL ||
           (recipient->remote_count > 0 && !recipient->is_loop);
}

/* A user who has had the message is left out only if the sender can be told. Otherwise they get it again, as with Dovecot. */
static void leave_out_delivered(struct ph_delivery *delivery)
{
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        const struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        for (unsigned k = 0, count = has_new_destination(delivery, recipient) ? recipient->target_count : 0;
             k < count; k++) {
            delivery->targets.list[recipient->targets[k]].is_wanted = true;
        }
    }
    for (unsigned i = 0; i < delivery->targets.count; i++) {
        struct ph_delivery_target *target = &delivery->targets.list[i];
        target->is_loop = target->is_loop || (target->was_delivered && !target->is_wanted);
    }
}

static void mark_delivered(struct ph_delivery *delivery, struct ph_bytes address)
{
    struct ph_accounts *accounts = delivery->shared->options.accounts;
    PH_LOCAL_ARENA(arena);
    if (ph_user_canonical(accounts, address, &arena, &address, NULL) == PH_OK) {
        ph_target_set_mark_loop(&delivery->targets, ph_user_id(accounts, address));
    }
}

int ph_intake_check_loops(struct ph_delivery *delivery)
{
    struct ph_bytes rest = delivery->header;
    struct ph_header_field field;
    unsigned received = 0;
    bool has_destination = false;
    const struct ph_bytes names[] = {PH_BYTES("Received"), PH_BYTES("Delivered-To")};
    while (ph_header_next_of(&rest, names, sizeof names / sizeof names[0], &field)) {
        if (ph_header_is(&field, names[0])) {
            received++;
        } else {
            mark_delivered(delivery, ph_trace_read_delivered_to(field.value));
        }
    }
    if (received > delivery->shared->options.hops_max + (delivery->is_resumed ? 1 : 0)) {
        return ph_fail(&delivery->error, PH_ECONFLICT, "mail loop: %u Received fields", received);
    }
    for (unsigned i = 0; i < delivery->recipient_count && !has_destination; i++) {
        has_destination = has_new_destination(delivery, &delivery->recipients[i]);
    }
    if (!has_destination) {
        return ph_fail(&delivery->error, PH_ECONFLICT,
                       "mail loop: the message was already delivered to these mailboxes");
    }
    if (ph_delivery_has_reply_each(delivery) && !delivery->is_resumed) {
        leave_out_delivered(delivery);
    }
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        const struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        if (recipient->is_discarded || ph_delivery_recipient_result(delivery, i) == PH_ECONFLICT) {
            ph_outcome_add(delivery,
                           (struct ph_outcome){"discarded", recipient->address, recipient->owner,
                                               .reason = recipient->is_discarded ? "an alias discards it"
                                                                                 : "mail loop"});
        }
    }
    return PH_OK;
}
