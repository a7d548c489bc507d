/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The database cannot compare, measure or filter an encrypted value, and two encryptions of one value differ. It can copy one, and test
 * it for null.
 */
#include "db/encrypted_columns.h"

#include <assert.h>
#include <endian.h>

#include "db/restored.h"
#include "db/statement_ids.h"

/* A mark's value is its time of expiry, which ANNOTATION_PURGE compares. */
static bool is_mark(struct ph_bytes key)
{
    return ph_bytes_starts(key, PH_BYTES("#"));
}

/* A restore writes this row without the key. */
static bool is_restore_marker(struct ph_bytes name)
{
    return ph_bytes_eq(name, PH_BYTES(PH_RESTORED_MARKER));
}

/* clang-format off */
#define TEXT(name) {(name), true}
#define MESSAGE_KEYS {{"mailboxId"}, {"messageId"}}
#define COLUMN(id, ...) static const struct ph_encrypted_column id = {__VA_ARGS__}
COLUMN(envelope, "envelope", MESSAGE_KEYS);
COLUMN(structure, "bodystructure", MESSAGE_KEYS);
COLUMN(preview, "preview", MESSAGE_KEYS, .is_text = true);
COLUMN(text_block, "textblock.data", {{"id"}}, .is_empty_if_damaged = true);
COLUMN(annotation_text, "annotation.value", {{"mailboxId"}, TEXT("key")}, .is_text = true, .stays_readable = is_mark);
COLUMN(annotation_bytes, "annotation.octets", {{"mailboxId"}, TEXT("key")}, .stays_readable = is_mark);
COLUMN(queue_record, "outboundQueue.record", {{"id"}}, .is_empty_if_damaged = true);
COLUMN(lane_record, "outboundMessage.record", {{"id"}}, .is_empty_if_damaged = true);
COLUMN(lane_reason, "outboundLog.reason", {{"segment"}, {"id"}}, .is_text = true);
COLUMN(submission, "outboundSubmissions.data", {TEXT("user"), {"topic"}, {"event"}}, .is_text = true);
COLUMN(dkim_key, "outboundDkimKey.private_key", {TEXT("domain"), TEXT("selector")});
COLUMN(acme_state, "acmeState.data", {TEXT("kind"), TEXT("name")}, .is_text = true);
COLUMN(secret, "secret.value", {TEXT("name")});
COLUMN(node_secret, "clusternode.secret", {{"id"}});
COLUMN(audit_record, "auditLog.record", {{"id"}}, .is_text = true);
COLUMN(task_arguments, "tasks.arguments", {{"id"}}, .is_text = true);
COLUMN(task_result, "tasks.information", {{"id"}}, .is_text = true);
COLUMN(progress_position, "taskprogress.position", {TEXT("name")}, .stays_readable = is_restore_marker);
COLUMN(progress_state, "taskprogress.state", {TEXT("name")}, .is_text = true, .stays_readable = is_restore_marker);

#define P(position) {.param = (position)}
#define C(position) {.column = (position)}
#define SUMMARY(first) {{&envelope, (first)}, {&structure, (first) + 1}, {&preview, (first) + 2}}
#define ANNOTATION(first) {{&annotation_text, (first)}, {&annotation_bytes, (first) + 1}}

