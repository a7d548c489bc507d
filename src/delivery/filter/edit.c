/* SPDX-License-Identifier: Apache-2.0 */
/* New content is written through ph_delivery_write, so the limits and the summary apply as for received content. */
#include "delivery/filter/edit.h"

#include "account/address.h"
#include "base/local.h"
#include "base/text/spelling.h"
#include "delivery/delivery-private.h"
#include "mime/header.h"

enum { PIECE_BYTES = 32768 };

/* ---- Content ---- */

int ph_delivery_header(struct ph_delivery *delivery, struct ph_bytes *out_fields, struct ph_error *err)
{
    const size_t len = (size_t)ph_delivery_header_bytes(delivery);
    *out_fields = (struct ph_bytes){0};
    if (delivery->failure != PH_OK) {
        return ph_fail(err, delivery->failure, "%s", delivery->error.text);
    }
    if (len == 0) {
        return PH_OK;
    }
    const uint8_t *header = ph_spool_view(&delivery->spool).ptr;
    if (header == NULL) {
        uint8_t *copy = ph_arena_alloc(&delivery->arena, len);
        PH_TRY(ph_spool_read(&delivery->spool, 0, copy, len, err));
        header = copy;
    }
    *out_fields = ph_bytes_of(header, delivery->header_end.is_found ? len - 2 : len);
    return PH_OK;
}

uint64_t ph_delivery_body_size(const struct ph_delivery *delivery)
{
    return delivery->failure != PH_OK ? 0 : delivery->spool.size - ph_delivery_header_bytes(delivery);
}

int ph_delivery_read_body(struct ph_delivery *delivery, uint64_t offset, void *out, size_t len,
                          struct ph_error *err)
{
    return ph_spool_read(&delivery->spool, ph_delivery_header_bytes(delivery) + offset, out, len, err);
}

void ph_delivery_init_spool(const struct ph_delivery *delivery, struct ph_spool *spool)
{
    const struct ph_deliveries_options *options = &delivery->shared->options;
    ph_spool_init(spool, options->spool_directory, options->memory_max_bytes,
                  ph_delivery_max_bytes(delivery));
}

int ph_delivery_write_spool(struct ph_delivery *delivery, struct ph_spool *source, uint64_t offset,
                            struct ph_error *err)
{
    uint8_t piece[PIECE_BYTES];
    for (; offset < source->size; offset += PIECE_BYTES) {
        const size_t len =
            source->size - offset < PIECE_BYTES ? (size_t)(source->size - offset) : PIECE_BYTES;
        if (ph_spool_read(source, offset, piece, len, &delivery->error) != PH_OK) {
            delivery->failure = PH_EUNAVAILABLE; /* which the write reports */
        }
        PH_TRY(ph_delivery_write(delivery, ph_bytes_of(piece, len), err));
    }
    return PH_OK;
}

/* Without BODY, the body is the old content from OLD_BODY_AT on. */
static int replace_content(struct ph_delivery *delivery, struct ph_bytes fields, struct ph_spool *body,
                           uint64_t old_body_at, struct ph_error *err)
{
    PH_LOCAL(ph_spool_fini) struct ph_spool old = delivery->spool; /* FIELDS may point into it */
    ph_spool_init(&delivery->spool, delivery->shared->options.spool_directory,
                  delivery->shared->options.memory_max_bytes, old.size_max);
    ph_summary_clear(&delivery->summary);
    delivery->header_end = (struct ph_header_end){0};
    delivery->is_all_body = false;
    const bool is_unterminated = fields.len > 0 && fields.ptr[fields.len - 1] != '\n';
    PH_TRY(ph_delivery_write(delivery, fields, err));
    PH_TRY(ph_delivery_write(delivery, is_unterminated ? PH_BYTES("\r\n\r\n") : PH_BYTES("\r\n"), err));
    return body != NULL ? ph_delivery_write_spool(delivery, body, 0, err)
                        : ph_delivery_write_spool(delivery, &old, old_body_at, err);
}

int ph_delivery_replace_content(struct ph_delivery *delivery, struct ph_bytes fields, struct ph_spool *body,
                                struct ph_error *err)
{
    return replace_content(delivery, fields, body, ph_delivery_header_bytes(delivery), err);
}

