/* SPDX-License-Identifier: Apache-2.0 */
/*
 * From where on the lists of mailboxes are read in profile `deferred`, on several nodes: store/cluster/list_floor.h.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mem.h"
#include "db/statement_ids.h"
#include "mailbox/deferred/list_floor.h"
#include "mailbox/email/roll.h"
#include "mailbox/test_nodes.h"
#include "mailbox/tree/adopt.h"
#include "mailbox/view/view.h"
#include "store/message/id.h"

static const uint64_t HOUR_US = UINT64_C(3600000000);

static const struct ph_test_engine *engine;

static int setup(void **state)
{
    return ph_test_nodes_setup(engine, state);
}

static uint64_t key_now(void)
{
    return ph_allotment_key(ph_real_us(&ph_clock_system));
}

static struct ph_list_floor floor_of(struct ph_test_nodes *f)
{
    struct ph_list_reading reading = {.mailbox = &f->inbox.id};
    assert_int_equal(ph_list_floors_get(f->mail.mailboxes, &reading, 1, &f->mail.arena, &f->err), PH_OK);
    return reading.floor;
}

static void raise_floor(struct ph_test_nodes *f)
{
    assert_int_equal(ph_list_floor_raise(f->mail.mailboxes, &f->inbox.id, key_now(), &f->err), PH_OK);
}

static void write_floor(struct ph_test_nodes *f, const struct ph_list_floor *floor)
{
    struct ph_plan plan;
    ph_plan_init(&plan, &f->mail.arena);
    ph_store_list_floor_raise(&plan, &f->inbox.id, floor);
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
}

static void expunge(struct ph_test_nodes *f, const struct ph_uuid *ids, size_t count)
{
    struct ph_plan plan;
    struct ph_arena arena;
    size_t found;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    assert_int_equal(ph_message_expunge(f->mail.mailboxes, &ph_test_mail_administrator, &f->inbox, ids, count,
                                        &plan, &found, &f->err),
                     PH_OK);
    assert_int_equal(found, count);
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
    ph_arena_fini(&arena);
}

/* As JMAP lists it. */
static const struct ph_roll *roll_of(struct ph_test_nodes *f, struct ph_mailboxes *mailboxes)
{
    struct ph_roll *roll = ph_arena_alloc(&f->mail.arena, sizeof *roll);
    assert_int_equal(
        ph_rolls_read(mailboxes, &ph_test_mail_administrator, &f->inbox, 1, &f->mail.arena, roll, &f->err),
        PH_OK);
    return roll;
}

static struct ph_view_session *look(struct ph_test_nodes *f, struct ph_test_node *node)
{
    struct ph_access alice = ph_test_mail_access(PH_TEST_NODES_USER);
    struct ph_view_session *session = NULL;
    if (ph_view_open(node->mailboxes, &alice, &f->inbox, true, &session, &f->err) != PH_OK) {
        fail_msg("%s", f->err.text);
    }
    return session;
}

/* Its UIDs, from the highest bit on, each of four bits. */
static unsigned uids_on(struct ph_test_nodes *f, struct ph_test_node *node)
{
    struct ph_view_session *session = look(f, node);
    unsigned uids = 0;
    for (uint32_t i = 1; i <= ph_view_count(session); i++) {
        uids = uids << 4 | ph_view_at(session, i)->uid;
    }
    ph_view_close(&session);
    return uids;
}

static void it_follows_deletions_and_names_what_is_left(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_test_node *node = ph_test_node_start(f, 0);
    struct ph_uuid ids[5];
    for (int i = 0; i < 5; i++) {
        ids[i] = ph_test_nodes_deliver(f);
    }
    const struct ph_roll *before = roll_of(f, f->mail.mailboxes);
    assert_int_equal(before->count, 5);
    assert_int_equal(floor_of(f).floor, 0);
    ph_test_node_delete(node, (const bool[]){true, true, false, true, true});
    for (int i = 0; i < 5 && floor_of(f).floor <= before->list[4].uid; i++) { /* if the node was slow */
        ph_test_nodes_deliver(f);
        ph_test_node_delete(node, (const bool[]){false, true});
    }
    struct ph_list_floor floor = floor_of(f);
    assert_true(floor.floor > before->list[4].uid);
    assert_int_equal(floor.kept_count, 1);
    assert_int_equal(floor.kept[0], before->list[2].uid);
    const struct ph_roll *after = roll_of(f, f->mail.mailboxes);
    assert_int_equal(after->count, 1);
    assert_true(ph_uuid_eq(&after->list[0].id, &ids[2]));
    assert_int_equal(uids_on(f, node), 0x1);
    ph_test_node_stop(node);
}

