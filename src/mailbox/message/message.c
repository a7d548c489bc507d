/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reading messages. The row of imapUidTable tells all that a reader needs; messageV3 is asked only for what a row
 * made elsewhere lacks.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/maildrop/listing.h"
#include "mailbox/message/summary.h"
#include "mailbox/news.h"
#include "store/message/id.h"
#include "store/message/message.h"

/* Read repair copies only the columns that were read. A search for unused content can thus leave a row with only its content ids
 * in a datacenter that the delivery has not reached. */
static int complete_from_other_datacenters(struct ph_db *db, struct ph_message_row *row, struct ph_error *err)
{
    struct ph_message_row whole;
    const bool was_everywhere = ph_db_set_everywhere(true);
    const int result = ph_store_imap_uid_get(db, &row->message_id, &row->mailbox_id, &whole, err);
    (void)ph_db_set_everywhere(was_everywhere);
    if (result != PH_OK) {
        return result;
    }
    ph_message_row_merge(row, &whole);
    return ph_message_row_is_complete(row) ? PH_OK
                                           : ph_fail(err, PH_ENOTFOUND, "messageV3: no such message id");
}

int ph_message_row_complete(struct ph_mailboxes *mailboxes, struct ph_message_row *row, struct ph_error *err)
{
    int result = PH_OK;
    if (!ph_message_row_is_complete(row)) {
        result = ph_store_message_complete(mailboxes->db, row, err);
    }
    if (result == PH_ENOTFOUND && ph_db_may_lag(mailboxes->db) && row->has_header_content) {
        result = complete_from_other_datacenters(mailboxes->db, row, err);
    }
    if (result == PH_OK && !ph_message_row_is_complete(row)) {
        char text[PH_UUID_TEXT_LEN + 1];
        ph_uuid_format(&row->message_id, text);
        result = ph_fail(err, PH_ECORRUPT,
                         "message %s: its rows in imapUidTable and messageV3 are both incomplete", text);
    }
    return result;
}

int ph_message_row_get(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                       const struct ph_uuid *id, struct ph_message_row *out_row, struct ph_error *err)
{
    int result = ph_store_imap_uid_get(mailboxes->db, id, mailbox, out_row, err);
    return result != PH_OK ? result : ph_message_row_complete(mailboxes, out_row, err);
}

static void message_of(const struct ph_message_row *row, struct ph_message *out_message)
{
    *out_message = (struct ph_message){
        .id = row->message_id,
        .uid = row->uid,
        .has_uid = row->has_uid,
        .size = row->full_content_octets,
        .internal_date_ms = row->internal_date_ms,
        .header_blob = row->header_content,
        .body_blob = row->body_content,
        .header_bytes = row->body_start_octet,
    };
}

