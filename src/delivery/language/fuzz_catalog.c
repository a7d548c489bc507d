/* SPDX-License-Identifier: Apache-2.0 */
/* Uses the input as an operator's catalog, and writes a bounce with it. No text adds a header field or a bare line end. */
#include <stdlib.h>

#include "delivery/notice/dsn.h"
#include "mime/header.h"
#include "mime/newline.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_bounce(struct ph_wording wording)
{
    enum { FIELDS = 8 };
    struct ph_queue_recipient recipient = {
        "b@example.net", "", 0, {PH_QUEUE_FAILED, "5.1.1", "mx.example.net", "550 unknown", true}};
    const struct ph_queue_message message = {
        .sender = "a@example.org", .envelope_id = "", .recipients = &recipient, .recipient_count = 1};
    const struct ph_dsn_entry entry = {0, PH_DSN_FAILED, &recipient.result};
    struct ph_buf text = PH_BUF(SIZE_MAX / 2);
    struct ph_line_scan lines = {0};
    struct ph_header_field field;
    unsigned count = 0;
    ph_dsn_write(&(struct ph_dsn){.hostname = "example.org",
                                  .message = &message,
                                  .entries = &entry,
                                  .entry_count = 1,
                                  .wording = wording},
                 &text);
    for (struct ph_bytes rest = ph_buf_view(&text); ph_header_next(&rest, &field);) {
        count++;
    }
    ph_line_scan_feed(&lines, ph_buf_view(&text));
    if (count != FIELDS || lines.is_8bit || lines.has_long_line || !ph_line_scan_is_normal(&lines)) {
        abort();
    }
    ph_buf_fini(&text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_catalogs *catalogs = NULL;
    struct ph_wording wording;
    struct ph_error err = {0};
    if (ph_catalogs_new(&(struct ph_catalogs_options){.help_desk = "help@example.org"}, &catalogs, &err) !=
        PH_OK) {
        abort();
    }
    if (ph_catalogs_add(catalogs, "xx.json", ph_bytes_of(data, size), &err) == PH_OK) {
        (void)ph_catalogs_find(catalogs, ph_bytes_first(ph_bytes_of(data, size), 8), &wording);
        if (!ph_catalogs_find(catalogs, PH_BYTES("xx-yy"), &wording)) {
            abort();
        }
        check_bounce(wording);
    }
    ph_catalogs_free(&catalogs);
    return 0;
}
