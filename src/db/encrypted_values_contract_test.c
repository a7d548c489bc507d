/* SPDX-License-Identifier: Apache-2.0 */
/* Values in an encrypted store, on every engine. Without its cipher, the database shows and accepts the stored bytes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "db/db-private.h"
#include "db/encryption.h"
#include "db/restored.h"
#include "db/statement_ids.h"
#include "db/test_store.h"
#include "db/text_index.h"

static const struct ph_test_engine *engine;
static struct ph_test_store store;
static struct ph_arena arena;
static struct ph_error err;
static struct ph_uuid id;

#define PLAIN "a confidential value"
#define VALUES(...)                         \
    (const struct ph_value[]){__VA_ARGS__}, \
        (unsigned)(sizeof((const struct ph_value[]){__VA_ARGS__}) / sizeof(struct ph_value))

static int set_up_store(void **state)
{
    (void)state;
    ph_test_store_init(&store, engine);
    ph_arena_init(&arena, 0);
    return 0;
}

static int tear_down_store(void **state)
{
    (void)state;
    ph_arena_fini(&arena);
    ph_test_store_fini(&store);
    return 0;
}

static int set_up(void **state)
{
    (void)state;
    ph_test_store_encrypt(&store);
    id = ph_uuid_gen_next(&store.ids);
    return 0;
}

static void use_cipher(bool is_used)
{
    ph_db_set_cipher(store.db, is_used ? store.cipher : NULL);
}

static void write_row(ph_stmt_id stmt, const struct ph_value *params, unsigned count)
{
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_plan_add_values(&plan, PH_STAGE_TRUTH, stmt, 0, params, count);
    assert_int_equal(ph_db_apply(store.db, &plan, &err), PH_OK);
}

/* Returns COLUMN of the first row, as a blob or null. */
static struct ph_value read_cell(ph_stmt_id stmt, unsigned column, const struct ph_value *params,
                                 unsigned count)
{
    struct ph_rows *rows = NULL;
    struct ph_bytes bytes = {0};
    assert_int_equal(ph_db_query_values(store.db, stmt, params, count, &rows, &err), PH_OK);
    assert_int_equal(ph_rows_next(rows, &err), 1);
    const struct ph_value value =
        ph_row_bytes(rows, column, &bytes) ? ph_blob(ph_arena_bytes(&arena, bytes)) : ph_null();
    ph_rows_end(&rows);
    return value;
}

static bool is(struct ph_value value, const char *text)
{
    return value.type != PH_VALUE_NULL && ph_bytes_eq(value.bytes, ph_bytes_str(text));
}

static void put_annotation(const char *key, struct ph_value text, struct ph_value bytes)
{
    write_row(PH_STMT_ANNOTATION_PUT, VALUES(ph_uuid_value(&id), ph_text_str(key), text, bytes));
}

enum { TEXT = 1, BYTES };

static struct ph_value annotation(const char *key, unsigned column)
{
    return read_cell(PH_STMT_ANNOTATION_LIST, column, VALUES(ph_uuid_value(&id), ph_text_str(key)));
}

static void assert_damaged(const char *key, const char *column)
{
    struct ph_rows *rows = NULL;
    assert_int_equal(
        ph_db_query(store.db, &rows, &err, PH_STMT_ANNOTATION_LIST, ph_uuid_value(&id), ph_text_str(key)),
        PH_OK);
    assert_int_equal(ph_rows_next(rows, &err), PH_ECORRUPT);
    assert_non_null(strstr(err.text, column));
    ph_rows_end(&rows);
}

static void values_are_stored_encrypted_and_read_as_written(void **state)
{
    (void)state;
    put_annotation("/both", ph_text_str(PLAIN), ph_blob(PH_BYTES("\xff" PLAIN)));
    put_annotation("/empty", ph_text_str(""), ph_null());
    put_annotation("/same", ph_text_str(PLAIN), ph_null());
    assert_true(is(annotation("/both", TEXT), PLAIN));
    assert_true(is(annotation("/both", BYTES), "\xff" PLAIN));
    assert_true(is(annotation("/empty", TEXT), ""));
    assert_int_equal(annotation("/empty", BYTES).type, PH_VALUE_NULL);

    use_cipher(false);
    for (unsigned column = TEXT; column <= BYTES; column++) {
        const struct ph_bytes stored = annotation("/both", column).bytes;
        assert_true(stored.len >= strlen(PLAIN) + PH_CIPHER_OVERHEAD);
        assert_null(memmem(stored.ptr, stored.len, PLAIN, strlen(PLAIN)));
    }
    assert_false(ph_bytes_eq(annotation("/both", TEXT).bytes, annotation("/same", TEXT).bytes));
}

