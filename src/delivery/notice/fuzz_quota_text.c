/* SPDX-License-Identifier: Apache-2.0 */
/* Uses the input as the sender, subject and text of a quota warning, wherever the check accepts it. No value adds a header field. */
#include <stdlib.h>

#include "delivery/notice/quota_text.h"
#include "mailbox/user/quota.h"
#include "mime/header.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ph_bytes input = ph_bytes_of(data, size);
    const struct ph_bytes none = PH_BYTES("");
    const struct ph_quota_template template = {
        ph_quota_template_check_from(input, NULL) == PH_OK ? input : none,
        ph_quota_template_check_subject(input, NULL) == PH_OK ? input : none,
        ph_quota_template_check_text(input, NULL) == PH_OK ? input : none,
    };
    const struct ph_quota quota = {.usage = {.messages = 9, .octets = 9}, .max = {10, 10}};
    struct ph_buf message = PH_BUF(SIZE_MAX);
    struct ph_header_field field;
    unsigned count = 0;
    ph_quota_letter_put(&message, &template,
                        &(struct ph_quota_letter){"example.org", 0, PH_BYTES("a@example.org"), &quota});
    for (struct ph_bytes rest = ph_buf_view(&message); ph_header_next(&rest, &field) && field.name.len > 0;) {
        count++;
    }
    if (count != 8) {
        abort();
    }
    ph_buf_fini(&message);
    return 0;
}
