/* SPDX-License-Identifier: Apache-2.0 */
/* Runs and prints recoveries (admin/recovery/recovery.h), for `mirror recover` and `restore --keep-newer-mail`. Threads: one. */
#ifndef PH_APP_CLI_MIRROR_RECOVER_H
#define PH_APP_CLI_MIRROR_RECOVER_H

#include "admin/account/account_inventory.h"
#include "app/cli/cli.h"
#include "app/cli/transfer/old_store.h"

struct ph_cli_recovery {
    const struct ph_cli_call *call;
    bool is_dry;
    bool is_json;
    uint64_t messages;
    json_t *users;
    json_t *mailboxes;
    json_t *queued;
    json_t *changes;
    json_t *reported; /* the same as a set */
    json_t *problems;
};

/* Returns a peer that runs its operations through CHANNEL. */
struct ph_admin_peer ph_cli_peer(struct ph_channel *channel);

void ph_cli_recovery_init(struct ph_cli_recovery *run, const struct ph_cli_call *call);
void ph_cli_recovery_fini(struct ph_cli_recovery *run);
/* KNOWN is as in struct ph_recovery. */
int ph_cli_recovery_run(struct ph_cli_recovery *run, const struct ph_old_store *old, struct ph_channel *live,
                        struct ph_buf *known, struct ph_error *err) PH_MUST_USE;
/* CTX is the run. */
void ph_cli_recovery_problem(void *ctx, const char *where, const char *text);
/* Returns the result as a new object. Without --json, it also prints the totals. */
json_t *ph_cli_recovery_result(const struct ph_cli_recovery *run);

#endif
