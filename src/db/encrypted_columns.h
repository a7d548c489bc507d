/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which columns an encrypted store encrypts, and where each statement has them. For the db layer and the upgrade.
 *
 * encrypted_columns_test.c compares these tables with both schemas and with the text of every statement.
 */
#ifndef PH_DB_ENCRYPTED_COLUMNS_H
#define PH_DB_ENCRYPTED_COLUMNS_H

#include "base/arena.h"
#include "base/bytes.h"
#include "db/statement.h"
#include "db/value.h"

enum { PH_ENCRYPTED_PLACES_MAX = 3, PH_ROW_KEYS_MAX = 3 };

/* A column that identifies a row. */
struct ph_row_key {
    const char *name; /* NULL: unused */
    bool is_text;     /* otherwise a UUID */
};

struct ph_encrypted_column {
    /* "table.column", or "column" if SQL copies it between tables. The name and the values of the keys are the cipher's
     * context, so neither may ever change. No statement may copy a value to a row with other keys. */
    const char *name;
    struct ph_row_key keys[PH_ROW_KEYS_MAX];
    bool is_text;             /* in CQL, which accepts only UTF-8 there, so the value is stored in base64 */
    bool is_empty_if_damaged; /* its readers validate it, and skip or report a damaged row on their own */
    bool (*stays_readable)(
        struct ph_bytes key); /* by the last key, selects rows that are not encrypted; NULL: none */
};

/* Positions count from 1. They are parameters in a write, and result columns in a read. */
struct ph_encrypted_statement {
    struct ph_encrypted_place {
        const struct ph_encrypted_column *column; /* NULL: unused */
        unsigned position;
    } places[PH_ENCRYPTED_PLACES_MAX];
    /* Where the keys of those columns are. One of the two positions is 0. */
    struct ph_key_place {
        unsigned param;
        unsigned column;
    } keys[PH_ROW_KEYS_MAX];
};

/* Returns NULL if STMT neither binds nor returns an encrypted value. */
const struct ph_encrypted_statement *ph_encrypted_statement(ph_stmt_id stmt);
/* Returns NULL if there is none. */
const struct ph_encrypted_column *ph_encrypted_column_named(const char *name);

/* Returns the cipher's context for a value of COLUMN, in ARENA: its name, and then each of the row's KEYS after its length. */
struct ph_bytes ph_encrypted_context(const struct ph_encrypted_column *column, const struct ph_value *keys,
                                     struct ph_arena *arena);

#endif
