/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The outside recipients of a delayed message stay in its queue record, so that its id remains valid. They join the delivery all the
 * same: a group must not send them a second copy, and the limits and the journal must count them.
 */
#include "delivery/resume.h"

#include "account/domain_settings.h"
#include "account/user_name.h"
#include "auth/credential/valid_after.h"
#include "base/local.h"
#include "base/text/spelling.h"
#include "delivery/delivery-private.h"
#include "delivery/expand/holders.h"
#include "delivery/expand/queued_names.h"
#include "delivery/intake/sender.h"
#include "delivery/policy/policy.h"

enum { PIECE_BYTES = 65536, NOT_ADDED = -1 };

struct run {
    struct ph_delivery *delivery;
    const struct ph_queue_message *message;
    struct ph_queue_item *item; /* NULL for a release */
    struct ph_resumption *out;
    int *indexes; /* in the delivery, for each outcome */
    bool has_local;
};

bool ph_delivery_needs_resuming(const struct ph_queue_message *message)
{
    return (message->marks & (PH_QUEUE_UNEXPANDED | PH_QUEUE_ROUTED)) != 0;
}

/* Reports whether another user or customer may have got the canonical ADDRESS since USER queued MESSAGE. */
static bool is_reused(const struct ph_deliveries_options *options, const struct ph_queue_message *message,
                      struct ph_id user, struct ph_bytes address)
{
    struct ph_accounts *accounts = options->accounts;
    struct ph_id holder;
    return ph_holder_has_parted(accounts, options->subaddress_separator, user, address, message->queued_us) ||
           (ph_address_row(ph_accounts_states(accounts), address).since_us > message->queued_us &&
            ph_user_of_address(accounts, address, &holder, &(struct ph_error){0}) != PH_ENOTFOUND);
}

/* Checks that USER may still send as the local ADDRESS, which means the holder that it had when MESSAGE was queued. The message still
 * shows that address, so a later holder must allow it too. */
static int check_address(struct ph_deliveries *deliveries, const struct ph_queue_message *message,
                         struct ph_id user, struct ph_bytes address, struct ph_error *err)
{
    struct ph_accounts *accounts = deliveries->options.accounts;
    const bool is_sender = ph_address_eq(address, ph_bytes_str(message->sender));
    PH_LOCAL_ARENA(arena);
    if (ph_address_canonical(address, &arena, &address, NULL) != PH_OK) {
        return PH_OK;
    }
    const struct ph_bytes base =
        ph_policy_base_address(address, deliveries->options.subaddress_separator, &arena);
    const int found = ph_domain_check(accounts, ph_domain_of(address), err);
    if (found == PH_OK && is_reused(&deliveries->options, message, user, base)) {
        PH_TRY(ph_deliveries_check_sender(deliveries, user, address, &arena, err));
    }
    if (found != PH_OK || ph_bytes_eq(base, ph_bytes_str(message->user))) {
        return found == PH_ENOTFOUND ? PH_OK : found;
    }
    const struct ph_holder_path path =
        ph_holder_path(accounts, deliveries->options.subaddress_separator, address, &arena);
    const struct ph_id holder = !is_sender ? ph_holder_at(accounts, &path, message->queued_us, &arena)
                                : ph_id_is_set(message->sender_holder) ? message->sender_holder
                                                                       : ph_holder_first(accounts, &path);
    (void)ph_holder_follow(accounts, &path, holder, message->queued_us, &address);
    const int result =
        ph_valid_after_get(accounts, ph_user_id(accounts, address)) > message->queued_us / 1000000
            ? PH_EDENIED
            : ph_deliveries_check_sender(deliveries, user, address, &arena, err);
    return result == PH_EDENIED
               ? ph_fail(err, result,
                         "the user may no longer send as %.160s, or that account was locked down",
                         ph_arena_strdup(&arena, address))
               : result;
}

