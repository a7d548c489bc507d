/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A description is the name of the write, its time in microseconds, and the parameters that identify its rows in hexadecimal:
 *
 *     -app-password 1800000000000000 616e6e406578616d706c652e6f7267 70686f6e65
 */
#include "account/feed_writes.h"

#include <sodium.h>

#include "account/domain_settings.h"
#include "db/account_index.h"
#include "db/cluster.h"
#include "db/statement_ids.h"

enum {
    PARAMS_MAX = 3,
    CLOCK_ERROR_US = 1000, /* the time of a description must not be after that of its write */
    NONE = PH_STMT_COUNT,
};

static const struct write {
    const char *name; /* stored */
    unsigned stmt;
    const char *numbers; /* of its parameters */
    const char *types;   /* of each: text, blob or UUID */
    unsigned repetition;
} writes[] = {
    {"+token", PH_STMT_ADMIN_TOKEN_PUT, "123", "btt", NONE},
    {"=token", PH_STMT_ACCOUNT_MOVE_TOKEN, "12", "bt", NONE},
    {"-token", PH_STMT_ADMIN_TOKEN_DELETE, "1", "b", PH_STMT_ACCOUNT_REDO_TOKEN},
    {"+app-password", PH_STMT_APP_PASSWORD_PUT, "1", "t", NONE},
    {"-app-password", PH_STMT_APP_PASSWORD_DELETE, "12", "tt", PH_STMT_ACCOUNT_REDO_APP_PASSWORD},
    {"+mapping", PH_STMT_MAPPING_INSERT, "3", "t", NONE},
    {"-mapping", PH_STMT_MAPPING_DELETE, "123", "ttt", PH_STMT_ACCOUNT_REDO_MAPPING},
    {"-mappings", PH_STMT_MAPPING_DELETE_SOURCE, "12", "tt", PH_STMT_ACCOUNT_REDO_MAPPINGS},
    {"-user", PH_STMT_USER_DELETE, "1", "t", PH_STMT_ACCOUNT_REDO_USER},
    {"-domain", PH_STMT_DOMAIN_DELETE_UNUSED, "1", "t", PH_STMT_ACCOUNT_REDO_DOMAIN},
    {"-acl", PH_STMT_ACL_DELETE, "12", "ut", PH_STMT_ACCOUNT_REDO_ACL},
    {"-rights", PH_STMT_ACL_PUT, "125", "utt", PH_STMT_ACCOUNT_REDO_RIGHTS},
    {"+record", PH_STMT_ANNOTATION_PUT, "12", "ut", NONE},
    {"-record", PH_STMT_ANNOTATION_DELETE, "12", "ut", PH_STMT_ACCOUNT_REDO_RECORD},
    {"-records", PH_STMT_ANNOTATION_DELETE_ALL, "1", "u", PH_STMT_ACCOUNT_REDO_RECORDS},
};
enum { WRITE_COUNT = sizeof writes / sizeof writes[0] };

const char *ph_feed_write_describe(struct ph_db *db, const struct ph_plan_entry *entry, bool is_announced,
                                   struct ph_arena *arena)
{
    const struct write *write = writes;
    while (write < writes + WRITE_COUNT && write->stmt != entry->stmt) {
        write++;
    }
    const bool is_removal =
        entry->stmt == PH_STMT_ANNOTATION_DELETE || entry->stmt == PH_STMT_ANNOTATION_DELETE_ALL;
    const bool is_other_record =
        !entry->changes_access && (is_removal ? !is_announced : entry->stmt == PH_STMT_ANNOTATION_PUT);
    uint32_t datacenters[2];
    if (write == writes + WRITE_COUNT || is_other_record || ph_db_datacenters(db, datacenters, 2) < 2) {
        return NULL;
    }
    const char *text = ph_arena_printf(arena, "%s %llu", write->name,
                                       (unsigned long long)(ph_db_message_time_us(db) - CLOCK_ERROR_US));
    for (const char *number = write->numbers; *number != '\0'; number++) {
        const struct ph_value *value = &entry->params[*number - '1'];
        const struct ph_bytes bytes =
            value->type == PH_VALUE_UUID ? ph_bytes_of(value->uuid.b, PH_UUID_BYTES) : value->bytes;
        char *hex = ph_arena_alloc(arena, (2 * bytes.len) + 1);
        text = ph_arena_printf(arena, "%s %s", text,
                               sodium_bin2hex(hex, (2 * bytes.len) + 1, bytes.ptr, bytes.len));
    }
    return text;
}

