/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Content goes into a spool as it arrives, while the end of its header is looked for. pipeline.c does the rest.
 *
 * A message without an empty line is all header, as long as it may be one: past header_max_bytes the first line
 * decides. If that is a field, the header is too large; if not, the message has no header and is all body.
 *
 * Deliveries that have ended are kept for the next ones, with their first arena chunk and small buffers: a small
 * message costs few calls of malloc.
 */
#include <stddef.h>
#include <stdlib.h>

#include "account/set_up.h"
#include "base/local.h"
#include "base/mem.h"
#include "blob/spool_pool.h"
#include "delivery/counting.h"
#include "delivery/filing/compiled.h"
#include "delivery/intake/intake.h"
#include "delivery/notice/letter.h"
#include "delivery/notice/notice.h"
#include "delivery/notice/vacation.h"
#include "delivery/outgoing/owner.h"
#include "mime/encoded_word.h"

enum {
    IDLE_MAX = 64,
    SPOOL_KEPT_BYTES = 16384,
    LINE_BYTES_MAX = 1000, /* RFC 5322 section 2.1.1, with CRLF */
    TARGETS_MAX = 100000,  /* mailboxes of one delivery, unless its first recipient alone has more */
    RECIPIENTS_MIN = 8,
    WRAPPING_BYTES = 32 * 1024 * 1024, /* of a journal copy, with its list of recipients */
};

/* ---- Life ---- */

int ph_deliveries_new(const struct ph_deliveries_options *options, struct ph_deliveries **out_deliveries,
                      struct ph_error *err)
{
    struct ph_deliveries *deliveries = ph_zalloc(sizeof *deliveries);
    deliveries->options = *options;
    deliveries->message_max_bytes = options->message_max_bytes;
    int rc = pthread_mutex_init(&deliveries->lock, NULL);
    if (rc != 0) {
        free(deliveries);
        return ph_fail_errno(err, PH_EUNAVAILABLE, rc, "cannot create a mutex");
    }
    *out_deliveries = deliveries;
    pthread_mutex_init(&deliveries->create_lock, NULL);
    deliveries->statistics = ph_counting_open(options);
    rc = ph_catalogs_new(&options->texts, &deliveries->catalogs, err);
    if (rc == PH_OK) {
        rc = ph_compiled_scripts_new(options, &deliveries->scripts, err);
    }
    if (rc == PH_OK) {
        rc = ph_sending_start(deliveries, err);
    }
    if (rc == PH_OK) {
        rc = ph_letters_start(deliveries, err);
    }
    if (rc != PH_OK) {
        ph_deliveries_free(out_deliveries);
        return rc;
    }
    ph_quota_warnings_start(deliveries);
    return PH_OK;
}

static void destroy(struct ph_delivery *delivery)
{
    ph_target_set_fini(&delivery->targets);
    ph_spool_fini(&delivery->spool);
    ph_summary_fini(&delivery->summary);
    ph_arena_fini(&delivery->arena);
    ph_arena_fini(&delivery->lookup);
    free(delivery->recipients);
    free(delivery);
}

void ph_deliveries_free(struct ph_deliveries **deliveries)
{
    if (*deliveries == NULL) {
        return;
    }
    ph_quota_warnings_stop(*deliveries);
    ph_letters_stop(*deliveries);
    ph_sending_stop(*deliveries);
    ph_jobs_free(&(*deliveries)->script_jobs);
    ph_statistics_free(&(*deliveries)->statistics);
    struct ph_delivery *next = (*deliveries)->idle;
    while (next != NULL) {
        struct ph_delivery *one = next;
        next = one->next;
        destroy(one);
    }
    ph_compiled_scripts_free(&(*deliveries)->scripts);
    ph_catalogs_free(&(*deliveries)->catalogs);
    pthread_mutex_destroy(&(*deliveries)->create_lock);
    pthread_mutex_destroy(&(*deliveries)->lock);
    free(*deliveries);
    *deliveries = NULL;
}

