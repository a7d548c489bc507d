/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What is stored for a mailbox is a header of its own (the trace fields, then the header as it came) and a body that
 * all of them share. Together they are the trace fields and the message, byte for byte, except for Return-Path
 * fields: a delivered message has one (RFC 5321 section 4.4).
 *
 * A delivery to very many mailboxes is stored in batches, one plan after the other. Each batch has its own copy of the
 * body, because a plan that fails removes the content that it wrote.
 */
#include "base/local.h"
#include "delivery/filing/filing.h"
#include "delivery/intake/intake.h"
#include "delivery/trace.h"
#include "mailbox/message/properties.h"
#include "mailbox/tree/inbox_prefetch.h"
#include "mailbox/user/quota.h"
#include "mime/date.h"
#include "net/pool.h"

enum { BATCH_TRIES = 4, FIRST_PAUSE_US = 1000 * 1000, PIECE_BYTES = 32768 };

struct span {
    size_t at;
    size_t len;
};

/* Returns the offset after the last Return-Path field, or 0 if there is none. */
static size_t find_return_path_end(struct ph_bytes header)
{
    size_t end = 0;
    struct ph_bytes rest = header;
    struct ph_header_field field;
    const struct ph_bytes name = PH_BYTES("Return-Path");
    while (ph_header_next_of(&rest, &name, 1, &field)) {
        end = header.len - rest.len;
    }
    return end;
}

/* Writes what follows the trace fields of each mailbox and precedes what is taken from the spool. *OUT_ADDED has the fields
 * that the message lacked. */
static void put_common(struct ph_delivery *delivery, const struct ph_trace *trace, uint64_t now_us,
                       size_t return_path_end, struct ph_buf *out, struct span *out_added)
{
    const char *hostname = delivery->shared->options.hostname;
    struct ph_bytes only =
        delivery->recipient_count == 1 ? delivery->recipients[0].address : (struct ph_bytes){NULL, 0};
    ph_buf_bytes(out, delivery->trace_fields);
    ph_trace_put_received(out, trace, hostname, delivery->id_text, only, now_us);
    out_added->at = out->len;
    const bool is_completed = ph_delivery_has(delivery, PH_ORIGIN_COMPLETED);
    struct ph_bytes value;
    if (is_completed && !ph_header_find(delivery->header, PH_BYTES("Message-ID"), &value)) {
        ph_buf_printf(out, "Message-ID: <%s@%s>\r\n", delivery->id_text, hostname);
    }
    if (is_completed && !ph_header_find(delivery->header, PH_BYTES("Date"), &value)) {
        ph_buf_str(out, "Date: ");
        ph_date_put(out, now_us);
        ph_buf_str(out, "\r\n");
    }
    out_added->len = out->len - out_added->at;
    struct ph_bytes rest = ph_bytes_first(delivery->header, return_path_end);
    struct ph_header_field field;
    while (ph_header_next(&rest, &field)) {
        if (!ph_header_is(&field, PH_BYTES("Return-Path"))) {
            ph_buf_bytes(out, field.whole);
        }
    }
}

/* The header of one mailbox's copy, and next to it the body, for BODY_REFERENCES copies; 0: it was put before. */
static int put_content(struct ph_delivery *delivery, struct ph_plan *plan,
                       const struct ph_blob_content *header, unsigned body_references,
                       struct ph_append *append)
{
    struct ph_blob_item items[2] = {
        {.kind = PH_BLOB_HEADER, .content = *header, .references = 1, .message = &append->message_id},
        {.kind = PH_BLOB_BODY,
         .content = {.spool = &delivery->spool,
                     .offset = ph_delivery_header_bytes(delivery),
                     .length = delivery->spool.size - ph_delivery_header_bytes(delivery)},
         .references = body_references},
    };
    PH_TRY(ph_blob_put_all(delivery->shared->options.blobs, plan, items, body_references > 0 ? 2 : 1,
                           &delivery->error));
    append->header_blob = items[0].id;
    append->body_blob = body_references > 0 ? items[1].id : append->body_blob;
    return PH_OK;
}

static int append_copy(struct ph_delivery *delivery, struct ph_plan *plan, const struct ph_target *target,
                       const struct ph_blob_content *header, unsigned body_references,
                       struct ph_append *append)
{
    append->header_bytes = header->prefix.len + header->length;
    append->total_bytes = append->header_bytes + delivery->spool.size - ph_delivery_header_bytes(delivery);
    PH_TRY(put_content(delivery, plan, header, body_references, append));
    struct ph_access access = {.user = target->user, .is_administrator = true, .by = &delivery->origin.by};
    return ph_mailbox_append(delivery->shared->options.mailboxes, &access, target->user, target->mailbox,
                             append, plan, &delivery->error);
}

