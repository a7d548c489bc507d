/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/user_record.h"

#include <jansson.h>
#include <openssl/crypto.h>

#include "base/arena.h"

static void put_column(struct ph_buf *out, const char *name, struct ph_bytes value)
{
    ph_buf_printf(out, ", \"%s\": \"", name);
    for (size_t i = 0; i < value.len; i++) {
        ph_buf_printf(out, "%02x", value.ptr[i]);
    }
    ph_buf_byte(out, '"');
}

void ph_user_record_put(const struct ph_user_row *row, struct ph_buf *out)
{
    ph_buf_printf(out, "{\"scram_iterations\": %lu",
                  row->has_scram ? (unsigned long)row->scram_iterations : 0);
    put_column(out, "password", row->password);
    put_column(out, "alg", row->alg);
    put_column(out, "scram_salt", row->scram_salt);
    put_column(out, "scram_stored_key", row->scram_stored_key);
    put_column(out, "scram_server_key", row->scram_server_key);
    ph_buf_byte(out, '}');
}

static bool take_column(const json_t *record, const char *name, struct ph_arena *arena,
                        struct ph_bytes *out_value)
{
    const json_t *value = json_object_get(record, name);
    const size_t size = json_string_length(value) / 2 + 1;
    uint8_t *bytes = ph_arena_alloc(arena, size);
    size_t len = 0;
    const bool is_valid = json_is_string(value) &&
                          OPENSSL_hexstr2buf_ex(bytes, size, &len, json_string_value(value), '\0') == 1;
    *out_value = ph_bytes_of(bytes, len);
    return is_valid;
}

int ph_user_record_parse(struct ph_bytes text, struct ph_arena *arena, struct ph_user_row *out_row,
                         struct ph_error *err)
{
    json_auto_t *record = json_loadb((const char *)text.ptr, text.len, 0, NULL);
    const json_int_t iterations = json_integer_value(json_object_get(record, "scram_iterations"));
    *out_row = (struct ph_user_row){.scram_iterations = (uint32_t)iterations, .has_scram = iterations > 0};
    const bool is_valid = iterations >= 0 && iterations <= INT32_MAX &&
                          take_column(record, "password", arena, &out_row->password) &&
                          take_column(record, "alg", arena, &out_row->alg) &&
                          take_column(record, "scram_salt", arena, &out_row->scram_salt) &&
                          take_column(record, "scram_stored_key", arena, &out_row->scram_stored_key) &&
                          take_column(record, "scram_server_key", arena, &out_row->scram_server_key);
    return is_valid ? PH_OK : ph_fail(err, PH_EINVALID, "the user record is malformed");
}