/* Else its view would keep the message for ever. */
static void who_has_not_looked_for_long_hears_what_was_deleted_below(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_test_node *node = ph_test_node_start(f, 0);
    struct ph_uuid ids[3];
    for (int i = 0; i < 3; i++) {
        ids[i] = ph_test_nodes_deliver(f);
    }
    assert_int_equal(uids_on(f, node), 0x123);
    expunge(f, &ids[1], 1);
    raise_floor(f);
    raise_floor(f);
    node->manual.real_us = ph_real_us(&ph_clock_system) + HOUR_US;
    node->manual.mono_us += HOUR_US;
    assert_int_equal(uids_on(f, node), 0x13);
    ph_test_node_stop(node);
}

static void what_comes_with_an_old_uid_is_listed_below(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_adoption adoption;
    struct ph_plan plan;
    struct ph_uuid id = ph_test_nodes_deliver(f);
    expunge(f, &id, 1);
    raise_floor(f);
    assert_int_equal(ph_mailbox_adopt(f->mail.mailboxes, &ph_test_mail_administrator,
                                      ph_id_stored(PH_BYTES(PH_TEST_NODES_USER)), PH_BYTES("INBOX"), 777, 10,
                                      false, &f->mail.arena, &adoption, &f->err),
                     PH_OK);
    assert_true(adoption.keeps_uids);
    const struct ph_append_origin origin = {.uid = 5, .uid_limit = adoption.uid_limit};
    struct ph_append message = {.origin = &origin};
    ph_plan_init(&plan, &f->mail.arena);
    assert_int_equal(ph_test_mail_append(&f->mail, PH_TEST_NODES_USER, "INBOX", PH_TEST_NODES_HEADER,
                                         PH_TEST_NODES_BODY, &message, &plan, &f->err),
                     PH_OK);
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
    ph_test_nodes_deliver(f);
    f->inbox = adoption.mailbox;
    for (int i = 0; i < 2; i++) {
        struct ph_test_node *node = ph_test_node_start(f, 0);
        const struct ph_roll *roll = roll_of(f, f->mail.mailboxes);
        assert_int_equal(roll->count, 2);
        assert_int_equal(roll->list[0].uid, 5);
        assert_int_equal(uids_on(f, node), 0x5A);
        ph_test_node_stop(node);
        raise_floor(f);
        assert_int_equal(floor_of(f).kept[0], 5);
    }
}

static void who_lists_again_does_not_ask_again(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_uuid ids[3];
    for (int i = 0; i < 3; i++) {
        ids[i] = ph_test_nodes_deliver(f);
    }
    expunge(f, &ids[1], 1);
    raise_floor(f);
    uint64_t before = ph_test_count(f->mail.store.db, PH_STMT_LIST_FLOOR_GET);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(roll_of(f, f->mail.mailboxes)->count, 2);
    }
    assert_int_equal(ph_test_count(f->mail.store.db, PH_STMT_LIST_FLOOR_GET) - before, 1);
    /* But for the floor that it raised itself. */
    ph_test_nodes_deliver(f);
    expunge(f, &ids[0], 1);
    raise_floor(f);
    assert_int_equal(roll_of(f, f->mail.mailboxes)->count, 2);
    assert_int_equal(ph_test_count(f->mail.store.db, PH_STMT_LIST_FLOOR_GET) - before, 2);
}

/* Marks, by which what came below it is found, live for a month. */
static void a_floor_of_last_month_does_not_count(void **state)
{
    struct ph_test_nodes *f = *state;
    ph_test_nodes_deliver(f);
    const struct ph_list_floor false_one = {.made_ms = ph_real_us(&ph_clock_system) / 1000,
                                            .floor = key_now()};
    write_floor(f, &false_one);
    assert_int_equal(roll_of(f, f->mail.mailboxes)->count, 0);
    struct ph_test_node *later = ph_test_node_start(f, PH_ALLOTMENT_DAYS * 24 * (int64_t)HOUR_US);
    assert_int_equal(roll_of(f, later->mailboxes)->count, 1);
    ph_test_node_stop(later);
}

