/* SPDX-License-Identifier: Apache-2.0 */
/* Reads any bytes as a quantity, as a mistyped name, and as text for a terminal. */
#include <stdlib.h>

#include "app/command/terminal.h"
#include "app/config/suggestion.h"
#include "base/quantity.h"
#include "base/utf8.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const units[] = {"bytes", "KiB", "milliseconds", "days", "messages", ""};
    const struct ph_bytes text = ph_bytes_of(data, size);
    uint64_t number = 0;
    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        (void)ph_quantity_problem(ph_quantity_parse(text, units[i], &number), units[i]);
    }
    struct ph_suggestion suggestion = {.typed = text};
    ph_suggestion_offer(&suggestion, PH_BYTES("user remove"));
    ph_suggestion_offer(&suggestion, text);

    struct ph_buf safe = PH_BUF(SIZE_MAX / 2);
    ph_terminal_escape(text, &safe);
    for (struct ph_bytes rest = ph_buf_view(&safe); rest.len > 0;) {
        uint32_t code = 0;
        if (!ph_utf8_next(&rest, &code) || code < 0x20 || (code >= 0x7F && code <= 0x9F)) {
            abort();
        }
    }
    ph_buf_fini(&safe);
    return 0;
}
