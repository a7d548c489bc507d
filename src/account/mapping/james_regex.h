/* SPDX-License-Identifier: Apache-2.0 */
/*
 * James's regex mappings, "PATTERN:REPLACEMENT". The pattern has Java's syntax and must match the whole address. In the
 * replacement, ${N} stands for group N. Threads: any.
 */
#ifndef PH_AUTH_JAMES_REGEX_H
#define PH_AUTH_JAMES_REGEX_H

#include "base/arena.h"
#include "base/error.h"

/* Rewrites ADDRESS by RULE. Returns PH_ENOTFOUND if it does not match, PH_EINVALID if James ignores the rule because it does not
 * have exactly one colon, and PH_EUNAVAILABLE if the pattern is not supported or exceeds its budget. */
int ph_james_regex_apply(struct ph_bytes rule, struct ph_bytes address, struct ph_arena *arena,
                         struct ph_bytes *out_address, struct ph_error *err) PH_MUST_USE;

#endif
