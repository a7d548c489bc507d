/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Removes the content of messages that James wrote. James stores each attachment a second time, as a blob that a row of
 * attachmentV2 refers to. With deduplication only that row is removed, which lets James's garbage collector free the blob.
 */
#include <stdlib.h>

#include <jansson.h>
#include <openssl/evp.h>

#include "base/local.h"
#include "base/mem.h"
#include "blob/james/sharing-private.h"
#include "db/james_tables.h"
#include "db/statement_ids.h"

struct attachment {
    struct ph_uuid key;
    const struct ph_uuid *message;
};

struct removal {
    struct ph_blob_store *store;
    struct ph_plan *plan;
    const struct ph_uuid *messages;
    struct attachment *attachments;
    size_t attachment_count;
};

bool ph_james_may_have_written(const struct ph_blob_store *store, const struct ph_blob_id *header)
{
    return store->james != NULL &&
           (header == NULL || ph_james_blob_name_parse(header).origin != PH_JAMES_OURS);
}

/* The key of attachmentV2 is the version 3 UUID of the attachment's id, without a namespace. */
static bool attachment_key(const char *id, struct ph_uuid *out_key)
{
    if (id == NULL || EVP_Digest(id, strlen(id), out_key->b, NULL, EVP_md5(), NULL) != 1) {
        return false;
    }
    out_key->b[6] = (uint8_t)((out_key->b[6] & 0x0F) | 0x30);
    out_key->b[8] = (uint8_t)((out_key->b[8] & 0x3F) | 0x80);
    return true;
}

static void add_attachments(struct removal *removal, const struct ph_uuid *message, struct ph_bytes text)
{
    json_auto_t *list = json_loadb((const char *)text.ptr, text.len, JSON_ALLOW_NUL, NULL);
    const size_t count = json_array_size(list);
    if (count > 0) {
        removal->attachments = ph_realloc(removal->attachments,
                                          (removal->attachment_count + count) * sizeof *removal->attachments);
    }
    for (size_t i = 0; i < count; i++) {
        struct attachment *attachment = &removal->attachments[removal->attachment_count];
        attachment->message = message;
        if (attachment_key(json_string_value(json_object_get(json_array_get(list, i), "id")),
                           &attachment->key)) {
            removal->attachment_count++;
        }
    }
}

static int take_message(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    struct removal *removal = ctx;
    int result = ph_rows_next(rows, err);
    if (result != 1) {
        return result;
    }
    struct ph_blob_id header;
    struct ph_blob_id body;
    struct ph_bytes attachments;
    ph_blob_remove(removal->store, removal->plan, &removal->messages[index],
                   ph_row_blob_id(rows, 0, &header) ? &header : NULL,
                   ph_row_blob_id(rows, 1, &body) ? &body : NULL);
    if (ph_row_bytes(rows, 2, &attachments)) {
        add_attachments(removal, &removal->messages[index], attachments);
    }
    return PH_OK;
}

/* An attachment that does not name this message as its owner may belong to several, as in old versions of James. */
static int take_attachment(struct ph_rows *rows, size_t index, void *ctx, struct ph_error *err)
{
    const struct removal *removal = ctx;
    const struct attachment *attachment = &removal->attachments[index];
    struct ph_uuid owner;
    struct ph_blob_id blob;
    int result = ph_rows_next(rows, err);
    if (result == 1 && ph_row_uuid(rows, 0, &owner) && ph_uuid_eq(&owner, attachment->message) &&
        ph_row_blob_id(rows, 1, &blob)) {
        ph_plan_add(removal->plan, PH_STAGE_REMOVE_CONTENT, PH_STMT_CONTENT_ATTACHMENT_DELETE_UNREFERENCED,
                    ph_uuid_value(attachment->message), ph_uuid_value(&attachment->key));
        ph_blob_remove(removal->store, removal->plan, attachment->message, NULL, &blob);
    }
    return result < 0 ? result : PH_OK;
}

static int read_each(struct removal *removal, ph_stmt_id stmt, size_t count, struct ph_error *err)
{
    if (count == 0) {
        return PH_OK;
    }
    const bool is_message = stmt == PH_STMT_CONTENT_JAMES_GET;
    PH_LOCAL_HEAP struct ph_value *params = ph_alloc(count * sizeof *params);
    PH_LOCAL_HEAP struct ph_db_read *reads = ph_alloc(count * sizeof *reads);
    for (size_t i = 0; i < count; i++) {
        params[i] = ph_uuid_value(is_message ? &removal->messages[i] : &removal->attachments[i].key);
        reads[i] = (struct ph_db_read){stmt, 1, &params[i]};
    }
    return ph_db_query_each(removal->store->james->db, reads, count, NULL,
                            is_message ? take_message : take_attachment, removal, err);
}

int ph_james_remove(struct ph_blob_store *store, struct ph_plan *plan, const struct ph_uuid *messages,
                    size_t count, struct ph_error *err)
{
    struct removal removal = {.store = store, .plan = plan, .messages = messages};
    int result = read_each(&removal, PH_STMT_CONTENT_JAMES_GET, count, err);
    if (result == PH_OK && removal.attachment_count > 0 &&
        ph_db_has_james_tables(store->james->db, PH_JAMES_ATTACHMENTS)) {
        result = read_each(&removal, PH_STMT_CONTENT_ATTACHMENT_GET, removal.attachment_count, err);
    }
    free(removal.attachments);
    return result;
}
