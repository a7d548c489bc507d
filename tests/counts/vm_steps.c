/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A preloaded library that adds up the virtual machine steps of all SQLite statements, and prints "vm-steps N" to standard error on exit.
 */
#include <dlfcn.h>
#include <sqlite3.h>
#include <stdatomic.h>
#include <stdio.h>

static atomic_ullong steps;

int sqlite3_reset(sqlite3_stmt *stmt)
{
    int (*reset)(sqlite3_stmt *) = dlsym(RTLD_NEXT, "sqlite3_reset");
    int (*status)(sqlite3_stmt *, int, int) = dlsym(RTLD_NEXT, "sqlite3_stmt_status");
    if (stmt != NULL) {
        steps += (unsigned)status(stmt, SQLITE_STMTSTATUS_VM_STEP, 1);
    }
    return reset(stmt);
}

__attribute__((destructor)) static void print_steps(void)
{
    dprintf(2, "vm-steps %llu\n", steps);
}