int ph_delivery_check_queued_sender(struct ph_deliveries *deliveries, const struct ph_queue_message *message,
                                    struct ph_error *err)
{
    const struct ph_deliveries_options *options = &deliveries->options;
    const unsigned rules = ph_entry_info(message->origin.entry)->rules;
    struct ph_id user = {0};
    if ((rules & PH_ORIGIN_LOGGED_IN) == 0 || !ph_queued_user(options->accounts, message, &user) ||
        !ph_id_is_set(user)) {
        return PH_OK;
    }
    PH_TRY(check_address(deliveries, message, user, ph_bytes_str(message->sender), err));
    const bool checks_author = (rules & PH_ORIGIN_AUTHORED) != 0 || options->checks_from_header;
    return checks_author ? check_address(deliveries, message, user, message->origin.from, err) : PH_OK;
}

static struct ph_queue_result result_of(int code, const char *text, struct ph_arena *arena)
{
    text = ph_arena_strdup(arena, ph_bytes_of(text, strcspn(text, "\r\n")));
    switch (code) {
    case PH_OK: return (struct ph_queue_result){PH_QUEUE_SENT, "2.0.0", "", "delivered locally", false};
    case PH_ENOTFOUND: return (struct ph_queue_result){PH_QUEUE_FAILED, "5.1.1", "", "no such user", false};
    case PH_EINVALID: return (struct ph_queue_result){PH_QUEUE_FAILED, "5.1.3", "", text, false};
    case PH_EDENIED: return (struct ph_queue_result){PH_QUEUE_FAILED, "5.7.1", "", text, false};
    case PH_ELIMIT: return (struct ph_queue_result){PH_QUEUE_FAILED, "5.3.4", "", text, false};
    case PH_ECONFLICT: return (struct ph_queue_result){PH_QUEUE_FAILED, "5.4.6", "", "mail loop", false};
    case PH_EOVERQUOTA: return (struct ph_queue_result){PH_QUEUE_PENDING, "4.2.2", "", "mailbox full", false};
    default:
        return (struct ph_queue_result){PH_QUEUE_PENDING, "4.3.0", "", "the mail store is unavailable",
                                        false};
    }
}

static void begin(struct run *run, struct ph_deliveries *deliveries)
{
    const struct ph_queue_message *message = run->message;
    const unsigned marks = message->marks;
    struct ph_arena *arena = run->out->arena;
    struct ph_network client;
    struct ph_address peer = {.family = PH_ADDRESS_IP};
    struct ph_origin origin = {.entry = (enum ph_entry)message->origin.entry,
                               .by.trace = message->origin.trace[0] == '\0' ? NULL : message->origin.trace};
    if (!ph_queued_user(deliveries->options.accounts, message, &origin.account)) {
        origin.account = PH_NO_ID;
    }
    if (origin.entry == PH_ENTRY_REPORT) { /* see notice/report.c */
        origin.owner = ph_queue_owner_id(message);
        origin.has_proven_recipient = (marks & PH_QUEUE_SENDER_VERIFIED) != 0;
    }
    if (ph_network_parse(message->origin.client, &client, NULL) == PH_OK) {
        memcpy(peer.ip, client.ip, sizeof peer.ip);
        origin.by.peer = &peer;
    }
    struct ph_delivery *delivery = ph_delivery_new(deliveries, &origin, ph_bytes_str(message->sender));
    delivery->is_resumed = true;
    delivery->is_sender_checked = true;
    delivery->origin.by.message_id = message->origin.message_id;
    delivery->verdict = (struct ph_verdict){
        .spam = {.is_tested = (marks & PH_QUEUE_SPAM_TESTED) != 0, .is_spam = (marks & PH_QUEUE_SPAM) != 0},
        .is_sender_verified = (marks & PH_QUEUE_SENDER_VERIFIED) != 0,
        .is_author_verified = (marks & PH_QUEUE_AUTHOR_VERIFIED) != 0};
    delivery->outgoing.resumed = run->item == NULL ? NULL : message;
    delivery->outgoing.is_admitted = (marks & (PH_QUEUE_ADMITTED | PH_QUEUE_ROUTED)) != 0;
    if ((marks & (PH_QUEUE_ROUTED | PH_QUEUE_CROSSING)) == PH_QUEUE_ROUTED) {
        delivery->rules &= ~(unsigned)PH_ORIGIN_JOURNALED;
    }
    ph_delivery_set_dsn(delivery, message->ret, ph_bytes_str(message->envelope_id));
    run->delivery = delivery;
    run->out->outcomes = ph_arena_alloc(arena, message->recipient_count * sizeof *run->out->outcomes);
    run->out->count = 0;
    run->indexes = ph_arena_alloc(arena, message->recipient_count * sizeof *run->indexes);
}

