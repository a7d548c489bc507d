/* SPDX-License-Identifier: Apache-2.0 */
/*
 * From where on a maildrop is listed, where several nodes share a store: store/cluster/pop3_floor.h.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mem.h"
#include "db/statement_ids.h"
#include "mailbox/maildrop/listing.h"
#include "mailbox/test_nodes.h"
#include "store/cluster/pop3_floor.h"
#include "store/message/pop3_metadata.h"

static const uint64_t HOUR_US = UINT64_C(3600000000);

static const struct ph_test_engine *engine;

static int setup(void **state)
{
    return ph_test_nodes_setup(engine, state);
}

static struct ph_pop3_floor floor_of(struct ph_test_nodes *f)
{
    struct ph_pop3_floor floor;
    assert_int_equal(ph_store_pop3_floor_get(f->mail.store.db, &f->inbox.id, &f->mail.arena, &floor, &f->err),
                     PH_OK);
    return floor;
}

/* Where the store was too slow to raise the floor, the next deletion does. */
static void expect_floor_from(struct ph_test_nodes *f, struct ph_test_node *node, const struct ph_uuid *id,
                              bool is_one_left)
{
    struct ph_uuid floor = floor_of(f).floor;
    for (int i = 0; i < 5 && ph_uuid_compare(&floor, id) < 0; i++) {
        ph_test_nodes_deliver(f);
        ph_test_node_delete(node, (const bool[]){!is_one_left, true});
        floor = floor_of(f).floor;
    }
    assert_true(ph_uuid_compare(&floor, id) >= 0);
}

static void the_floor_follows_deletions_and_passes_over_what_is_left(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_test_node *node = ph_test_node_start(f, 0);
    struct ph_uuid ids[6];
    struct ph_uuid listed[2];
    for (int i = 0; i < 5; i++) {
        ids[i] = ph_test_nodes_deliver(f);
    }
    struct ph_uuid before = floor_of(f).floor;
    assert_true(ph_uuid_compare(&before, &ids[0]) < 0);
    ph_test_node_delete(node, (const bool[]){true, true, false, true, true});
    expect_floor_from(f, node, &ids[4], true);
    struct ph_pop3_floor floor = floor_of(f);
    assert_int_equal(floor.kept_count, 1);
    assert_true(ph_uuid_eq(&floor.kept[0], &ids[2]));
    ids[5] = ph_test_nodes_deliver(f);
    assert_int_equal(ph_test_mail_list(&f->mail, PH_TEST_NODES_USER, "INBOX", listed, 2), 2);
    assert_true(ph_uuid_eq(&listed[0], &ids[2]));
    assert_true(ph_uuid_eq(&listed[1], &ids[5]));
    ph_test_node_delete(node, (const bool[]){true, false});
    assert_int_equal(ph_test_nodes_count(f), 1);
    floor = floor_of(f);
    assert_true(ph_uuid_compare(&floor.floor, &ids[5]) < 0);
    ph_test_node_delete(node, (const bool[]){true});
    expect_floor_from(f, node, &ids[5], false);
    floor = floor_of(f);
    assert_true(ph_pop3_floor_is_all(&floor));
    ph_test_node_stop(node);
}

static void what_was_too_young_is_passed_with_no_further_deletion(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_test_node *node = ph_test_node_start(f, 0);
    struct ph_maildrop *drop;
    ph_test_nodes_deliver(f);
    const struct ph_uuid last = ph_test_nodes_deliver(f);
    node->manual.real_us = ph_uuid_unix_us(&last) + 1;
    assert_int_equal(ph_test_maildrop_open(node->mailboxes, &drop), PH_OK);
    ph_test_maildrop_quit(drop, (const bool[]){true, true});
    ph_mailboxes_settle(node->mailboxes);
    /* Not before its time, then once. */
    for (unsigned tick = 0; tick < 3; tick++) {
        const uint64_t looks = ph_test_count(f->mail.store.db, PH_STMT_POP3_FLOOR_GET);
        ph_mailboxes_tick(node->mailboxes);
        ph_mailboxes_settle(node->mailboxes);
        assert_int_equal(ph_test_count(f->mail.store.db, PH_STMT_POP3_FLOOR_GET) > looks, tick == 1);
        const struct ph_uuid floor = floor_of(f).floor;
        assert_int_equal(ph_uuid_compare(&floor, &last) >= 0, tick >= 1);
        node->manual.real_us += 10000;
    }
    ph_test_node_stop(node);
}

