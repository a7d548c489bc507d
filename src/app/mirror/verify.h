/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What `mirror promote` knows about the mirror's content. A mirror on Cassandra is verified by its last passes instead.
 *
 * RESULT is the command's result. These functions set its member "damaged" to a number of messages, and add to its "warnings".
 * Threads: one. Blocking.
 */
#ifndef PH_APP_MIRROR_VERIFY_H
#define PH_APP_MIRROR_VERIFY_H

#include "app/mirror/link.h"
#include "app/storage/channel.h"

/* Implements --wait: reads all content while the primary still serves, and then waits for its handover. *OUT_VERIFIED is the last
 * blob that was read. Without that option it does nothing. */
int ph_mirror_verify_early(const struct ph_cli_call *call, const struct ph_config *config,
                           struct ph_channel *channel, struct ph_mirror_link *link,
                           struct ph_uuid *out_verified, struct ph_error *err) PH_MUST_USE;

/* Reads the content after VERIFIED, and copies damaged messages from the primary again. PH_ECORRUPT: some remain, and not
 * ACCEPTS_DAMAGE. */
int ph_mirror_verify(const struct ph_admin *admin, struct ph_mirror_link *link, struct ph_uuid verified,
                     bool accepts_damage, json_t *result, struct ph_error *err) PH_MUST_USE;

/* Reports the damage that is already known. It reads no content. */
void ph_mirror_report_damage(const struct ph_admin *admin, json_t *result);

#endif
