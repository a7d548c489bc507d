/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What quota.h promises, on every engine: what gets in, however many come at once, what it costs, and by how much several nodes pass a limit.
 */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "db/statement_ids.h"
#include "mailbox/message/copy.h"
#include "mailbox/test_mail.h"
#include "mailbox/user/quota.h"

#define ID(text) ph_id_stored(ph_bytes_str(text))
#define ALICE "alice@example.org"
#define BOB "bob@example.org"
#define HEADER "Subject: tea\r\n\r\n"
#define BODY "Earl Grey\r\n"

enum { SIZE = sizeof HEADER + sizeof BODY - 2, THREADS = 8, TRIES = 12, ROOM = 25 };

static const struct ph_test_engine *engine;

struct fixture {
    struct ph_test_mail mail;
    struct ph_error err;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    ph_test_mail_init(&f->mail, engine);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    ph_test_mail_fini(&f->mail);
    free(f);
    return 0;
}

static void limit(struct fixture *f, enum ph_quota_scope scope, const char *name, enum ph_quota_type type,
                  uint64_t max)
{
    assert_int_equal(ph_quota_set(f->mail.mailboxes, &ph_test_mail_administrator, scope, ph_bytes_str(name),
                                  type, &max, &f->err),
                     PH_OK);
}

static int deliver(struct fixture *f, const char *user)
{
    return ph_test_mail_deliver(&f->mail, user, "INBOX", HEADER, BODY, NULL);
}

static struct ph_quota quota_of(struct fixture *f, const char *user)
{
    struct ph_quota quota;
    if (ph_quota_get(f->mail.mailboxes, &ph_test_mail_administrator, ID(user), &quota, &f->err) != PH_OK) {
        fail_msg("%s", f->err.text);
    }
    return quota;
}

static void expunge(struct fixture *f, const char *user, size_t count)
{
    struct ph_uuid ids[64];
    struct ph_mailbox inbox;
    struct ph_plan plan;
    size_t found;
    ph_test_mail_open(&f->mail, user, "INBOX", &inbox);
    assert_true(ph_test_mail_list(&f->mail, user, "INBOX", ids, 64) >= count);
    ph_plan_init(&plan, &f->mail.arena);
    assert_int_equal(ph_message_expunge(f->mail.mailboxes, &ph_test_mail_administrator, &inbox, ids, count,
                                        &plan, &found, &f->err),
                     PH_OK);
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
    assert_int_equal(found, count);
}

/* ---- What gets in ---- */

static void messages_are_limited(void **state)
{
    struct fixture *f = *state;
    limit(f, PH_QUOTA_USER, ALICE, PH_QUOTA_MESSAGES, 3);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(deliver(f, ALICE), PH_OK);
    }
    assert_int_equal(deliver(f, ALICE), PH_EOVERQUOTA);
    assert_int_equal(deliver(f, BOB), PH_OK);
    struct ph_quota quota = quota_of(f, ALICE);
    assert_int_equal(quota.usage.messages, 3);
    assert_int_equal(quota.usage.octets, 3 * SIZE);
    assert_int_equal(ph_quota_percent(&quota), 100);
}

static void octets_are_limited(void **state)
{
    struct fixture *f = *state;
    limit(f, PH_QUOTA_USER, ALICE, PH_QUOTA_OCTETS, 2 * SIZE + SIZE / 2);
    assert_int_equal(deliver(f, ALICE), PH_OK);
    assert_int_equal(deliver(f, ALICE), PH_OK);
    assert_int_equal(deliver(f, ALICE), PH_EOVERQUOTA);
    assert_int_equal(quota_of(f, ALICE).usage.octets, 2 * SIZE);
}

static void who_deletes_has_room_at_once(void **state)
{
    struct fixture *f = *state;
    limit(f, PH_QUOTA_USER, ALICE, PH_QUOTA_MESSAGES, 4);
    for (unsigned round = 0; round < 3; round++) {
        while (quota_of(f, ALICE).usage.messages < 4) {
            assert_int_equal(deliver(f, ALICE), PH_OK);
        }
        assert_int_equal(deliver(f, ALICE), PH_EOVERQUOTA);
        expunge(f, ALICE, 2);
    }
    assert_int_equal(quota_of(f, ALICE).usage.messages, 2);
}