int ph_message_get(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                   const struct ph_mailbox *mailbox, const struct ph_uuid *id, struct ph_message *out_message,
                   struct ph_error *err)
{
    int result = ph_rights_check(mailboxes, access, mailbox, PH_RIGHT_READ, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_message_row row;
    result = ph_message_row_get(mailboxes, &mailbox->id, id, &row, err);
    if (result == PH_OK) {
        message_of(&row, out_message);
    }
    return result;
}

int ph_message_list(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                    const struct ph_mailbox *mailbox,
                    int (*each)(const struct ph_message *message, void *ctx), void *ctx, struct ph_error *err)
{
    int result = ph_rights_check(mailboxes, access, mailbox, PH_RIGHT_READ, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_pop3_entry *entries;
    size_t count;
    result = ph_listing_read(mailboxes, &mailbox->id, SIZE_MAX, &entries, &count, NULL, NULL, err);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        struct ph_message_row row;
        result = ph_message_row_get(mailboxes, &mailbox->id, &entries[i].message_id, &row, err);
        if (result == PH_OK) {
            struct ph_message message;
            message_of(&row, &message);
            result = each(&message, ctx);
        } else if (result == PH_ENOTFOUND) {
            result = PH_OK; /* deleted since the listing */
        }
    }
    free(entries);
    return result;
}

static int is_in_page(struct ph_mailboxes *mailboxes, const struct ph_message_row *row, bool *out_is,
                      struct ph_error *err)
{
    struct ph_message_page *page = ph_alloc(sizeof *page);
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    int result = ph_store_message_id_page(mailboxes->db, &row->mailbox_id, row->uid - 1, &arena, page, err);
    *out_is = result == PH_OK && page->count > 0 && ph_uuid_eq(&page->list[0].message_id, &row->message_id);
    ph_arena_fini(&arena);
    free(page);
    return result;
}

int ph_message_find_gap(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                        const struct ph_uuid *id, const char **out_table, struct ph_error *err)
{
    struct ph_pop3_entry *entries;
    struct ph_message_row row;
    size_t count;
    bool is_listed = false;
    *out_table = NULL;
    int result = ph_listing_read(mailboxes, &mailbox->id, SIZE_MAX, &entries, &count, NULL, NULL, err);
    for (size_t i = 0; result == PH_OK && i < count && !is_listed; i++) {
        is_listed = ph_uuid_eq(&entries[i].message_id, id);
    }
    free(entries);
    if (result != PH_OK || !is_listed) {
        *out_table = "pop3metadata";
        return result;
    }
    result = ph_message_row_get(mailboxes, &mailbox->id, id, &row, err);
    if (result == PH_OK && row.has_uid && row.uid > 0) {
        row.mailbox_id = mailbox->id;
        result = is_in_page(mailboxes, &row, &is_listed, err);
        *out_table = is_listed ? NULL : "messageIdTable";
    }
    return result;
}

/* ---- Content ---- */

static const uint64_t ARRIVAL_US = 24ULL * 3600 * 1000000;

/* Content that is not there: was the message deleted since its row was read, or is it lost? */
static int judge_missing(struct ph_mailboxes *mailboxes, const struct ph_message_row *row,
                         struct ph_error *err)
{
    struct ph_message_row now;
    const struct ph_news_item listed = {.id = row->message_id, .uid = row->uid};
    int result = row->has_uid ? ph_check_arrived(mailboxes, &row->mailbox_id, &listed, 1, err) : PH_OK;
    if (result == PH_OK) {
        result = ph_store_imap_uid_get(mailboxes->db, &row->message_id, &row->mailbox_id, &now, err);
    }
    if (result == PH_OK) {
        char text[PH_UUID_TEXT_LEN + 1];
        ph_uuid_format(&row->message_id, text);
        /* What comes from another datacenter comes in any order, and late after its link was down. */
        if (mailboxes->caps.writes_arrive_late &&
            ph_real_us(mailboxes->clock) < ph_uuid_unix_us(&row->message_id) + ARRIVAL_US) {
            return ph_fail(err, PH_EUNAVAILABLE, "message %s: its content has not been replicated here yet",
                           text);
        }
        /* Only an answer of every datacenter shows that none has it. */
        const bool was_everywhere = ph_db_set_everywhere(true);
        result = ph_db_may_lag(mailboxes->db)
                     ? ph_store_imap_uid_get(mailboxes->db, &row->message_id, &row->mailbox_id, &now, err)
                     : PH_OK;
        (void)ph_db_set_everywhere(was_everywhere);
        return result == PH_OK ? ph_fail(err, PH_ECORRUPT, "message %s: its content is missing", text)
                               : result;
    }
    return result;
}

static int init_reader(const struct ph_message_row *row, struct ph_message_reader *out_reader,
                       struct ph_error *err)
{
    *out_reader = (struct ph_message_reader){.size = row->full_content_octets};
    if (row->body_start_octet > row->full_content_octets) {
        return ph_fail(err, PH_ECORRUPT, "imapUidTable: the body offset is past the end of the message");
    }
    uint64_t body_octets = row->full_content_octets - row->body_start_octet;
    ph_blob_reader_init_part(&out_reader->header, &row->header_content,
                             row->has_body_content ? &row->body_content : NULL, 0, row->body_start_octet);
    ph_blob_reader_init_part(&out_reader->body, &row->body_content, &row->header_content,
                             row->body_start_octet, body_octets);
    return PH_OK;
}

static int open_reader(struct ph_mailboxes *mailboxes, const struct ph_message_row *row,
                       enum ph_message_part part, struct ph_message_reader *out_reader, struct ph_error *err)
{
    struct ph_blob_reader *const readers[] = {&out_reader->header, &out_reader->body};
    int result = ph_blob_open_first(mailboxes->blobs, readers, part == PH_MESSAGE_WHOLE ? 2 : 1, err);
    if (result != PH_OK) {
        ph_message_close(out_reader);
    }
    if (result != PH_ENOTFOUND) {
        return result;
    }
    result = judge_missing(mailboxes, row, err);
    if (result != PH_ECORRUPT || !ph_db_may_lag(mailboxes->db) || ph_db_reads_everywhere()) {
        return result;
    }
    /* The link may have been down while the content was read. */
    (void)ph_db_set_everywhere(true);
    result = init_reader(row, out_reader, err);
    result = result == PH_OK ? open_reader(mailboxes, row, part, out_reader, err) : result;
    (void)ph_db_set_everywhere(false);
    return result;
}

int ph_message_row_open(struct ph_mailboxes *mailboxes, struct ph_message_row *row, enum ph_message_part part,
                        struct ph_message_reader *out_reader, struct ph_error *err)
{
    int result = init_reader(row, out_reader, err);
    return result == PH_OK ? open_reader(mailboxes, row, part, out_reader, err) : result;
}

struct finding {
    struct ph_blob_store *blobs;
    const struct ph_uuid *mailbox;
    const struct ph_uuid *id;
    struct ph_message_reader *reader;
    struct ph_message_row row;
    bool has_reader;
};

/* The row, then the guess at its content. */
static int take_found(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct finding *finding = ctx;
    struct ph_error ignored = {0};
    if (index == 0) {
        int result = ph_store_imap_uid_take(rows, finding->id, finding->mailbox, &finding->row, err);
        return result == 1   ? PH_OK
               : result == 0 ? ph_fail(err, PH_ENOTFOUND, "no such message in this mailbox")
                             : result;
    }
    finding->has_reader = ph_message_row_is_complete(&finding->row) &&
                          init_reader(&finding->row, finding->reader, &ignored) == PH_OK;
    if (finding->has_reader) {
        ph_blob_take_guess(finding->blobs, finding->id, rows, &finding->reader->header);
    }
    return PH_OK;
}

void ph_message_asking_init(struct ph_message_asking *asking, struct ph_mailboxes *mailboxes,
                            const struct ph_uuid *mailbox, const struct ph_uuid *id)
{
    asking->mailbox = mailbox;
    asking->id = id;
    asking->reads[0] = ph_store_imap_uid_read(id, mailbox, asking->params[0]);
    const size_t count = ph_blob_guess(mailboxes->blobs, id, asking->params[1], &asking->reads[1]) ? 2 : 1;
    asking->round = (struct ph_db_asking){.reads = asking->reads, .count = count};
}

int ph_message_open_asked(struct ph_mailboxes *mailboxes, struct ph_message_asking *asking,
                          enum ph_message_part part, struct ph_message_reader *out_reader,
                          struct ph_error *err)
{
    struct finding finding = {
        .blobs = mailboxes->blobs, .mailbox = asking->mailbox, .id = asking->id, .reader = out_reader};
    int result = ph_db_take(mailboxes->db, &asking->round, take_found, &finding, err);
    if (finding.has_reader) {
        return open_reader(mailboxes, &finding.row, part, out_reader, err);
    }
    if (result == PH_ECORRUPT) {
        /* It is the database that is damaged: the message may be there once that is restored. */
        return ph_fail(err, PH_EUNAVAILABLE, "%s", err->text);
    }
    if (result == PH_OK && (part != PH_MESSAGE_HEADER || !ph_message_row_has_header(&finding.row))) {
        result = ph_message_row_complete(mailboxes, &finding.row, err);
    }
    return result != PH_OK ? result : ph_message_row_open(mailboxes, &finding.row, part, out_reader, err);
}

int ph_message_rows_open(struct ph_mailboxes *mailboxes, const struct ph_message_row *const *rows,
                         unsigned count, enum ph_message_part part, struct ph_message_reader *readers,
                         struct ph_error *err)
{
    struct ph_blob_reader *parts[2 * PH_MESSAGES_AT_ONCE];
    unsigned part_count = 0;
    int result = PH_OK;
    for (unsigned i = 0; i < count; i++) {
        int made = init_reader(rows[i], &readers[i], err);
        result = result == PH_OK ? made : result;
        parts[part_count++] = &readers[i].header;
        if (part == PH_MESSAGE_WHOLE) {
            parts[part_count++] = &readers[i].body;
        }
    }
    result = result == PH_OK ? ph_blob_open_first(mailboxes->blobs, parts, part_count, err) : result;
    for (unsigned i = 0; result != PH_OK && i < count; i++) {
        ph_message_close(&readers[i]);
    }
    return result;
}

int ph_message_look(struct ph_mailboxes *mailboxes, struct ph_message_reader *reader, struct ph_error *err)
{
    int result = ph_blob_look(mailboxes->blobs, &reader->header, err);
    return result == PH_OK ? ph_blob_look(mailboxes->blobs, &reader->body, err) : result;
}

void ph_message_seek(struct ph_message_reader *reader, uint64_t offset)
{
    uint64_t header = reader->header.size;
    reader->header.offset = offset < header ? offset : header;
    reader->body.offset = offset < header ? 0 : offset - header;
}

void ph_message_close(struct ph_message_reader *reader)
{
    ph_blob_close(&reader->header);
    ph_blob_close(&reader->body);
}

int ph_message_open(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                    const struct ph_mailbox *mailbox, const struct ph_uuid *id,
                    struct ph_message_reader *out_reader, struct ph_error *err)
{
    *out_reader = (struct ph_message_reader){.size = 0};
    int result = ph_rights_check(mailboxes, access, mailbox, PH_RIGHT_READ, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_message_row row;
    result = ph_message_row_get(mailboxes, &mailbox->id, id, &row, err);
    return result != PH_OK ? result : ph_message_row_open(mailboxes, &row, PH_MESSAGE_WHOLE, out_reader, err);
}

int ph_message_read(struct ph_mailboxes *mailboxes, struct ph_message_reader *reader, size_t max,
                    struct ph_buf *out, struct ph_error *err)
{
    /* The header alone first: who wants no more never has the body opened. */
    if (reader->header.offset < reader->header.size) {
        return ph_blob_read(mailboxes->blobs, &reader->header, max, out, err);
    }
    return ph_blob_read(mailboxes->blobs, &reader->body, max, out, err);
}