/* Reports whether ADDRESS still leads to nothing but its next hop. */
static bool has_route(struct ph_delivery *delivery, const char *address)
{
    struct ph_targets targets;
    const struct ph_deliveries_options *options = &delivery->shared->options;
    const bool is_routed =
        ph_recipient_expand(options->accounts, options->subaddress_separator, ph_bytes_str(address),
                            &delivery->lookup, &targets, NULL) == PH_OK &&
        targets.count == 0 && targets.outside_count == 1 && targets.outside->is_routed &&
        ph_address_eq(targets.outside->address, ph_bytes_str(address));
    ph_arena_reset(&delivery->lookup);
    return is_routed;
}

static void add_outcome(struct run *run, unsigned recipient, int index, int code, const char *text)
{
    run->indexes[run->out->count] = index;
    run->out->outcomes[run->out->count++] =
        (struct ph_queue_outcome){recipient, result_of(code, text, run->out->arena)};
}

static void add_recipient(struct run *run, unsigned number)
{
    struct ph_delivery *delivery = run->delivery;
    const struct ph_queue_recipient *recipient = &run->message->recipients[number];
    const bool is_routed = (run->message->marks & PH_QUEUE_ROUTED) != 0;
    struct ph_error err = {0};
    unsigned index = 0;
    if (recipient->result.state == PH_QUEUE_CANCELED) {
        return;
    }
    int result = ph_deliveries_check_local(delivery->shared, recipient->address, &err);
    const bool stays = run->item != NULL && result == PH_ENOTFOUND;
    if (is_routed ? stays || (result == PH_OK && has_route(delivery, recipient->address))
                  : !stays && recipient->result.state != PH_QUEUE_PENDING) {
        return;
    }
    if (result == PH_OK || result == PH_ENOTFOUND) {
        result = ph_delivery_add_queued_recipient(delivery, run->message, recipient, &index, &err);
    }
    if (result == PH_EDENIED &&
        (delivery->refusal == PH_REFUSAL_BLOCKED || delivery->refusal == PH_REFUSAL_POSTER)) {
        /* The sender reads this, and the cause names a user or a group that the address leads to. */
        result = ph_fail(&err, result, "the recipient does not accept mail from this sender");
    } else if (result == PH_OK) {
        ph_delivery_set_recipient_dsn(delivery, index, recipient->notify, ph_bytes_str(recipient->original));
    }
    bool is_unproven = false; /* the recipient then gets a new message, with a rewritten sender */
    result = result == PH_OK && stays ? ph_enqueue_is_sender_unproven(delivery, &is_unproven) : result;
    if (result == PH_OK && stays && !is_unproven && delivery->recipients[index].is_direct) {
        struct ph_remote *remote = delivery->recipients[index].remotes[0].remote;
        delivery->outgoing.left_in_queue += remote->is_listed ? 0 : 1;
        remote->is_listed = true;
    } else if (recipient->result.state == PH_QUEUE_PENDING) {
        run->has_local = run->has_local || result == PH_OK;
        add_outcome(run, number, result == PH_OK ? (int)index : NOT_ADDED, result, err.text);
    }
}

