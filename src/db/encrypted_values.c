/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A row is decrypted by ph_rows_next, because ph_row_bytes has no way to fail: its caller would take a damaged value for null.
 *
 * SQLite keeps a blob unchanged in a TEXT column, so only Cassandra needs base64.
 */
#include "db/encrypted_values.h"

#include <sodium.h>
#include <stdlib.h>

#include "base/mem.h"
#include "db/encryption.h"

enum { BASE64 = sodium_base64_VARIANT_ORIGINAL_NO_PADDING };

struct ph_decrypted_row {
    const struct ph_encrypted_statement *statement;
    bool is_skipped;
    struct ph_value keys[PH_ROW_KEYS_MAX]; /* of the current row */
    struct ph_arena params_arena;          /* of the keys that are parameters */
    struct ph_arena arena;
    struct ph_value values[PH_ENCRYPTED_PLACES_MAX]; /* of the statement's places */
};

static bool is_base64(const struct ph_db *db, const struct ph_encrypted_column *column)
{
    return column->is_text && !db->engine->traits.is_local;
}

/* Returns the index of the place at POSITION, or -1. */
static int find_place(const struct ph_encrypted_statement *statement, unsigned position)
{
    for (int i = 0; i < PH_ENCRYPTED_PLACES_MAX && statement->places[i].column != NULL; i++) {
        if (statement->places[i].position == position) {
            return i;
        }
    }
    return -1;
}

/* Sets the keys that are parameters, and makes the others null. */
static void take_key_params(const struct ph_encrypted_statement *statement, const struct ph_value *params,
                            struct ph_value out_keys[PH_ROW_KEYS_MAX])
{
    for (size_t i = 0; i < PH_ROW_KEYS_MAX; i++) {
        out_keys[i] = statement->keys[i].param == 0 ? ph_null() : params[statement->keys[i].param - 1];
    }
}

static bool stays_readable(const struct ph_encrypted_column *column, const struct ph_value *keys)
{
    size_t last = PH_ROW_KEYS_MAX - 1;
    while (column->keys[last].name == NULL) {
        last--;
    }
    return column->stays_readable != NULL && column->stays_readable(keys[last].bytes);
}

/* ---- Writing ---- */

bool ph_encrypt_param(const struct ph_db *db, ph_stmt_id stmt, const struct ph_value *params, unsigned number,
                      struct ph_arena *arena, struct ph_value *out_stored)
{
    const struct ph_encrypted_statement *statement = ph_encrypted_statement(stmt);
    const int place =
        statement != NULL && ph_stmt_info(stmt)->kind == PH_STMT_WRITE ? find_place(statement, number) : -1;
    if (place < 0 || params[number - 1].type == PH_VALUE_NULL) {
        return false;
    }
    const struct ph_encrypted_column *column = statement->places[place].column;
    struct ph_value keys[PH_ROW_KEYS_MAX];
    take_key_params(statement, params, keys);
    if (stays_readable(column, keys)) {
        return false;
    }
    const struct ph_bytes plain = params[number - 1].bytes;
    const size_t len = plain.len + PH_CIPHER_OVERHEAD;
    uint8_t *encrypted = ph_arena_alloc(arena, len);
    ph_cipher_encrypt(db->cipher, ph_encrypted_context(column, keys, arena), plain, encrypted);
    *out_stored = ph_blob(ph_bytes_of(encrypted, len));
    if (is_base64(db, column)) {
        const size_t size = sodium_base64_encoded_len(len, BASE64);
        *out_stored =
            ph_text_str(sodium_bin2base64(ph_arena_alloc(arena, size), size, encrypted, len, BASE64));
    }
    return true;
}

/* ---- Reading ---- */

struct ph_decrypted_row *ph_decrypted_row_new(const struct ph_db_read *read)
{
    const struct ph_encrypted_statement *statement = ph_encrypted_statement(read->stmt);
    if (statement == NULL) {
        return NULL;
    }
    struct ph_decrypted_row *row = ph_zalloc(sizeof *row);
    row->statement = statement;
    ph_arena_init(&row->arena, 0);
    ph_arena_init(&row->params_arena, 0);
    take_key_params(statement, read->params, row->keys);
    for (size_t i = 0; i < PH_ROW_KEYS_MAX; i++) {
        if (statement->places[0].column->keys[i].is_text && statement->keys[i].param != 0) {
            row->keys[i].bytes = ph_arena_bytes(&row->params_arena, row->keys[i].bytes);
        }
    }
    return row;
}

