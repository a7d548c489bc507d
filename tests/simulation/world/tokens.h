/* SPDX-License-Identifier: Apache-2.0 */
/* JMAP tokens of users, and tokens of the admin API. Each token has a variable SIM_PASSWORD of its own, whose key is its name. */
#ifndef SIM_WORLD_TOKENS_H
#define SIM_WORLD_TOKENS_H

#include "simulation/world/history.h"

static inline bool sim_is_token(const struct sim_event *credential)
{
    return sim_starts(credential->key, "token");
}

/* Like sim_credential, but returns a user's token. */
const struct sim_event *sim_token(const char *name, unsigned age);
/* Declares that EVENT revokes all tokens and app passwords of its people. */
void sim_revoke_tokens(const struct sim_event *event);
/* Tries every token and app password on every server. */
void sim_try_tokens(void);

#endif
