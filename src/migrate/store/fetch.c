/* SPDX-License-Identifier: Apache-2.0 */
/* It uses only requests that every release with mirrors answers. */
#include "migrate/store/fetch.h"

#include <stdlib.h>

#include "base/local.h"
#include "migrate/store/migration-private.h"
#include "migrate/store/protocol.h"
#include "migrate/store/queued.h"

enum { DESCRIPTION_BYTES_MAX = 65536 };

/* An answer is one record. The content of a message in a mailbox follows it, and that of a queued message is part of it. */
struct answer {
    struct ph_buf record;
    struct ph_spool *content;
};

static int receive(void *ctx, struct ph_bytes bytes, struct ph_error *err)
{
    struct answer *answer = ctx;
    struct ph_buf *record = &answer->record;
    while (bytes.len > 0) {
        const uint64_t size =
            record->len < PH_FLAT_ROW_LENGTH_BYTES ? PH_FLAT_ROW_LENGTH_BYTES : ph_flat_row_size(record->ptr);
        if (size > record->max) {
            return ph_fail(err, PH_ECORRUPT, "the description of a message is too long");
        }
        if (record->len == size) {
            return ph_spool_write(answer->content, bytes, err);
        }
        const struct ph_bytes piece = ph_bytes_first(bytes, (size_t)size - record->len);
        ph_buf_bytes(record, piece);
        bytes = ph_bytes_from(bytes, piece.len);
    }
    return PH_OK;
}

static int take_queued(struct answer *answer, struct ph_error *err)
{
    struct ph_queued queued;
    const int result = ph_queued_decode(ph_buf_view(&answer->record), &queued, err);
    free(queued.message.recipients);
    return result == PH_OK ? ph_spool_write(answer->content, queued.content, err) : result;
}

static int check_stored(const struct answer *answer, struct ph_error *err)
{
    struct ph_flat_row row;
    PH_TRY(ph_content_decode(ph_buf_view(&answer->record), &row, err));
    if (row.at[PH_CONTENT_ERROR].type != PH_VALUE_NULL) {
        return ph_fail(err, PH_ECORRUPT, "the other copy is damaged too");
    }
    if (row.at[PH_CONTENT_DIGEST].type == PH_VALUE_NULL) {
        return ph_fail(err, PH_ENOTFOUND, "the other copy does not have the message");
    }
    return (uint64_t)row.at[PH_CONTENT_SIZE].i64 == answer->content->size
               ? PH_OK
               : ph_fail(err, PH_ECORRUPT, "message content is truncated");
}

int ph_fetch_message(ph_fetch_ask *ask, void *ctx, const struct ph_uuid *id, bool is_queued,
                     struct ph_spool *out, struct ph_error *err)
{
    const struct ph_place place = {.message = *id}; /* the source finds the mailbox */
    struct answer answer = {PH_BUF(is_queued ? UINT32_MAX : DESCRIPTION_BYTES_MAX), out};
    struct ph_buf request = PH_BUF(SIZE_MAX);
    if (is_queued) {
        ph_flat_row_put(&request, ph_i64(PH_REQUEST_QUEUE_CONTENT), ph_i64(0),
                        ph_blob(ph_bytes_of(id, sizeof *id)));
    } else {
        ph_flat_row_put(&request, ph_i64(PH_REQUEST_CONTENT), ph_i64(0),
                        ph_blob(ph_bytes_of(&place, sizeof place)));
    }
    ph_spool_clear(out);
    int result = ask(ctx, ph_buf_view(&request), receive, &answer, err);
    if (result == PH_OK) {
        result = is_queued ? take_queued(&answer, err) : check_stored(&answer, err);
    }
    ph_buf_fini(&request);
    ph_buf_wipe(&answer.record);
    return result;
}
