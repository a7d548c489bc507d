/* SPDX-License-Identifier: Apache-2.0 */
/* A stored list of logins: no crash, and what is read from it survives being written and read again. */
#include "account/login_list.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct ph_bytes rewrite(struct ph_bytes text, struct ph_arena *arena)
{
    struct ph_login_list list = {0};
    ph_login_list_parse(&list, text, 0);
    text = ph_login_list_format(&list, arena);
    ph_login_list_fini(&list);
    return text;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    const struct ph_bytes first = rewrite(ph_bytes_of(data, size), &arena);
    if (!ph_bytes_eq(first, rewrite(first, &arena))) {
        abort();
    }
    ph_arena_fini(&arena);
    return 0;
}