int ph_delivery_repair_header(struct ph_delivery *delivery, struct ph_error *err)
{
    struct ph_bytes fields;
    struct ph_header_field field;
    PH_TRY(ph_delivery_header(delivery, &fields, err));
    size_t fields_end = 0;
    bool is_valid = true;
    for (struct ph_bytes rest = fields; ph_header_next(&rest, &field);) {
        fields_end = field.name.len > 0 ? fields.len - rest.len : fields_end;
        is_valid = is_valid && field.name.len > 0;
    }
    if (is_valid) {
        return PH_OK;
    }
    PH_LOCAL_BUF(repaired, SIZE_MAX / 2);
    for (struct ph_bytes rest = ph_bytes_first(fields, fields_end); ph_header_next(&rest, &field);) {
        ph_buf_str(&repaired, field.name.len > 0 ? "" : "X-Invalid-Line: ");
        ph_buf_bytes(&repaired, field.whole);
    }
    return replace_content(delivery, ph_buf_view(&repaired), NULL,
                           fields_end < fields.len ? fields_end : ph_delivery_header_bytes(delivery), err);
}

void ph_delivery_add_trace_field(struct ph_delivery *delivery, struct ph_bytes field)
{
    const struct ph_bytes earlier = delivery->trace_fields;
    if (field.len == 0) {
        return;
    }
    uint8_t *both = ph_arena_alloc(&delivery->arena, field.len + earlier.len);
    memcpy(both, field.ptr, field.len);
    if (earlier.len > 0) {
        memcpy(both + field.len, earlier.ptr, earlier.len);
    }
    delivery->trace_fields = ph_bytes_of(both, field.len + earlier.len);
}

struct ph_bytes ph_delivery_trace_fields(const struct ph_delivery *delivery)
{
    return delivery->trace_fields;
}

/* ---- Envelope ---- */

static int check_address(struct ph_bytes address, struct ph_error *err)
{
    if (address.len > PH_ENVELOPE_ADDRESS_MAX) {
        return ph_fail(err, PH_EINVALID, "the address is longer than %d bytes", PH_ENVELOPE_ADDRESS_MAX);
    }
    for (size_t i = 0; i < address.len; i++) {
        if (address.ptr[i] < ' ' || address.ptr[i] == 0x7F) {
            return ph_fail(err, PH_EINVALID, "the address contains a control character");
        }
    }
    return PH_OK;
}

int ph_delivery_change_sender(struct ph_delivery *delivery, struct ph_bytes sender, struct ph_error *err)
{
    PH_TRY(check_address(sender, err));
    delivery->sender = ph_arena_bytes(&delivery->arena, sender);
    delivery->verdict.is_sender_verified = false;
    return PH_OK;
}

/* The summary is not computed for a message that is only queued, so its first mailbox needs another pass. */
int ph_delivery_summarize_again(struct ph_delivery *delivery, struct ph_error *err)
{
    uint8_t piece[PIECE_BYTES];
    ph_summary_clear(&delivery->summary);
    for (uint64_t offset = 0; offset < delivery->spool.size; offset += PIECE_BYTES) {
        const uint64_t left = delivery->spool.size - offset;
        const size_t len = left < PIECE_BYTES ? (size_t)left : PIECE_BYTES;
        if (ph_spool_read(&delivery->spool, offset, piece, len, &delivery->error) != PH_OK) {
            delivery->failure = PH_EUNAVAILABLE;
            return ph_fail(err, PH_EUNAVAILABLE, "%s", delivery->error.text);
        }
        ph_summary_feed(&delivery->summary, ph_bytes_of(piece, len));
    }
    return PH_OK;
}

int ph_delivery_add_filter_recipient(struct ph_delivery *delivery, struct ph_bytes address,
                                     struct ph_error *err)
{
    const bool had_mailbox = delivery->targets.count > 0;
    unsigned index;
    PH_TRY(check_address(address, err));
    const unsigned rules = delivery->rules; /* a filter's own recipient is not the sender's choice */
    delivery->rules &= ~(unsigned)(PH_ORIGIN_SCREENED | PH_ORIGIN_RESTRICTED);
    const int result = ph_delivery_add_address(delivery, address, true, &index, err);
    delivery->rules = rules;
    PH_TRY(result);
    return !had_mailbox && delivery->targets.count > 0 ? ph_delivery_summarize_again(delivery, err) : PH_OK;
}