static struct ph_delivery *take_idle(struct ph_deliveries *shared)
{
    pthread_mutex_lock(&shared->lock);
    struct ph_delivery *delivery = shared->idle;
    if (delivery != NULL) {
        shared->idle = delivery->next;
        shared->idle_count--;
    }
    pthread_mutex_unlock(&shared->lock);
    return delivery;
}

void ph_deliveries_set_max_bytes(struct ph_deliveries *deliveries, uint64_t max_bytes)
{
    deliveries->message_max_bytes = max_bytes;
}

/* An accepted message has grown when it comes back from the queue, or is wrapped for the journal. */
static uint64_t grown_max_bytes(const struct ph_delivery *delivery)
{
    return (2 * delivery->max_bytes) + WRAPPING_BYTES;
}

static bool has_grown(const struct ph_delivery *delivery)
{
    return delivery->is_resumed || delivery->origin.entry == PH_ENTRY_JOURNAL;
}

uint64_t ph_delivery_max_bytes(const struct ph_delivery *delivery)
{
    return has_grown(delivery) ? grown_max_bytes(delivery) : delivery->max_bytes;
}

struct ph_delivery *ph_delivery_new(struct ph_deliveries *deliveries, const struct ph_origin *origin,
                                    struct ph_bytes sender)
{
    const struct ph_deliveries_options *options = &deliveries->options;
    const struct ph_by *by = &origin->by;
    struct ph_delivery *delivery = take_idle(deliveries);
    if (delivery == NULL) {
        delivery = ph_zalloc(sizeof *delivery);
        delivery->shared = deliveries;
        ph_arena_init(&delivery->arena, 0);
        ph_summary_init(&delivery->summary);
        ph_arena_init(&delivery->lookup, 0);
        ph_spool_init(&delivery->spool, options->spool_directory, options->memory_max_bytes, 0);
    }
    delivery->max_bytes = deliveries->message_max_bytes;
    delivery->spool.size_max = grown_max_bytes(delivery);
    struct ph_arena *arena = &delivery->arena;
    delivery->origin = (struct ph_origin){
        .entry = origin->entry,
        .account = ph_id_copy(arena, origin->account),
        .by = {.protocol = by->protocol == NULL ? "local" : by->protocol,
               .session = by->session,
               .submitter = by->peer == NULL || !ph_id_is_set(origin->account)
                                ? NULL
                                : ph_arena_strdup(arena, ph_user_name(options->accounts, origin->account)),
               .peer = by->peer == NULL ? NULL : ph_arena_copy(arena, by->peer, sizeof *by->peer),
               .trace =
                   by->trace == NULL ? delivery->id_text : ph_arena_strdup(arena, ph_bytes_str(by->trace))},
        .owner = ph_id_copy(arena, ph_id_is_set(origin->account) ? origin->account : origin->owner),
        .has_proven_recipient = origin->has_proven_recipient,
    };
    delivery->rules = ph_entry_info(origin->entry)->rules &
                      ~(origin->has_proven_recipient ? (unsigned)PH_ORIGIN_RESTRICTED : 0U);
    delivery->sender = ph_arena_bytes(arena, sender);
    delivery->id = ph_uuid_gen_next(options->ids);
    ph_uuid_format(&delivery->id, delivery->id_text);
    return delivery;
}

void ph_delivery_expect(struct ph_delivery *delivery, uint64_t octets)
{
    delivery->expected_bytes = octets;
}

