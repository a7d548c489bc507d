/* SPDX-License-Identifier: Apache-2.0 */
#include "base/window.h"

void ph_window_answered(struct ph_window *window, uint64_t sent_us, uint64_t now_us, bool has_failed)
{
    const uint64_t took_us = now_us - sent_us;
    /* What it takes with the fewest under way is the measure, whatever was quicker once. */
    if (!has_failed &&
        (window->quickest_us == 0 || took_us < window->quickest_us || window->size == window->min)) {
        window->quickest_us = took_us;
    }
    if (!has_failed && (took_us <= window->harmless_us || took_us <= 2 * window->quickest_us)) {
        window->size += window->size < window->max ? 1 : 0;
    } else if (sent_us >= window->halved_us) {
        window->size = window->size / 2 > window->min ? window->size / 2 : window->min;
        window->halved_us = now_us;
    }
}