static void apply(struct ph_test_nodes *f, struct ph_plan *plan)
{
    assert_int_equal(ph_db_apply(f->mail.store.db, plan, &f->err), PH_OK);
    ph_plan_init(plan, plan->arena);
}

static void write_floor(struct ph_test_nodes *f, const struct ph_pop3_floor *floor)
{
    struct ph_plan plan;
    ph_plan_init(&plan, &f->mail.arena);
    ph_store_pop3_floor_raise(&plan, &f->inbox.id, floor);
    apply(f, &plan);
}

static void raise_to(struct ph_test_nodes *f, const struct ph_uuid *id)
{
    const struct ph_pop3_floor floor = ph_pop3_floor_at(id);
    write_floor(f, &floor);
}

static struct ph_pop3_floor next_of(struct ph_test_nodes *f, const struct ph_pop3_floor *floor,
                                    const struct ph_uuid *last)
{
    struct ph_pop3_floor next;
    assert_int_equal(ph_store_pop3_floor_next(f->mail.store.db, &f->inbox.id, floor,
                                              ph_uuid_unix_us(last) + 1, &f->mail.arena, &next, &f->err),
                     PH_OK);
    return next;
}

/* ---- Rows of pop3metadata alone, which is what a listing shows ---- */

enum { ROWS_MAX = 1600 };

struct rows {
    struct ph_test_nodes *f;
    struct ph_uuid ids[ROWS_MAX];
    size_t count;
};

static void add_rows(struct rows *rows, size_t count)
{
    struct ph_plan plan;
    ph_plan_init(&plan, &rows->f->mail.arena);
    for (size_t i = 0; i < count; i++) {
        struct ph_uuid *id = &rows->ids[rows->count++];
        *id = ph_uuid_gen_next(&rows->f->mail.store.ids);
        ph_store_pop3_metadata_add(&plan, &rows->f->inbox.id, id, 1);
    }
    apply(rows->f, &plan);
}

static void remove_rows(struct rows *rows, size_t at, size_t count)
{
    struct ph_plan plan;
    ph_plan_init(&plan, &rows->f->mail.arena);
    for (size_t i = at; i < at + count; i++) {
        ph_store_pop3_metadata_remove(&plan, &rows->f->inbox.id, &rows->ids[i]);
    }
    apply(rows->f, &plan);
    memmove(&rows->ids[at], &rows->ids[at + count], (rows->count - at - count) * sizeof rows->ids[0]);
    rows->count -= count;
}

static void assert_listed(struct rows *rows)
{
    struct ph_test_nodes *f = rows->f;
    struct ph_pop3_entry *listed;
    size_t count;
    assert_int_equal(
        ph_listing_read(f->mail.mailboxes, &f->inbox.id, SIZE_MAX, &listed, &count, NULL, NULL, &f->err),
        PH_OK);
    assert_int_equal(count, rows->count);
    for (size_t i = 0; i < count; i++) {
        assert_true(ph_uuid_eq(&listed[i].message_id, &rows->ids[i]));
    }
    free(listed);
}

static void of_many_that_are_left_the_oldest_are_a_range(void **state)
{
    struct rows *rows = ph_zalloc(sizeof *rows);
    rows->f = *state;
    add_rows(rows, 1500);
    const struct ph_uuid last = rows->ids[1499];
    remove_rows(rows, 1300, 100);
    struct ph_pop3_floor floor = floor_of(rows->f);
    floor = next_of(rows->f, &floor, &last);
    write_floor(rows->f, &floor);
    assert_int_equal(floor.kept_count, PH_POP3_KEPT_MAX);
    assert_true(ph_uuid_eq(&floor.oldest_to, &rows->ids[399]));
    assert_listed(rows);

    remove_rows(rows, 0, 300);
    remove_rows(rows, 200, 600);
    add_rows(rows, 1);
    floor = next_of(rows->f, &floor, &rows->ids[rows->count - 1]);
    write_floor(rows->f, &floor);
    assert_int_equal(floor.kept_count, 401);
    assert_true(ph_uuid_compare(&floor.oldest_from, &rows->ids[0]) < 0);
    assert_true(ph_uuid_unix_us(&rows->ids[0]) - ph_uuid_unix_us(&floor.oldest_from) < 2);
    assert_listed(rows);

    remove_rows(rows, 0, 150);
    add_rows(rows, 1);
    floor = next_of(rows->f, &floor, &rows->ids[rows->count - 1]);
    write_floor(rows->f, &floor);
    assert_int_equal(floor.kept_count, rows->count);
    assert_true(ph_uuid_eq(&floor.oldest_from, &floor.oldest_to));
    assert_listed(rows);
    free(rows);
}