static void release(struct ph_delivery *one)
{
    ph_outcomes_write(one, false);
    ph_vacations_end(one, false);
    ph_notices_end(one, false);
    if (one->redirected_body != NULL) {
        ph_spool_fini(one->redirected_body);
        one->redirected_body = NULL;
    }
    if (one->outgoing.normalized != NULL) {
        ph_spool_fini(one->outgoing.normalized);
        free(one->outgoing.normalized);
    }
    struct ph_deliveries *shared = one->shared;
    if (ph_id_is_set(one->outgoing.reserved_for)) {
        ph_queue_unreserve(shared->options.sending.queue, one->outgoing.reserved_for,
                           one->outgoing.reserved_bytes);
    }
    if (one->spool.memory.cap > SPOOL_KEPT_BYTES) {
        ph_spool_fini(&one->spool);
        ph_summary_fini(&one->summary);
        ph_summary_init(&one->summary);
    } else {
        ph_spool_clear(&one->spool);
        ph_summary_clear(&one->summary);
    }
    ph_arena_reset(&one->arena);
    ph_target_set_clear(&one->targets);
    memset(&one->origin, 0, sizeof *one - offsetof(struct ph_delivery, origin));

    pthread_mutex_lock(&shared->lock);
    bool is_kept = shared->idle_count < IDLE_MAX;
    if (is_kept) {
        one->next = shared->idle;
        shared->idle = one;
        shared->idle_count++;
    }
    pthread_mutex_unlock(&shared->lock);
    if (!is_kept) {
        destroy(one);
    }
}

void ph_delivery_free(struct ph_delivery **delivery)
{
    if (*delivery == NULL) {
        return;
    }
    for (struct ph_delivery *copy = (*delivery)->joined, *next; copy != NULL; copy = next) {
        next = copy->next;
        release(copy);
    }
    release(*delivery);
    *delivery = NULL;
}

/* ---- Recipients ---- */

unsigned ph_delivery_keep_target(struct ph_delivery *delivery, const struct ph_target *target)
{
    unsigned before = delivery->targets.count;
    unsigned index = ph_target_set_add(&delivery->targets, target);
    if (index == before) {
        struct ph_target *kept = &delivery->targets.list[index].target;
        kept->user = ph_id_copy(&delivery->arena, target->user);
        kept->mailbox = ph_arena_bytes(&delivery->arena, target->mailbox);
        delivery->targets.list[index].is_named = true;
    }
    return index;
}

static void keep_destinations(struct ph_delivery *delivery, const struct ph_resolved *resolved,
                              struct ph_delivery_recipient *recipient)
{
    const struct ph_targets targets = resolved->targets;
    ph_remotes_keep(delivery, resolved, recipient);
    recipient->passed = ph_journal_keep_passed(delivery, &targets, NULL);
    recipient->target_count = targets.count;
    recipient->targets = ph_arena_alloc(&delivery->arena, targets.count * sizeof *recipient->targets);
    for (unsigned i = 0; i < targets.count; i++) {
        recipient->targets[i] = ph_delivery_keep_target(delivery, &targets.list[i]);
    }
}

static int fail_changed(struct ph_delivery *delivery)
{
    return ph_fail(&delivery->error, PH_EUNAVAILABLE,
                   "a recipient has just been removed or renamed: try again");
}

int ph_delivery_check_user(struct ph_delivery *delivery, struct ph_id user)
{
    return ph_id_survives(ph_accounts_states(delivery->shared->options.accounts), user,
                          ph_uuid_unix_us(&delivery->id))
               ? PH_OK
               : fail_changed(delivery);
}

int ph_delivery_check_address(struct ph_delivery *delivery, const struct ph_delivery_recipient *recipient)
{
    struct ph_accounts *accounts = delivery->shared->options.accounts;
    const bool is_same = ph_id_eq(ph_user_id(accounts, recipient->local), recipient->local_id) &&
                         (!ph_id_is_set(recipient->owner) ||
                          ph_id_eq(ph_user_id(accounts, recipient->owner_name), recipient->owner));
    return is_same ? PH_OK : fail_changed(delivery);
}

int ph_delivery_expand_again(struct ph_delivery *delivery, struct ph_delivery_recipient *recipient)
{
    struct ph_resolved resolved;
    PH_TRY(ph_delivery_check_address(delivery, recipient));
    const int result = ph_delivery_resolve(delivery, recipient->address, false, &resolved, &delivery->error);
    if (result == PH_OK) {
        keep_destinations(delivery, &resolved, recipient);
        /* Mail that no longer reaches its user is not for that user's journal either. */
        recipient->owner = ph_id_is_set(resolved.targets.owner) ? recipient->owner : PH_NO_ID;
    }
    ph_arena_reset(&delivery->lookup);
    return result;
}

