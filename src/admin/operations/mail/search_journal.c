/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/mail/search_journal.h"

#include <string.h>

#include "mailbox/fts/message_text.h"
#include "mime/header.h"

enum { USUAL_BYTES = 16 * 1024 };

int ph_search_is_journal_copy(struct ph_mail_scan *scan, struct ph_bytes fields, bool *out_is_copy,
                              struct ph_error *err)
{
    struct ph_bytes value = {0};
    *out_is_copy = false;
    if (!ph_header_find(fields, PH_BYTES("From"), &value) ||
        !ph_bytes_starts(ph_bytes_trim(value), PH_BYTES("Mail Delivery System <MAILER-DAEMON@"))) {
        return PH_OK;
    }
    struct ph_bytes header = {0};
    const int result = ph_mail_scan_header(scan, &header, err);
    *out_is_copy = result == PH_OK && ph_header_find(header, PH_BYTES("X-Journal-Report"), &value);
    return result;
}

/* Takes the lines up to the next empty one from *REST. Returns false if there is none. */
static bool take_block(struct ph_bytes *rest, struct ph_bytes *out_block)
{
    const uint8_t *end = rest->len == 0 ? NULL : memmem(rest->ptr, rest->len, "\r\n\r\n", 4);
    *out_block = ph_bytes_first(*rest, end == NULL ? rest->len : (size_t)(end - rest->ptr) + 2);
    *rest = ph_bytes_from(*rest, end == NULL ? rest->len : out_block->len + 2);
    return end != NULL;
}

/* Each of the two MIME parts starts with a header of its own. Returns whether BODY has the end of the message's header. */
static bool split(struct ph_bytes body, struct ph_journaled *out_journaled)
{
    struct ph_bytes part_header;
    (void)take_block(&body, &part_header);
    (void)take_block(&body, &out_journaled->envelope);
    (void)take_block(&body, &part_header);
    return take_block(&body, &out_journaled->header);
}

int ph_search_read_journaled(struct ph_mail_scan *scan, struct ph_journaled *out_journaled,
                             struct ph_error *err)
{
    static const size_t sizes[] = {USUAL_BYTES, PH_MESSAGE_TEXT_HEADER_MAX};
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        struct ph_bytes body = {0};
        const int result = ph_mail_scan_body(scan, sizes[i], &body, err);
        if (result != PH_OK || split(body, out_journaled) || body.len < sizes[i]) {
            return result;
        }
    }
    return ph_fail(err, PH_ELIMIT,
                   "the envelope and the header in this journal copy are too large to be searched");
}
