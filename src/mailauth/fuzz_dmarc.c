/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as a DMARC record: its texts are safe in a header field, and an invalid policy never enforces anything. */
#include "mailauth/dmarc.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void check_word(const char *text)
{
    check(*text != '\0');
    for (; *text != '\0'; text++) {
        check(*text > ' ' && *text <= '~' && *text != '<' && *text != '>');
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct ph_dmarc_record record;
    if (ph_dmarc_record_parse(ph_bytes_of(data, size), &arena, &record)) {
        check(record.percent <= 100 && record.rua_count <= PH_DMARC_RUA_MAX);
        check(record.has_policy || record.p == PH_DMARC_POLICY_NONE);
        check_word(record.failure_options);
        for (unsigned i = 0; i < record.rua_count; i++) {
            check_word(record.rua[i]);
        }
    }
    ph_arena_fini(&arena);
    return 0;
}