static int keep_recipient(struct ph_delivery *delivery, struct ph_bytes address,
                          const struct ph_resolved *resolved, unsigned *out_index, struct ph_error *err)
{
    const struct ph_targets targets = resolved->targets;
    const uint64_t total = (uint64_t)delivery->targets.count + delivery->outgoing.remotes.count +
                           targets.count + targets.outside_count;
    if (delivery->recipient_count > 0 && total > TARGETS_MAX) {
        return ph_fail(err, PH_EBUSY, "more than %d mailboxes in one delivery", TARGETS_MAX);
    }
    if (delivery->recipient_count == delivery->recipient_capacity) {
        unsigned capacity = delivery->recipient_capacity;
        delivery->recipient_capacity = capacity == 0 ? RECIPIENTS_MIN : capacity * 2;
        delivery->recipients =
            ph_realloc(delivery->recipients, delivery->recipient_capacity * sizeof *delivery->recipients);
    }
    struct ph_delivery_recipient *recipient = &delivery->recipients[delivery->recipient_count];
    *recipient = (struct ph_delivery_recipient){.address = ph_arena_bytes(&delivery->arena, address),
                                                .local = ph_arena_bytes(&delivery->arena, resolved->local),
                                                .owner = ph_id_copy(&delivery->arena, targets.owner),
                                                .is_discarded = targets.is_discarded};
    recipient->local_id = ph_user_id(delivery->shared->options.accounts, recipient->local);
    recipient->owner_name = ph_delivery_name(delivery, recipient->owner);
    if (targets.restricted.len > 0) {
        ph_outcome_add(delivery,
                       (struct ph_outcome){"discarded", recipient->address,
                                           .recipient = ph_arena_strdup(&delivery->arena, targets.restricted),
                                           .reason = "the sender may not post to this group"});
    }
    keep_destinations(delivery, resolved, recipient);
    *out_index = delivery->recipient_count++;
    return PH_OK;
}

/* What the look-up of an address takes is given back, or a client that names one after the other, refused or not,
 * would fill the memory. */
int ph_delivery_add_address(struct ph_delivery *delivery, struct ph_bytes address, bool may_relay,
                            unsigned *out_index, struct ph_error *err)
{
    struct ph_resolved resolved = {0};
    struct ph_error reason = {0};
    delivery->refusal = PH_REFUSAL_NONE;
    int rc = ph_delivery_check_sender(delivery, err);
    if (rc != PH_OK) {
        return rc;
    }
    rc = ph_accounts_check_set_up(delivery->shared->options.accounts, &reason);
    rc = rc == PH_OK ? ph_delivery_resolve(delivery, address, may_relay, &resolved, &reason) : rc;
    rc = rc == PH_OK ? ph_owner_check_recipient(delivery, &resolved, &reason) : rc;
    rc = rc == PH_OK ? ph_access_check_envelope(delivery, &resolved, &reason) : rc;
    rc = rc == PH_OK ? ph_owner_check_share(delivery, address, &resolved, &reason) : rc;
    if (rc == PH_OK && ph_delivery_has(delivery, PH_ORIGIN_METERED) && !ph_delivery_is_postponed(delivery)) {
        rc = ph_delivery_look_for_room(delivery, address, resolved.targets, &reason);
    }
    rc = rc == PH_OK ? keep_recipient(delivery, address, &resolved, out_index, &reason) : rc;
    if (rc == PH_ENOTFOUND && !ph_id_is_set(resolved.targets.owner)) {
        ph_outcome_refuse_unknown(delivery, address, reason.text);
    } else if (rc != PH_OK && rc != PH_EOVERQUOTA) {
        ph_outcome_refuse(delivery, address, resolved.targets.owner, reason.text);
    }
    ph_arena_reset(&delivery->lookup);
    return rc == PH_OK ? PH_OK : ph_fail(err, rc, "%s", reason.text);
}