/* Sets the parameters, followed by the time. Returns NULL if REST is no description. */
static const struct write *parse(struct ph_bytes rest, struct ph_arena *arena,
                                 struct ph_value out_params[PARAMS_MAX + 1])
{
    const struct ph_bytes name = ph_bytes_next_word(&rest);
    const struct write *write = writes;
    uint64_t time_us = 0;
    while (write < writes + WRITE_COUNT && !ph_bytes_eq(name, ph_bytes_str(write->name))) {
        write++;
    }
    struct ph_bytes word = ph_bytes_first(rest, ph_bytes_find(rest, ' '));
    if (write == writes + WRITE_COUNT || !ph_bytes_to_u64(word, &time_us) || time_us > INT64_MAX) {
        return NULL;
    }
    const size_t count = strlen(write->types);
    for (size_t i = 0; i < count; i++) {
        if (rest.len == word.len) {
            return NULL;
        }
        rest = ph_bytes_from(rest, word.len + 1);
        word = ph_bytes_first(rest, ph_bytes_find(rest, ' '));
        uint8_t *bytes = ph_arena_alloc(arena, (word.len / 2) + 1);
        size_t len = 0;
        struct ph_uuid id;
        if (sodium_hex2bin(bytes, word.len / 2, (const char *)word.ptr, word.len, NULL, &len, NULL) != 0 ||
            (write->types[i] == 'u' && len != PH_UUID_BYTES)) {
            return NULL;
        }
        out_params[i] = (write->types[i] == 'b' ? ph_blob : ph_text)(ph_bytes_of(bytes, len));
        if (write->types[i] == 'u') {
            memcpy(id.b, bytes, PH_UUID_BYTES);
            out_params[i] = ph_uuid_value(&id);
        }
    }
    out_params[count] = ph_i64((int64_t)time_us);
    return rest.len == word.len ? write : NULL; /* a removal without one of its keys would remove too much */
}

/* NAME is empty for the kinds that have none. */
static struct ph_db_read read_index(const char *kind, struct ph_bytes scope, struct ph_bytes name,
                                    struct ph_arena *arena)
{
    const struct ph_value params[] = {ph_text_str(kind), ph_text(scope), ph_text(name), ph_text(name),
                                      ph_i64(INT32_MAX)};
    return (struct ph_db_read){PH_STMT_ACCOUNT_INDEX_GET, sizeof params / sizeof params[0],
                               ph_arena_copy(arena, params, sizeof params)};
}

/* The announcement of a user or a mapping leads to its own row. */
size_t ph_feed_write_reads(bool has_index, struct ph_bytes description, struct ph_arena *arena,
                           struct ph_db_read out_reads[PH_FEED_WRITE_READS_MAX])
{
    struct ph_value *params = ph_arena_zalloc(arena, (PARAMS_MAX + 1) * sizeof *params);
    const struct write *write = parse(description, arena, params);
    const struct ph_bytes none = PH_BYTES("");
    if (write == NULL) {
        return 0;
    }
    switch (write->stmt) {
    case PH_STMT_APP_PASSWORD_PUT:
    case PH_STMT_APP_PASSWORD_DELETE:
        out_reads[0] = (struct ph_db_read){PH_STMT_APP_PASSWORD_LIST, 1, params};
        return 1;
    case PH_STMT_ADMIN_TOKEN_DELETE:
        out_reads[0] = (struct ph_db_read){PH_STMT_ADMIN_TOKEN_GET, 1, params};
        return 1;
    case PH_STMT_ACCOUNT_MOVE_TOKEN:
        out_reads[0] = (struct ph_db_read){PH_STMT_ADMIN_TOKEN_GET, 1, params};
        out_reads[1] = read_index(PH_INDEX_TOKEN_OWNERS, ph_token_owner(params[1].bytes), none, arena);
        return has_index ? 2 : 1;
    case PH_STMT_ADMIN_TOKEN_PUT:
        out_reads[0] = (struct ph_db_read){PH_STMT_ADMIN_TOKEN_GET, 1, params};
        out_reads[1] = read_index(PH_INDEX_TOKEN_NAMES, params[1].bytes, none, arena);
        out_reads[2] = read_index(PH_INDEX_TOKEN_OWNERS, ph_token_owner(params[2].bytes), none, arena);
        return has_index ? 3 : 1;
    case PH_STMT_MAPPING_INSERT: {
        const struct ph_bytes mapping = params[0].bytes;
        const size_t colon = ph_bytes_find(mapping, ':');
        const struct ph_bytes target = ph_bytes_from(mapping, colon == mapping.len ? 0 : colon + 1);
        out_reads[0] = (struct ph_db_read){PH_STMT_MAPPING_SOURCES, 1, params};
        out_reads[1] = read_index(PH_INDEX_TARGETS, ph_domain_of(ph_id_first_address(target)), target, arena);
        return has_index ? 2 : 1;
    }
    case PH_STMT_ACL_PUT: out_reads[0] = (struct ph_db_read){PH_STMT_ACL_MAILBOXES, 1, &params[1]}; return 1;
    case PH_STMT_ANNOTATION_PUT:
    case PH_STMT_ANNOTATION_DELETE:
        out_reads[0] = (struct ph_db_read){PH_STMT_ANNOTATION_GET, 2, params};
        return 1;
    case PH_STMT_ANNOTATION_DELETE_ALL:
        params[1] = ph_text(none);
        out_reads[0] = (struct ph_db_read){PH_STMT_ANNOTATION_LIST, 2, params};
        return 1;
    default: return 0;
    }
}

void ph_feed_write_repeat(struct ph_bytes description, struct ph_plan *plan)
{
    struct ph_value params[PARAMS_MAX + 1];
    const struct write *write = parse(description, plan->arena, params);
    if (write != NULL && write->repetition != NONE) {
        (void)ph_plan_add_values(plan, PH_STAGE_TRUTH, (ph_stmt_id)write->repetition, 0, params,
                                 (unsigned)strlen(write->types) + 1);
    }
}