/* ---- Rows of messageIdTable alone ---- */

enum { ROWS_MAX = 1600 };

struct rows {
    struct ph_test_nodes *f;
    struct ph_uuid ids[ROWS_MAX];
    uint64_t keys[ROWS_MAX];
    size_t count;
};

static void add_rows(struct rows *rows, size_t count)
{
    struct ph_plan plan;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    uint64_t key = key_now();
    for (size_t i = 0; i < count; i++) {
        struct ph_number_slots slots;
        struct ph_message_row row = {.message_id = ph_uuid_gen_next(&rows->f->mail.store.ids),
                                     .mailbox_id = rows->f->inbox.id,
                                     .internal_date_ms = 1};
        ph_store_message_id_add(&plan, &row, &slots);
        *slots.uid = ph_i64((int64_t)(key + i));
        *slots.modseq = ph_null();
        rows->ids[rows->count] = row.message_id;
        rows->keys[rows->count++] = key + i;
    }
    assert_int_equal(ph_db_apply(rows->f->mail.store.db, &plan, &rows->f->err), PH_OK);
    ph_arena_fini(&arena);
}

static void remove_rows(struct rows *rows, size_t at, size_t count)
{
    struct ph_plan plan;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    for (size_t i = at; i < at + count; i++) {
        ph_store_message_id_remove(&plan, &rows->f->inbox.id, rows->keys[i], &rows->ids[i]);
    }
    assert_int_equal(ph_db_apply(rows->f->mail.store.db, &plan, &rows->f->err), PH_OK);
    ph_arena_fini(&arena);
    memmove(&rows->ids[at], &rows->ids[at + count], (rows->count - at - count) * sizeof rows->ids[0]);
    memmove(&rows->keys[at], &rows->keys[at + count], (rows->count - at - count) * sizeof rows->keys[0]);
    rows->count -= count;
}

static void assert_listed(struct rows *rows)
{
    const struct ph_roll *roll = roll_of(rows->f, rows->f->mail.mailboxes);
    assert_int_equal(roll->count, rows->count);
    for (size_t i = 0; i < roll->count; i++) {
        assert_true(ph_uuid_eq(&roll->list[i].id, &rows->ids[i]));
    }
}

static void of_many_that_are_left_the_oldest_are_a_range(void **state)
{
    struct rows *rows = ph_zalloc(sizeof *rows);
    rows->f = *state;
    add_rows(rows, 1500);
    remove_rows(rows, 1300, 100);
    raise_floor(rows->f);
    struct ph_list_floor floor = floor_of(rows->f);
    assert_int_equal(floor.kept_count, PH_LIST_KEPT_MAX);
    assert_int_equal(floor.oldest_first, rows->keys[0]);
    assert_int_equal(floor.oldest_last, rows->keys[399]);
    assert_listed(rows);

    remove_rows(rows, 0, 300);
    remove_rows(rows, 200, 600);
    add_rows(rows, 1);
    raise_floor(rows->f);
    floor = floor_of(rows->f);
    assert_int_equal(floor.oldest_first, rows->keys[0]);
    assert_int_equal(floor.kept_count, 401);
    assert_listed(rows);

    remove_rows(rows, 0, 150);
    raise_floor(rows->f);
    floor = floor_of(rows->f);
    assert_int_equal(floor.oldest_last, 0);
    assert_int_equal(floor.kept_count, rows->count);
    assert_listed(rows);
    free(rows);
}

/* ---- Several nodes ---- */

enum { NODES = 3, MESSAGES_MAX = 1000 };

struct world {
    struct ph_test_nodes *f;
    struct ph_test_node *nodes[NODES];
    struct ph_uuid ids[MESSAGES_MAX]; /* that are there */
    size_t count;
    struct {
        struct ph_uuid id;
        uint32_t uid;
    } told[MESSAGES_MAX]; /* to anybody, ever */
    size_t told_count;
};

