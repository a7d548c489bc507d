/* SPDX-License-Identifier: Apache-2.0 */
/* Adds, removes and verifies messages of the target. A message that is in several mailboxes keeps one id and one copy of its content. */
#include "base/local.h"
#include "mailbox/user/quota.h"
#include "migrate/store/pass.h"
#include "mime/summary.h"
#include "store/message/state.h"

enum { PIECE_BYTES = 65536, MEMORY_BYTES = 8 << 20, RECORD_BYTES_MAX = 65536, REMOVE_BATCH_MAX = 500 };

static const struct ph_access administrator = {.is_administrator = true};

struct item {
    const struct ph_mailbox_row *mailbox;
    const struct ph_flat_row *listed;
    struct ph_flat_row content;
    uint64_t offset;           /* of the content in the answer */
    struct ph_message_row row; /* in another mailbox of the target */
    bool has_row;
    bool is_leftover; /* an interrupted pass left a row in this mailbox that no listing shows */
};

struct batch {
    struct ph_migration *m;
    const struct ph_mailbox_row *mailbox; /* of all messages, or NULL */
    struct ph_arena arena;
    struct ph_spool answer;
    struct item items[PH_CONTENT_BATCH_MAX];
    struct ph_uuid ids[PH_CONTENT_BATCH_MAX];
    size_t count;
    struct ph_places copies; /* of the readable messages, in other mailboxes of the target */
};

static struct batch *batch_new(struct ph_migration *m, const struct ph_mailbox_row *mailbox,
                               struct ph_arena *arena)
{
    struct batch *b = ph_arena_zalloc(arena, sizeof *b);
    b->m = m;
    b->mailbox = mailbox;
    ph_arena_init(&b->arena, 0);
    ph_spool_init(&b->answer, m->target->spool_directory, MEMORY_BYTES, INT64_MAX);
    return b;
}

static void batch_fini(struct batch *b)
{
    ph_array_fini(&b->copies.list);
    ph_spool_fini(&b->answer);
    ph_arena_fini(&b->arena);
}

void ph_listed_messages_fini(struct ph_listed_messages *messages)
{
    ph_array_fini(&messages->list);
    ph_array_fini(&messages->mailboxes);
}

static bool is_readable(const struct ph_flat_row *content)
{
    return content->at[PH_CONTENT_DIGEST].bytes.len == PH_DIGEST_BYTES;
}

int ph_messages_remove(struct ph_migration *m, const struct ph_mailbox_row *mailbox,
                       const struct ph_uuid *ids, size_t count)
{
    const struct ph_mailbox from = {mailbox->id, mailbox->user, mailbox->name, mailbox->uid_validity};
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    for (size_t at = 0; at < count; at += REMOVE_BATCH_MAX) {
        size_t found = 0;
        PH_TRY(ph_message_expunge(m->target->mailboxes, &administrator, &from, ids + at,
                                  count - at < REMOVE_BATCH_MAX ? count - at : REMOVE_BATCH_MAX, &plan,
                                  &found, m->err));
        PH_TRY(ph_migration_flush(m, &plan));
    }
    return PH_OK;
}

/* ---- Reading ---- */

static int take_record(struct batch *b, struct ph_spool *answer, uint64_t *at, struct ph_flat_row *out_record)
{
    uint8_t start[PH_FLAT_ROW_LENGTH_BYTES] = {0};
    int result = answer->size - *at < sizeof start
                     ? PH_OK
                     : ph_spool_read(answer, *at, start, sizeof start, b->m->err);
    const uint64_t size = ph_flat_row_size(start);
    PH_TRY(result);
    if (size > RECORD_BYTES_MAX || size > answer->size - *at) {
        return ph_fail(b->m->err, PH_ECORRUPT, "the list of message content is truncated");
    }
    uint8_t *bytes = ph_arena_alloc(&b->arena, (size_t)size);
    result = ph_spool_read(answer, *at, bytes, (size_t)size, b->m->err);
    *at += size;
    return result == PH_OK ? ph_content_decode(ph_bytes_of(bytes, (size_t)size), out_record, b->m->err)
                           : result;
}

static const struct ph_mailbox_row *mailbox_at(const struct batch *b,
                                               const struct ph_listed_messages *messages, size_t index)
{
    return b->mailbox != NULL ? b->mailbox : messages->mailboxes.items[index];
}

