/* SPDX-License-Identifier: Apache-2.0 */
/*
 * BODY[section]<partial> and BINARY (RFC 9051 sections 6.4.5.1 and 7.5.2): where the octets are. A section that the
 * message does not have is NIL.
 *
 * HEADER.FIELDS of fields that are covered come from the row; others from the header, as much of it as
 * PH_IMAP_HEADER_MAX. An empty line ends the answer (RFC 9051 section 6.4.5.1), also where the header has none.
 */
#include "imap/fetch/fetch.h"

#include "imap/format.h"
#include "mime/header.h"

static bool is_named(const struct ph_imap_section *section, struct ph_bytes name)
{
    for (size_t i = 0; i < section->field_count; i++) {
        /* Most are told apart by their length. */
        if (section->fields[i].len == name.len && ph_bytes_ieq(section->fields[i], name)) {
            return true;
        }
    }
    return false;
}

void ph_imap_filter_fields(struct ph_bytes header, const struct ph_imap_section *section, struct ph_buf *out)
{
    bool is_not = section->text == PH_IMAP_TEXT_HEADER_FIELDS_NOT;
    struct ph_header_field field;
    /* Fields that are wanted stand next to each other mostly, and go out as one. */
    struct ph_bytes run = {NULL, 0};
    while (ph_header_next(&header, &field)) {
        if (is_named(section, field.name) != is_not) {
            run = run.len == 0 ? field.whole : ph_bytes_of(run.ptr, run.len + field.whole.len);
        } else {
            ph_buf_bytes(out, run);
            run.len = 0;
        }
    }
    ph_buf_bytes(out, run);
    /* The last line of a header without an empty line may lack its end. */
    if (run.len > 0 && !ph_bytes_eq(ph_bytes_from(run, run.len - 2), PH_BYTES("\r\n"))) {
        ph_buf_str(out, "\r\n");
    }
    ph_buf_str(out, "\r\n");
}

static bool is_fields(const struct ph_imap_section *section)
{
    return section->text == PH_IMAP_TEXT_HEADER_FIELDS || section->text == PH_IMAP_TEXT_HEADER_FIELDS_NOT;
}

static struct ph_imap_place place_of_message(const struct ph_message *message, enum ph_imap_section_text text)
{
    switch (text) {
    case PH_IMAP_TEXT_HEADER:
    case PH_IMAP_TEXT_HEADER_FIELDS:
    case PH_IMAP_TEXT_HEADER_FIELDS_NOT:
    case PH_IMAP_TEXT_MIME: return (struct ph_imap_place){.is_there = true, .size = message->header_bytes};
    case PH_IMAP_TEXT_TEXT:
        return (struct ph_imap_place){
            .is_there = true, .offset = message->header_bytes, .size = message->size - message->header_bytes};
    case PH_IMAP_TEXT_ALL: break;
    }
    return (struct ph_imap_place){.is_there = true, .size = message->size};
}

static struct ph_imap_place place_of_part(const struct ph_message *message, const struct ph_part *root,
                                          const struct ph_imap_section *section)
{
    const struct ph_part *part = ph_part_find(root, section->parts, (unsigned)section->part_count);
    if (part == NULL) {
        return (struct ph_imap_place){.is_there = false};
    }
    uint64_t body = message->header_bytes;
    bool is_header = section->text == PH_IMAP_TEXT_HEADER || is_fields(section);
    if (is_header || section->text == PH_IMAP_TEXT_TEXT) {
        if (part->kind != PH_PART_MESSAGE || part->children == NULL) {
            return (struct ph_imap_place){.is_there = false};
        }
        part = part->children;
    }
    if (section->text == PH_IMAP_TEXT_MIME && part == root) {
        return place_of_message(message, PH_IMAP_TEXT_HEADER);
    }
    if (is_header || section->text == PH_IMAP_TEXT_MIME) {
        return (struct ph_imap_place){
            .is_there = true, .offset = body + part->header_offset, .size = part->header_bytes};
    }
    return (struct ph_imap_place){.is_there = true,
                                  .offset = body + ph_part_offset(part),
                                  .size = part->octets,
                                  .encoding = ph_part_encoding(part)};
}

