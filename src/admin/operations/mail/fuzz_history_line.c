/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Any bytes may be read as a line of the message history. As a value that a sender chose, they read back as a JSON parser reads
 * them, and cannot forge another member or an id.
 */
#include <stdlib.h>

#include "admin/operations/mail/history_read.h"

#define ID "f5ba2a10-dc4a-11f0-8000-000000000001"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(bool holds)
{
    if (!holds) {
        abort();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    json_t *ids = json_pack("{s:b}", ID, true);
    struct ph_bytes value;
    struct ph_history_line line = {ph_bytes_of(data, size), &arena};
    (void)ph_history_line_member(&line, "sender", &value);
    check(value.len <= size);
    (void)ph_history_line_has_id(&line, ids);

    struct ph_log log;
    struct ph_log_line written;
    ph_log_init(&log, -1, PH_LOG_JSON, PH_LOG_INFO, &ph_clock_system);
    ph_log_begin(&written, &log, PH_LOG_INFO, "refused");
    ph_log_bytes(&written, "sender", ph_bytes_of(data, size));
    written.text[written.len++] = '}';
    line.text = ph_bytes_of(written.text, written.len);
    json_t *event = json_loadb(written.text, written.len, 0, NULL);
    check(event != NULL && ph_history_line_member(&line, "sender", &value));
    check(ph_bytes_eq(value, ph_history_text(event, "sender")));
    check(!ph_history_line_member(&line, "user", &value) && !ph_history_line_has_id(&line, ids));
    json_decref(event);
    json_decref(ids);
    ph_arena_fini(&arena);
    return 0;
}
