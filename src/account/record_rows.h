/* SPDX-License-Identifier: Apache-2.0 */
/* Records as rows of the table annotation, for code that copies or compares the rows of stores. tools/check-includes lists it. */
#ifndef PH_ACCOUNT_RECORD_ROWS_H
#define PH_ACCOUNT_RECORD_ROWS_H

#include "account/account_state.h"

/* Returns the id of the rows of OWNER (account/records.h). Those of all states have the id of PH_RECORD_STATES. */
struct ph_uuid ph_record_rows_id(enum ph_record_id kind, struct ph_id owner);
/* Returns the id of one partition of a kind that the site owns. */
struct ph_uuid ph_record_shard_id(enum ph_record_id kind, unsigned shard);
/* Calls EACH with the id of every partition of a kind that the site owns, or of an index. */
void ph_record_each_site_id(const struct ph_record_kind *kind, void (*each)(struct ph_uuid id, void *ctx),
                            void *ctx);
/* Returns the id that marks the private METADATA of USER on other users' mailboxes. */
struct ph_uuid ph_record_reader_id(struct ph_id user);

/* Splits the key of a state's row. Returns false if it is malformed. */
bool ph_account_state_row_parse(struct ph_bytes key, enum ph_account_state *out_state,
                                struct ph_bytes *out_name);
/* Adds a row to STATES in memory only. Such an object needs no database for lookups. */
void ph_account_states_add_row(struct ph_account_states *states, struct ph_bytes key, struct ph_bytes value);

#endif
