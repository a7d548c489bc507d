/* SPDX-License-Identifier: Apache-2.0 */
/* What the pool's sessions have logged in with. Threads: any. */
#ifndef PH_NET_CREDENTIALS_H
#define PH_NET_CREDENTIALS_H

#include "net/pool.h"

/* Calls EACH for every session whose credential starts with PREFIX, with the rest of it, under the pool's lock. */
void ph_pool_credentials(struct ph_pool *pool, const char *prefix,
                         void (*each)(uint64_t id, const char *rest, void *ctx), void *ctx);

#endif
