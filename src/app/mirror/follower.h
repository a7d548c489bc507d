/* SPDX-License-Identifier: Apache-2.0 */
/* The work of `posthouse mirror`: threads that run passes, make backup generations, and erase. */
#ifndef PH_APP_MIRROR_FOLLOWER_H
#define PH_APP_MIRROR_FOLLOWER_H

#include "admin/core/operations.h"
#include "app/mirror/link.h"

struct ph_follower;

/* Starts the threads; everything is borrowed. PH_EINVALID: the store was promoted. */
int ph_follower_new(struct ph_admin *admin, const struct ph_config_mirror *config,
                    struct ph_mirror_link *link, struct ph_follower **out_follower,
                    struct ph_error *err) PH_MUST_USE;
/* Cancels the pass. If a generation is being made and takes long, it ends the process with exit code 0. */
void ph_follower_free(struct ph_follower **follower);

/* generations.c: makes a generation if one is due. *OUT_WAIT_MS is the time until the next call, also after a failure. */
int ph_mirror_back_up(const struct ph_admin *admin, const struct ph_config_mirror *config,
                      uint64_t *out_wait_ms, struct ph_error *err) PH_MUST_USE;

#endif
