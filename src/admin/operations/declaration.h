/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What each operation declares in operations.def: who may run it, which arguments name users or domains, and how it is
 * audited. An operation that declares nothing is recorded as a change, and only the admin socket and the server may run it.
 *
 * Threads: any. Nothing here blocks.
 */
#ifndef PH_ADMIN_OPERATIONS_DECLARATION_H
#define PH_ADMIN_OPERATIONS_DECLARATION_H

#include <jansson.h>
#include <stdbool.h>

#include "base/bytes.h"

enum ph_op_flag {
    /* For the audit log: */
    PH_OP_EXEMPT = 1 << 0,      /* it changes nothing and shows no mail */
    PH_OP_READS = 1 << 1,       /* it shows or exports mail, scripts or password hashes */
    PH_OP_HAS_DRY_RUN = 1 << 2, /* with "dry-run" it is exempt */
    PH_OP_BATCH = 1 << 3,       /* a client repeats it for each batch, and one record stands for many calls */
    PH_OP_OF_ALL = 1 << 4,      /* without a target it is about all users */
    PH_OP_ACCESS = 1 << 5,      /* it can give someone access to the account or its mail */

    PH_OP_TASK = 1 << 6,      /* it can run as a task */
    PH_OP_NO_EMPTY = 1 << 7,  /* it deletes data, so an empty argument must not count as an omitted one */
    PH_OP_ON_MIRROR = 1 << 8, /* a mirror accepts it although it is a change */
    /* A caller with limited domains needs to name nothing: the operation itself leaves out the rest (ph_op_covers). */
    PH_OP_NARROWS = 1 << 9,
    /* It removes, locks or unlocks an account, or all of a domain. Like PH_OP_ACCESS, it is refused if that user's role is wider than the caller's grant. */
    PH_OP_CONTROLS = 1 << 14,
    PH_OP_DRY_RUN_READS = 1 << 15, /* with "dry-run" it changes nothing, but can show mail */
    PH_OP_NOT_OWN = 1 << 16,    /* an administrator with a second factor cannot run it on their own account */
    PH_OP_EVERY_USER = 1 << 17, /* given a domain, it deletes mail of each user in it, now or later */
};

struct ph_operation;

struct ph_op_declaration {
    const char *name;
    int (*run)(struct ph_operation *op);
    unsigned scopes; /* of auth/credential/tokens.h; any one of them is enough */
    unsigned flags;
    /*
     * The only arguments that a task, or a caller with limited domains, may give. Those with a leading "@" name users, addresses
     * or domains. Such a caller must give at least one of them, and all that it gives must be in its domains. The first is the account
     * that the operation acts on. One with a leading ">" is a destination, which may also be outside the site.
     */
    const char *arguments;
};

/* Returns NULL for an unknown NAME. */
const struct ph_op_declaration *ph_op_declaration(const char *name);
/* Reports whether the operation NAME has FLAG. */
bool ph_op_has_flag(const char *name, enum ph_op_flag flag);
/* Numbers the operations from 1, for metrics. */
unsigned ph_op_number(const struct ph_op_declaration *declaration);

enum ph_op_argument {
    PH_OP_ARGUMENT_UNDECLARED,
    PH_OP_ARGUMENT_PLAIN,
    PH_OP_ARGUMENT_NAME,
    PH_OP_ARGUMENT_DESTINATION
};
enum ph_op_argument ph_op_argument(const struct ph_op_declaration *declaration, const char *key);
/* Returns the value in ARGUMENTS of the first argument that is declared with "@", or NULL. */
const json_t *ph_op_first_name(const struct ph_op_declaration *declaration, const json_t *arguments);

#endif