static const struct ph_encrypted_statement statements[PH_STMT_COUNT] = {
    [PH_STMT_IMAP_UID_INSERT] = {SUMMARY(11), {P(2), P(1)}},
    [PH_STMT_IMAP_UID_INSERT_KEPT] = {SUMMARY(18), {P(2), P(1)}},
    [PH_STMT_IMAP_UID_COPY] = {SUMMARY(18), {P(2), P(1)}},
    [PH_STMT_IMAP_UID_GET] = {{{&envelope, 9}}, {P(2), P(1)}},
    [PH_STMT_IMAP_UID_STATE_GET] = {SUMMARY(17), {P(2), P(1)}},
    [PH_STMT_IMAP_UID_STATE_GET_SURE] = {SUMMARY(17), {P(2), P(1)}},
    [PH_STMT_IMAP_UID_STATE_LIST] = {SUMMARY(17), {C(20), P(1)}},
    [PH_STMT_IMAP_UID_STATE_LIST_SURE] = {SUMMARY(17), {C(20), P(1)}},
    [PH_STMT_DELETION_FIND_KEYS] = {{{&envelope, 5}}, {P(1), C(7)}},
    [PH_STMT_DELETION_FIND_RANGE] = {{{&envelope, 5}}, {P(1), C(7)}},
    [PH_STMT_IMAP_UID_STATE_VIEW] = {SUMMARY(17), {C(20), P(1)}},
    [PH_STMT_MESSAGE_ID_INSERT] = {SUMMARY(11), {P(1), P(3)}},
    [PH_STMT_MESSAGE_ID_INSERT_KEPT] = {SUMMARY(18), {P(1), P(3)}},
    [PH_STMT_MESSAGE_SUMMARY_INSERT] = {{{&envelope, 4}, {&structure, 5}}, {P(1), P(3)}},
    [PH_STMT_MESSAGE_ID_ROWS_ENVELOPE] = {{{&envelope, 9}}, {P(1), C(2)}},
    [PH_STMT_MESSAGE_ID_ROWS_STRUCTURE] = {{{&structure, 10}}, {P(1), C(2)}},
    [PH_STMT_MESSAGE_ID_ROWS_SUMMARY] = {{{&envelope, 9}, {&structure, 10}}, {P(1), C(2)}},
    [PH_STMT_MESSAGE_ID_ROWS_PREVIEW] = {SUMMARY(9), {P(1), C(2)}},
    [PH_STMT_MESSAGE_ID_NAMED_ENVELOPE] = {{{&envelope, 9}}, {P(1), C(2)}},
    [PH_STMT_MESSAGE_ID_NAMED_STRUCTURE] = {{{&structure, 10}}, {P(1), C(2)}},
    [PH_STMT_MESSAGE_ID_NAMED_SUMMARY] = {{{&envelope, 9}, {&structure, 10}}, {P(1), C(2)}},
    [PH_STMT_MESSAGE_ID_NAMED_PREVIEW] = {SUMMARY(9), {P(1), C(2)}},
    [PH_STMT_METADATA_FILL_TRUTH] = {{{&envelope, 9}, {&structure, 10}}, {P(2), P(1)}},
    [PH_STMT_METADATA_FILL_PROJECTION] = {{{&envelope, 9}, {&structure, 10}}, {P(2), P(1)}},
    [PH_STMT_METADATA_PREVIEW_TRUTH] = {{{&preview, 4}}, {P(2), P(1)}},
    [PH_STMT_METADATA_PREVIEW_PROJECTION] = {{{&preview, 4}}, {P(2), P(1)}},
    [PH_STMT_OLD_KEYS_SWITCH] = {SUMMARY(18), {P(2), P(1)}},
    [PH_STMT_OLD_KEYS_LISTED] = {SUMMARY(18), {P(2), P(1)}},

    [PH_STMT_TEXT_BLOCK_PUT] = {{{&text_block, 2}}, {P(1)}},
    [PH_STMT_TEXT_BLOCK_GET] = {{{&text_block, 1}}, {P(1)}},

    [PH_STMT_ANNOTATION_PUT] = {ANNOTATION(3), {P(1), P(2)}},
    [PH_STMT_ANNOTATION_PUT_EXPIRING] = {{{&annotation_text, 3}}, {P(1), P(2)}},
    [PH_STMT_ANNOTATION_GET] = {{{&annotation_text, 1}}, {P(1), P(2)}},
    [PH_STMT_ANNOTATION_LIST] = {ANNOTATION(2), {P(1), C(1)}},
    [PH_STMT_ACCOUNT_CHANGES] = {ANNOTATION(2), {P(1), C(1)}},
    [PH_STMT_ACCOUNT_STATES] = {ANNOTATION(2), {P(1), C(1)}},
    [PH_STMT_SCRIPT_CONTENT_GET] = {ANNOTATION(2), {P(1), C(1)}},
    [PH_STMT_MIGRATE_ANNOTATIONS] = {ANNOTATION(3), {C(1), C(2)}},
    [PH_STMT_MIGRATE_ANNOTATIONS_OF] = {ANNOTATION(3), {C(1), C(2)}},

    [PH_STMT_QUEUE_INSERT] = {{{&queue_record, 3}}, {P(1)}},
    [PH_STMT_QUEUE_UPDATE] = {{{&queue_record, 2}}, {P(1)}},
    [PH_STMT_QUEUE_GET] = {{{&queue_record, 2}}, {C(1)}},
    [PH_STMT_QUEUE_PAGE] = {{{&queue_record, 2}}, {C(1)}},
    [PH_STMT_CHECK_QUEUE_PAGE] = {{{&queue_record, 5}}, {C(1)}},
    [PH_STMT_LANE_MESSAGE_PUT] = {{{&lane_record, 4}}, {P(1)}},
    [PH_STMT_LANE_MESSAGE_UPDATE] = {{{&lane_record, 2}}, {P(1)}},
    [PH_STMT_LANE_MESSAGE_GET] = {{{&lane_record, 3}}, {P(1)}},
    [PH_STMT_LANE_REQUEST_ANSWER] = {{{&lane_reason, 4}}, {P(1), P(2)}},
    [PH_STMT_LANE_REQUEST_LIST] = {{{&lane_reason, 5}}, {P(1), C(1)}},
    [PH_STMT_SUBMISSION_PUT] = {{{&submission, 5}}, {P(1), P(2), P(3)}},
    [PH_STMT_SUBMISSION_EVENTS] = {{{&submission, 3}}, {P(1), P(2), C(1)}},
    [PH_STMT_MIGRATE_SUBMISSIONS] = {{{&submission, 5}}, {C(1), C(2), C(3)}},
    [PH_STMT_MIGRATE_SUBMISSIONS_OF] = {{{&submission, 5}}, {C(1), C(2), C(3)}},

    [PH_STMT_DKIM_KEY_PUT] = {{{&dkim_key, 7}}, {P(1), P(2)}},
    [PH_STMT_DKIM_KEY_LIST] = {{{&dkim_key, 6}}, {P(1), C(1)}},
    [PH_STMT_MIGRATE_DKIM_KEYS] = {{{&dkim_key, 7}}, {C(1), C(2)}},
    [PH_STMT_MIGRATE_DKIM_KEYS_OF] = {{{&dkim_key, 7}}, {C(1), C(2)}},
    [PH_STMT_ACME_STATE_PUT] = {{{&acme_state, 3}}, {P(1), P(2)}},
    [PH_STMT_ACME_STATE_GET] = {{{&acme_state, 1}}, {P(1), P(2)}},
    [PH_STMT_ACME_STATE_LIST] = {{{&acme_state, 2}}, {P(1), C(1)}},
    [PH_STMT_MIGRATE_ACME_STATES] = {{{&acme_state, 3}}, {C(1), C(2)}},
    [PH_STMT_SECRET_INSERT] = {{{&secret, 2}}, {P(1)}},
    [PH_STMT_SECRET_GET] = {{{&secret, 1}}, {P(1)}},
    [PH_STMT_MIGRATE_SECRET_PUT] = {{{&secret, 2}}, {P(1)}},
    [PH_STMT_MIGRATE_SECRETS] = {{{&secret, 2}}, {C(1)}},
    [PH_STMT_CLUSTER_NODE_PUT] = {{{&node_secret, 5}}, {P(1)}},
    [PH_STMT_CLUSTER_NODE_LIST] = {{{&node_secret, 5}}, {C(1)}},

    [PH_STMT_AUDIT_PUT] = {{{&audit_record, 3}}, {P(2)}},
    [PH_STMT_AUDIT_PAGE] = {{{&audit_record, 2}}, {C(1)}},
    [PH_STMT_MIGRATE_AUDIT_RECORDS] = {{{&audit_record, 2}}, {C(1)}},
    [PH_STMT_TASK_PUT] = {{{&task_arguments, 3}, {&task_result, 11}}, {P(1)}},
    [PH_STMT_TASK_GET] = {{{&task_arguments, 2}, {&task_result, 10}}, {C(1)}},
    [PH_STMT_TASK_LIST] = {{{&task_arguments, 2}, {&task_result, 10}}, {C(1)}},
    [PH_STMT_TASK_PROGRESS_PUT] = {{{&progress_position, 2}, {&progress_state, 3}}, {P(1)}},
    [PH_STMT_TASK_PROGRESS_GET] = {{{&progress_position, 1}, {&progress_state, 2}}, {P(1)}},
};
/* clang-format on */

