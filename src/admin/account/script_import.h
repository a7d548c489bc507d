/* SPDX-License-Identifier: Apache-2.0 */
/* Passes the Sieve scripts of an import's source (migrate/scripts.h) to the operation "import script". */
#ifndef PH_ADMIN_SCRIPT_IMPORT_H
#define PH_ADMIN_SCRIPT_IMPORT_H

#include "admin/account/account_import.h"
#include "migrate/scripts.h"

struct ph_script_import {
    const struct ph_account_import *account;
    bool replaces; /* overwrite scripts of the same name, and activate what is active at the source */
    /* A JSON array that gets {name, active, bytes, state} for each script. The state is imported, present, or kept if the
     * store has another script of that name. */
    json_t *scripts;
    void (*problem)(void *ctx, const char *where, const char *text);
    void *ctx;
};

/* IMPORT is borrowed for as long as the receiver is used. */
struct ph_script_receiver ph_script_import_receiver(struct ph_script_import *import);

#endif
