/* SPDX-License-Identifier: Apache-2.0 */
/*
 * IMAP URLs, and the APPEND arguments that carry them: an accepted URL names a message and has a clean mailbox name.
 */
#include <stdlib.h>

#include "base/utf8.h"
#include "imap/parse/append.h"
#include "imap/parse/url.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void check_url(struct ph_bytes text, struct ph_arena *arena)
{
    struct ph_imap_url url;
    if (!ph_imap_url_parse(text, arena, &url)) {
        return;
    }
    check(text.len <= PH_IMAP_URL_MAX && url.uid > 0 && url.length > 0);
    check(ph_utf8_is_valid(url.mailbox) && ph_bytes_find(url.mailbox, '\0') == url.mailbox.len);
    for (size_t i = 0; i < url.section.part_count; i++) {
        check(url.section.parts[i] > 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct ph_bytes input = ph_bytes_of(data, size);
    struct ph_arena arena;
    struct ph_imap_reader reader;
    struct ph_imap_append_state state = {0};
    struct ph_imap_append_step *step;
    ph_arena_init(&arena, 0);
    check_url(input, &arena);
    ph_imap_reader_init(&reader, input, &arena, false);
    if (ph_imap_append_steps(&reader, &state, &step)) {
        check(step != NULL && step->kind == PH_IMAP_APPEND_BEGIN);
        for (; step != NULL; step = step->next) {
            check((step->next == NULL) ==
                  (step->kind == PH_IMAP_APPEND_LITERAL || step->kind == PH_IMAP_APPEND_STORE));
            if (step->kind == PH_IMAP_APPEND_URL) {
                check_url(step->url, &arena);
            }
        }
    }
    ph_arena_fini(&arena);
    return 0;
}