static const struct ph_imap_planned *planned_of(const struct ph_imap_fetching *fetching,
                                                const struct ph_imap_fetch_item *item)
{
    return &fetching->planned[item - fetching->fetch->items];
}

static void put_name(struct ph_buf *out, const struct ph_imap_fetching *fetching,
                     const struct ph_imap_fetch_item *item)
{
    ph_buf_bytes(out, planned_of(fetching, item)->label);
    ph_buf_byte(out, ' ');
}

/* The part of SIZE octets that <offset.length> asks for. */
static void clip(const struct ph_imap_fetch_item *item, uint64_t size, uint64_t *out_offset,
                 uint64_t *out_size)
{
    *out_offset = 0;
    *out_size = size;
    if (item->has_partial) {
        *out_offset = item->offset < size ? item->offset : size;
        uint64_t left = size - *out_offset;
        *out_size = item->length < left ? item->length : left;
    }
}

static void open_memory(struct ph_conn *conn, struct ph_imap_fetching *fetching,
                        const struct ph_imap_fetch_item *item)
{
    uint64_t offset;
    uint64_t size;
    clip(item, fetching->memory.len, &offset, &size);
    put_name(ph_conn_out(conn), fetching, item);
    ph_imap_put_literal(ph_conn_out(conn), size);
    fetching->source = (struct ph_imap_source){
        .kind = PH_IMAP_SOURCE_MEMORY, .offset = offset, .left = size, .promised = size};
}

/* As ph_imap_filter_fields, of a header of which it is known what stands where. */
static void put_listed_fields(struct ph_conn *conn, const struct ph_imap_fetching *fetching,
                              const struct ph_imap_fetch_item *item, struct ph_bytes header)
{
    const struct ph_listed_field *fields = fetching->row.envelope_index;
    unsigned count = fetching->row.envelope_fields;
    uint64_t names = planned_of(fetching, item)->names;
    struct ph_buf *out = ph_conn_out(conn);
    size_t len = 2;
    for (unsigned i = 0; i < count; i++) {
        len += (names >> fields[i].name & 1) != 0 ? fields[i].length : 0U;
    }
    put_name(out, fetching, item);
    ph_imap_put_literal(out, len);
    size_t start = out->len;
    struct ph_bytes run = ph_bytes_first(header, 0);
    for (unsigned i = 0; i < count; i++) {
        bool is_wanted = (names >> fields[i].name & 1) != 0;
        run.len += is_wanted ? fields[i].length : 0U;
        if (!is_wanted) {
            ph_buf_bytes(out, run);
            run = ph_bytes_of(run.ptr + run.len + fields[i].length, 0);
        }
    }
    ph_buf_bytes(out, run);
    ph_buf_str(out, "\r\n");
    ph_imap_replace_nuls(out, start);
}

/* HEADER.FIELDS and HEADER.FIELDS.NOT, of the header that is in MEMORY or in the row. */
static int open_fields(struct ph_conn *conn, struct ph_imap_session *session,
                       struct ph_imap_fetching *fetching, const struct ph_imap_fetch_item *item,
                       const struct ph_imap_place *place, struct ph_error *err)
{
    const struct ph_imap_section *section = &item->section;
    bool is_in_row = planned_of(fetching, item)->is_covered && fetching->row.has_envelope;
    struct ph_bytes header;
    if (!is_in_row || !ph_summary_fields(fetching->row.envelope, &header)) {
        int result = ph_imap_fetch_read(conn, session, fetching, place->offset, place->size, err);
        if (result != PH_OK) {
            return result;
        }
        header = ph_buf_view(&fetching->memory);
    } else if (fetching->row.envelope_fields > 0 && !item->has_partial) {
        put_listed_fields(conn, fetching, item, header);
        return PH_OK;
    }
    ph_buf_clear(&fetching->scratch);
    ph_imap_filter_fields(header, section, &fetching->scratch);
    struct ph_buf filtered = fetching->scratch;
    fetching->scratch = fetching->memory;
    fetching->memory = filtered;
    open_memory(conn, fetching, item);
    return PH_OK;
}