static void assert_same_uid(struct world *world, const struct ph_view_message *message)
{
    for (size_t i = 0; i < world->told_count; i++) {
        bool is_same = ph_uuid_eq(&world->told[i].id, &message->id);
        assert_int_equal(is_same, world->told[i].uid == message->uid);
        if (is_same) {
            return;
        }
    }
    world->told[world->told_count].id = message->id;
    world->told[world->told_count++].uid = message->uid;
}

/* What each sees is what there is, in the order in which it came. */
static void assert_seen(struct world *world, struct ph_test_node *node)
{
    const struct ph_roll *roll = roll_of(world->f, node->mailboxes);
    struct ph_view_session *session = look(world->f, node);
    assert_int_equal(roll->count, world->count);
    assert_int_equal(ph_view_count(session), world->count);
    for (size_t i = 0; i < world->count; i++) {
        const struct ph_view_message *message = ph_view_at(session, (uint32_t)i + 1);
        assert_true(ph_uuid_eq(&roll->list[i].id, &world->ids[i]));
        assert_true(ph_uuid_eq(&message->id, &world->ids[i]));
        assert_same_uid(world, message);
    }
    ph_view_close(&session);
}

static void delete_some(struct world *world, size_t at, size_t count)
{
    expunge(world->f, &world->ids[at], count);
    memmove(&world->ids[at], &world->ids[at + count], (world->count - at - count) * sizeof world->ids[0]);
    world->count -= count;
}

/* Floors are raised, overtaken and heard of late; some node looks each time, some only once in a while, some for the first time. */
static void whatever_is_raised_all_see_what_there_is(void **state)
{
    enum { STEPS = 150 };
    struct world *world = ph_zalloc(sizeof *world);
    struct ph_list_floor old = {0};
    unsigned seed = (unsigned)ph_real_us(&ph_clock_system);
    print_message("seed %u\n", seed);
    world->f = *state;
    for (size_t i = 0; i < NODES; i++) {
        world->nodes[i] = ph_test_node_start(world->f, 0);
    }
    for (unsigned step = 0; step < STEPS; step++) {
        size_t at = world->count == 0 ? 0 : (size_t)rand_r(&seed) % world->count;
        struct ph_test_node **node = &world->nodes[(size_t)rand_r(&seed) % NODES];
        switch (rand_r(&seed) % 6) {
        case 0:
        case 1: world->ids[world->count++] = ph_test_nodes_deliver(world->f); break;
        case 2:
            if (world->count > 0) {
                delete_some(world, at, (world->count - at + 1) / 2);
            }
            break;
        case 3: raise_floor(world->f); break;
        case 4:
            if (old.floor != 0) {
                write_floor(world->f, &old);
            }
            old = floor_of(world->f);
            break;
        default:
            ph_test_node_stop(*node);
            *node = ph_test_node_start(world->f, 0);
            break;
        }
        (*node)->manual.real_us = ph_real_us(&ph_clock_system);
        (*node)->manual.mono_us += step % 2 == 0 ? HOUR_US : 1;
        assert_seen(world, *node);
    }
    assert_true(floor_of(world->f).floor > 0);
    for (size_t i = 0; i < NODES; i++) {
        ph_test_node_stop(world->nodes[i]);
    }
    free(world);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, ph_test_nodes_teardown)
    const struct CMUnitTest tests[] = {
        TEST(it_follows_deletions_and_names_what_is_left),
        TEST(who_has_not_looked_for_long_hears_what_was_deleted_below),
        TEST(what_comes_with_an_old_uid_is_listed_below),
        TEST(who_lists_again_does_not_ask_again),
        TEST(a_floor_of_last_month_does_not_count),
        TEST(of_many_that_are_left_the_oldest_are_a_range),
        TEST(whatever_is_raised_all_see_what_there_is),
    };
#undef TEST
    int failed = 0;
    for (unsigned i = 0; i < ph_test_imap_engine_count; i++) {
        engine = &ph_test_engines[i];
        const struct ph_db_traits traits = ph_test_traits(engine);
        if (traits.is_deferred) {
            failed += cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
        }
    }
    return failed;
}
