/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a restored store equal to a whole store that continues its backup or is a promoted mirror of it, and then adds the backup's
 * deleted mail and what never reached the mirror. Threads: one. Blocking. */
#ifndef PH_APP_CLI_RESTORE_CATCH_UP_H
#define PH_APP_CLI_RESTORE_CATCH_UP_H

#include "app/cli/restore/outcome.h"

struct ph_catch_up {
    struct ph_restore_outcome *outcome;
    const struct ph_config *config; /* that TARGET was opened with */
    const struct ph_replaced_store *origin;
    const struct ph_side_store *backup; /* a temporary copy of the generation */
    struct ph_side_store *target;       /* it is opened again; in a dry run, another temporary copy */
    const struct ph_lineage *lineage;
};

/* *OUT_IS_EQUAL is false if ORIGIN has turned out to be damaged. TARGET then has all the backup's mail, and needs a recovery. */
int ph_catch_up_run(const struct ph_catch_up *catch_up, bool *out_is_equal, struct ph_error *err) PH_MUST_USE;

#endif