static void a_damaged_value_is_an_error_that_names_its_column(void **state)
{
    (void)state;
    put_annotation("/good", ph_text_str(PLAIN), ph_blob(PH_BYTES(PLAIN)));
    write_row(PH_STMT_SECRET_INSERT, VALUES(ph_text_str("moved"), ph_blob(PH_BYTES(PLAIN))));
    use_cipher(false);
    struct ph_value text = annotation("/good", TEXT);
    struct ph_value bytes = annotation("/good", BYTES);
    text.bytes.len -= 4;
    bytes.bytes.len--;
    put_annotation("/cut text", text, ph_null());
    put_annotation("/cut bytes", ph_null(), bytes);
    put_annotation("/empty", ph_text_str(""), ph_null());
    put_annotation("/plain", ph_text_str(PLAIN PLAIN PLAIN), ph_null());
    put_annotation("/moved", ph_null(), read_cell(PH_STMT_SECRET_GET, 0, VALUES(ph_text_str("moved"))));

    use_cipher(true);
    assert_damaged("/cut text", "annotation.value");
    assert_damaged("/cut bytes", "annotation.octets");
    assert_damaged("/empty", "annotation.value");
    assert_damaged("/plain", "annotation.value");
    assert_damaged("/moved", "annotation.octets");
    assert_true(is(annotation("/good", TEXT), PLAIN));
}

static void a_value_is_bound_to_its_row(void **state)
{
    (void)state;
    put_annotation("/secret", ph_text_str(PLAIN), ph_null());
    use_cipher(false);
    const struct ph_value stored = ph_text(annotation("/secret", TEXT).bytes);
    put_annotation("/other key", stored, ph_null());
    use_cipher(true);
    assert_damaged("/other key", "annotation.value");

    id = ph_uuid_gen_next(&store.ids);
    use_cipher(false);
    put_annotation("/secret", stored, ph_null());
    use_cipher(true);
    assert_damaged("/secret", "annotation.value");
}

static void a_value_without_the_keys_of_its_row_is_damaged(void **state)
{
    uint8_t stored[sizeof PLAIN - 1 + PH_CIPHER_OVERHEAD];
    (void)state;
    ph_cipher_encrypt(store.cipher, PH_BYTES("annotation.octets"), PH_BYTES(PLAIN), stored);
    use_cipher(false);
    put_annotation("/unbound", ph_null(), ph_blob(ph_bytes_of(stored, sizeof stored)));
    use_cipher(true);
    assert_damaged("/unbound", "annotation.octets");
}

static void skipped_columns_are_not_decrypted(void **state)
{
    struct ph_rows *rows = NULL;
    struct ph_bytes bytes = {0};
    (void)state;
    use_cipher(false);
    put_annotation("/damaged", ph_text_str(PLAIN), ph_null());
    use_cipher(true);
    assert_int_equal(
        ph_db_query(store.db, &rows, &err, PH_STMT_ANNOTATION_LIST, ph_uuid_value(&id), ph_text_str("/")),
        PH_OK);
    ph_rows_skip_encrypted(rows);
    assert_int_equal(ph_rows_next(rows, &err), 1);
    assert_true(ph_row_bytes(rows, 0, &bytes));
    assert_false(ph_row_bytes(rows, TEXT, &bytes));
    ph_rows_end(&rows);
}

static void a_mark_stays_readable_for_its_purge(void **state)
{
    (void)state;
    put_annotation("#mark", ph_text_str("2000"), ph_null());
    write_row(PH_STMT_ANNOTATION_PURGE, VALUES(ph_uuid_value(&id), ph_i64(1000)));
    assert_true(is(annotation("#mark", TEXT), "2000"));
    assert_true(
        is(read_cell(PH_STMT_ANNOTATION_GET, 0, VALUES(ph_uuid_value(&id), ph_text_str("#mark"))), "2000"));
}

static void rows_that_are_needed_without_the_key_stay_readable(void **state)
{
    (void)state;
    use_cipher(false);
    write_row(PH_STMT_TASK_PROGRESS_PUT,
              VALUES(ph_text_str(PH_RESTORED_MARKER), ph_blob(PH_BYTES(PLAIN)), ph_null(), ph_time_ms(1)));
    use_cipher(true);
    assert_true(is(read_cell(PH_STMT_TASK_PROGRESS_GET, 0, VALUES(ph_text_str(PH_RESTORED_MARKER))), PLAIN));
}

