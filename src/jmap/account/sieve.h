/* SPDX-License-Identifier: Apache-2.0 */
/*
 * SieveScript objects (RFC 9661) on the store that ManageSieve uses. A script's blob id is "s<script id>-<content hash>",
 * so it always names the same bytes and stops working when the script changes.
 */
#ifndef PH_JMAP_ACCOUNT_SIEVE_H
#define PH_JMAP_ACCOUNT_SIEVE_H

#include "jmap/jmap-private.h"
#include "mailbox/user/scripts.h"

/* Returns the account's capability object, a new reference. */
json_t *ph_jmap_sieve_capability(const struct ph_jmap *jmap);
struct ph_jmap_blob_reader;
/* Makes READER, which is new, read the script with the blob id ID. PH_ENOTFOUND. */
int ph_jmap_sieve_open_blob(struct ph_jmap_call *call, const char *id,
                            struct ph_jmap_blob_reader *reader) PH_MUST_USE;
/* Appends to the array IDS the id of the script whose blob id is ID, if there is one. */
int ph_jmap_sieve_look_up_blob(struct ph_jmap_call *call, const char *id, json_t *ids) PH_MUST_USE;

/* ---- Shared by sieve.c and sieve_set.c ---- */

int ph_jmap_sieve_list(struct ph_jmap_call *call, struct ph_arena *arena,
                       struct ph_script_list *out_list) PH_MUST_USE;
/* Returns the state string of LIST, in the call's arena. */
const char *ph_jmap_sieve_state(struct ph_jmap_call *call, const struct ph_script_list *list);
/* Returns the SieveScript object, a new reference. */
json_t *ph_jmap_sieve_object(const struct ph_script_info *info);

#endif
