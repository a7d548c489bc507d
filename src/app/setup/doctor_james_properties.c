/* SPDX-License-Identifier: Apache-2.0 */
/* Finds messages that James shows as plain text, because they lack its MIME properties. */
#include <stdio.h>

#include "app/setup/doctor_james.h"

static bool count_missing(json_t *row, void *ctx)
{
    if (ph_doctor_james_text(row, "headercontent")[0] != '\0' &&
        ph_doctor_james_text(row, "mediatype")[0] == '\0') {
        ph_doctor_james_count(ctx, ph_doctor_james_text(row, "messageid"));
    }
    return true;
}

void ph_doctor_james_properties(struct ph_doctor_james *james)
{
    const struct ph_app_select select = {
        .table = "messagev3",
        .columns = "messageid, headercontent, mediatype",
        .rows_max = PH_DOCTOR_JAMES_SAMPLE,
    };
    struct ph_doctor_james_tally missing = {0};
    if (ph_app_reader_has(james->reader, "messagev3", "mediatype") &&
        ph_doctor_james_read(james, &select, count_missing, &missing) && missing.count > 0) {
        char what[sizeof missing.examples + 100];
        snprintf(what, sizeof what, "messages without MIME properties in a sample of up to %d: %zu (%s)",
                 PH_DOCTOR_JAMES_SAMPLE, missing.count, missing.examples);
        ph_doctor_advise(james->doctor,
                         "James shows these messages as plain text and hides their attachments.",
                         "run posthouse check --repair", what);
    }
}