static int copy_content(struct run *run, struct ph_error *err)
{
    struct ph_queue *queue = run->delivery->shared->options.sending.queue;
    struct ph_queue_reader *reader = NULL;
    struct ph_buf piece = PH_BUF(PIECE_BYTES);
    int result = run->item != NULL ? ph_queue_reader_open(queue, run->item, &reader, err)
                                   : ph_queue_reader_open_id(queue, &run->message->id, &reader, err);
    while (result == PH_OK) {
        ph_buf_clear(&piece);
        result = ph_queue_read(reader, PIECE_BYTES, &piece, err);
        if (result != PH_OK || piece.len == 0) {
            break;
        }
        result = ph_delivery_write(run->delivery, ph_buf_view(&piece), err);
    }
    ph_queue_reader_close(&reader);
    ph_buf_fini(&piece);
    return result == PH_OK ? PH_OK
                           : ph_fail(err, PH_EUNAVAILABLE, "cannot read the message: %.200s", err->text);
}

/* Runs the delivery, and completes the outcomes. Returns an error only if it is temporary for the whole message. */
static int deliver(struct run *run, struct ph_error *err)
{
    struct ph_delivery *delivery = run->delivery;
    const struct ph_trace trace = {.protocol = "local", .tls = "", .is_utf8 = run->message->needs_utf8};
    int result = run->has_local || ph_journal_is_wanted(delivery) ? copy_content(run, err) : PH_OK;
    if (result == PH_OK) {
        result = ph_delivery_finish(delivery, &trace);
        *err = delivery->error;
    }
    for (unsigned i = 0; i < run->out->count; i++) {
        if (run->indexes[i] != NOT_ADDED) {
            const unsigned index = (unsigned)run->indexes[i];
            const char *rejection = ph_delivery_rejection(delivery, index);
            const int own = result == PH_OK || delivery->is_rejected
                                ? ph_delivery_recipient_result(delivery, index)
                                : result;
            run->out->outcomes[i].result =
                result_of(own, rejection != NULL ? rejection : err->text, run->out->arena);
        }
    }
    return result == PH_EOVERQUOTA || result_of(result, "", run->out->arena).state != PH_QUEUE_PENDING
               ? PH_OK
               : result;
}

/* Nothing may be sent before it is counted and journaled. */
static void defer_all(struct run *run, int code)
{
    run->out->count = 0;
    for (unsigned i = 0; i < run->message->recipient_count; i++) {
        if (run->message->recipients[i].result.state == PH_QUEUE_PENDING) {
            add_outcome(run, i, NOT_ADDED, code, "");
        }
    }
}

bool ph_delivery_resume(struct ph_deliveries *deliveries, struct ph_queue_item *item,
                        struct ph_resumption *resumption)
{
    struct ph_queue *queue = deliveries->options.sending.queue;
    struct run run = {.message = ph_queue_item_message(item), .item = item, .out = resumption};
    struct ph_error err = {0};
    begin(&run, deliveries);
    for (unsigned i = 0; i < run.message->recipient_count; i++) {
        if ((run.message->marks & PH_QUEUE_ROUTED) == 0 ||
            run.message->recipients[i].result.state == PH_QUEUE_PENDING) {
            add_recipient(&run, i);
        }
    }
    const struct ph_outgoing *outgoing = &run.delivery->outgoing;
    const bool may_go = run.has_local ? ph_queue_begin_commit(queue, item) : ph_queue_may_send(queue, item);
    if (may_go && (run.has_local || (outgoing->left_in_queue > 0 && !outgoing->is_admitted))) {
        const int result = deliver(&run, &err);
        const bool is_held = result == PH_OK && outgoing->limit != NULL && !outgoing->is_admitted &&
                             outgoing->left_in_queue > 0;
        if (result != PH_OK && !outgoing->is_admitted) {
            defer_all(&run, result);
        } else if (err.code == PH_OK) {
            ph_queue_update(queue, item, PH_QUEUE_ADMITTED, is_held ? PH_HOLD_LIMIT : PH_HOLD_NONE);
        }
    }
    ph_delivery_free(&run.delivery);
    return may_go;
}