int ph_delivery_add_recipient(struct ph_delivery *delivery, struct ph_bytes address, unsigned *out_index,
                              struct ph_error *err)
{
    return ph_delivery_add_address(delivery, address, ph_delivery_has(delivery, PH_ORIGIN_RELAYS), out_index,
                                   err);
}

enum ph_refusal ph_delivery_refusal(const struct ph_delivery *delivery)
{
    return delivery->refusal;
}

int ph_delivery_add_target(struct ph_delivery *delivery, const struct ph_target *target, struct ph_error *err)
{
    struct ph_target one = *target;
    unsigned index;
    return keep_recipient(delivery, ph_delivery_name(delivery, target->user),
                          &(struct ph_resolved){.targets = {.list = &one, .count = 1, .owner = one.user}},
                          &index, err);
}

int ph_delivery_add_unresolved(struct ph_delivery *delivery, struct ph_bytes address, struct ph_error *err)
{
    unsigned index;
    return keep_recipient(delivery, address, &(struct ph_resolved){.direct = address}, &index, err);
}

unsigned ph_delivery_recipient_count(const struct ph_delivery *delivery)
{
    return delivery->recipient_count;
}

int ph_delivery_recipient_result(const struct ph_delivery *delivery, unsigned index)
{
    const struct ph_delivery_recipient *recipient = &delivery->recipients[index];
    const bool is_queued = recipient->remote_count > 0 && !recipient->is_loop;
    int result = is_queued || recipient->is_removed || recipient->is_discarded ? PH_OK : PH_ECONFLICT;
    if (recipient->rejection != NULL) {
        return PH_EDENIED;
    }
    for (unsigned i = 0; i < recipient->target_count; i++) {
        const struct ph_delivery_target *target = &delivery->targets.list[recipient->targets[i]];
        if (!ph_delivery_target_is_out(target)) {
            return PH_OK;
        }
        result = target->is_full ? PH_EOVERQUOTA : result;
        result = target->rejection != NULL && result == PH_ECONFLICT ? PH_EDENIED : result;
    }
    return result;
}

/* ---- Content ---- */

/* Nothing of the content is of use any more, except that the refusal names the message. */
static int give_up(struct ph_delivery *delivery, int class, struct ph_error *err)
{
    if (class == PH_ELIMIT) {
        ph_intake_read_message_id(delivery);
    }
    delivery->failure = class;
    delivery->error.code = class;
    ph_spool_clear(&delivery->spool);
    if (err != NULL) {
        *err = delivery->error;
    }
    return class;
}

static bool starts_with_a_field(struct ph_delivery *delivery)
{
    uint8_t start[LINE_BYTES_MAX];
    size_t len = delivery->spool.size < sizeof start ? (size_t)delivery->spool.size : sizeof start;
    struct ph_bytes rest = {start, len};
    struct ph_header_field field;
    return ph_spool_read(&delivery->spool, 0, start, len, NULL) == PH_OK && ph_header_next(&rest, &field) &&
           field.name.len > 0;
}

int ph_delivery_write(struct ph_delivery *delivery, struct ph_bytes bytes, struct ph_error *err)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    if (delivery->failure != PH_OK) {
        return give_up(delivery, delivery->failure, err);
    }
    if (bytes.len > ph_delivery_max_bytes(delivery) - delivery->spool.size) {
        if (delivery->spool.size == 0) {
            struct ph_header_end end = {0};
            ph_header_end_feed(&end, bytes);
            ph_intake_identify(delivery, ph_bytes_first(bytes, (size_t)end.offset));
        }
        ph_fail(&delivery->error, PH_ELIMIT, "the message is larger than %llu bytes",
                (unsigned long long)delivery->max_bytes);
        return give_up(delivery, PH_ELIMIT, err);
    }
    int rc =
        ph_spool_write_pooled(&delivery->spool, ph_blob_spool_pool(options->blobs), bytes, &delivery->error);
    if (rc != PH_OK) {
        return give_up(delivery, rc == PH_EFULL ? PH_EFULL : PH_EUNAVAILABLE, err);
    }
    if (!ph_delivery_is_only_queued(delivery)) {
        ph_summary_feed(&delivery->summary, bytes);
    }
    if (!delivery->is_all_body) {
        ph_header_end_feed(&delivery->header_end, bytes);
        if (delivery->header_end.offset > options->header_max_bytes && !has_grown(delivery)) {
            if (starts_with_a_field(delivery)) {
                ph_fail(&delivery->error, PH_ELIMIT, "the header is larger than %llu bytes",
                        (unsigned long long)options->header_max_bytes);
                return give_up(delivery, PH_ELIMIT, err);
            }
            delivery->is_all_body = true;
        }
    }
    return PH_OK;
}