static bool has_message(const struct ph_place *places, size_t count, const struct ph_uuid *id)
{
    for (size_t i = 0; i < count; i++) {
        if (ph_uuid_eq(&places[i].message, id)) {
            return true;
        }
    }
    return false;
}

/* Fills the batch with at least one of MESSAGES, starting at FIRST. A message that is in two mailboxes starts another batch, which
 * then finds its content in the target. */
static int fetch(struct batch *b, enum ph_request_kind kind, const struct ph_listed_messages *messages,
                 size_t first)
{
    struct ph_place request[PH_CONTENT_BATCH_MAX];
    size_t wanted = 0;
    for (; wanted < PH_CONTENT_BATCH_MAX && first + wanted < messages->list.count; wanted++) {
        const struct ph_uuid *id = &messages->list.items[first + wanted].at[PH_LISTED_STORED_ID].uuid;
        if (b->mailbox == NULL && has_message(request, wanted, id)) {
            break;
        }
        request[wanted] = (struct ph_place){mailbox_at(b, messages, first + wanted)->id, *id};
    }
    ph_arena_reset(&b->arena);
    ph_spool_clear(&b->answer);
    b->count = 0;
    int result = ph_migration_ask(b->m, kind, 0, ph_bytes_of(request, wanted * sizeof request[0]),
                                  ph_migration_write_spool, &b->answer);
    for (uint64_t at = 0; result == PH_OK && b->count < wanted && (at < b->answer.size || b->count == 0);) {
        struct item *item = &b->items[b->count];
        *item = (struct item){.mailbox = mailbox_at(b, messages, first + b->count),
                              .listed = &messages->list.items[first + b->count]};
        b->ids[b->count++] = item->listed->at[PH_LISTED_ID].uuid;
        result = take_record(b, &b->answer, &at, &item->content);
        const uint64_t size =
            kind == PH_REQUEST_CONTENT ? (uint64_t)item->content.at[PH_CONTENT_SIZE].i64 : 0;
        if (result == PH_OK && size > b->answer.size - at) {
            result = ph_fail(b->m->err, PH_ECORRUPT, "message content is truncated");
        }
        item->offset = at;
        at += size;
    }
    return result;
}

/* Reads the batch back from the target, and removes the messages whose digest or date differs. The next round copies them. */
static int verify(struct batch *b)
{
    struct ph_migration *m = b->m;
    struct ph_place places[PH_CONTENT_BATCH_MAX];
    struct ph_spool digests;
    uint64_t at = 0;
    ph_spool_init(&digests, m->target->spool_directory, MEMORY_BYTES, INT64_MAX);
    for (size_t i = 0; i < b->count; i++) {
        places[i] = (struct ph_place){b->items[i].mailbox->id, b->ids[i]};
    }
    int result = ph_content_read(m->target, places, b->count, PH_READ_BACK, ph_migration_write_spool,
                                 &digests, m->err);
    for (size_t i = 0; result == PH_OK && i < b->count; i++) {
        const struct ph_flat_row *source = &b->items[i].content;
        struct ph_flat_row copy = {0};
        result = take_record(b, &digests, &at, &copy);
        if (result != PH_OK || !is_readable(source)) {
            continue;
        }
        if (ph_bytes_eq(copy.at[PH_CONTENT_DIGEST].bytes, source->at[PH_CONTENT_DIGEST].bytes) &&
            copy.at[PH_CONTENT_DATE].i64 == source->at[PH_CONTENT_DATE].i64) {
            m->counts->verified++;
        } else {
            m->pass->wrong_copies++;
            result = ph_messages_remove(m, b->items[i].mailbox, &b->ids[i], 1);
        }
    }
    ph_spool_fini(&digests);
    m->options->progress(m->options->ctx, m->counts);
    return result;
}

int ph_messages_verify(struct ph_migration *m, const struct ph_mailbox_row *mailbox,
                       const struct ph_listed_messages *messages)
{
    struct ph_arena arena;
    int result = PH_OK;
    ph_arena_init(&arena, 0);
    struct batch *b = batch_new(m, mailbox, &arena);
    for (size_t at = 0; result == PH_OK && at < messages->list.count; at += b->count) {
        result = fetch(b, PH_REQUEST_DIGESTS, messages, at);
        result = result == PH_OK ? verify(b) : result;
    }
    batch_fini(b);
    ph_arena_fini(&arena);
    return result;
}