static void what_is_there_before_a_limit_counts(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(deliver(f, ALICE), PH_OK);
    assert_int_equal(deliver(f, ALICE), PH_OK);
    assert_int_equal(quota_of(f, ALICE).usage.messages, 2);
    assert_int_equal(deliver(f, ALICE), PH_OK);
    limit(f, PH_QUOTA_USER, ALICE, PH_QUOTA_MESSAGES, 4);
    assert_int_equal(deliver(f, ALICE), PH_OK);
    assert_int_equal(deliver(f, ALICE), PH_EOVERQUOTA);
    ph_test_mail_restart(&f->mail);
    assert_int_equal(deliver(f, ALICE), PH_EOVERQUOTA);
}

static void the_nearest_limit_counts(void **state)
{
    struct fixture *f = *state;
    f->mail.quota.messages_max = 5;
    ph_test_mail_restart(&f->mail);
    assert_int_equal(quota_of(f, ALICE).max[PH_QUOTA_MESSAGES], 5);
    assert_int_equal(quota_of(f, ALICE).max[PH_QUOTA_OCTETS], PH_QUOTA_UNLIMITED);
    limit(f, PH_QUOTA_GLOBAL, "", PH_QUOTA_MESSAGES, 4);
    assert_int_equal(quota_of(f, ALICE).max[PH_QUOTA_MESSAGES], 4);
    limit(f, PH_QUOTA_DOMAIN, "example.org", PH_QUOTA_MESSAGES, 3);
    assert_int_equal(quota_of(f, ALICE).max[PH_QUOTA_MESSAGES], 3);
    assert_int_equal(quota_of(f, "alice@example.net").max[PH_QUOTA_MESSAGES], 4);
    limit(f, PH_QUOTA_USER, ALICE, PH_QUOTA_MESSAGES, PH_QUOTA_UNLIMITED);
    assert_int_equal(quota_of(f, ALICE).max[PH_QUOTA_MESSAGES], PH_QUOTA_UNLIMITED);
    assert_int_equal(quota_of(f, ALICE).sources[PH_QUOTA_MESSAGES], PH_QUOTA_FROM_USER);
    assert_int_equal(quota_of(f, BOB).max[PH_QUOTA_MESSAGES], 3);
    assert_int_equal(ph_quota_set(f->mail.mailboxes, &ph_test_mail_administrator, PH_QUOTA_USER,
                                  PH_BYTES(ALICE), PH_QUOTA_MESSAGES, NULL, &f->err),
                     PH_OK);
    assert_int_equal(quota_of(f, ALICE).max[PH_QUOTA_MESSAGES], 3);
}

static void only_an_administrator_sets_limits(void **state)
{
    struct fixture *f = *state;
    struct ph_access alice = ph_test_mail_access(ALICE);
    const uint64_t max = 1;
    struct ph_quota quota;
    assert_int_equal(ph_quota_set(f->mail.mailboxes, &alice, PH_QUOTA_USER, PH_BYTES(ALICE),
                                  PH_QUOTA_MESSAGES, &max, &f->err),
                     PH_EDENIED);
    assert_int_equal(ph_quota_get(f->mail.mailboxes, &alice, ID(ALICE), &quota, &f->err), PH_OK);
    assert_int_equal(ph_quota_get(f->mail.mailboxes, &alice, ID(BOB), &quota, &f->err), PH_EDENIED);
    assert_int_equal(ph_test_count(f->mail.store.db, PH_STMT_USAGE_OF_USER), 0);
}

/* ---- Many at once ---- */

struct crowd {
    struct fixture *f;
    unsigned stored;
    unsigned refused;
};

static void *push(void *arg)
{
    struct crowd *one = arg;
    for (unsigned i = 0; i < TRIES; i++) {
        int result = deliver(one->f, ALICE);
        one->stored += result == PH_OK ? 1 : 0;
        one->refused += result == PH_EOVERQUOTA ? 1 : 0;
    }
    return NULL;
}

static void however_many_come_at_once_no_more_than_the_limit_gets_in(void **state)
{
    struct fixture *f = *state;
    struct crowd crowd[THREADS] = {0};
    pthread_t threads[THREADS];
    unsigned stored = 0;
    limit(f, PH_QUOTA_USER, ALICE, PH_QUOTA_MESSAGES, ROOM);
    for (unsigned i = 0; i < THREADS; i++) {
        crowd[i].f = f;
        assert_int_equal(pthread_create(&threads[i], NULL, push, &crowd[i]), 0);
    }
    for (unsigned i = 0; i < THREADS; i++) {
        pthread_join(threads[i], NULL);
        stored += crowd[i].stored;
        assert_int_equal(crowd[i].stored + crowd[i].refused, TRIES);
    }
    assert_int_equal(stored, ROOM);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "INBOX", NULL, 0), ROOM);
}

