/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compares the target of `store migrate` with the rows of a James keyspace. It reads all but messages with plain CQL, so it also finds what the
 * copy has not understood.
 *
 * Threads: one. Blocking: it scans imapUidTable, and lists every mailbox of the target.
 */
#ifndef PH_APP_CLI_JAMES_CENSUS_H
#define PH_APP_CLI_JAMES_CENSUS_H

#include "app/cli/transfer/pass.h"

/* Reports each script, quota, rule and mailbox that is incomplete in the target as a problem of PASS, and warns of each table whose rows
 * are not copied. The caller releases *OUT_RESULT, which has the members `compared` and `tables_not_copied`. */
int ph_cli_james_census(struct ph_cli_pass *pass, const struct ph_config *source, json_t **out_result,
                        struct ph_error *err) PH_MUST_USE;

#endif