void ph_delivery_collect_again(struct ph_delivery *delivery)
{
    struct ph_target_set old = delivery->targets;
    struct ph_map *remotes = &delivery->outgoing.remotes;
    delivery->targets = (struct ph_target_set){0};
    for (struct ph_remote *remote = ph_map_first(remotes); remote != NULL;
         remote = ph_map_next(remotes, &remote->node)) {
        remote->is_wanted = false;
    }
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        for (unsigned k = 0; k < recipient->target_count; k++) {
            const struct ph_delivery_target *target = &old.list[recipient->targets[k]];
            recipient->targets[k] = ph_target_set_add(&delivery->targets, &target->target);
            delivery->targets.list[recipient->targets[k]] = *target;
        }
        for (unsigned k = 0; k < recipient->remote_count; k++) {
            recipient->remotes[k].remote->is_wanted = true;
        }
    }
    for (struct ph_remote *remote = ph_map_first(remotes), *next; remote != NULL; remote = next) {
        next = ph_map_next(remotes, &remote->node);
        if (!remote->is_wanted) {
            ph_map_remove(remotes, &remote->node);
        }
    }
    ph_target_set_fini(&old);
}

static void mark_removed(struct ph_delivery_recipient *recipient)
{
    /* Like a recipient in a loop, it neither receives a copy nor makes the message deliverable. */
    *recipient = (struct ph_delivery_recipient){
        .address = recipient->address, .notify = PH_NOTIFY_NEVER, .is_loop = true, .is_removed = true};
}

void ph_delivery_remove_all(struct ph_delivery *delivery)
{
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        mark_removed(&delivery->recipients[i]);
    }
    ph_delivery_collect_again(delivery);
}

unsigned ph_delivery_remove_recipient(struct ph_delivery *delivery, struct ph_bytes address)
{
    unsigned count = 0;
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        struct ph_delivery_recipient *recipient = &delivery->recipients[i];
        if (!recipient->is_removed && ph_address_eq(recipient->address, address)) {
            ph_delivery_note(delivery, "discarded", recipient->address, "a filter removed the recipient");
            mark_removed(recipient);
            count++;
        }
    }
    if (count > 0) {
        ph_delivery_collect_again(delivery);
    }
    return count;
}

void ph_delivery_drop_last_recipient(struct ph_delivery *delivery)
{
    delivery->recipient_count--;
    ph_delivery_collect_again(delivery);
}

bool ph_delivery_has_recipients(const struct ph_delivery *delivery)
{
    for (unsigned i = 0; i < delivery->recipient_count; i++) {
        if (!delivery->recipients[i].is_removed) {
            return true;
        }
    }
    return false;
}

void ph_delivery_set_sender_verified(struct ph_delivery *delivery)
{
    delivery->verdict.is_sender_verified = true;
}

void ph_delivery_set_author_verified(struct ph_delivery *delivery)
{
    delivery->verdict.is_author_verified = true;
}

/* ---- Spam ---- */

void ph_delivery_set_spam(struct ph_delivery *delivery, const struct ph_spam_verdict *verdict)
{
    struct ph_spam_verdict *spam = &delivery->verdict.spam;
    spam->is_tested = spam->is_tested || verdict->is_tested;
    spam->is_spam = spam->is_spam || verdict->is_spam;
    if (verdict->has_score) {
        spam->has_score = true;
        spam->score = verdict->score;
        spam->threshold = verdict->threshold;
    }
}

void ph_delivery_quarantine(struct ph_delivery *delivery, const char *reason)
{
    delivery->verdict.quarantine = ph_arena_strdup(&delivery->arena, ph_bytes_str(reason));
    delivery->verdict.holds_all = true;
}

const struct ph_spam_verdict *ph_delivery_spam(const struct ph_delivery *delivery)
{
    return &delivery->verdict.spam;
}
