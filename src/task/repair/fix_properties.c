/* SPDX-License-Identifier: Apache-2.0 */
#include "task/repair/fix_properties.h"

#include "base/local.h"
#include "db/cluster.h"
#include "store/cluster/fill_time.h"
#include "store/message/properties.h"
#include "task/repair/repair-private.h"

enum { PIECE_BYTES = 64 << 10 };
enum { KIND_MISSING, KIND_UNREADABLE };

static const char *const pass_names[] = {"messages", NULL};

static const struct ph_repair_kind kinds[] = {
    [KIND_MISSING] = {"mime-properties",
                      "James shows a message as plain text, because its MIME properties are missing",
                      "writes them from the content"},
    [KIND_UNREADABLE] = {"content-unreadable",
                         "a message lacks its MIME properties, and its content cannot be read",
                         "none: restore the content from a backup"},
};

/* Clears *WANTS_MORE once PARSER has read enough. */
static int parse_blob(struct ph_blob_store *blobs, struct ph_blob_reader *reader,
                      struct ph_james_parser *parser, bool *wants_more, struct ph_error *err)
{
    struct ph_buf piece = PH_BUF((size_t)4 * PIECE_BYTES);
    int result = PH_OK;
    while (*wants_more && reader->offset < reader->size) {
        ph_buf_clear(&piece);
        result = ph_blob_read(blobs, reader, PIECE_BYTES, &piece, err);
        if (result != PH_OK || piece.len == 0) {
            break;
        }
        *wants_more = ph_james_parser_feed(parser, ph_buf_view(&piece));
    }
    ph_blob_close(reader);
    ph_buf_fini(&piece);
    return result;
}

/* Sets the properties of ROW from its content. */
static int parse_content(struct ph_blob_store *blobs, struct ph_message_row *row, struct ph_arena *arena,
                         struct ph_error *err)
{
    if (!ph_message_row_is_complete(row) || row->body_start_octet > row->full_content_octets) {
        return ph_fail(err, PH_ECORRUPT, "messageV3: a row is incomplete");
    }
    struct ph_james_parser parser;
    struct ph_blob_reader reader;
    bool wants_more = true;
    ph_james_parser_init(&parser, arena);
    ph_blob_reader_init_part(&reader, &row->header_content, &row->body_content, 0, row->body_start_octet);
    int result = parse_blob(blobs, &reader, &parser, &wants_more, err);
    if (result == PH_OK) {
        ph_blob_reader_init_part(&reader, &row->body_content, &row->header_content, row->body_start_octet,
                                 row->full_content_octets - row->body_start_octet);
        result = parse_blob(blobs, &reader, &parser, &wants_more, err);
    }
    row->properties = ph_james_parser_finish(&parser);
    return result;
}

/* Writes the properties of ROW until they are visible. Clears *EXISTS if the message was deleted in the meantime. */
static int fill(const struct ph_repair_options *options, const struct ph_message_row *row,
                struct ph_arena *arena, bool *exists, bool *out_is_filled, struct ph_error *err)
{
    for (unsigned attempt = 0;; attempt++) {
        const uint64_t at_us = ph_fill_time_us(attempt, row->written_us, ph_db_message_time_us(options->db));
        struct ph_properties_row stored;
        const int result = ph_store_properties_get(options->db, &row->message_id, &stored, exists, err);
        *out_is_filled = result == PH_OK && *exists && stored.has_properties;
        if (result != PH_OK || !*exists || *out_is_filled || attempt == PH_FILL_ATTEMPTS) {
            return result;
        }
        struct ph_plan plan;
        ph_plan_init(&plan, arena);
        ph_store_properties_fill(&plan, row, at_us);
        PH_TRY(ph_db_apply(options->db, &plan, err));
    }
}

static int repair_message(struct ph_repair_run *run, const struct ph_uuid *id, struct ph_arena *arena,
                          struct ph_error *err)
{
    const struct ph_repair_options *options = run->options;
    struct ph_repair_finding finding = {.kind = KIND_MISSING, .message = *id};
    struct ph_properties_row row;
    bool exists;
    PH_TRY(ph_store_properties_get(options->db, id, &row, &exists, err));
    if (!exists || row.has_properties) {
        return PH_OK;
    }
    if (options->is_dry_run) {
        return ph_repair_report(run, &finding, err);
    }
    int result = parse_content(options->blobs, &row.message, arena, err);
    if (result == PH_OK) {
        result = fill(options, &row.message, arena, &exists, &finding.is_repaired, err);
    } else if (result == PH_ENOTFOUND || result == PH_ECORRUPT) {
        finding.kind = KIND_UNREADABLE;
        result = ph_store_properties_get(options->db, id, &row, &exists, err);
    }
    return result == PH_OK && exists ? ph_repair_report(run, &finding, err) : result;
}

static int verify(struct ph_repair_run *run, void *suspects, size_t count, struct ph_error *err)
{
    const struct ph_uuid *ids = suspects;
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        struct ph_arena arena;
        ph_arena_init(&arena, 0);
        result = repair_message(run, &ids[i], &arena, err);
        ph_arena_fini(&arena);
        result = result == PH_OK ? ph_long_walk_pace(&run->walk, 1, err) : result;
    }
    return result;
}

static int each_row(const struct ph_properties_row *row, void *ctx, struct ph_error *err)
{
    struct ph_repair_run *run = ctx;
    int result = ph_repair_advance(run, row->token, err);
    run->counts->rows[0]++;
    if (result == PH_OK && !row->has_properties) {
        result = ph_repair_suspect(run, &row->message.message_id, err);
    }
    return result == PH_OK ? ph_long_walk_pace(&run->walk, 1, err) : result;
}

static int scan(struct ph_repair_run *run, struct ph_error *err)
{
    struct ph_db *db = run->options->db;
    return ph_store_has_properties(db) ? ph_store_properties_walk(db, run->walk.position, each_row, run, err)
                                       : PH_OK;
}

/* A row is written by one statement, so there is no write in flight to wait for. */
const struct ph_repair ph_repair_properties = {
    .name = "mime-properties",
    .scope = PH_REPAIR_JAMES_KEYSPACE,
    .kinds = kinds,
    .members = PH_REPAIR_HAS_MESSAGE,
    .row_names = {"message_rows", "other_rows"},
    .passes = pass_names,
    .resumes_by_token = true,
    .has_fixed_recheck = true,
    .suspects_max = 256,
    .suspect_bytes = sizeof(struct ph_uuid),
    .state_bytes = sizeof(struct ph_repair_run),
    .scan = scan,
    .verify = verify,
};
