/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Early returns, and local variables that clean up when their block ends.
 *
 *     PH_LOCAL_ARENA(arena);
 *     PH_TRY(read_user(db, name, &arena, &user, err));
 *     PH_TRY(check_user(&user, err));
 *     return store_user(db, &user, err);
 *
 * PH_TRY hides a return, so tools/check-returns refuses it in a function that unlocks, frees or wipes by hand.
 * Clean-up runs after the return value is computed, in the reverse order of the declarations. Initialize each such variable in its
 * declaration or in the next statement, and do not jump past one with `goto` or `case`. For a JSON value, use jansson's json_auto_t.
 * A compound literal in the argument of PH_TRY lives only until the end of that statement.
 */
#ifndef PH_BASE_LOCAL_H
#define PH_BASE_LOCAL_H

#include <stdlib.h>
#include <string.h>

#include "base/arena.h"
#include "base/buf.h"
#include "base/error.h"

/* Returns the value of the expression from the enclosing function, unless it is PH_OK. */
#define PH_TRY(...)                       \
    do {                                  \
        const int tried_ = (__VA_ARGS__); \
        if (tried_ != PH_OK) {            \
            return tried_;                \
        }                                 \
    } while (0)

/* Calls FINI with the address of the variable: `PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;` */
#define PH_LOCAL(fini) __attribute__((cleanup(fini)))

#define PH_LOCAL_ARENA(name) PH_LOCAL(ph_arena_fini) struct ph_arena name = {NULL, PH_ARENA_CHUNK_BYTES}
#define PH_LOCAL_BUF(name, max_bytes) PH_LOCAL(ph_buf_fini) struct ph_buf name = PH_BUF(max_bytes)

/* Frees the pointer that is stored at VARIABLE. */
static inline void ph_free_local(const void *variable)
{
    void *pointer;
    memcpy((void *)&pointer, variable, sizeof(pointer));
    free(pointer);
}

/* For a pointer from ph_alloc, or a PH_ARRAY, whose first member is one: `PH_LOCAL_HEAP char *copy = ph_strdup(text);` */
#define PH_LOCAL_HEAP PH_LOCAL(ph_free_local)

#endif