/* So that one record does not stop the rest of the queue. */
static void a_damaged_queue_record_reads_as_empty(void **state)
{
    const struct ph_value key = ph_uuid_value(&id);
    const struct ph_value record = ph_blob(PH_BYTES(PLAIN));
    const bool is_local = ph_db_traits(store.db)->is_local;
    (void)state;
    use_cipher(false);
    if (is_local) {
        write_row(PH_STMT_QUEUE_INSERT, VALUES(key, key, record));
    } else {
        write_row(PH_STMT_LANE_MESSAGE_PUT, VALUES(key, ph_i64(0), ph_null(), record, key));
    }
    use_cipher(true);
    assert_true(is(is_local ? read_cell(PH_STMT_QUEUE_GET, 1, &key, 1)
                            : read_cell(PH_STMT_LANE_MESSAGE_GET, 2, &key, 1),
                   ""));
}

static int copy_entry(struct ph_bytes data, void *ctx)
{
    *(struct ph_value *)ctx = ph_blob(ph_arena_bytes(&arena, data));
    return PH_OK;
}

/* Opens the index file with CIPHER, stores TEXT unless that is NULL, and returns the entry. */
static struct ph_value file_entry(const struct ph_cipher *cipher, const char *text)
{
    struct ph_text_file *file = NULL;
    struct ph_value found = ph_null();
    bool was_damaged = false;
    const char *path = ph_arena_printf(&arena, "%s/text-index.db", store.directory);
    assert_int_equal(ph_text_file_open(path, cipher, &file, &was_damaged, &err), PH_OK);
    if (text != NULL) {
        const struct ph_text_block block = {id, 1, ph_bytes_of(&id, sizeof id), ph_bytes_str(text)};
        assert_int_equal(ph_text_file_replace(file, &id, &block, &id, 1, &err), PH_OK);
    }
    assert_int_equal(ph_text_file_read(file, &id, &id, copy_entry, &found, &err), PH_OK);
    ph_text_file_close(&file);
    return found;
}

/* Like file_entry, for a block in Cassandra. */
static struct ph_value table_entry(const struct ph_cipher *cipher, const char *text)
{
    ph_db_set_cipher(store.db, cipher);
    if (text != NULL) {
        id = ph_uuid_gen_next(&store.ids);
        write_row(PH_STMT_TEXT_BLOCK_PUT, VALUES(ph_uuid_value(&id), ph_blob(ph_bytes_str(text))));
    }
    return read_cell(PH_STMT_TEXT_BLOCK_GET, 0, VALUES(ph_uuid_value(&id)));
}

static void the_text_index_is_encrypted_and_a_damaged_entry_reads_as_empty(void **state)
{
    struct ph_value (*entry)(const struct ph_cipher *, const char *) =
        ph_db_traits(store.db)->is_local ? file_entry : table_entry;
    (void)state;
    assert_true(is(entry(store.cipher, PLAIN), PLAIN));
    const struct ph_bytes stored = entry(NULL, NULL).bytes;
    assert_int_equal(stored.len, strlen(PLAIN) + PH_CIPHER_OVERHEAD);
    assert_null(memmem(stored.ptr, stored.len, PLAIN, strlen(PLAIN)));
    assert_true(is(entry(NULL, PLAIN), PLAIN));
    assert_true(is(entry(store.cipher, NULL), ""));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(values_are_stored_encrypted_and_read_as_written, set_up),
        cmocka_unit_test_setup(a_damaged_value_is_an_error_that_names_its_column, set_up),
        cmocka_unit_test_setup(a_value_is_bound_to_its_row, set_up),
        cmocka_unit_test_setup(a_value_without_the_keys_of_its_row_is_damaged, set_up),
        cmocka_unit_test_setup(skipped_columns_are_not_decrypted, set_up),
        cmocka_unit_test_setup(a_mark_stays_readable_for_its_purge, set_up),
        cmocka_unit_test_setup(rows_that_are_needed_without_the_key_stay_readable, set_up),
        cmocka_unit_test_setup(a_damaged_queue_record_reads_as_empty, set_up),
        cmocka_unit_test_setup(the_text_index_is_encrypted_and_a_damaged_entry_reads_as_empty, set_up),
    };
    int failed = 0;
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        engine = &ph_test_engines[i];
        if (!engine->is_shared) {
            failed += cmocka_run_group_tests_name(engine->name, tests, set_up_store, tear_down_store);
        }
    }
    return failed;
}
