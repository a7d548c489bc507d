/* SPDX-License-Identifier: Apache-2.0 */
#include "store/message/properties.h"

#include <arpa/inet.h>

#include "db/james_tables.h"
#include "db/statement_ids.h"

/* The parameters that both writes start with, and the most that either has. */
enum { COMMON_PARAMS = 14, PARAMS_MAX = COMMON_PARAMS + 5 };

bool ph_store_has_properties(struct ph_db *db)
{
    return ph_db_has_james_tables(db, PH_JAMES_MIME_PROPERTIES);
}

static uint8_t *put_length(uint8_t *at, size_t length)
{
    const uint32_t big_endian = htonl((uint32_t)length);
    memcpy(at, &big_endian, sizeof big_endian);
    return at + sizeof big_endian;
}

/* Serializes a list (1 string per element) or a map (2) for the CQL protocol. */
static struct ph_value collection(const struct ph_james_strings *strings, size_t per_element,
                                  struct ph_arena *arena)
{
    size_t size = sizeof(uint32_t);
    for (size_t i = 0; i < strings->count; i++) {
        size += sizeof(uint32_t) + strings->items[i].len;
    }
    uint8_t *bytes = ph_arena_alloc(arena, size);
    uint8_t *at = put_length(bytes, strings->count / per_element);
    for (size_t i = 0; i < strings->count; i++) {
        at = put_length(at, strings->items[i].len);
        memcpy(at, strings->items[i].ptr, strings->items[i].len);
        at += strings->items[i].len;
    }
    return ph_blob(ph_bytes_of(bytes, size));
}

static struct ph_value text_or_null(struct ph_bytes text)
{
    return text.ptr == NULL ? ph_null() : ph_text(text);
}

static void set_common(const struct ph_message_row *row, struct ph_arena *arena,
                       struct ph_value out_params[COMMON_PARAMS])
{
    const struct ph_james_properties *properties = row->properties;
    const struct ph_value params[COMMON_PARAMS] = {
        ph_uuid_value(&row->message_id),
        ph_i64((int64_t)(row->full_content_octets - row->body_start_octet)),
        ph_i64((int64_t)properties->lines),
        ph_text(properties->media_type),
        ph_text(properties->subtype),
        text_or_null(properties->id),
        text_or_null(properties->description),
        text_or_null(properties->location),
        text_or_null(properties->md5),
        text_or_null(properties->encoding),
        text_or_null(properties->disposition),
        collection(&properties->languages, 1, arena),
        collection(&properties->type_parameters, 2, arena),
        collection(&properties->disposition_parameters, 2, arena),
    };
    memcpy(out_params, params, sizeof params);
}

void ph_store_properties_insert(struct ph_plan *plan, const struct ph_message_row *row)
{
    struct ph_value params[PARAMS_MAX] = {
        [COMMON_PARAMS] = ph_time_ms(row->internal_date_ms),
        ph_i64((int64_t)row->body_start_octet),
        ph_i64((int64_t)row->full_content_octets),
        ph_blob_id_value(&row->body_content),
        ph_blob_id_value(&row->header_content),
    };
    set_common(row, plan->arena, params);
    ph_plan_add_values(plan, PH_STAGE_CONTENT, PH_STMT_MESSAGE_PROPERTIES_INSERT, 0, params, PARAMS_MAX);
}

void ph_store_properties_fill(struct ph_plan *plan, const struct ph_message_row *row, uint64_t at_us)
{
    struct ph_value params[COMMON_PARAMS + 1] = {[COMMON_PARAMS] = ph_i64((int64_t)at_us)};
    set_common(row, plan->arena, params);
    ph_plan_add_values(plan, PH_STAGE_CONTENT, PH_STMT_MESSAGE_PROPERTIES_FILL, 0, params, COMMON_PARAMS + 1);
}

static int take(struct ph_rows *rows, struct ph_properties_row *out_row, struct ph_error *err)
{
    struct ph_bytes media_type;
    int64_t written_us = 0;
    *out_row = (struct ph_properties_row){0};
    if (!ph_row_i64(rows, 0, &out_row->token) || !ph_row_uuid(rows, 1, &out_row->message.message_id)) {
        return ph_fail(err, PH_ECORRUPT, "messageV3: a row has no key");
    }
    ph_message_row_fill(&out_row->message, rows, 2);
    out_row->has_properties = ph_row_bytes(rows, 7, &media_type);
    (void)ph_row_i64(rows, 8, &written_us);
    out_row->message.written_us = (uint64_t)written_us;
    return PH_OK;
}

int ph_store_properties_get(struct ph_db *db, const struct ph_uuid *message,
                            struct ph_properties_row *out_row, bool *out_exists, struct ph_error *err)
{
    struct ph_rows *rows;
    *out_exists = false;
    int result = ph_db_query(db, &rows, err, PH_STMT_MESSAGE_PROPERTIES_GET, ph_uuid_value(message));
    if (result != PH_OK) {
        return result;
    }
    result = ph_rows_next(rows, err);
    if (result == 1) {
        *out_exists = true;
        result = take(rows, out_row, err);
    }
    ph_rows_end(&rows);
    return result;
}

int ph_store_properties_walk(struct ph_db *db, int64_t after,
                             int (*each)(const struct ph_properties_row *row, void *ctx,
                                         struct ph_error *err),
                             void *ctx, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_MESSAGE_PROPERTIES_WALK, ph_i64(after));
    if (result != PH_OK) {
        return result;
    }
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_properties_row row;
        result = take(rows, &row, err);
        result = result == PH_OK ? each(&row, ctx, err) : result;
        if (result != PH_OK) {
            break;
        }
    }
    ph_rows_end(&rows);
    return result;
}