/* Servers that raise it start from what some replica still had, are overtaken, and are heard of late or never; meanwhile messages
 * come and go. */
static void whatever_floors_overtake_each_other_the_list_is_true(void **state)
{
    enum { STEPS = 250, SERVERS = 4 };
    struct rows *rows = ph_zalloc(sizeof *rows);
    struct ph_pop3_floor under_way[SERVERS];
    unsigned seed = (unsigned)ph_real_us(&ph_clock_system);
    print_message("seed %u\n", seed);
    rows->f = *state;
    for (size_t i = 0; i < SERVERS; i++) {
        under_way[i] = floor_of(rows->f);
    }
    add_rows(rows, 5);
    for (unsigned step = 0; step < STEPS; step++) {
        size_t one = (size_t)rand_r(&seed) % SERVERS;
        size_t at = rows->count == 0 ? 0 : (size_t)rand_r(&seed) % rows->count;
        switch (rand_r(&seed) % 5) {
        case 0: add_rows(rows, 1 + at % 5); break;
        case 1: remove_rows(rows, at, (rows->count - at + 1) / 2); break;
        case 2: write_floor(rows->f, &under_way[one]); break;
        case 3: under_way[one] = floor_of(rows->f); break;
        default:
            if (rows->count > 0 && ph_uuid_compare(&rows->ids[at], &under_way[one].floor) > 0) {
                under_way[one] = next_of(rows->f, &under_way[one], &rows->ids[at]);
            }
            break;
        }
        assert_listed(rows);
    }
    struct ph_pop3_floor floor = floor_of(rows->f);
    assert_true(ph_uuid_unix_us(&floor.floor) > 0);
    free(rows);
}

static void a_floor_never_goes_down(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_uuid high = ph_uuid_first_of_us(1700000000000000);
    struct ph_uuid low = ph_uuid_first_of_us(1600000000000000);
    raise_to(f, &high);
    raise_to(f, &low);
    struct ph_uuid floor = floor_of(f).floor;
    assert_true(ph_uuid_eq(&floor, &high));
}

/* Content and rows as ph_test_mail_append makes them, under an id of AGE_US ago. */
static struct ph_uuid deliver_old(struct ph_test_nodes *f, uint64_t age_us, bool is_expired, int *out_result)
{
    struct ph_plan plan;
    struct ph_append message = {0};
    struct ph_append old;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    assert_int_equal(ph_test_mail_append(&f->mail, "nobody@example.org", "INBOX", PH_TEST_NODES_HEADER,
                                         PH_TEST_NODES_BODY, &message, &plan, &f->err),
                     PH_OK);
    old = message;
    old.message_id = ph_uuid_first_of_us(ph_real_us(&ph_clock_system) - age_us);
    assert_int_equal(ph_mailbox_append(f->mail.mailboxes, &ph_test_mail_administrator,
                                       ph_id_stored(PH_BYTES(PH_TEST_NODES_USER)), PH_BYTES("INBOX"), &old,
                                       &plan, &f->err),
                     PH_OK);
    if (is_expired) {
        ph_plan_expire(&plan, ph_real_us(&ph_clock_system) - 1);
    }
    *out_result = ph_db_apply(f->mail.store.db, &plan, &f->err);
    ph_arena_fini(&arena);
    return old.message_id;
}

static void what_comes_with_an_old_id_is_listed_below_the_floor(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_maildrop *drop;
    struct ph_uuid floor = ph_uuid_first_of_us(ph_real_us(&ph_clock_system) - 600 * 1000000U);
    int result;
    raise_to(f, &floor);
    struct ph_uuid young = ph_test_nodes_deliver(f);
    struct ph_uuid old = deliver_old(f, HOUR_US, false, &result);
    assert_int_equal(result, PH_OK);
    assert_int_equal(ph_test_maildrop_open(f->mail.mailboxes, &drop), PH_OK);
    assert_int_equal(drop->count, 2);
    assert_true(ph_uuid_eq(&drop->entries[0].id, &old));
    assert_true(ph_uuid_eq(&drop->entries[1].id, &young));
    ph_test_maildrop_quit(drop, (const bool[]){true, false});
    assert_int_equal(ph_test_nodes_count(f), 1);
}

