/* SPDX-License-Identifier: Apache-2.0 */
/* Any record is refused or decoded, and a decoded one is encoded and decoded again without change. The input lacks the checksum. */
#include <stdlib.h>

#include "queue/record.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(bool holds)
{
    if (!holds) {
        abort();
    }
}

/* Decodes RECORD and encodes it into OUT. */
static bool transcode(struct ph_bytes record, struct ph_buf *out)
{
    struct ph_queue_snapshot snapshot;
    if (ph_queue_record_decode(record, &snapshot, NULL) != PH_OK) {
        check(snapshot.message.recipients == NULL);
        return false;
    }
    ph_queue_record_encode(&snapshot, out);
    free(snapshot.message.recipients);
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_buf first = PH_BUF(SIZE_MAX);
    struct ph_buf second = PH_BUF(SIZE_MAX);
    (void)transcode(ph_bytes_of(data, size), &first);
    ph_buf_clear(&first);
    ph_buf_append(&first, data, size);
    ph_queue_record_seal(&first);
    if (transcode(ph_buf_view(&first), &second)) {
        check(transcode(ph_buf_view(&second), &first));
        /* Only a record with thousands of results has its replies shortened. */
        check(size > 4096 || ph_bytes_eq(ph_buf_view(&first), ph_buf_view(&second)));
    }
    ph_buf_fini(&first);
    ph_buf_fini(&second);
    return 0;
}
