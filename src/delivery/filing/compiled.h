/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compiled Sieve scripts: the administrator's, which are read at start-up and at a reload, and a bounded cache of the users'.
 * Threads: any.
 */
#ifndef PH_DELIVERY_COMPILED_H
#define PH_DELIVERY_COMPILED_H

#include <stdatomic.h>

#include "base/array.h"
#include "delivery/delivery.h"
#include "mailbox/user/scripts.h"
#include "sieve/script.h"

struct ph_admin_script {
    char *name; /* the file's name without its directory and ".sieve" */
    struct ph_sieve_script *script;
};

struct ph_admin_scripts {
    struct ph_admin_script *items;
    size_t count;
    size_t capacity;
};

enum ph_admin_script_kind { PH_SCRIPTS_BEFORE, PH_SCRIPTS_AFTER, PH_SCRIPTS_GLOBAL, PH_SCRIPT_KINDS };

/* What the administrator has configured, as of one reading. It is immutable. */
struct ph_admin_sieve {
    atomic_uint references;
    struct ph_admin_scripts scripts[PH_SCRIPT_KINDS];
    unsigned redirects_max;
};

/* Reads and compiles the files. PH_EINVALID: a script cannot be read or does not compile. */
int ph_admin_sieve_read(const struct ph_sieve_options *options, struct ph_admin_sieve **out_sieve,
                        struct ph_error *err) PH_MUST_USE;
void ph_admin_sieve_unref(struct ph_admin_sieve **sieve);
/* Makes later script runs use SIEVE, and takes over the caller's reference. */
void ph_deliveries_set_sieve(struct ph_deliveries *deliveries, struct ph_admin_sieve **sieve);

struct ph_compiled_scripts;

/* PH_EINVALID: an administrator script cannot be read or does not compile. */
int ph_compiled_scripts_new(const struct ph_deliveries_options *options,
                            struct ph_compiled_scripts **out_cache, struct ph_error *err) PH_MUST_USE;
void ph_compiled_scripts_free(struct ph_compiled_scripts **cache);

/* Returns a new reference to the administrator's current scripts. */
struct ph_admin_sieve *ph_compiled_scripts_admin(struct ph_compiled_scripts *cache);
/* Reports whether an administrator script runs before or after those of the users. It takes no lock. */
bool ph_compiled_scripts_has_admin(const struct ph_compiled_scripts *cache);
/* Reports whether sieve.max_redirects is above 0. */
bool ph_compiled_scripts_may_redirect(struct ph_compiled_scripts *cache);

/* Returns a new reference to USER's script NAME. ACTIVE is from ph_scripts_active. PH_ENOTFOUND; PH_EINVALID with
 * *OUT_DIAGNOSTIC if the script does not compile or is held; or an error of the store. WORK_LEFT is for ph_sieve_compile_within.
 * *OUT_REFERENCES (script_ids.h) is in ARENA. */
int ph_compiled_scripts_get(struct ph_compiled_scripts *cache, struct ph_id user,
                            const struct ph_active_script *active, struct ph_bytes name, int64_t *work_left,
                            struct ph_arena *arena, struct ph_sieve_script **out_script,
                            struct ph_bytes *out_references, struct ph_sieve_diagnostic *out_diagnostic,
                            struct ph_error *err) PH_MUST_USE;

#endif