/* As the repair lists what its own row does not call late. Whatever else is deleted leaves no tombstone there. */
static void only_what_is_in_pop3late_is_deleted_there(void **state)
{
    struct ph_test_nodes *f = *state;
    struct rows none = {.f = f};
    struct ph_maildrop *drop;
    struct ph_plan plan;
    ph_test_nodes_deliver(f);
    struct ph_uuid mended = ph_test_nodes_deliver(f);
    ph_test_nodes_deliver(f);
    ph_plan_init(&plan, &f->mail.arena);
    ph_store_pop3_late_add(&plan, &f->inbox.id, &mended, 1, PH_BYTES(""));
    apply(f, &plan);
    uint64_t before = ph_test_count(f->mail.store.db, PH_STMT_POP3_LATE_DELETE);
    assert_int_equal(ph_test_maildrop_open(f->mail.mailboxes, &drop), PH_OK);
    ph_test_maildrop_quit(drop, (const bool[]){true, true, true});
    assert_int_equal(ph_test_count(f->mail.store.db, PH_STMT_POP3_LATE_DELETE) - before, 1);
    assert_listed(&none);
}

/* The repair knows by it what comes back. */
static void a_floor_is_raised_once_a_week_however_little_is_deleted(void **state)
{
    struct ph_test_nodes *f = *state;
    f->floor_deletions = 1000;
    struct ph_test_node *node = ph_test_node_start(f, 0);
    const uint64_t ages_us[] = {10 * 24 * HOUR_US, 4 * 24 * HOUR_US, HOUR_US};
    struct ph_uuid ids[4];
    int result;
    for (int i = 0; i < 3; i++) {
        ids[i] = deliver_old(f, ages_us[i], false, &result);
        assert_int_equal(result, PH_OK);
    }
    ids[3] = ph_test_nodes_deliver(f);
    struct ph_uuid floors[4];
    for (int i = 0; i < 4; i++) {
        ph_test_node_delete(node, (const bool[]){true, false, false, false});
        floors[i] = floor_of(f).floor;
    }
    assert_true(ph_uuid_compare(&floors[0], &ids[0]) >= 0 && ph_uuid_compare(&floors[0], &ids[1]) < 0);
    assert_true(ph_uuid_eq(&floors[1], &floors[0])); /* six days behind */
    assert_true(ph_uuid_compare(&floors[2], &ids[2]) >= 0 && ph_uuid_compare(&floors[2], &ids[3]) < 0);
    assert_true(ph_uuid_eq(&floors[3], &floors[2]));
    ph_test_node_stop(node);
}

/* As a copy into the vault: with a moment left for its plan, QUIT would fail. */
static void what_is_almost_a_minute_old_has_time(void **state)
{
    struct ph_test_nodes *f = *state;
    int result;
    deliver_old(f, (PH_POP3_LATE_MS - 5) * 1000ULL, false, &result);
    assert_int_equal(result, PH_OK);
    assert_true(floor_of(f).has_late);
}

static void a_plan_that_is_too_late_leaves_nothing_to_be_seen(void **state)
{
    struct ph_test_nodes *f = *state;
    int result;
    deliver_old(f, 1000, true, &result);
    assert_int_equal(result, PH_EUNAVAILABLE);
    assert_int_equal(ph_test_nodes_count(f), 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, ph_test_nodes_teardown)
    const struct CMUnitTest tests[] = {
        TEST(the_floor_follows_deletions_and_passes_over_what_is_left),
        TEST(what_was_too_young_is_passed_with_no_further_deletion),
        TEST(of_many_that_are_left_the_oldest_are_a_range),
        TEST(whatever_floors_overtake_each_other_the_list_is_true),
        TEST(a_floor_never_goes_down),
        TEST(what_comes_with_an_old_id_is_listed_below_the_floor),
        TEST(what_is_almost_a_minute_old_has_time),
        TEST(only_what_is_in_pop3late_is_deleted_there),
        TEST(a_floor_is_raised_once_a_week_however_little_is_deleted),
        TEST(a_plan_that_is_too_late_leaves_nothing_to_be_seen),
    };
#undef TEST
    int failed = 0;
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        engine = &ph_test_engines[i];
        const struct ph_db_traits traits = ph_test_traits(engine);
        if (!traits.is_local && !traits.is_shared) {
            failed += cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
        }
    }
    return failed;
}
