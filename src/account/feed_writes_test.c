/* SPDX-License-Identifier: Apache-2.0 */
/* Descriptions of writes: what one server stores in the feed, and what another makes of it. */
#include "account/feed_writes.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "account/records.h"
#include "db/cluster.h"
#include "db/statement_ids.h"
#include "db/test_engine.h"
#include "store/store_fixture.h"

enum { PARAMS_MAX = 5 };

static struct ph_store_fixture store;
static const struct ph_uuid mailbox = {{1, 2, 3, 0, 0xFF}};

static int set_up(void **state)
{
    (void)state;
    ph_store_fixture_open(&store);
    ph_test_engine_change(store.db, (struct ph_test_engine_changes){.datacenters = 2});
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    ph_store_fixture_close(&store);
    return 0;
}

static const char *describe(ph_stmt_id stmt, const struct ph_value params[PARAMS_MAX], bool is_announced)
{
    struct ph_plan plan;
    ph_plan_init(&plan, &store.arena);
    return ph_feed_write_describe(store.db,
                                  ph_plan_add_values(&plan, PH_STAGE_TRUTH, stmt, 0, params, PARAMS_MAX),
                                  is_announced, &store.arena);
}

static const struct ph_plan_entry *repeat(const char *description)
{
    struct ph_plan plan;
    ph_plan_init(&plan, &store.arena);
    ph_feed_write_repeat(ph_bytes_str(description), &plan);
    assert_true(plan.count <= 1);
    return plan.first;
}

static size_t count_reads(bool has_index, const char *description)
{
    struct ph_db_read reads[PH_FEED_WRITE_READS_MAX];
    return ph_feed_write_reads(has_index, ph_bytes_str(description), &store.arena, reads);
}

static void assert_same_value(const struct ph_value *one, const struct ph_value *other)
{
    assert_int_equal(one->type, other->type);
    assert_true(one->type == PH_VALUE_UUID ? ph_uuid_eq(&one->uuid, &other->uuid)
                                           : ph_bytes_eq(one->bytes, other->bytes));
}

static void a_removal_is_repeated_with_its_keys_and_an_earlier_time(void **state)
{
    (void)state;
    const struct ph_value ann = ph_text_str("ann");
    const struct ph_value domain = ph_text_str("example.org");
    const struct ph_value id = ph_uuid_value(&mailbox);
    const struct ph_value empty = ph_text_str("");
    const struct {
        ph_stmt_id stmt;
        ph_stmt_id repetition;
        const char *keys; /* the numbers of the parameters that the repetition has */
        struct ph_value params[PARAMS_MAX];
    } cases[] = {
        {PH_STMT_ADMIN_TOKEN_DELETE, PH_STMT_ACCOUNT_REDO_TOKEN, "1", {ph_blob(PH_BYTES("\0 \xFF"))}},
        {PH_STMT_APP_PASSWORD_DELETE,
         PH_STMT_ACCOUNT_REDO_APP_PASSWORD,
         "12",
         {ann, ph_text_str("Zo\u00EB's phone")}},
        {PH_STMT_MAPPING_DELETE,
         PH_STMT_ACCOUNT_REDO_MAPPING,
         "123",
         {ann, domain, ph_text_str("forward:a@b")}},
        {PH_STMT_MAPPING_DELETE, PH_STMT_ACCOUNT_REDO_MAPPING, "123", {empty, empty, ann}},
        {PH_STMT_MAPPING_DELETE_SOURCE, PH_STMT_ACCOUNT_REDO_MAPPINGS, "12", {ann, domain}},
        {PH_STMT_USER_DELETE, PH_STMT_ACCOUNT_REDO_USER, "1", {ann}},
        {PH_STMT_DOMAIN_DELETE_UNUSED, PH_STMT_ACCOUNT_REDO_DOMAIN, "1", {domain}},
        {PH_STMT_ACL_DELETE, PH_STMT_ACCOUNT_REDO_ACL, "12", {id, ann}},
        {PH_STMT_ACL_PUT,
         PH_STMT_ACCOUNT_REDO_RIGHTS,
         "125",
         {id, ann, ph_text_str("l r"), ph_null(), ph_text_str("a w ")}},
        {PH_STMT_ACL_PUT,
         PH_STMT_ACCOUNT_REDO_RIGHTS,
         "125",
         {id, ann, ph_text_str("l r"), ph_null(), empty}},
        {PH_STMT_ANNOTATION_DELETE, PH_STMT_ACCOUNT_REDO_RECORD, "12", {id, ph_text_str("/key")}},
        {PH_STMT_ANNOTATION_DELETE_ALL, PH_STMT_ACCOUNT_REDO_RECORDS, "1", {id}},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const uint64_t before_us = ph_db_message_time_us(store.db);
        const struct ph_plan_entry *entry = repeat(describe(cases[i].stmt, cases[i].params, true));
        const size_t count = strlen(cases[i].keys);
        assert_non_null(entry);
        assert_int_equal(entry->stmt, cases[i].repetition);
        assert_int_equal(entry->param_count, count + 1);
        for (size_t key = 0; key < count; key++) {
            assert_same_value(&entry->params[key], &cases[i].params[cases[i].keys[key] - '1']);
        }
        assert_in_range(entry->params[count].i64, before_us - 1000, ph_db_message_time_us(store.db) - 1);
    }
}