static int add_to_mailbox(struct ph_delivery *delivery, struct ph_plan *plan,
                          const struct ph_delivery_target *one, const struct ph_target *target,
                          struct ph_buf *prefix, struct ph_bytes common, uint64_t header_from,
                          unsigned body_references, struct ph_append *append)
{
    ph_buf_clear(prefix);
    const size_t originals_at = ph_filing_put_trace(prefix, delivery, one);
    const struct ph_bytes shared = append->envelope;
    const struct ph_bytes own =
        ph_summary_prepend(shared, ph_bytes_from(ph_buf_view(prefix), originals_at), plan->arena);
    ph_buf_bytes(prefix, common);
    if (prefix->has_overflowed) {
        return ph_fail(&delivery->error, PH_EBUG, "the trace header fields are too large");
    }
    struct ph_blob_content header = {
        .prefix = ph_buf_view(prefix),
        .spool = &delivery->spool,
        .offset = header_from,
        .length = ph_delivery_header_bytes(delivery) - header_from,
    };
    append->envelope = own;
    const int rc = append_copy(delivery, plan, target, &header, body_references, append);
    append->envelope = shared;
    return rc;
}

/* Feeds SUMMARY the message with HEADER instead of its own. */
static int summarize_edited(struct ph_delivery *delivery, struct ph_bytes header, struct ph_summary *summary)
{
    uint8_t piece[PIECE_BYTES];
    const uint64_t size = delivery->spool.size;
    ph_summary_header(summary, header);
    for (uint64_t at = ph_delivery_header_bytes(delivery); at < size; at += PIECE_BYTES) {
        const size_t len = size - at < PIECE_BYTES ? (size_t)(size - at) : PIECE_BYTES;
        PH_TRY(ph_spool_read(&delivery->spool, at, piece, len, &delivery->error));
        ph_summary_body(summary, ph_bytes_of(piece, len));
    }
    return PH_OK;
}

/* Adds a copy with a HEADER of its own, for which the summary and James's properties are computed again. */
static int add_edited(struct ph_delivery *delivery, struct ph_plan *plan, const struct ph_target *target,
                      struct ph_bytes header, unsigned body_references, struct ph_append *append)
{
    const uint64_t body_at = ph_delivery_header_bytes(delivery);
    const struct ph_blob_content whole = {header, &delivery->spool, body_at, delivery->spool.size - body_at};
    struct ph_append edited = *append;
    PH_LOCAL(ph_summary_fini) struct ph_summary summary;
    ph_summary_init(&summary);
    PH_TRY(edited.has_summary ? summarize_edited(delivery, header, &summary) : PH_OK);
    if (edited.has_summary) {
        ph_summary_finish(&summary, PH_BYTES(""), &edited.envelope, &edited.bodystructure);
        edited.preview = (struct ph_bytes){0};
        ph_append_add_preview(&edited, ph_summary_tree(&summary), &delivery->spool, body_at,
                              &delivery->arena);
        PH_TRY(ph_message_properties(delivery->shared->options.mailboxes, &whole, &delivery->arena,
                                     &edited.properties, &delivery->error));
    }
    const struct ph_blob_content content = {.prefix = header, .spool = &delivery->spool};
    const int rc = append_copy(delivery, plan, target, &content, body_references, &edited);
    append->body_blob = edited.body_blob;
    return rc;
}

/* Of a message that has no header it would take the first line for one. */
static void summarize(struct ph_delivery *delivery, struct ph_bytes added, struct ph_append *append)
{
    append->has_summary = !delivery->is_all_body;
    if (append->has_summary) {
        ph_summary_finish(&delivery->summary, added, &append->envelope, &append->bodystructure);
        ph_append_add_preview(append, ph_summary_tree(&delivery->summary), &delivery->spool,
                              ph_delivery_header_bytes(delivery), &delivery->arena);
    }
}

/* The copies of one message, while they are added to plans. */
struct copies {
    struct ph_append append;
    struct ph_buf prefix;
    struct ph_bytes common;
    uint64_t header_from;
    const struct ph_target_set *held; /* these follow the delivery's targets */
    unsigned next_target;
    const struct ph_filed_copy *next_copy; /* of the target before next_target; NULL: it has no more */
    unsigned added;
};

