/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs passes (migrate/store/migration.h) for a command, between two channels. Progress, warnings and problems go to standard
 * error. Threads: one. Blocking.
 */
#ifndef PH_APP_CLI_PASS_H
#define PH_APP_CLI_PASS_H

#include "app/cli/cli.h"
#include "app/storage/channel.h"
#include "migrate/store/source_info.h"

struct ph_cli_pass {
    const struct ph_cli_call *call;
    struct ph_channel *source;         /* the caller opens and closes both */
    struct ph_channel *target;         /* open in this process */
    struct ph_migration_counts counts; /* of the last pass */
    json_t *problems;                  /* objects with where and text; each problem once */
    json_t *reported;                  /* the same as a set */
    uint64_t shown_ms;                 /* when progress was last printed */
    bool reads_all_datacenters;        /* set by the caller: see ph_migration_store */
    bool has_source_failed;            /* a request to it has failed */
    void (*watch)(void *ctx);          /* called as a pass proceeds; may be NULL */
    void *watch_ctx;
    int lock;
    struct ph_arena arena;
};

void ph_cli_pass_init(struct ph_cli_pass *pass, const struct ph_cli_call *call);
void ph_cli_pass_fini(struct ph_cli_pass *pass);

/* Asks the source for its identity and separator. It needs no target. */
int ph_cli_pass_ask_source(struct ph_cli_pass *pass, struct ph_source_info *out_info,
                           struct ph_error *err) PH_MUST_USE;
/* Keeps other commands of this host from running passes into the target, until PASS ends. */
int ph_cli_pass_lock_target(struct ph_cli_pass *pass, struct ph_error *err) PH_MUST_USE;
/* Runs one pass. It sets the two stores, the callbacks and ctx in its copy of OPTIONS. */
int ph_cli_pass_run(struct ph_cli_pass *pass, const struct ph_migration_options *options,
                    struct ph_error *err) PH_MUST_USE;
/* Returns the layers of the target. Use them between ph_channel_enter and ph_channel_leave. */
struct ph_migration_store ph_cli_pass_target(struct ph_cli_pass *pass);
/* Adds a problem to the list and prints it, unless the list has it. */
void ph_cli_pass_report(struct ph_cli_pass *pass, const char *where, const char *text);

/* Prints a warning. CTX is not used. */
void ph_cli_pass_warn(void *ctx, const char *text);

#endif