static void a_new_row_is_fetched_and_never_written(void **state)
{
    (void)state;
    const struct ph_value hash = ph_blob(PH_BYTES("\0hash"));
    const struct ph_value owner = ph_text_str("user:ann@example.org");
    const struct {
        ph_stmt_id stmt;
        ph_stmt_id read;
        unsigned key; /* the position of the read's parameter */
        size_t index_reads;
        struct ph_value params[PARAMS_MAX];
    } cases[] = {
        {PH_STMT_ADMIN_TOKEN_PUT, PH_STMT_ADMIN_TOKEN_GET, 0, 2, {hash, ph_text_str("phone"), owner}},
        {PH_STMT_ACCOUNT_MOVE_TOKEN, PH_STMT_ADMIN_TOKEN_GET, 0, 1, {hash, owner}},
        {PH_STMT_APP_PASSWORD_PUT, PH_STMT_APP_PASSWORD_LIST, 0, 0, {ph_text_str("ann@example.org")}},
        {PH_STMT_MAPPING_INSERT,
         PH_STMT_MAPPING_SOURCES,
         2,
         1,
         {ph_text_str("a"), ph_text_str("b"), ph_text_str("alias:c@d")}},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *description = describe(cases[i].stmt, cases[i].params, false);
        struct ph_db_read reads[PH_FEED_WRITE_READS_MAX];
        assert_int_equal(ph_feed_write_reads(true, ph_bytes_str(description), &store.arena, reads),
                         1 + cases[i].index_reads);
        assert_int_equal(reads[0].stmt, cases[i].read);
        assert_same_value(&reads[0].params[0], &cases[i].params[cases[i].key]);
        assert_int_equal(count_reads(false, description), 1);
        assert_null(repeat(description));
    }
}

static void other_writes_have_no_description(void **state)
{
    (void)state;
    const struct ph_value params[PARAMS_MAX] = {ph_uuid_value(&mailbox), ph_text_str("/key")};
    assert_null(describe(PH_STMT_POP3_METADATA_DELETE, params, true));
    assert_null(describe(PH_STMT_ANNOTATION_DELETE, params, false));
    assert_null(describe(PH_STMT_ANNOTATION_PUT, params, true));
    assert_non_null(describe(PH_STMT_ACL_DELETE, params, false));
    ph_test_engine_change(store.db, (struct ph_test_engine_changes){.datacenters = 1});
    assert_null(describe(PH_STMT_ACL_DELETE, params, true));
}

static void records_that_grant_access_are_fetched(void **state)
{
    (void)state;
    const struct ph_id ann = ph_id_stored(PH_BYTES("ann@example.org"));
    struct ph_plan plan;
    ph_plan_init(&plan, &store.arena);
    ph_records_remove(&plan, PH_RECORD_WEB_SESSIONS, ann);
    ph_record_put(&plan, PH_RECORD_FACTOR_SECRETS, ann, PH_BYTES("secret"), PH_BYTES("1"));
    ph_record_remove(&plan, PH_RECORD_FACTOR_SECRETS, ann, PH_BYTES("recovery/00"));
    const unsigned named = plan.count;
    ph_record_put(&plan, PH_RECORD_FACTOR_SECRETS, ann, PH_BYTES("use"), PH_BYTES("1"));
    ph_record_put(&plan, PH_RECORD_PUSH, ann, PH_BYTES("#id"), PH_BYTES("state"));
    ph_record_remove(&plan, PH_RECORD_DISPLAY_NAME, ann, PH_BYTES("/display-name"));
    unsigned at = 0;
    for (const struct ph_plan_entry *entry = plan.first; entry != NULL; entry = entry->next, at++) {
        const char *description = ph_feed_write_describe(store.db, entry, false, &store.arena);
        assert_int_equal(description == NULL ? 0 : count_reads(true, description), at < named);
    }
}

static void a_stored_description_keeps_its_meaning(void **state)
{
    (void)state;
    const char *description = "-app-password 1800000000000000 616e6e 70686f6e65";
    const struct ph_plan_entry *entry = repeat(description);
    assert_non_null(entry);
    assert_true(ph_bytes_eq(entry->params[0].bytes, PH_BYTES("ann")));
    assert_true(ph_bytes_eq(entry->params[1].bytes, PH_BYTES("phone")));
    assert_int_equal(entry->params[2].i64, 1800000000000000);
    assert_int_equal(count_reads(true, description), 1);
}

static void a_malformed_description_is_ignored(void **state)
{
    (void)state;
    static const char *const descriptions[] = {
        "",
        "-token",
        "-token ",
        "-token 1",
        "-token x 00",
        "-token -1 00",
        "-token 9223372036854775808 00",
        "-token 1 0",
        "-token 1 001",
        "-token 1 zz",
        "-token 1 00zz",
        "-tokens 1 00",
        "-app-password 1 616e6e",
        "-acl 1 0102 616e6e",
        "-records 1 000102030405060708090a0b0c0d0e0f10",
        "-user 1 616e6e 616e6e",
    };
    for (size_t i = 0; i < sizeof descriptions / sizeof descriptions[0]; i++) {
        if (repeat(descriptions[i]) != NULL || count_reads(true, descriptions[i]) != 0) {
            fail_msg("\"%s\" was accepted", descriptions[i]);
        }
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(a_removal_is_repeated_with_its_keys_and_an_earlier_time),
        TEST(a_new_row_is_fetched_and_never_written),
        TEST(other_writes_have_no_description),
        TEST(records_that_grant_access_are_fetched),
        TEST(a_stored_description_keeps_its_meaning),
        TEST(a_malformed_description_is_ignored),
    };
#undef TEST
    return cmocka_run_group_tests(tests, NULL, NULL);
}
