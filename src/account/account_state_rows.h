/* SPDX-License-Identifier: Apache-2.0 */
/* The account states (account/account_state.h) as rows of the table annotation, for code that reads another store's rows. */
#ifndef PH_AUTH_ACCOUNT_STATE_ROWS_H
#define PH_AUTH_ACCOUNT_STATE_ROWS_H

#include "account/account_state.h"

/* Returns the id of these rows. */
struct ph_uuid ph_account_state_rows_id(void);
/* Splits the key of a row. Returns false if it is malformed. */
bool ph_account_state_row_parse(struct ph_bytes key, enum ph_account_state *out_state,
                                struct ph_bytes *out_name);
/* Adds a row to STATES in memory only. Such an object needs no database for lookups. */
void ph_account_states_add_row(struct ph_account_states *states, struct ph_bytes key, struct ph_bytes value);

#endif