/* ---- Adding ---- */

static int note_row(size_t index, const struct ph_message_state *state, void *ctx)
{
    struct batch *b = ctx;
    struct item *item = &b->items[index];
    if (ph_uuid_eq(&state->row.mailbox_id, &item->mailbox->id)) {
        item->is_leftover = true;
    } else if (ph_message_row_is_complete(&state->row)) {
        item->row = state->row;
        item->has_row = true;
        if (is_readable(&item->content)) {
            ph_array_push(&b->copies.list, (struct ph_place){state->row.mailbox_id, b->ids[index]});
        }
    }
    return PH_OK;
}

static int find_rows(struct batch *b)
{
    b->copies.list.count = 0;
    PH_TRY(ph_store_message_state_everywhere(b->m->target->db, b->ids, b->count, &b->arena, note_row, b,
                                             b->m->err));
    for (size_t i = 0; i < b->count; i++) {
        if (b->items[i].is_leftover) {
            PH_TRY(ph_messages_remove(b->m, b->items[i].mailbox, &b->ids[i], 1));
        }
    }
    return PH_OK;
}

/* A message that has left its place again is skipped like a deleted one. Only SQLite can move a message in one commit. */
static int find_moves(struct batch *b)
{
    struct ph_place added[PH_CONTENT_BATCH_MAX];
    bool is_outdated[PH_CONTENT_BATCH_MAX] = {false};
    if (b->copies.list.count == 0 || !ph_db_traits(b->m->target->db)->is_all_or_nothing) {
        b->copies.list.count = 0;
        return PH_OK;
    }
    for (size_t i = 0; i < b->count; i++) {
        added[i] = (struct ph_place){b->items[i].mailbox->id, b->ids[i]};
    }
    const int result = ph_removals_find_moves(b->m, added, b->count, &b->copies, is_outdated);
    for (size_t i = 0; i < b->count; i++) {
        b->items[i].content = is_outdated[i] ? (struct ph_flat_row){0} : b->items[i].content;
    }
    return result;
}

static int summarize(struct batch *b, const struct item *item, struct ph_summary *summary,
                     struct ph_append *message)
{
    uint8_t piece[PIECE_BYTES];
    for (uint64_t at = 0; at < message->total_bytes;) {
        const bool is_header = at < message->header_bytes;
        const uint64_t left = (is_header ? message->header_bytes : message->total_bytes) - at;
        const size_t len = left < sizeof piece ? (size_t)left : sizeof piece;
        PH_TRY(ph_spool_read(&b->answer, item->offset + at, piece, len, b->m->err));
        (is_header ? ph_summary_header : ph_summary_body)(summary, ph_bytes_of(piece, len));
        at += len;
    }
    ph_summary_finish(summary, (struct ph_bytes){0}, &message->envelope, &message->bodystructure);
    ph_append_add_preview(message, ph_summary_tree(summary), &b->answer, item->offset + message->header_bytes,
                          &b->arena);
    message->has_summary = true;
    return PH_OK;
}

static int put_content(struct batch *b, const struct item *item, struct ph_append *message,
                       struct ph_plan *plan)
{
    if (item->has_row) {
        message->header_blob = item->row.header_content;
        message->body_blob = item->row.body_content;
        return PH_OK;
    }
    struct ph_blob_item blobs[2] = {
        {.kind = PH_BLOB_HEADER,
         .content = {.spool = &b->answer, .offset = item->offset, .length = message->header_bytes},
         .references = 1},
        {.kind = PH_BLOB_BODY,
         .content = {.spool = &b->answer,
                     .offset = item->offset + message->header_bytes,
                     .length = message->total_bytes - message->header_bytes},
         .references = 1},
    };
    const int result = ph_blob_put_all(b->m->target->blobs, plan, blobs, 2, b->m->err);
    message->header_blob = blobs[0].id;
    message->body_blob = blobs[1].id;
    return result;
}