/* ---- Copies and moves ---- */

static void a_copy_needs_room_and_a_move_within_the_account_does_not(void **state)
{
    struct fixture *f = *state;
    struct ph_uuid ids[2];
    struct ph_mailbox inbox;
    struct ph_mailbox work;
    size_t done;
    struct ph_access alice = ph_test_mail_access(ALICE);
    assert_int_equal(ph_mailbox_create(f->mail.mailboxes, &alice, ID(ALICE), PH_BYTES("Work"), &f->err),
                     PH_OK);
    ph_test_mail_open(&f->mail, ALICE, "INBOX", &inbox);
    ph_test_mail_open(&f->mail, ALICE, "Work", &work);
    limit(f, PH_QUOTA_USER, ALICE, PH_QUOTA_MESSAGES, 3);
    assert_int_equal(deliver(f, ALICE), PH_OK);
    assert_int_equal(deliver(f, ALICE), PH_OK);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "INBOX", ids, 2), 2);
    assert_int_equal(ph_message_copy(f->mail.mailboxes, &alice, &inbox, ids, 2, &work, &done, &f->err),
                     PH_EOVERQUOTA);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "Work", NULL, 0), 0);
    assert_int_equal(ph_message_copy(f->mail.mailboxes, &alice, &inbox, ids, 1, &work, &done, &f->err),
                     PH_OK);
    assert_int_equal(quota_of(f, ALICE).usage.messages, 3);
    assert_int_equal(ph_message_move(f->mail.mailboxes, &alice, &inbox, ids, 2, &work, &done, &f->err),
                     PH_OK);
    assert_int_equal(done, 2);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "Work", NULL, 0), 2);
    assert_int_equal(quota_of(f, ALICE).usage.messages, 2);
}

/* ---- What is taken and not used ---- */

static void what_is_not_submitted_is_given_back(void **state)
{
    struct fixture *f = *state;
    const struct ph_usage usage = {2, 2};
    struct ph_plan plan;
    limit(f, PH_QUOTA_USER, ALICE, PH_QUOTA_MESSAGES, 2);
    ph_plan_init(&plan, &f->mail.arena);
    assert_int_equal(ph_quota_take(f->mail.mailboxes, ID(ALICE), &usage, PH_QUOTA_KEEP, &plan, &f->err),
                     PH_OK);
    assert_int_equal(deliver(f, ALICE), PH_EOVERQUOTA);
    ph_quota_give_back(&plan);
    ph_quota_give_back(&plan);
    assert_int_equal(deliver(f, ALICE), PH_OK);
    assert_int_equal(deliver(f, ALICE), PH_OK);
    assert_int_equal(deliver(f, ALICE), PH_EOVERQUOTA);
}

static void one_message_may_pass_the_limit_where_that_is_asked_for(void **state)
{
    struct fixture *f = *state;
    const struct ph_usage usage = {1, 1000};
    struct ph_plan plan;
    limit(f, PH_QUOTA_USER, ALICE, PH_QUOTA_OCTETS, 100);
    ph_plan_init(&plan, &f->mail.arena);
    assert_int_equal(ph_quota_take(f->mail.mailboxes, ID(ALICE), &usage, PH_QUOTA_KEEP, &plan, &f->err),
                     PH_EOVERQUOTA);
    assert_int_equal(ph_quota_take(f->mail.mailboxes, ID(ALICE), &usage, PH_QUOTA_LAST, &plan, &f->err),
                     PH_OK);
    assert_int_equal(ph_quota_take(f->mail.mailboxes, ID(ALICE), &usage, PH_QUOTA_LAST, &plan, &f->err),
                     PH_EOVERQUOTA);
    assert_int_equal(ph_quota_take(f->mail.mailboxes, ID(ALICE), &usage, PH_QUOTA_PASS, &plan, &f->err),
                     PH_OK);
    ph_quota_give_back(&plan);
}

/* ---- What it costs ---- */

