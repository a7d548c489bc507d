/* SPDX-License-Identifier: Apache-2.0 */
#include "upgrade/upgrade.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/bytes.h"
#include "base/local.h"

void ph_upgrade_say(const struct ph_upgrade_report *report, const char *fmt, ...)
{
    char text[1024];
    va_list arguments;
    va_start(arguments, fmt);
    (void)vsnprintf(text, sizeof text, fmt, arguments);
    va_end(arguments);
    report->each(text, NULL, report->ctx);
}

void ph_upgrade_origin_format(const struct ph_upgrade_origin *origin, char out[PH_UPGRADE_ORIGIN_TEXT_MAX])
{
    (void)snprintf(out, PH_UPGRADE_ORIGIN_TEXT_MAX, "%u %s", origin->level,
                   origin->has_unbound_values ? "unbound" : "bound");
}

int ph_upgrade_origin_parse(const char *text, struct ph_upgrade_origin *out_origin, struct ph_error *err)
{
    struct ph_bytes rest = ph_bytes_str(text);
    uint64_t level = 0;
    const bool has_level = ph_bytes_to_u64(ph_bytes_next_word(&rest), &level) && level <= UINT8_MAX;
    const struct ph_bytes values = ph_bytes_next_word(&rest);
    *out_origin = (struct ph_upgrade_origin){(unsigned)level, ph_bytes_eq(values, PH_BYTES("unbound"))};
    return has_level && (out_origin->has_unbound_values || ph_bytes_eq(values, PH_BYTES("bound")))
               ? PH_OK
               : ph_fail(err, PH_ECORRUPT, "the record of the unfinished upgrade is damaged: \"%.60s\"",
                         text);
}

int ph_upgrade_rows(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    static const struct step {
        int (*run)(const struct ph_upgrade *upgrade, struct ph_error *err);
        const char *what;
    } steps[] = {
#define STEP(function, what) {function, what},
#include "upgrade/steps.def"
#undef STEP
        {NULL, NULL},
    };
    for (const struct step *step = steps; step->run != NULL; step++) {
        ph_upgrade_say(upgrade->report, "%s", step->what);
        PH_TRY(upgrade->report->is_dry_run ? PH_OK : step->run(upgrade, err));
    }
    return PH_OK;
}
