/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The way of a long command to the store: the admin socket where a server runs, else the store itself, held open
 * from the first operation to the last.
 *
 * A command that reads and writes files of its own stays who it is, mostly root; only where it works on the store
 * itself does it act as the store's owner, so that the server can read what it makes there.
 * Threads: one.
 */
#ifndef PH_APP_CHANNEL_H
#define PH_APP_CHANNEL_H

#include "admin/core/operations.h"
#include "app/config/config.h"

struct ph_channel;
struct ph_cli_call;

/* Waits a while for a store that another command has. CONFIG is borrowed. Fails like ph_layers_require_store. */
int ph_channel_open(const struct ph_config *config, struct ph_channel **out_channel,
                    struct ph_error *err) PH_MUST_USE;
/* The same, but creates a missing SQLite store if the command of CALL sets up a site. */
int ph_channel_open_for(const struct ph_cli_call *call, const struct ph_config *config,
                        struct ph_channel **out_channel, struct ph_error *err) PH_MUST_USE;
/* Opens or creates the store in this process, without asking a server. PH_EBUSY: another process has it. */
int ph_channel_open_store(const struct ph_config *config, struct ph_channel **out_channel,
                          struct ph_error *err) PH_MUST_USE;
void ph_channel_close(struct ph_channel **channel);

/* As ph_admin_run; takes over the reference to ARGUMENTS. SINK NULL: nothing but the result is expected. */
int ph_channel_ask(struct ph_channel *channel, const char *operation, json_t *arguments,
                   struct ph_spool *content, const struct ph_admin_sink *sink, json_t **out_result,
                   struct ph_error *err) PH_MUST_USE;

/* Returns the layers of a store that is open in this process, or NULL. Use them between enter and leave, which switch this
 * thread to the store's owner and back. */
const struct ph_admin *ph_channel_admin(const struct ph_channel *channel);
void ph_channel_enter(const struct ph_channel *channel);
void ph_channel_leave(const struct ph_channel *channel);

#endif