/* Statements that ask for limits or for what is used. */
static uint64_t count_asked(struct fixture *f)
{
    struct ph_db *db = f->mail.store.db;
    return ph_test_count(db, PH_STMT_QUOTA_LIMIT_ANY) + ph_test_count(db, PH_STMT_QUOTA_LIMIT_GET) +
           ph_test_count(db, PH_STMT_USAGE_OF_USER) + ph_test_count(db, PH_STMT_USAGE_OF_MAILBOX) +
           ph_test_count(db, PH_STMT_USAGE_ABOVE);
}

static void where_nobody_has_a_limit_nothing_is_read(void **state)
{
    struct fixture *f = *state;
    uint64_t before = count_asked(f);
    for (unsigned i = 0; i < 5; i++) {
        assert_int_equal(deliver(f, ALICE), PH_OK);
    }
    expunge(f, ALICE, 3);
    assert_int_equal(deliver(f, ALICE), PH_OK);
    assert_int_equal(count_asked(f), before);
}

static void an_account_with_room_is_read_once(void **state)
{
    struct fixture *f = *state;
    limit(f, PH_QUOTA_USER, ALICE, PH_QUOTA_MESSAGES, 100);
    uint64_t before = count_asked(f);
    assert_int_equal(deliver(f, ALICE), PH_OK);
    uint64_t once = count_asked(f);
    assert_true(once > before);
    for (unsigned i = 0; i < 10; i++) {
        assert_int_equal(deliver(f, ALICE), PH_OK);
    }
    assert_int_equal(count_asked(f), once);
}

/* A client may begin an APPEND and take an hour for it. */
static void whoever_asks_while_a_plan_is_under_way_waits_for_it_once(void **state)
{
    struct fixture *f = *state;
    const struct ph_usage usage = {1, 1};
    struct ph_plan plan;
    limit(f, PH_QUOTA_USER, ALICE, PH_QUOTA_MESSAGES, 2);
    assert_int_equal(deliver(f, ALICE), PH_OK);
    ph_plan_init(&plan, &f->mail.arena);
    assert_int_equal(ph_quota_take(f->mail.mailboxes, ID(ALICE), &usage, PH_QUOTA_KEEP, &plan, &f->err),
                     PH_OK);
    assert_int_equal(ph_quota_look(f->mail.mailboxes, ID(ALICE), &usage, &f->err), PH_EOVERQUOTA);
    uint64_t once = count_asked(f);
    for (unsigned i = 0; i < 10; i++) {
        assert_int_equal(ph_quota_look(f->mail.mailboxes, ID(ALICE), &usage, &f->err), PH_EOVERQUOTA);
        assert_int_equal(quota_of(f, ALICE).usage.messages, 2);
    }
    assert_int_equal(count_asked(f), once);
    ph_quota_give_back(&plan);
    assert_int_equal(quota_of(f, ALICE).usage.messages, 1);
    assert_int_equal(deliver(f, ALICE), PH_OK);
}

/* ---- Warnings ---- */

struct told {
    unsigned count;
    unsigned percent;
};

static void note(void *ctx, struct ph_id user, unsigned percent)
{
    struct told *told = ctx;
    assert_true(ph_id_eq(user, ID(ALICE)));
    told->count++;
    told->percent = percent;
}

static void who_passes_a_percentage_is_told_of_once(void **state)
{
    struct fixture *f = *state;
    struct told told = {0};
    f->mail.quota = (struct ph_quota_options){.messages_max = 10, .warnings = {50, 80}, .warning_count = 2};
    ph_test_mail_restart(&f->mail);
    ph_quota_watch(f->mail.mailboxes, note, &told);
    static const unsigned counts[] = {0, 0, 0, 0, 1, 1, 1, 2, 2, 2};
    for (unsigned i = 0; i < 10; i++) {
        assert_int_equal(deliver(f, ALICE), PH_OK);
        assert_int_equal(told.count, counts[i]);
    }
    assert_int_equal(told.percent, 80);
    expunge(f, ALICE, 7);
    assert_int_equal(deliver(f, ALICE), PH_OK);
    assert_int_equal(told.count, 2);
    assert_int_equal(deliver(f, ALICE), PH_OK); /* the fifth, again */
    assert_int_equal(told.count, 3);
    assert_int_equal(told.percent, 50);
    ph_quota_watch(f->mail.mailboxes, NULL, NULL);
}

/* ---- Several nodes ---- */