static void open_content(struct ph_conn *conn, struct ph_imap_fetching *fetching,
                         const struct ph_imap_fetch_item *item, const struct ph_imap_place *place)
{
    uint64_t offset;
    uint64_t size;
    clip(item, place->size, &offset, &size);
    put_name(ph_conn_out(conn), fetching, item);
    ph_imap_put_literal(ph_conn_out(conn), size);
    fetching->source = (struct ph_imap_source){
        .kind = PH_IMAP_SOURCE_CONTENT, .offset = place->offset + offset, .left = size, .promised = size};
}

/* RFC 3516 section 4.3. */
static int open_binary(struct ph_conn *conn, struct ph_imap_session *session,
                       struct ph_imap_fetching *fetching, const struct ph_imap_fetch_item *item,
                       const struct ph_imap_place *place, struct ph_error *err)
{
    struct ph_buf *out = ph_conn_out(conn);
    struct ph_transfer transfer;
    if (!ph_transfer_init(&transfer, place->encoding)) {
        fetching->has_unknown = true;
        put_name(out, fetching, item);
        ph_buf_str(out, item->kind == PH_IMAP_FETCH_BINARY_SIZE ? "0" : "NIL");
        return PH_OK;
    }
    uint64_t whole = 0;
    bool has_nul = false;
    int result = ph_imap_fetch_measure(conn, session, fetching, place, &whole, &has_nul, err);
    if (result != PH_OK) {
        return result;
    }
    put_name(out, fetching, item);
    if (item->kind == PH_IMAP_FETCH_BINARY_SIZE) {
        ph_buf_u64(out, whole);
        return PH_OK;
    }
    uint64_t offset;
    uint64_t size;
    clip(item, whole, &offset, &size);
    ph_buf_str(out, has_nul ? "~" : "");
    ph_imap_put_literal(out, size);
    fetching->source = (struct ph_imap_source){.kind = PH_IMAP_SOURCE_DECODED,
                                               .offset = place->offset,
                                               .left = place->size,
                                               .skip = offset,
                                               .promised = size,
                                               .transfer = transfer};
    return PH_OK;
}

int ph_imap_fetch_place(struct ph_conn *conn, struct ph_imap_session *session,
                        struct ph_imap_fetching *fetching, const struct ph_imap_section *section,
                        struct ph_imap_place *out_place, struct ph_error *err)
{
    const struct ph_message *message = &fetching->row.message;
    *out_place = place_of_message(message, section->text);
    if (section->part_count > 0) {
        int result = ph_imap_fetch_tree(conn, session, fetching, err);
        if (result != PH_OK) {
            return result;
        }
        *out_place = place_of_part(message, fetching->tree, section);
    }
    /* Rows that lie must not lead behind the end of the message. */
    if (out_place->offset > message->size || out_place->size > message->size - out_place->offset) {
        return ph_fail(err, PH_ECORRUPT,
                       "message with UID %llu: its MIME structure extends past the end of the message",
                       (unsigned long long)message->uid);
    }
    return PH_OK;
}

int ph_imap_fetch_section(struct ph_conn *conn, struct ph_imap_session *session,
                          struct ph_imap_fetching *fetching, const struct ph_imap_fetch_item *item,
                          struct ph_error *err)
{
    const struct ph_imap_section *section = &item->section;
    struct ph_imap_place place;
    int result = ph_imap_fetch_place(conn, session, fetching, section, &place, err);
    if (result != PH_OK) {
        return result;
    }
    bool is_binary = item->kind == PH_IMAP_FETCH_BINARY || item->kind == PH_IMAP_FETCH_BINARY_SIZE;
    if (!place.is_there) {
        put_name(ph_conn_out(conn), fetching, item);
        ph_buf_str(ph_conn_out(conn), item->kind == PH_IMAP_FETCH_BINARY_SIZE ? "0" : "NIL");
        return PH_OK;
    }
    if (is_binary) {
        return open_binary(conn, session, fetching, item, &place, err);
    }
    if (is_fields(section)) {
        return open_fields(conn, session, fetching, item, &place, err);
    }
    open_content(conn, fetching, item, &place);
    return PH_OK;
}
