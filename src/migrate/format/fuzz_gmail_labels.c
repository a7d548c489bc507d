/* SPDX-License-Identifier: Apache-2.0 */
/* Parses arbitrary bytes as X-Gmail-Labels. Every message must get a mailbox, and no mailbox name may be empty. */
#include <stdlib.h>

#include "migrate/format/gmail_labels.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_gmail_language language = {0};
    struct ph_gmail_labels labels;
    ph_gmail_labels_init(&labels);
    ph_gmail_language_add(&language, ph_bytes_of(data, size));
    ph_gmail_labels_parse(&labels, &language, ph_bytes_of(data, size));
    const struct ph_bytes names = ph_buf_view(&labels.mailboxes);
    if (names.len < 2 || names.ptr[0] == '\n' || names.ptr[names.len - 1] != '\n' ||
        memmem(names.ptr, names.len, "\n\n", 2) != NULL) {
        abort();
    }
    ph_gmail_labels_fini(&labels);
    return 0;
}