struct node {
    struct ph_clock_manual manual;
    struct ph_clock clock;
    struct ph_uuid_gen ids;
    struct ph_mailboxes *mailboxes;
};

static void start_node(struct fixture *f, struct node *node)
{
    const struct ph_db_traits *traits = ph_db_traits(f->mail.store.db);
    node->manual.real_us = ph_real_us(&ph_clock_system);
    node->manual.mono_us = ph_mono_us(&ph_clock_system);
    node->clock = ph_clock_from_manual(&node->manual);
    ph_uuid_gen_init(&node->ids, &node->clock, &ph_rand_system);
    const struct ph_mailboxes_options options = {
        .db = f->mail.store.db,
        .blobs = f->mail.blobs,
        .ids = &node->ids,
        .clock = &node->clock,
        .log = &f->mail.store.log,
        .uids = traits->has_conditions ? PH_UIDS_LWT : PH_UIDS_RANDOM,
        .keeps_floors = !traits->is_shared,
    };
    assert_int_equal(ph_mailboxes_new(&options, &node->mailboxes, &f->err), PH_OK);
}

static int deliver_at(struct fixture *f, struct node *node)
{
    struct ph_mailboxes *own = f->mail.mailboxes;
    f->mail.mailboxes = node->mailboxes;
    int result = deliver(f, ALICE);
    f->mail.mailboxes = own;
    return result;
}

/* Each has looked when there was room for three, and neither sees the other: so many more get in, and not one more. A
 * minute later both know. */
static void each_node_may_fill_what_was_free_within_a_minute(void **state)
{
    struct fixture *f = *state;
    struct node nodes[2] = {0};
    unsigned stored = 0;
    limit(f, PH_QUOTA_USER, ALICE, PH_QUOTA_MESSAGES, 5);
    for (unsigned i = 0; i < 2; i++) {
        start_node(f, &nodes[i]);
    }
    assert_int_equal(deliver_at(f, &nodes[0]), PH_OK);
    assert_int_equal(deliver_at(f, &nodes[1]), PH_OK);
    for (unsigned i = 0; i < 8; i++) {
        stored += deliver_at(f, &nodes[0]) == PH_OK ? 1 : 0;
        stored += deliver_at(f, &nodes[1]) == PH_OK ? 1 : 0;
    }
    assert_in_range(stored, 3, 2 * 4);
    for (unsigned i = 0; i < 2; i++) {
        nodes[i].manual.mono_us += (uint64_t)PH_QUOTA_KNOWN_MS * 1000;
        assert_int_equal(deliver_at(f, &nodes[i]), PH_EOVERQUOTA);
    }
    expunge(f, ALICE, 2 + stored - 4);
    for (unsigned i = 0; i < 2; i++) {
        nodes[i].manual.mono_us += (uint64_t)PH_QUOTA_KNOWN_MS * 1000;
    }
    assert_int_equal(deliver_at(f, &nodes[1]), PH_OK);
    for (unsigned i = 0; i < 2; i++) {
        ph_mailboxes_free(&nodes[i].mailboxes);
        ph_uuid_gen_fini(&nodes[i].ids);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(messages_are_limited),
        TEST(octets_are_limited),
        TEST(who_deletes_has_room_at_once),
        TEST(what_is_there_before_a_limit_counts),
        TEST(the_nearest_limit_counts),
        TEST(only_an_administrator_sets_limits),
        TEST(however_many_come_at_once_no_more_than_the_limit_gets_in),
        TEST(a_copy_needs_room_and_a_move_within_the_account_does_not),
        TEST(what_is_not_submitted_is_given_back),
        TEST(one_message_may_pass_the_limit_where_that_is_asked_for),
        TEST(where_nobody_has_a_limit_nothing_is_read),
        TEST(an_account_with_room_is_read_once),
        TEST(whoever_asks_while_a_plan_is_under_way_waits_for_it_once),
        TEST(who_passes_a_percentage_is_told_of_once),
    };
    const struct CMUnitTest of_nodes[] = {TEST(each_node_may_fill_what_was_free_within_a_minute)};
#undef TEST
    int failed = 0;
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        engine = &ph_test_engines[i];
        failed += cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
        if (strcmp(engine->name, "sqlite") != 0) {
            failed += cmocka_run_group_tests_name(engine->name, of_nodes, NULL, NULL);
        }
    }
    return failed;
}
