/* SPDX-License-Identifier: Apache-2.0 */
/*
 * S3 objects as Apache James stores them: the content itself, with no record header and no compression.
 */
#include "blob/s3/store-private.h"

static int read_content(void *ctx, uint64_t offset, uint8_t *out, size_t len, struct ph_error *err)
{
    struct ph_bytes view;
    int result = ph_blob_content_view(ctx, offset, len, out, &view, err);
    if (result == PH_OK && view.ptr != out) {
        memcpy(out, view.ptr, len);
    }
    return result;
}

static int put(struct ph_s3_store *store, struct ph_blob_item *item, const char *key, struct ph_error *err)
{
    const struct ph_s3_source source = {
        .read = read_content, .ctx = &item->content, .length = ph_blob_content_bytes(&item->content)};
    return ph_s3_put(store->client, key, &source, err);
}

const struct ph_s3_layout ph_s3_layout_james = {
    .has_foreign_objects = true, .put = put, .begin = ph_s3_begin_plain};