static const struct ph_delivery_target *target_at(const struct ph_delivery *delivery,
                                                  const struct copies *copies, unsigned index)
{
    return index < delivery->targets.count ? &delivery->targets.list[index]
                                           : &copies->held->list[index - delivery->targets.count];
}

/* Advances to the next copy, and returns its target. *OUT_FILED is NULL for a plain copy. */
static const struct ph_delivery_target *next_copy(struct ph_delivery *delivery, struct copies *copies,
                                                  const struct ph_filed_copy **out_filed)
{
    while (copies->next_copy == NULL) {
        struct ph_id users[PH_ACCOUNTS_PREFETCH_MAX];
        ph_inboxes_prefetch(delivery->shared->options.mailboxes, users,
                            ph_delivery_prefetch_window(delivery, copies->next_target, users));
        const struct ph_delivery_target *one = target_at(delivery, copies, copies->next_target++);
        if (ph_delivery_target_is_out(one)) {
            continue;
        }
        if (one->filing == NULL) {
            *out_filed = NULL;
            return one;
        }
        copies->next_copy = one->filing->copies;
    }
    *out_filed = copies->next_copy;
    copies->next_copy = copies->next_copy->next;
    return target_at(delivery, copies, copies->next_target - 1);
}

static int add_copy(struct ph_delivery *delivery, struct ph_plan *plan, struct copies *copies,
                    const struct ph_delivery_target *one, const struct ph_filed_copy *filed,
                    unsigned body_references)
{
    struct ph_target target = one->target;
    copies->append.origin = NULL;
    if (filed != NULL) {
        target.user = ph_id_is_set(filed->owner) ? filed->owner : target.user;
        target.mailbox = filed->mailbox;
    }
    if (delivery->is_dry_run) {
        const struct ph_bytes to = ph_arena_bytes(&delivery->arena, ph_bytes_str(delivery->origin.by.to));
        ph_outcome_add(delivery, (struct ph_outcome){"stored", to, target.user, target.mailbox,
                                                     .reason = filed == NULL ? NULL : filed->reason});
        return PH_OK;
    }
    if (filed != NULL && (filed->kept.flags != PH_FLAG_RECENT || filed->kept.keywords.len > 0)) {
        const struct ph_append_origin origin = {.kept = filed->kept};
        copies->append.origin = ph_arena_copy(&delivery->arena, &origin, sizeof origin);
    }
    return filed != NULL && filed->header.ptr != NULL
               ? add_edited(delivery, plan, &target, filed->header, body_references, &copies->append)
               : add_to_mailbox(delivery, plan, one, &target, &copies->prefix, copies->common,
                                copies->header_from, body_references, &copies->append);
}

/* Adds the next COUNT copies to PLAN. */
static int add_batch(struct ph_delivery *delivery, struct copies *copies, unsigned count,
                     struct ph_plan *plan)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    const bool has_one_body = ph_blob_shares(options->blobs);
    int rc = PH_OK;
    for (unsigned i = 0; i < count && rc == PH_OK; i++) {
        const struct ph_filed_copy *filed;
        const struct ph_delivery_target *one = next_copy(delivery, copies, &filed);
        /* The first copy has the id of the delivery, so that the log leads to the message. Checking the quotas of a
         * large group can take so long that this id would expire. A queued copy takes precedence. */
        if (copies->added++ > 0 || delivery->outgoing.remotes.count > 0 ||
            ph_delivery_is_older(delivery, 2 * (uint64_t)PH_ID_AGE_MAX_US)) {
            copies->append.message_id = ph_uuid_gen_next(options->ids);
        }
        unsigned body_references = !has_one_body ? 1 : i == 0 ? count : 0;
        const struct ph_bytes to = ph_filing_named_as(delivery, one);
        const struct ph_id owner =
            filed != NULL && ph_id_is_set(filed->owner) ? filed->owner : one->target.user;
        delivery->origin.by.to = to.len == 0 || ph_bytes_eq(to, ph_delivery_name(delivery, owner))
                                     ? NULL
                                     : ph_arena_strdup(plan->arena, to);
        rc = ph_delivery_check_user(delivery, one->target.user);
        rc = rc == PH_OK ? add_copy(delivery, plan, copies, one, filed, body_references) : rc;
    }
    delivery->origin.by.to = NULL;
    return rc;
}

/* Stores the next COUNT copies and waits for the result. */
static int store_batch(struct ph_delivery *delivery, struct ph_db *db, struct copies *copies, unsigned count)
{
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    PH_TRY(add_batch(delivery, copies, count, &plan));
    return !delivery->is_dry_run ? ph_db_apply(db, &plan, &delivery->error) : PH_OK;
}

