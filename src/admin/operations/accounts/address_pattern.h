/* SPDX-License-Identifier: Apache-2.0 */
/* The arguments "from", "to" and "message-id", which select messages in `trace` and `search`. */
#ifndef PH_ADMIN_OPERATIONS_ADDRESS_PATTERN_H
#define PH_ADMIN_OPERATIONS_ADDRESS_PATTERN_H

#include "admin/operations/functions.h"

struct ph_bytes ph_without_brackets(struct ph_bytes text);

/* Reads KEY: an address with or without angle brackets, a domain with or without "@", or for "from" the null sender "<>".
 * The pattern is empty if the argument is missing. */
int ph_op_address_pattern(struct ph_operation *op, const char *key, struct ph_bytes *out_pattern) PH_MUST_USE;
/* Reports whether ADDRESS is the address PATTERN, or is in the domain PATTERN. */
bool ph_address_pattern_matches(struct ph_bytes pattern, struct ph_bytes address, struct ph_arena *arena);

/* Reads "message-id" without its angle brackets. It is empty if the argument is missing. */
int ph_op_message_id_field(struct ph_operation *op, struct ph_bytes *out_message_id) PH_MUST_USE;

#endif