const struct ph_encrypted_statement *ph_encrypted_statement(ph_stmt_id stmt)
{
    return statements[stmt].places[0].column != NULL ? &statements[stmt] : NULL;
}

const struct ph_encrypted_column *ph_encrypted_column_named(const char *name)
{
    for (size_t stmt = 0; stmt < PH_STMT_COUNT; stmt++) {
        const struct ph_encrypted_place *places = statements[stmt].places;
        for (size_t i = 0; i < PH_ENCRYPTED_PLACES_MAX && places[i].column != NULL; i++) {
            if (strcmp(places[i].column->name, name) == 0) {
                return places[i].column;
            }
        }
    }
    return NULL;
}

struct ph_bytes ph_encrypted_context(const struct ph_encrypted_column *column, const struct ph_value *keys,
                                     struct ph_arena *arena)
{
    struct ph_bytes parts[PH_ROW_KEYS_MAX];
    size_t count = 0;
    size_t len = strlen(column->name);
    size_t at = len;
    for (; count < PH_ROW_KEYS_MAX && column->keys[count].name != NULL; count++) {
        assert(column->keys[count].is_text || keys[count].type == PH_VALUE_UUID);
        parts[count] =
            column->keys[count].is_text ? keys[count].bytes : ph_bytes_of(keys[count].uuid.b, PH_UUID_BYTES);
        len += sizeof(uint32_t) + parts[count].len;
    }
    uint8_t *context = memcpy(ph_arena_alloc(arena, len), column->name, at);
    for (size_t i = 0; i < count; i++) {
        const uint32_t prefix = htobe32((uint32_t)parts[i].len);
        memcpy(context + at, &prefix, sizeof prefix);
        if (parts[i].len > 0) {
            memcpy(context + at + sizeof prefix, parts[i].ptr, parts[i].len);
        }
        at += sizeof prefix + parts[i].len;
    }
    return ph_bytes_of(context, len);
}
