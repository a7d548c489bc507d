/* SPDX-License-Identifier: Apache-2.0 */
/* Passes the Sieve scripts of an import's source (migrate/scripts.h) to the operation "import script". */
#ifndef PH_ADMIN_SCRIPT_IMPORT_H
#define PH_ADMIN_SCRIPT_IMPORT_H

#include "admin/account/account_import.h"
#include "migrate/scripts.h"

struct ph_script_import {
    const struct ph_account_import *account;
    bool replaces; /* overwrite scripts of the same name, and activate what is active at the source */
    /* A JSON array that gets {name, active, active_at_source, bytes, state} for each script. The state is imported, present, kept if the
     * store has another script of that name, or deactivated. */
    json_t *scripts;
    void (*problem)(void *ctx, const char *where, const char *text);
    void *ctx;
};

/* IMPORT is borrowed for as long as the receiver is used. */
struct ph_script_receiver ph_script_import_receiver(struct ph_script_import *import);
/* Deactivates the user's active script, if there is one, because the source has none. */
int ph_script_import_deactivate(const struct ph_script_import *import, struct ph_error *err) PH_MUST_USE;

#endif
