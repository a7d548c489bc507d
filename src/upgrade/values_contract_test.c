/* SPDX-License-Identifier: Apache-2.0 */
/* The conversion of unbound values, on every engine. Without its cipher, the database shows and accepts the stored bytes. */
#include "upgrade/values.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <sodium.h>
#include <cmocka.h>

#include "db/cassandra/cell.h"
#include "db/cassandra/engine.h"
#include "db/encryption.h"
#include "db/statement_ids.h"
#include "db/test_store.h"

#define PLAIN "a confidential value"

static const struct ph_test_engine *engine;
static struct ph_test_store store;
static struct ph_arena arena;
static struct ph_plan plan;
static struct ph_error err;
static struct ph_uuid id;

static int set_up(void **state)
{
    (void)state;
    ph_test_store_init(&store, engine);
    ph_test_store_encrypt(&store);
    ph_db_set_cipher(store.db, NULL);
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    id = ph_uuid_gen_next(&store.ids);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    ph_arena_fini(&arena);
    ph_test_store_fini(&store);
    return 0;
}

static void apply(void)
{
    assert_int_equal(ph_db_apply(store.db, &plan, &err), PH_OK);
    ph_plan_init(&plan, &arena);
}

static struct ph_value unbound(const char *column)
{
    const size_t len = strlen(PLAIN) + PH_CIPHER_OVERHEAD;
    uint8_t *stored = ph_arena_alloc(&arena, len);
    ph_cipher_encrypt(store.cipher, ph_bytes_str(column), PH_BYTES(PLAIN), stored);
    return ph_blob(ph_bytes_of(stored, len));
}

static struct ph_value unbound_text(void)
{
    const struct ph_value value = unbound("annotation.value");
    const size_t size = 2 * value.bytes.len;
    return ph_db_traits(store.db)->is_local
               ? value
               : ph_text_str(sodium_bin2base64(ph_arena_alloc(&arena, size), size, value.bytes.ptr,
                                               value.bytes.len, sodium_base64_VARIANT_ORIGINAL_NO_PADDING));
}

static void put_annotation(const char *key, struct ph_value text, struct ph_value bytes)
{
    ph_plan_add(&plan, PH_STAGE_TRUTH, PH_STMT_ANNOTATION_PUT, ph_uuid_value(&id), ph_text_str(key), text,
                bytes);
}

static void take_line(const char *text, const char *statement, void *ctx)
{
    (void)statement;
    *(const char **)ctx = ph_arena_printf(&arena, "%s", text);
}

/* Returns what the conversion has reported. */
static const char *convert(void)
{
    const char *line = "";
    ph_db_set_cipher(store.db, store.cipher);
    if (ph_upgrade_bind_values(store.db, &(struct ph_upgrade_report){.each = take_line, .ctx = (void *)&line},
                               &err) != PH_OK) {
        fail_msg("%s", err.text);
    }
    return line;
}

static void assert_cell(const struct ph_rows *rows, unsigned column, const char *text)
{
    struct ph_bytes bytes = {0};
    assert_true(ph_row_bytes(rows, column, &bytes) && ph_bytes_eq(bytes, ph_bytes_str(text)));
}

static struct ph_rows *annotations_from(const char *key)
{
    struct ph_rows *rows = NULL;
    assert_int_equal(
        ph_db_query(store.db, &rows, &err, PH_STMT_ANNOTATION_LIST, ph_uuid_value(&id), ph_text_str(key)),
        PH_OK);
    return rows;
}

static void every_batch_is_converted_and_other_values_stay(void **state)
{
    (void)state;
    const unsigned count = ph_db_traits(store.db)->is_local ? 2100 : 110;
    for (unsigned i = 0; i < count; i++) {
        put_annotation(ph_arena_printf(&arena, "/b%04u", i), unbound_text(), unbound("annotation.octets"));
    }
    put_annotation("#mark", ph_text_str("2000"), ph_null());
    put_annotation("/damaged", ph_null(), unbound("secret.value"));
    apply();
    ph_db_set_cipher(store.db, store.cipher);
    put_annotation("/a bound one", ph_text_str(PLAIN), ph_blob(PH_BYTES(PLAIN)));
    apply();

    assert_string_equal(convert(),
                        ph_arena_printf(&arena, "bound %u encrypted values to their rows", 2 * count));
    assert_string_equal(convert(), "");
    struct ph_rows *rows = annotations_from("#");
    assert_int_equal(ph_rows_next(rows, &err), 1);
    assert_cell(rows, 1, "2000");
    for (unsigned i = 0; i < count + 1; i++) {
        assert_int_equal(ph_rows_next(rows, &err), 1);
        assert_cell(rows, 1, PLAIN);
        assert_cell(rows, 2, PLAIN);
    }
    assert_int_equal(ph_rows_next(rows, &err), PH_ECORRUPT);
    ph_rows_end(&rows);
}

static int64_t number_of(const char *selector, const char *table, enum ph_cql_type type)
{
    const struct ph_cassandra *cassandra = (const struct ph_cassandra *)store.db;
    struct ph_cql_result *found = NULL;
    struct ph_cassandra_cell cell = {.type = type};
    int64_t number = 0;
    const char *text =
        ph_arena_printf(&arena, "SELECT %s FROM %s.%s", selector, cassandra->keyspace.name, table);
    assert_int_equal(ph_cassandra_ask(cassandra->session, text, PH_CQL_ALL, NULL, 0, &found, &err), PH_OK);
    assert_true(ph_cql_result_cell(found, 0, 0, &cell.ptr, &cell.len) &&
                ph_cassandra_cell_i64(&cell, &number));
    ph_cql_result_free(found);
    return number;
}

static void a_cell_keeps_its_timestamp_and_its_ttl(void **state)
{
    (void)state;
    if (ph_db_traits(store.db)->is_local) {
        return; /* SQLite has no write times */
    }
    ph_plan_add(&plan, PH_STAGE_TRUTH, PH_STMT_LANE_MESSAGE_UPDATE, ph_uuid_value(&id),
                unbound("outboundMessage.record"), ph_i64(7));
    ph_plan_add(&plan, PH_STAGE_TRUTH, PH_STMT_ANNOTATION_PUT_EXPIRING, ph_uuid_value(&id),
                ph_text_str("/expiring"), unbound_text(), ph_i64(50000));
    apply();

    assert_string_equal(convert(), "bound 2 encrypted values to their rows");
    assert_string_equal(convert(), "");
    assert_int_equal(number_of("writetime(record)", "outboundMessage", PH_CQL_TYPE_BIGINT), 7);
    assert_in_range(number_of("ttl(value)", "annotation", PH_CQL_TYPE_INT), 40000, 50000);
    struct ph_rows *rows = annotations_from("/");
    assert_int_equal(ph_rows_next(rows, &err), 1);
    assert_cell(rows, 1, PLAIN);
    ph_rows_end(&rows);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(every_batch_is_converted_and_other_values_stay, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_cell_keeps_its_timestamp_and_its_ttl, set_up, tear_down),
    };
    int failed = 0;
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        engine = &ph_test_engines[i];
        failed += engine->is_shared ? 0 : cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
    }
    return failed;
}