/* The message was accepted, so a full mailbox does not refuse it now. */
int ph_delivery_release(struct ph_deliveries *deliveries, const struct ph_queue_message *message,
                        struct ph_resumption *resumption, struct ph_error *err)
{
    struct run run = {.message = message, .out = resumption};
    int result = PH_OK;
    bool is_accepted = false;
    begin(&run, deliveries);
    run.delivery->rules &= ~(unsigned)PH_ORIGIN_METERED;
    for (unsigned i = 0; i < message->recipient_count; i++) {
        add_recipient(&run, i);
    }
    for (unsigned i = 0; i < resumption->count && result == PH_OK; i++) {
        if (resumption->outcomes[i].result.state == PH_QUEUE_PENDING) {
            result = ph_fail(err, PH_EUNAVAILABLE, "%.100s cannot get mail now; see `posthouse trace`",
                             message->recipients[resumption->outcomes[i].recipient].address);
        }
    }
    result = result == PH_OK && run.has_local ? deliver(&run, err) : result;
    for (unsigned i = 0; result == PH_OK && i < resumption->count; i++) {
        is_accepted = is_accepted || resumption->outcomes[i].result.state == PH_QUEUE_SENT;
    }
    if (result == PH_OK && !is_accepted) {
        result = ph_fail(err, PH_ECONFLICT, "no recipient accepts the message: %s",
                         resumption->count > 0 ? resumption->outcomes[0].result.reply : "none is left");
    }
    ph_delivery_free(&run.delivery);
    return result;
}

/* The message has passed the checks and the journal of its origin, and was accepted, so only the user's filing applies. */
static int deliver_to_owner(struct ph_deliveries *deliveries, const struct ph_queue_message *message,
                            struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_queue_message own = *message;
    struct ph_resumption done = {.arena = &arena};
    struct run run = {.message = &own, .out = &done, .has_local = true};
    unsigned index = 0;
    own.origin.entry = PH_ENTRY_DELIVER;
    own.recipient_count = 1;
    own.user = "";
    own.user_id = PH_NO_ID;
    begin(&run, deliveries);
    run.delivery->rules = PH_ORIGIN_FILED;
    const struct ph_bytes address =
        ph_user_address(deliveries->options.accounts, ph_queue_account_id(message), &arena);
    int result = ph_delivery_add_recipient(run.delivery, address, &index, err);
    add_outcome(&run, 0, result == PH_OK ? (int)index : NOT_ADDED, result, err->text);
    if (result == PH_OK) {
        ph_delivery_set_recipient_dsn(run.delivery, index, PH_NOTIFY_NEVER, PH_BYTES(""));
        result = deliver(&run, err);
    }
    const struct ph_queue_result *outcome = &done.outcomes[0].result;
    ph_delivery_free(&run.delivery);
    return result == PH_OK && outcome->state == PH_QUEUE_SENT
               ? PH_OK
               : ph_fail(err, outcome->state == PH_QUEUE_FAILED ? PH_ECONFLICT : PH_EUNAVAILABLE,
                         "cannot deliver the message to its user: %s", outcome->reply);
}

int ph_delivery_return(struct ph_deliveries *deliveries, const struct ph_queue_message *message,
                       struct ph_error *err)
{
    PH_TRY((message->marks & PH_QUEUE_KEPT) != 0 ? PH_OK : deliver_to_owner(deliveries, message, err));
    const int result = ph_queue_act(deliveries->options.sending.queue, &message->id, PH_QUEUE_DELETE, err);
    return result == PH_ENOTFOUND ? PH_OK : result;
}