static int add_message(struct batch *b, const struct item *item, struct ph_plan *plan)
{
    const struct ph_value *listed = item->listed->at;
    const struct ph_value *content = item->content.at;
    const struct ph_append_origin origin = {
        .kept = {(unsigned)listed[PH_LISTED_FLAGS].i64, listed[PH_LISTED_KEYWORDS].bytes,
                 listed[PH_LISTED_UIDL].bytes},
        .save_date_ms = content[PH_CONTENT_SAVED].i64,
        .uid = (uint64_t)listed[PH_LISTED_UID].i64,
    };
    struct ph_append message = {
        .message_id = listed[PH_LISTED_ID].uuid,
        .header_bytes = (uint64_t)content[PH_CONTENT_HEADER_SIZE].i64,
        .total_bytes = (uint64_t)content[PH_CONTENT_SIZE].i64,
        .internal_date_ms = content[PH_CONTENT_DATE].i64,
        .quota = PH_QUOTA_PASS,
        .origin = &origin,
    };
    struct ph_summary summary;
    ph_summary_init(&summary);
    int result = summarize(b, item, &summary, &message);
    result = result == PH_OK ? put_content(b, item, &message, plan) : result;
    if (result == PH_OK) {
        ph_replica_use_modseq(b->m->replica, (uint64_t)listed[PH_LISTED_MODSEQ].i64);
        result = ph_mailbox_append(b->m->target->mailboxes, &administrator, item->mailbox->user,
                                   item->mailbox->name, &message, plan, b->m->err);
    }
    ph_summary_fini(&summary);
    b->m->counts->copied++;
    b->m->counts->bytes += message.total_bytes;
    return result;
}

static void skip(struct batch *b, size_t index, struct ph_buf *skipped)
{
    const struct ph_value *error = &b->items[index].content.at[PH_CONTENT_ERROR];
    ph_flat_row_put(skipped, ph_uuid_value(&b->ids[index]));
    const struct ph_mailbox_row *mailbox = b->items[index].mailbox;
    if (error->type != PH_VALUE_NULL && ph_pass_retry(b->m, &(struct ph_place){mailbox->id, b->ids[index]})) {
        ph_migration_report(b->m, mailbox, &b->ids[index],
                            ph_arena_printf(&b->arena, "cannot be read in the source: %.*s",
                                            (int)error->bytes.len, (const char *)error->bytes.ptr));
    }
}

static int add_messages(struct batch *b, struct ph_buf *skipped)
{
    const unsigned plan_max = ph_mailboxes_caps(b->m->target->mailboxes)->append_batch_max;
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, (size_t)1 << 18);
    ph_plan_init(&plan, &arena);
    int result = find_rows(b);
    result = result == PH_OK ? find_moves(b) : result;
    for (size_t i = 0; result == PH_OK && i < b->count; i++) {
        if (is_readable(&b->items[i].content)) {
            result = add_message(b, &b->items[i], &plan);
        } else {
            skip(b, i, skipped);
        }
        if (result == PH_OK && i + 1 == b->count) {
            result = ph_removals_plan_moves(b->m, &b->copies, &plan);
        }
        if (result == PH_OK && (i + 1 == b->count || (i + 1) % plan_max == 0)) {
            result = ph_migration_flush(b->m, &plan);
        }
    }
    ph_quota_give_back(&plan);
    ph_arena_fini(&arena);
    return result;
}

int ph_messages_copy(struct ph_migration *m, const struct ph_mailbox_row *mailbox,
                     const struct ph_listed_messages *messages, struct ph_buf *skipped)
{
    struct ph_arena arena;
    int result = PH_OK;
    ph_arena_init(&arena, 0);
    struct batch *b = batch_new(m, mailbox, &arena);
    size_t at = 0;
    while (result == PH_OK && at < messages->list.count && m->pass->no_space.code == PH_OK) {
        result = fetch(b, PH_REQUEST_CONTENT, messages, at);
        result = result == PH_OK ? add_messages(b, skipped) : result;
        result = result == PH_OK ? verify(b) : result;
        at += result == PH_OK ? b->count : 0;
    }
    /* A full copy continues to its removals, which may make room for the next pass. */
    if (result == PH_EFULL && m->options->is_copy) {
        m->pass->no_space = *m->err;
        result = PH_OK;
    }
    for (; result == PH_OK && at < messages->list.count; at++) {
        ph_flat_row_put(skipped, messages->list.items[at].at[PH_LISTED_ID]);
    }
    batch_fini(b);
    ph_arena_fini(&arena);
    return result;
}
