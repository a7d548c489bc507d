/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Converts the store and the configuration of an earlier release. No other layer knows an older format.
 *
 * The caller (app/storage/upgrade.h) runs these stages in order. Each can be repeated, so a run that was killed or met a full disk
 * continues with the next call.
 *
 *     look      reads the store's state, and checks that no process has it open, except in a dry run; changes nothing
 *     begin     locks out earlier releases, records the origin, and adds the missing tables
 *     config    replaces the configuration file, and keeps a copy (upgrade/config.h)
 *     rows      opens the store, binds its encrypted values (upgrade/values.h), and runs the steps of upgrade/steps.def
 *     finish    removes the record of `begin`, after which servers open the store
 *
 * Threads: one. All calls block.
 */
#ifndef PH_UPGRADE_UPGRADE_H
#define PH_UPGRADE_UPGRADE_H

#include <stdbool.h>

#include "base/error.h"

struct ph_admin;

enum ph_upgrade_state {
    PH_UPGRADE_NO_STORE,
    PH_UPGRADE_NEEDED,
    PH_UPGRADE_BEGUN,
    PH_UPGRADE_DONE,
};

static inline bool ph_upgrade_is_due(enum ph_upgrade_state state)
{
    return state == PH_UPGRADE_NEEDED || state == PH_UPGRADE_BEGUN;
}

/* The facts about the old site that `begin` and `config` overwrite. */
struct ph_upgrade_origin {
    unsigned level;          /* the compatibility_level of the old configuration */
    bool has_unbound_values; /* the store is encrypted, and 0.2.0 may have written to it */
};

/* Receives one line for each change that is made, or that a dry run would make. STATEMENT is SQL or CQL, or NULL. */
struct ph_upgrade_report {
    bool is_dry_run;
    void (*each)(const char *text, const char *statement, void *ctx);
    void *ctx;
};

void ph_upgrade_say(const struct ph_upgrade_report *report, const char *fmt, ...) PH_PRINTF(2, 3);

/* The value of the row PH_DB_UPGRADE_SETTING (db/format.h). Parsing returns PH_ECORRUPT for any other text. */
enum { PH_UPGRADE_ORIGIN_TEXT_MAX = 64 };
void ph_upgrade_origin_format(const struct ph_upgrade_origin *origin, char out[PH_UPGRADE_ORIGIN_TEXT_MAX]);
int ph_upgrade_origin_parse(const char *text, struct ph_upgrade_origin *out_origin,
                            struct ph_error *err) PH_MUST_USE;

/* What a step works on. The store has all tables, and no other process has it open. It may be a mirror's copy or an unpacked backup. */
struct ph_upgrade {
    const struct ph_admin *admin;
    struct ph_upgrade_origin origin;
    const struct ph_upgrade_report *report;
    bool has_directory; /* the configuration names one; `admin` is without it */
};

#define STEP(function, what) int function(const struct ph_upgrade *upgrade, struct ph_error *err) PH_MUST_USE;
#include "upgrade/steps.def"
#undef STEP

/* Runs the steps, and stops at the first error. A dry run only lists them, and needs no `admin`. */
int ph_upgrade_rows(const struct ph_upgrade *upgrade, struct ph_error *err) PH_MUST_USE;

#endif
