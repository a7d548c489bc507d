/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dkimkey: (domain, selector) -> algorithm, state, created, public_key, private_key. The DKIM keys of each domain.
 * On Cassandra the keys of a domain are one partition, and rows are only written whole.
 */
#ifndef PH_STORE_DKIM_KEY_H
#define PH_STORE_DKIM_KEY_H

#include "db/db.h"

struct ph_dkim_key_row {
    struct ph_bytes domain; /* canonical */
    struct ph_bytes selector;
    struct ph_bytes algorithm;
    struct ph_bytes state;
    int64_t created_ms;
    struct ph_bytes public_key;
    struct ph_bytes private_key;
};

/* ROW is valid during the call. A result other than PH_OK ends the read and is returned. */
typedef int ph_dkim_key_row_each(const struct ph_dkim_key_row *row, void *ctx, struct ph_error *err);

/* Reads the keys of DOMAIN, ordered by selector. */
int ph_store_dkim_keys(struct ph_db *db, struct ph_bytes domain, ph_dkim_key_row_each *each, void *ctx,
                       struct ph_error *err) PH_MUST_USE;
void ph_store_dkim_key_put(struct ph_plan *plan, const struct ph_dkim_key_row *row);
void ph_store_dkim_key_remove(struct ph_plan *plan, struct ph_bytes domain, struct ph_bytes selector);
void ph_store_dkim_key_remove_domain(struct ph_plan *plan, struct ph_bytes domain);

#endif
