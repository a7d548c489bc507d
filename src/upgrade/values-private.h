/* SPDX-License-Identifier: Apache-2.0 */
/* What values.c shares with the files that read and write the tables of each engine. */
#ifndef PH_UPGRADE_VALUES_PRIVATE_H
#define PH_UPGRADE_VALUES_PRIVATE_H

#include "base/buf.h"
#include "db/encrypted_columns.h"
#include "db/encryption.h"

enum { PH_VALUES_KEY_MAX = 3 };

/* A table that can have unbound values. Unused places of the arrays are NULL. */
struct ph_values_table {
    const char *name;
    const char *key[PH_VALUES_KEY_MAX]; /* the primary key; on Cassandra, the first is the partition key */
    const char *columns
        [PH_ENCRYPTED_PLACES_MAX]; /* as db/encrypted_columns.h names them; all are bound to the same keys */
};

/* The conversion of one table. */
struct ph_values_scan {
    struct ph_db *db;
    const struct ph_values_table *table;
    unsigned key_count;
    const struct ph_encrypted_column *columns[PH_ENCRYPTED_PLACES_MAX];
    unsigned column_count;
    const struct ph_row_key *bound_to;
    unsigned bound_count;
    uint64_t converted;
};

/* Returns the name that COLUMN has in its table. */
const char *ph_values_column_name(const struct ph_encrypted_column *column);
/* Appends the names of the primary key with SUFFIX after each, and SEPARATOR between them. */
void ph_values_put_key(const struct ph_values_scan *scan, const char *suffix, const char *separator,
                       struct ph_buf *out);

struct ph_unbound_value {
    struct ph_bytes plain;
    struct ph_bytes context; /* of the bound form */
    uint8_t *encrypted;
};

/* Decrypts STORED into ARENA. Returns false unless it is an unbound value of COLUMN. KEYS are those of its row. */
bool ph_unbound_value_read(const struct ph_db *db, const struct ph_encrypted_column *column,
                           const struct ph_value *keys, struct ph_bytes stored, struct ph_arena *arena,
                           struct ph_unbound_value *out_value);
/* Returns the bound form. Each call replaces it with one that has a new nonce. */
struct ph_bytes ph_unbound_value_bind(const struct ph_db *db, const struct ph_unbound_value *value);

int ph_values_bind_sqlite(struct ph_values_scan *scan, struct ph_error *err) PH_MUST_USE;
int ph_values_bind_cassandra(struct ph_values_scan *scan, struct ph_error *err) PH_MUST_USE;

#endif