/* Stores a batch, and repeats it after a temporary failure if earlier batches are stored. That may duplicate the message
 * within this batch, whereas the client's retry would duplicate it in all earlier ones. */
static int store_batch_retrying(struct ph_delivery *delivery, struct ph_db *db, struct copies *copies,
                                unsigned count)
{
    const unsigned first_target = copies->next_target;
    const struct ph_filed_copy *first_copy = copies->next_copy;
    unsigned tries_left = copies->added > 0 ? BATCH_TRIES : 1;
    for (uint64_t pause_us = FIRST_PAUSE_US;; pause_us *= 2) {
        copies->next_target = first_target;
        copies->next_copy = first_copy;
        const int rc = store_batch(delivery, db, copies, count);
        const bool is_temporary = rc == PH_EUNAVAILABLE || rc == PH_EUNKNOWN_OUTCOME || rc == PH_EBUSY;
        if (!is_temporary || --tries_left == 0) {
            return rc;
        }
        ph_pool_pause(pause_us);
    }
}

/* Stores all batches but the last, and adds the last one to the delivery's plan. */
static int make_plan(struct ph_delivery *delivery, const struct ph_target_set *held, struct ph_bytes common,
                     struct span added, uint64_t header_from, uint64_t now_us)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    struct ph_db *db = ph_mailboxes_db(options->mailboxes);
    struct copies copies = {
        .append = {.message_id = delivery->id,
                   .internal_date_ms = (int64_t)(now_us / 1000),
                   .quota = PH_QUOTA_TAKEN,
                   .has_sender = true,
                   .sender = delivery->sender},
        .prefix = PH_BUF(common.len + PH_COPY_TRACE_BYTES_MAX),
        .common = common,
        .header_from = header_from,
        .held = held,
    };
    summarize(delivery, ph_bytes_first(ph_bytes_from(common, added.at), added.len), &copies.append);
    unsigned left = 0;
    for (unsigned i = 0; i < delivery->targets.count; i++) {
        const struct ph_delivery_target *one = &delivery->targets.list[i];
        left += ph_delivery_target_is_out(one) ? 0 : ph_filing_copy_count(one);
    }
    delivery->outgoing.hold_copy = left > 0 ? NULL : delivery->outgoing.hold_copy;
    left += held->count;
    const struct ph_blob_content whole = {
        .prefix = delivery->is_all_body ? PH_BYTES("\r\n") : PH_BYTES(""),
        .spool = &delivery->spool,
        .length = delivery->spool.size,
    };
    int rc = ph_message_properties(options->mailboxes, &whole, &delivery->arena, &copies.append.properties,
                                   &delivery->error);
    const unsigned size = ph_mailboxes_caps(options->mailboxes)->append_batch_max;
    for (; left > size && rc == PH_OK; left -= size) {
        rc = store_batch_retrying(delivery, db, &copies, size);
    }
    if (rc == PH_OK) {
        rc = add_batch(delivery, &copies, left, delivery->plan);
    }
    ph_buf_fini(&copies.prefix);
    return rc;
}

int ph_filing_store(struct ph_delivery *delivery, const struct ph_trace *trace)
{
    const struct ph_bytes header = delivery->header;
    const size_t return_path_end = find_return_path_end(header);
    const uint64_t now_us = ph_real_us(delivery->shared->options.clock);
    struct ph_buf common = PH_BUF(header.len + delivery->trace_fields.len + PH_TRACE_BYTES_MAX);
    struct span added;
    put_common(delivery, trace, now_us, return_path_end, &common, &added);
    const struct ph_filing_input input = {
        .trace = trace, .common = ph_buf_view(&common), .rest = ph_bytes_from(header, return_path_end)};
    int rc = common.has_overflowed
                 ? ph_fail(&delivery->error, PH_EBUG, "the trace header fields are too large")
                 : ph_filing_decide(delivery, &input);
    if (rc == PH_OK) {
        rc = ph_delivery_take_room(delivery, common.len + delivery->spool.size - return_path_end);
    }
    PH_LOCAL(ph_target_set_fini) struct ph_target_set held = {0};
    rc = rc == PH_OK ? ph_filing_find_held(delivery, &held) : rc;
    if (rc == PH_OK && held.count > 0 && ph_delivery_is_only_queued(delivery)) {
        rc = ph_delivery_summarize_again(delivery, NULL);
    }
    if (rc == PH_OK && delivery->targets.count + held.count > 0) {
        rc = make_plan(delivery, &held, input.common, added, return_path_end, now_us);
    }
    ph_buf_fini(&common);
    return rc;
}
