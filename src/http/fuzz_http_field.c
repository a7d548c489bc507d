/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Any text as the value of a field: a range lies within the content; a range or an address that was taken is written and taken the same way again;
 * and what a client puts before the address of its proxy changes nothing.
 */
#include <stdlib.h>

#include "base/arena.h"
#include "http/field.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void try_range(const char *text, uint64_t size, struct ph_arena *arena)
{
    uint64_t first;
    uint64_t last;
    uint64_t again[2];
    if (!ph_http_range(text, size, &first, &last)) {
        return;
    }
    check(first <= last && last < size);
    text = ph_arena_printf(arena, "bytes=%llu-%llu", (unsigned long long)first, (unsigned long long)last);
    check(ph_http_range(text, size, &again[0], &again[1]) && again[0] == first && again[1] == last);
}

static void try_forwarded(const char *text, struct ph_arena *arena)
{
    struct ph_address peer = {.family = PH_ADDRESS_UNIX};
    struct ph_address again;
    char written[PH_ADDRESS_TEXT_MAX];
    check(ph_http_forwarded_for(ph_arena_printf(arena, "%s, 192.0.2.1", text), &again));
    ph_address_format_ip(&again, written);
    check(strcmp(written, "192.0.2.1") == 0);
    if (!ph_http_forwarded_for(text, &peer)) {
        check(peer.family == PH_ADDRESS_UNIX);
        return;
    }
    check(peer.family == PH_ADDRESS_IP && peer.port == 0);
    ph_address_format_ip(&peer, written);
    check(ph_http_forwarded_for(written, &again) && memcmp(peer.ip, again.ip, sizeof peer.ip) == 0);
}

static void try_words(const char *text, struct ph_arena *arena)
{
    bool has = ph_http_has_word(text, "upgrade");
    check(!has || strcasestr(text, "upgrade") != NULL);
    check(has == ph_http_has_word(ph_arena_printf(arena, "a,%s,b", text), "UPGRADE"));
    check(ph_http_has_word(ph_arena_printf(arena, "%s, Upgrade", text), "upgrade"));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint64_t sizes[] = {0, 1, 1000, UINT64_MAX};
    struct ph_arena arena;
    char *text = ph_bytes_dup(ph_bytes_of(data, size));
    ph_arena_init(&arena, 0);
    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        try_range(text, sizes[i], &arena);
    }
    try_forwarded(text, &arena);
    try_words(text, &arena);
    ph_arena_fini(&arena);
    free(text);
    return 0;
}
