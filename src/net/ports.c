/* SPDX-License-Identifier: Apache-2.0 */
#include "net/ports.h"

#include <stdbool.h>

static bool is_limited;
static uint8_t allowed[(UINT16_MAX + 1) / 8];

void ph_ports_note(const uint16_t *ports, size_t count)
{
    is_limited = true;
    for (size_t i = 0; i < count; i++) {
        allowed[ports[i] / 8] |= (uint8_t)(1U << (ports[i] % 8U));
    }
}

int ph_port_check(uint16_t port, struct ph_error *err)
{
    return !is_limited || (allowed[port / 8] & 1U << (port % 8U)) != 0
               ? PH_OK
               : ph_fail(
                     err, PH_EDENIED,
                     "the sandbox blocks connections to port %u: add it to sandbox.connect_ports, and restart the server",
                     port);
}