uint64_t ph_delivery_size(const struct ph_delivery *delivery)
{
    return delivery->spool.size;
}

const struct ph_error *ph_delivery_error(const struct ph_delivery *delivery)
{
    return &delivery->error;
}

const char *ph_delivery_id(const struct ph_delivery *delivery)
{
    return delivery->id_text;
}

static void log_header_fields(const struct ph_delivery *delivery, const struct ph_log *log)
{
    enum { REPEATS_MAX = 4, VALUE_BYTES_MAX = 2048 }; /* the log cuts a value well before that */
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_buf value = PH_BUF((size_t)8 * VALUE_BYTES_MAX);
    for (unsigned i = 0; i < options->logged_field_count; i++) {
        const struct ph_bytes name = ph_bytes_str(options->logged_fields[i]);
        struct ph_bytes rest = delivery->header;
        struct ph_header_field field;
        for (unsigned k = 0; name.len > 0 && k < REPEATS_MAX && ph_header_next_of(&rest, &name, 1, &field);
             k++) {
            struct ph_log_line line;
            ph_buf_clear(&value);
            ph_encoded_words_decode(ph_bytes_first(field.value, VALUE_BYTES_MAX), &value);
            ph_log_begin(&line, log, PH_LOG_INFO, "message-header");
            ph_log_str(&line, "id", delivery->id_text);
            ph_log_bytes(&line, "name", name);
            ph_log_bytes(&line, "value", ph_bytes_trim(ph_buf_view(&value)));
            ph_log_end(&line);
        }
    }
    ph_buf_fini(&value);
}

void ph_delivery_describe(const struct ph_delivery *delivery, struct ph_log_line *line)
{
    enum { LIST_MAX = 500 }; /* the log cuts longer values */
    if (line->log == NULL) {
        return;
    }
    log_header_fields(delivery, line->log);
    if (delivery->origin.by.message_id != NULL) {
        ph_log_str(line, "message_id", delivery->origin.by.message_id);
    }
    if (delivery->origin.by.from != NULL) {
        ph_log_str(line, "from", delivery->origin.by.from);
    }
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        if (delivery->recipients[i].is_discarded) {
            struct ph_log_line more;
            ph_log_begin(&more, line->log, PH_LOG_INFO, "recipient-discarded");
            ph_log_str(&more, "id", delivery->id_text);
            ph_log_bytes(&more, "to", delivery->recipients[i].address);
            ph_log_end(&more);
        }
    }
    uint8_t list[LIST_MAX];
    size_t len = 0;
    unsigned listed = 0;
    for (; listed < delivery->recipient_count; listed++) {
        const struct ph_bytes address = delivery->recipients[listed].address;
        if (len + address.len + 1 > sizeof list) {
            break;
        }
        if (len > 0) {
            list[len++] = ',';
        }
        if (address.len > 0) {
            memcpy(list + len, address.ptr, address.len);
            len += address.len;
        }
    }
    ph_log_bytes(line, "to", ph_bytes_of(list, len));
    for (; listed < delivery->recipient_count; listed++) {
        struct ph_log_line more;
        ph_log_begin(&more, line->log, PH_LOG_INFO, "message-recipient");
        ph_log_str(&more, "id", delivery->id_text);
        ph_log_bytes(&more, "to", delivery->recipients[listed].address);
        ph_log_end(&more);
    }
}