void ph_decrypted_row_free(struct ph_decrypted_row **row)
{
    if (*row != NULL) {
        ph_arena_fini(&(*row)->arena);
        ph_arena_fini(&(*row)->params_arena);
        free(*row);
        *row = NULL;
    }
}

void ph_rows_skip_encrypted(struct ph_rows *rows)
{
    if (rows->decrypted != NULL) {
        rows->decrypted->is_skipped = true;
    }
}

/* Returns false if the row lacks an id. On Cassandra, a late update of a deleted row leaves such a row. */
static bool take_key_columns(struct ph_rows *rows)
{
    struct ph_decrypted_row *row = rows->decrypted;
    for (size_t i = 0; i < PH_ROW_KEYS_MAX; i++) {
        const unsigned position = row->statement->keys[i].column;
        struct ph_value *key = &row->keys[i];
        if (position != 0 && row->statement->places[0].column->keys[i].is_text) {
            *key = ph_text(PH_BYTES(""));
            (void)rows->db->engine->cell_bytes(rows, position - 1, &key->bytes);
        } else if (position != 0) {
            key->type = PH_VALUE_UUID;
            if (!rows->db->engine->cell_uuid(rows, position - 1, &key->uuid)) {
                return false;
            }
        }
    }
    return true;
}

/* Replaces the stored *VALUE with its plaintext. Returns false if it is damaged, or belongs to another row. */
static bool decrypt(const struct ph_db *db, const struct ph_encrypted_column *column,
                    struct ph_decrypted_row *row, struct ph_bytes *value)
{
    struct ph_bytes stored = *value;
    if (stored.len < PH_CIPHER_OVERHEAD) {
        return false;
    }
    if (is_base64(db, column)) {
        uint8_t *buffer = ph_arena_alloc(&row->arena, stored.len);
        size_t len = 0;
        if (sodium_base642bin(buffer, stored.len, (const char *)stored.ptr, stored.len, NULL, &len, NULL,
                              BASE64) != 0) {
            return false;
        }
        stored = ph_bytes_of(buffer, len);
    }
    uint8_t *plain = ph_arena_alloc(&row->arena, stored.len);
    if (ph_cipher_decrypt(db->cipher, ph_encrypted_context(column, row->keys, &row->arena), stored, plain,
                          NULL) != PH_OK) {
        return false;
    }
    *value = ph_bytes_of(plain, stored.len - PH_CIPHER_OVERHEAD);
    return true;
}

int ph_decrypted_row_fill(struct ph_rows *rows, struct ph_error *err)
{
    struct ph_decrypted_row *row = rows->decrypted;
    const struct ph_encrypted_place *places = row->statement->places;
    const bool is_skipped = row->is_skipped || !take_key_columns(rows);
    const bool is_readable = !is_skipped && stays_readable(places[0].column, row->keys);
    ph_arena_reset(&row->arena);
    for (size_t i = 0; i < PH_ENCRYPTED_PLACES_MAX && places[i].column != NULL; i++) {
        struct ph_bytes value = {0};
        row->values[i] = ph_null();
        if (is_skipped || !rows->db->engine->cell_bytes(rows, places[i].position - 1, &value)) {
            continue;
        }
        if (is_readable || decrypt(rows->db, places[i].column, row, &value)) {
            row->values[i] = ph_blob(value);
        } else if (places[i].column->is_empty_if_damaged) {
            row->values[i] = ph_blob(PH_BYTES(""));
        } else {
            return ph_fail(err, PH_ECORRUPT, "%s: a value of the encrypted column %s is damaged",
                           ph_stmt_info(rows->stmt)->name, places[i].column->name);
        }
    }
    return PH_OK;
}

bool ph_decrypted_row_bytes(const struct ph_rows *rows, unsigned column, struct ph_bytes *out_value)
{
    const int place = find_place(rows->decrypted->statement, column + 1);
    if (place < 0) {
        return rows->db->engine->cell_bytes(rows, column, out_value);
    }
    const struct ph_value *value = &rows->decrypted->values[place];
    if (value->type == PH_VALUE_NULL) {
        return false;
    }
    *out_value = value->bytes;
    return true;
}
