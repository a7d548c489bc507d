/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Maildrops of a store that several nodes share: the lock across nodes, and what a session costs in statements and rounds.
 * An embedded store has one process and writes nothing of this.
 */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "auth/auth.h"
#include "auth/password/user_password.h"
#include "db/statement_ids.h"
#include "mailbox/changes/log.h"
#include "mailbox/cluster/mend.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/message/copy.h"
#include "mailbox/test_nodes.h"
#include "mailbox/tree/manage.h"
#include "store/cluster/maildrop_node.h"
#include "store/message/id.h"
#include "store/message/imap_uid.h"
#include "store/message/pop3_metadata.h"

enum { NODES = 4 };

static const uint64_t HOUR_US = UINT64_C(3600000000);

static const struct ph_test_engine *engine;

static int setup(void **state)
{
    return ph_test_nodes_setup(engine, state);
}

/* ---- The lock ---- */

static void one_process_writes_no_lock(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_maildrop *drop;
    assert_int_equal(ph_test_maildrop_open(f->mail.mailboxes, &drop), PH_OK);
    assert_false(ph_maildrop_has_end(drop));
    ph_maildrop_close(&drop);
    assert_int_equal(ph_test_cost(f->mail.store.db).writes, 0);
}

static void of_two_nodes_one_has_the_maildrop(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_test_node *other = ph_test_node_start(f, 0);
    struct ph_maildrop *drop;
    struct ph_maildrop *second;
    ph_test_nodes_deliver(f);
    assert_int_equal(ph_test_maildrop_open(f->mail.mailboxes, &drop), PH_OK);
    assert_int_equal(ph_test_maildrop_open(other->mailboxes, &second), PH_EBUSY);
    assert_int_equal(ph_test_maildrop_open(other->mailboxes, &second), PH_EBUSY);
    ph_test_maildrop_quit(drop, NULL);
    assert_int_equal(ph_test_maildrop_open(other->mailboxes, &second), PH_OK);
    assert_int_equal(second->count, 1);
    assert_int_equal(ph_test_maildrop_open(f->mail.mailboxes, &drop), PH_EBUSY);
    ph_test_maildrop_quit(second, NULL);
    ph_test_node_stop(other);
}

/* The one that was there first stays, although the other's session has the older id. */
static void a_slow_clock_takes_no_maildrop_away(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_test_node *slow = ph_test_node_start(f, -(int64_t)HOUR_US);
    struct ph_maildrop *drop;
    struct ph_maildrop *second;
    assert_int_equal(ph_test_maildrop_open(f->mail.mailboxes, &drop), PH_OK);
    assert_int_equal(ph_test_maildrop_open(slow->mailboxes, &second), PH_EBUSY);
    ph_test_maildrop_quit(drop, NULL);
    ph_test_node_stop(slow);
}

struct rival {
    struct ph_test_nodes *f;
    struct ph_test_node *node;
    pthread_t thread;
    atomic_int *holders;
    atomic_int *most;
    int opened;
};

static void *compete(void *ctx)
{
    struct rival *rival = ctx;
    for (int i = 0; i < 10; i++) {
        struct ph_maildrop *drop;
        int result = ph_test_maildrop_open(rival->node->mailboxes, &drop);
        if (result == PH_OK) {
            int now = atomic_fetch_add(rival->holders, 1) + 1;
            int most = atomic_load(rival->most);
            while (now > most && !atomic_compare_exchange_weak(rival->most, &most, now)) {
            }
            rival->opened++;
            usleep(2000);
            atomic_fetch_sub(rival->holders, 1);
            ph_test_maildrop_quit(drop, NULL);
        } else {
            assert_int_equal(result, PH_EBUSY);
        }
    }
    return NULL;
}

static void of_nodes_that_open_at_once_never_two_have_it(void **state)
{
    struct ph_test_nodes *f = *state;
    static const int64_t skews[NODES] = {0, -5 * 1000 * 1000, 5 * 1000 * 1000, -3600 * INT64_C(1000000)};
    atomic_int holders = 0;
    atomic_int most = 0;
    struct rival rivals[NODES];
    int opened = 0;
    for (int i = 0; i < NODES; i++) {
        rivals[i] = (struct rival){
            .f = f, .node = ph_test_node_start(f, skews[i]), .holders = &holders, .most = &most};
    }
    for (int i = 0; i < NODES; i++) {
        assert_int_equal(pthread_create(&rivals[i].thread, NULL, compete, &rivals[i]), 0);
    }
    for (int i = 0; i < NODES; i++) {
        assert_int_equal(pthread_join(rivals[i].thread, NULL), 0);
        opened += rivals[i].opened;
        ph_test_node_stop(rivals[i].node);
    }
    assert_int_equal(most, 1);
    assert_true(opened >= 1);
}

static void a_node_that_died_gives_way(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_uuid node = ph_uuid_gen_next(&f->mail.store.ids);
    struct ph_uuid session = ph_uuid_gen_next(&f->mail.store.ids);
    struct ph_plan plan;
    struct ph_maildrop *drop;
    ph_plan_init(&plan, &f->mail.arena);
    ph_plan_add(&plan, PH_STAGE_TRUTH, PH_STMT_MAILDROP_NODE_PUT, ph_uuid_value(&f->inbox.id),
                ph_uuid_value(&node), ph_uuid_value(&session), ph_i64((int64_t)ph_real_us(&ph_clock_system)),
                ph_i64(2));
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
    assert_int_equal(ph_test_maildrop_open(f->mail.mailboxes, &drop), PH_EBUSY);
    int result = PH_EBUSY;
    for (int i = 0; i < 300 && result == PH_EBUSY; i++) {
        usleep(100000);
        result = ph_test_maildrop_open(f->mail.mailboxes, &drop);
    }
    assert_int_equal(result, PH_OK);
    ph_test_maildrop_quit(drop, NULL);
}

static void an_idle_session_renews_its_lock(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_test_node *node = ph_test_node_start(f, 0);
    struct ph_maildrop *drop;
    assert_int_equal(ph_test_maildrop_open(node->mailboxes, &drop), PH_OK);
    const uint64_t before = ph_test_count(f->mail.store.db, PH_STMT_MAILDROP_NODE_PUT);
    node->manual.mono_us += PH_LEASE_RENEW_SECONDS * UINT64_C(1000000);
    for (int i = 0; i < 6000 && ph_test_count(f->mail.store.db, PH_STMT_MAILDROP_NODE_PUT) == before; i++) {
        usleep(10000);
    }
    assert_int_equal(ph_test_count(f->mail.store.db, PH_STMT_MAILDROP_NODE_PUT) - before, 1);
    ph_test_maildrop_quit(drop, NULL);
    ph_test_node_stop(node);
}

/* Starts a node whose locks are made for that request timeout. The store's own timeout stays long. */
static struct ph_test_node *start_with_timeout(struct ph_test_nodes *f, unsigned seconds)
{
    struct ph_test_node *node = ph_test_node_start(f, 0);
    ph_leases_free(&node->mailboxes->leases);
    node->mailboxes->leases = ph_leases_new(&node->mailboxes->node, seconds * 1000);
    return node;
}

/* The first renewal is lost. The second starts after at most seven seconds, and takes the whole timeout. */
static void a_lock_outlasts_a_lost_renewal_and_a_slow_one(void **state)
{
    static const unsigned timeouts[] = {1, 5, 15, 110};
    for (size_t i = 0; i < sizeof timeouts / sizeof timeouts[0]; i++) {
        struct ph_test_node *node = start_with_timeout(*state, timeouts[i]);
        struct ph_maildrop *drop;
        assert_int_equal(ph_test_maildrop_open(node->mailboxes, &drop), PH_OK);
        assert_int_equal(drop->lease.lock.seconds, timeouts[i] + 10);
        node->manual.mono_us += (7 + timeouts[i]) * UINT64_C(1000000);
        assert_false(ph_lease_has_lapsed(&drop->lease));
        ph_test_maildrop_quit(drop, NULL);
        ph_test_node_stop(node);
    }
}

struct slow_login {
    struct ph_db *db;
    struct ph_plan release;
    uint64_t reads; /* of the lock's rows, after which it is released */
    atomic_bool is_abandoned;
    int result;
};

static void *release_late(void *ctx)
{
    struct slow_login *login = ctx;
    struct ph_error err = {0};
    while (ph_test_count(login->db, PH_STMT_MAILDROP_NODE_LIST) < login->reads && !login->is_abandoned) {
        usleep(10000);
    }
    login->result = ph_db_apply(login->db, &login->release, &err);
    return NULL;
}

/* A login reads the rows at most four times before it gives up. */
static void a_lapsed_session_waits_for_a_competing_login_to_give_up(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_test_node *node = start_with_timeout(f, 100);
    struct slow_login login = {.db = f->mail.store.db};
    struct ph_node_lock rival;
    struct ph_message_reader reader;
    struct ph_maildrop *drop;
    struct ph_plan plan;
    pthread_t thread;
    ph_test_nodes_deliver(f);
    assert_int_equal(ph_test_maildrop_open(node->mailboxes, &drop), PH_OK);
    node->manual.mono_us += HOUR_US;
    assert_true(ph_lease_has_lapsed(&drop->lease));
    ph_plan_init(&plan, &f->mail.arena);
    ph_node_lock_take(&rival, &f->mail.mailboxes->node, &f->inbox.id, &plan);
    assert_int_equal(ph_db_apply(login.db, &plan, &f->err), PH_OK);
    ph_plan_init(&login.release, &f->mail.arena);
    ph_node_lock_release_with(&rival, &login.release);
    login.reads = ph_test_count(login.db, PH_STMT_MAILDROP_NODE_LIST) + 6;

    assert_int_equal(pthread_create(&thread, NULL, release_late, &login), 0);
    const int result = ph_maildrop_read(drop, 0, PH_MESSAGE_WHOLE, &reader, &f->err);
    const uint64_t reads = ph_test_count(login.db, PH_STMT_MAILDROP_NODE_LIST);
    login.is_abandoned = true;
    pthread_join(thread, NULL);
    assert_int_equal(login.result, PH_OK);
    assert_int_equal(result, PH_OK);
    assert_true(reads > login.reads);
    ph_message_close(&reader);
    ph_test_maildrop_quit(drop, NULL);
    ph_test_node_stop(node);
}

static void a_renewal_does_not_undo_a_release(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_test_node *node = ph_test_node_start(f, 0);
    struct ph_node_lock lock;
    struct ph_maildrop *drop;
    struct ph_plan plan;
    ph_plan_init(&plan, &f->mail.arena);
    ph_node_lock_take(&lock, &node->mailboxes->node, &f->inbox.id, &plan);
    node->manual.real_us += 1000;
    ph_node_lock_release_with(&lock, &plan);
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
    ph_plan_init(&plan, &f->mail.arena);
    ph_node_lock_put(&lock, &plan);
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
    assert_int_equal(ph_test_maildrop_open(f->mail.mailboxes, &drop), PH_OK);
    ph_test_maildrop_quit(drop, NULL);
    ph_test_node_stop(node);
}

static void note_result(void *ctx, int result)
{
    atomic_store((atomic_int *)ctx, result);
}

/* A node whose clock stands still renews nothing, like one that is frozen or killed. */
static void a_frozen_node_loses_its_lock_and_notices(void **state)
{
    struct ph_test_nodes *f = *state;
    enum { TIMEOUT_SECONDS = 1, LOCK_SECONDS = TIMEOUT_SECONDS + PH_LEASE_SPARE_SECONDS };
    struct ph_test_node *node = start_with_timeout(f, TIMEOUT_SECONDS);
    struct ph_message_reader reader;
    struct ph_maildrop *drop;
    struct ph_maildrop *second;
    ph_test_nodes_deliver(f);
    assert_int_equal(ph_test_maildrop_open(node->mailboxes, &drop), PH_OK);
    int result = PH_EBUSY;
    for (int i = 0; i < 3 * LOCK_SECONDS && result == PH_EBUSY; i++) {
        usleep(1000000);
        result = ph_test_maildrop_open(f->mail.mailboxes, &second);
    }
    assert_int_equal(result, PH_OK);

    node->manual.mono_us += LOCK_SECONDS * UINT64_C(1000000);
    atomic_int deleted = PH_OK;
    assert_int_equal(ph_maildrop_read(drop, 0, PH_MESSAGE_WHOLE, &reader, &f->err), PH_EBUSY);
    ph_maildrop_delete(drop, (const bool[]){true}, note_result, &deleted);
    assert_int_equal(deleted, PH_EBUSY);
    ph_test_maildrop_quit(second, NULL);
    ph_test_maildrop_quit(drop, (const bool[]){true});
    assert_int_equal(ph_test_nodes_count(f), 0);
    ph_test_node_stop(node);
}

struct coming {
    struct ph_test_nodes *fixture;
    struct ph_plan *plan;
    uint64_t reads;
    int result;
};

/* Once somebody looked for it in vain. */
static void *comes_a_moment_later(void *ctx)
{
    struct coming *coming = ctx;
    struct ph_error err = {0};
    while (ph_test_count(coming->fixture->mail.store.db, PH_STMT_IMAP_UID_GET) == coming->reads) {
        sched_yield();
    }
    coming->result = ph_db_apply(coming->fixture->mail.store.db, coming->plan, &err);
    return NULL;
}

static void what_is_listed_while_it_is_written_is_waited_for(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_db *db = f->mail.store.db;
    struct ph_arena arena;
    struct ph_plan listed_first;
    struct ph_plan rest;
    struct ph_append message = {0};
    ph_arena_init(&arena, 0);
    ph_plan_init(&rest, &arena);
    assert_int_equal(ph_test_mail_append(&f->mail, PH_TEST_NODES_USER, "INBOX", PH_TEST_NODES_HEADER,
                                         PH_TEST_NODES_BODY, &message, &rest, &f->err),
                     PH_OK);
    ph_plan_init(&listed_first, &arena);
    ph_store_pop3_metadata_add(&listed_first, &f->inbox.id, &message.message_id, message.total_bytes);
    assert_int_equal(ph_db_apply(db, &listed_first, &f->err), PH_OK);
    struct ph_maildrop *drop;
    assert_int_equal(ph_test_maildrop_open(f->mail.mailboxes, &drop), PH_OK);
    assert_int_equal(drop->count, 1);
    struct coming coming = {f, &rest, ph_test_count(db, PH_STMT_IMAP_UID_GET), PH_EBUG};
    pthread_t thread;
    assert_int_equal(pthread_create(&thread, NULL, comes_a_moment_later, &coming), 0);
    struct ph_message_reader reader;
    int result = ph_maildrop_read(drop, 0, PH_MESSAGE_WHOLE, &reader, &f->err);
    pthread_join(thread, NULL);
    assert_int_equal(coming.result, PH_OK);
    /* Where plans are all or nothing, a listing shows no part of one: that row was a stale one. */
    assert_int_equal(result, ph_db_traits(db)->is_all_or_nothing ? PH_ENOTFOUND : PH_OK);
    if (result == PH_OK) {
        assert_int_equal(reader.size, message.total_bytes);
        ph_message_close(&reader);
    }
    ph_maildrop_close(&drop);
    ph_arena_fini(&arena);
}

static void a_row_that_is_written_anew_does_not_go_with_the_stale_one(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_db *db = f->mail.store.db;
    const struct ph_uuid id = ph_uuid_gen_next(&f->mail.store.ids);
    struct ph_plan plan;
    struct ph_plan removal;
    ph_plan_init(&plan, &f->mail.arena);
    ph_store_pop3_metadata_add(&plan, &f->inbox.id, &id, 99);
    assert_int_equal(ph_db_apply(db, &plan, &f->err), PH_OK);
    ph_plan_init(&removal, &f->mail.arena);
    assert_int_equal(ph_store_pop3_remove_as_seen(db, false, &f->inbox.id, &id, &removal, &f->err), PH_OK);
    assert_int_equal(removal.count, 1);
    ph_plan_init(&plan, &f->mail.arena);
    ph_store_pop3_metadata_add_again(&plan, &f->inbox.id, &id, 99);
    assert_int_equal(ph_db_apply(db, &plan, &f->err), PH_OK);
    assert_int_equal(ph_db_apply(db, &removal, &f->err), PH_OK);
    struct ph_maildrop *drop;
    assert_int_equal(ph_test_maildrop_open(f->mail.mailboxes, &drop), PH_OK);
    assert_int_equal(drop->count, 1);
    ph_maildrop_close(&drop);
}

/* ---- What a session costs, where no consensus is asked for ---- */

static void assert_no_conditions(struct ph_test_nodes *f)
{
    if (!ph_db_traits(f->mail.store.db)->has_conditions) {
        assert_int_equal(ph_test_cost(f->mail.store.db).conditional, 0);
    }
}

static void done(void *is_over)
{
    sem_post(is_over);
}

static void login_to_stat_takes_three_rounds(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_db *db = f->mail.store.db;
    struct ph_accounts *accounts;
    struct ph_auth *auth;
    const struct ph_accounts_options account_options = {.db = db,
                                                        .clock = &ph_clock_system,
                                                        .rand = &ph_rand_system,
                                                        .argon2_memory_kib = 64,
                                                        .argon2_passes = 1};
    assert_int_equal(ph_accounts_new(&account_options, &accounts, &f->err), PH_OK);
    assert_int_equal(ph_domain_add(accounts, PH_BYTES("example.org"), &f->err), PH_OK);
    assert_int_equal(ph_user_add(accounts, PH_BYTES(PH_TEST_NODES_USER), PH_BYTES("secret"), &f->err), PH_OK);
    ph_test_nodes_deliver(f);
    const struct ph_auth_options auth_options = {.accounts = accounts,
                                                 .db = db,
                                                 .clock = &ph_clock_system,
                                                 .rand = &ph_rand_system,
                                                 .log = &f->mail.store.log,
                                                 .hash_threads = 1,
                                                 .failures_before_delay = 3,
                                                 .failures_max = 30,
                                                 .failure_window_seconds = 60};
    assert_int_equal(ph_auth_new(&auth_options, &auth, &f->err), PH_OK);
    /* A node that knows nothing yet. */
    struct ph_test_node *node = ph_test_node_start(f, 0);
    ph_mailboxes_attend_logins(node->mailboxes, auth);

    struct ph_test_cost before = ph_test_cost(db);
    uint64_t rounds = ph_db_rounds(db);
    sem_t is_over;
    sem_init(&is_over, 0, 0);
    struct ph_address peer = {.family = PH_ADDRESS_UNIX};
    struct ph_login *login = ph_login_new(auth, &peer, "pop3");
    ph_login_password(login, PH_BYTES(PH_TEST_NODES_USER), PH_BYTES("secret"), done, &is_over);
    while (sem_wait(&is_over) != 0) {
    }
    sem_destroy(&is_over);
    assert_int_equal(ph_login_state(login), PH_LOGIN_OK);
    ph_login_free(&login);
    struct ph_maildrop *drop;
    assert_int_equal(ph_test_maildrop_open(node->mailboxes, &drop), PH_OK);
    assert_int_equal(drop->count, 1);
    rounds = ph_db_rounds(db) - rounds;
    struct ph_test_cost after = ph_test_cost(db);
    assert_int_equal(rounds, 3);
    assert_int_equal(after.reads - before.reads, f->keeps_floors ? 5 : 4);
    assert_int_equal(after.writes - before.writes, 1);
    assert_no_conditions(f);
    ph_test_maildrop_quit(drop, NULL);
    ph_test_node_stop(node);
    ph_auth_free(&auth);
    ph_accounts_free(&accounts);
}

static void retr_takes_two_statements_in_one_round(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_db *db = f->mail.store.db;
    struct ph_maildrop *drop;
    struct ph_message_reader reader;
    struct ph_buf whole = PH_BUF(65536);
    ph_test_nodes_deliver(f);
    assert_int_equal(ph_test_maildrop_open(f->mail.mailboxes, &drop), PH_OK);
    struct ph_test_cost before = ph_test_cost(db);
    uint64_t rounds = ph_db_rounds(db);
    assert_int_equal(ph_maildrop_read(drop, 0, PH_MESSAGE_WHOLE, &reader, &f->err), PH_OK);
    size_t len;
    do {
        len = whole.len;
        assert_int_equal(ph_message_read(f->mail.mailboxes, &reader, 32768, &whole, &f->err), PH_OK);
    } while (whole.len > len);
    ph_message_close(&reader);
    assert_true(ph_bytes_eq(ph_buf_view(&whole), PH_BYTES(PH_TEST_NODES_HEADER PH_TEST_NODES_BODY)));
    assert_int_equal(ph_db_rounds(db) - rounds, 1);
    assert_int_equal(ph_test_cost(db).reads - before.reads, 2);
    assert_int_equal(ph_test_count(db, PH_STMT_MESSAGE_GET), 0);
    assert_no_conditions(f);
    ph_test_maildrop_quit(drop, NULL);
    ph_buf_fini(&whole);
}

static int retrieve(struct ph_test_nodes *f, struct ph_maildrop *drop, size_t at, enum ph_message_part part)
{
    struct ph_message_reader reader;
    int result = ph_maildrop_read(drop, at, part, &reader, &f->err);
    assert_true(result != PH_OK || ph_uuid_eq(&reader.header.id.uuid, &drop->entries[at].id));
    ph_message_close(&reader);
    return result;
}

static void who_reads_one_after_the_next_has_eight_in_two_rounds(void **state)
{
    enum { COUNT = 1 + 2 * 8 };
    struct ph_test_nodes *f = *state;
    struct ph_db *db = f->mail.store.db;
    struct ph_maildrop *drop;
    for (size_t i = 0; i < COUNT; i++) {
        ph_test_nodes_deliver(f);
    }
    assert_int_equal(ph_test_maildrop_open(f->mail.mailboxes, &drop), PH_OK);
    for (enum ph_message_part part = PH_MESSAGE_WHOLE; part <= PH_MESSAGE_HEADER; part++) {
        const uint64_t reads = ph_test_cost(db).reads;
        const uint64_t rounds = ph_db_rounds(db);
        for (size_t at = 0; at < COUNT; at++) {
            assert_int_equal(retrieve(f, drop, at, part), PH_OK);
        }
        assert_int_equal(ph_db_rounds(db) - rounds, 1 + 2 * 2);
        assert_int_equal(ph_test_cost(db).reads - reads, COUNT * 2);
    }
    /* One that is gone costs its neighbours nothing. */
    struct ph_plan plan;
    ph_plan_init(&plan, &f->mail.arena);
    ph_store_imap_uid_remove(&plan, &drop->entries[3].id, &f->inbox.id);
    assert_int_equal(ph_db_apply(db, &plan, &f->err), PH_OK);
    for (size_t at = 0; at < 6; at++) {
        assert_int_equal(retrieve(f, drop, at, PH_MESSAGE_WHOLE), at == 3 ? PH_ENOTFOUND : PH_OK);
    }
    ph_test_maildrop_quit(drop, NULL);
}

/* A timer renews the maildrop lock, so a renewal is no cost of a command. */
static uint64_t rounds_without_renewals(struct ph_db *db)
{
    uint64_t rounds = 0;
    for (ph_stmt_id stmt = 0; stmt < PH_STMT_COUNT; stmt++) {
        struct ph_stmt_stats stats;
        ph_db_stats(db, stmt, &stats);
        rounds += stmt == PH_STMT_MAILDROP_NODE_PUT ? 0 : stats.rounds;
    }
    return rounds;
}

/* Rounds of a QUIT that deletes COUNT messages. */
static uint64_t rounds_of(struct ph_test_nodes *f, size_t count)
{
    struct ph_append message = {0};
    struct ph_arena arena;
    struct ph_maildrop *drop;
    ph_arena_init(&arena, 64U << 10);
    for (size_t i = 0; i < count; i++) {
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        message = (struct ph_append){0};
        assert_int_equal(ph_test_mail_append(&f->mail, PH_TEST_NODES_USER, "INBOX", PH_TEST_NODES_HEADER, "1",
                                             &message, &plan, &f->err),
                         PH_OK);
        assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
        ph_arena_reset(&arena);
    }
    ph_arena_fini(&arena);
    assert_int_equal(ph_test_maildrop_open(f->mail.mailboxes, &drop), PH_OK);
    assert_int_equal(drop->count, count);
    bool *is_deleted = calloc(count, sizeof *is_deleted);
    memset(is_deleted, 1, count);
    uint64_t before = rounds_without_renewals(f->mail.store.db);
    ph_test_maildrop_quit(drop, is_deleted);
    uint64_t rounds = rounds_without_renewals(f->mail.store.db) - before;
    free(is_deleted);
    assert_int_equal(ph_test_nodes_count(f), 0);
    return rounds;
}

static void quit_takes_as_many_rounds_for_many_messages_as_for_one(void **state)
{
    struct ph_test_nodes *f = *state;
    uint64_t rounds = rounds_of(f, 1);
    print_message("%u rounds\n", (unsigned)rounds);
    assert_int_equal(rounds_of(f, 8), rounds);
    /* A larger entry of the change log does not fit into the listings' batch, and is written before it.
     * Profile deferred has that round anyway. */
    const uint64_t more = rounds_of(f, 10);
    assert_in_range(more, rounds, rounds + (ph_change_log_is_written(f->mail.mailboxes) ? 1 : 0));
    assert_int_equal(rounds_of(f, 200), more);
    assert_no_conditions(f);
}

/* As where many were made lately: the UIDVALIDITY is ahead of the clock, and is written down before it is used. */
static void a_delivery_that_makes_the_inbox_takes_no_more_rounds(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_db *db = f->mail.store.db;
    static const char *const users[] = {"bob@example.org", "carol@example.org", "dave@example.org"};
    atomic_fetch_add(&f->mail.mailboxes->last_uid_validity, 3600);
    for (size_t i = 0; i < sizeof users / sizeof users[0]; i++) {
        struct ph_append message = {0};
        struct ph_plan plan;
        ph_plan_init(&plan, &f->mail.arena);
        assert_int_equal(ph_test_mail_append(&f->mail, users[i], "INBOX", PH_TEST_NODES_HEADER,
                                             PH_TEST_NODES_BODY, &message, &plan, &f->err),
                         PH_OK);
        const uint64_t before = ph_db_rounds(db);
        assert_int_equal(ph_db_apply(db, &plan, &f->err), PH_OK);
        assert_true(f->mail.mailboxes->caps.assigns_uids_on_write || ph_db_rounds(db) - before == 2);
    }
    assert_true(ph_test_count(db, PH_STMT_UID_VALIDITY_RAISE) >= sizeof users / sizeof users[0]);
}

static void a_copy_that_broke_off_before_the_lists_is_made_by_the_next(void **state)
{
    struct ph_test_nodes *f = *state;
    const struct ph_access *access = &ph_test_mail_administrator;
    struct ph_db *db = f->mail.store.db;
    struct ph_mailbox work;
    struct ph_uuid id;
    struct ph_message_state first;
    struct ph_message_state second;
    struct ph_plan plan;
    size_t done;
    assert_int_equal(ph_mailbox_create(f->mail.mailboxes, access, ph_id_stored(PH_BYTES(PH_TEST_NODES_USER)),
                                       PH_BYTES("Work"), &f->err),
                     PH_OK);
    ph_test_mail_open(&f->mail, PH_TEST_NODES_USER, "Work", &work);
    assert_int_equal(ph_test_mail_deliver(&f->mail, PH_TEST_NODES_USER, "INBOX", PH_TEST_NODES_HEADER,
                                          PH_TEST_NODES_BODY, &id),
                     PH_OK);
    assert_int_equal(ph_message_copy(f->mail.mailboxes, access, &f->inbox, &id, 1, &work, &done, &f->err),
                     PH_OK);
    assert_int_equal(ph_store_message_state_get(db, &work.id, &id, 1, &f->mail.arena, &first, &f->err),
                     PH_OK);
    ph_plan_init(&plan, &f->mail.arena);
    ph_store_message_id_remove(&plan, &work.id, first.row.uid, &id);
    ph_store_pop3_metadata_remove(&plan, &work.id, &id);
    assert_int_equal(ph_db_apply(db, &plan, &f->err), PH_OK);

    assert_int_equal(ph_message_copy(f->mail.mailboxes, access, &f->inbox, &id, 1, &work, &done, &f->err),
                     PH_OK);
    bool is_unlisted;
    assert_int_equal(ph_store_message_state_get(db, &work.id, &id, 1, &f->mail.arena, &second, &f->err),
                     PH_OK);
    assert_int_equal(ph_mend_find_unlisted(f->mail.mailboxes, &second, 1, &is_unlisted, &f->err), PH_OK);
    assert_true(second.exists && !is_unlisted);
    assert_int_equal(ph_store_message_state_get_exact(db, &work.id, &id, &first.row.uid, 1, &f->mail.arena,
                                                      &second, &f->err),
                     PH_OK);
    assert_false(second.exists);
    assert_int_equal(ph_test_mail_list(&f->mail, PH_TEST_NODES_USER, "Work", NULL, 0), 1);
}

static void a_message_goes_where_the_name_leads_now(void **state)
{
    struct ph_test_nodes *f = *state;
    const struct ph_access *access = &ph_test_mail_administrator;
    const struct ph_id user = ph_id_stored(PH_BYTES(PH_TEST_NODES_USER));
    struct ph_test_node *other = ph_test_node_start(f, 0);
    struct ph_mailbox known;
    struct ph_uuid id;
    assert_int_equal(ph_mailbox_create(other->mailboxes, access, user, PH_BYTES("Sent"), &f->err), PH_OK);
    ph_test_mail_open(&f->mail, PH_TEST_NODES_USER, "Sent", &known);
    assert_int_equal(
        ph_mailbox_rename(other->mailboxes, access, user, PH_BYTES("Sent"), PH_BYTES("Old"), &f->err), PH_OK);
    assert_int_equal(ph_mailbox_create(other->mailboxes, access, user, PH_BYTES("Sent"), &f->err), PH_OK);
    assert_int_equal(ph_test_mail_deliver(&f->mail, PH_TEST_NODES_USER, "Sent", PH_TEST_NODES_HEADER,
                                          PH_TEST_NODES_BODY, &id),
                     PH_OK);
    assert_int_equal(ph_test_mail_list(&f->mail, PH_TEST_NODES_USER, "Sent", NULL, 0), 1);
    assert_int_equal(ph_test_mail_list(&f->mail, PH_TEST_NODES_USER, "Old", NULL, 0), 0);
    ph_test_node_stop(other);
}

static void a_removed_user_leaves_no_mail_under_an_inbox_without_name(void **state)
{
    struct ph_test_nodes *f = *state;
    const struct ph_access *access = &ph_test_mail_administrator;
    const struct ph_id user = ph_id_stored(PH_BYTES(PH_TEST_NODES_USER));
    struct ph_test_node *other = ph_test_node_start(f, 0);
    ph_test_nodes_deliver(f);
    ph_test_nodes_deliver(f);
    assert_int_equal(ph_mailbox_delete_all(other->mailboxes, access, user, &f->err), PH_OK);
    ph_test_nodes_deliver(f); /* this node remembers the name */
    assert_int_equal(ph_mailbox_delete_all(other->mailboxes, access, user, &f->err), PH_OK);
    assert_int_equal(ph_test_nodes_count(f), 0);
    ph_test_node_stop(other);
}

static void post(void *semaphore)
{
    sem_post(semaphore);
}

/* How often it parked, or an error. */
static int open_in_steps(struct ph_mailboxes *mailboxes, struct ph_maildrop **out_drop, struct ph_error *err)
{
    const struct ph_access access = ph_test_mail_access(PH_TEST_NODES_USER);
    sem_t is_answered;
    int parks = 0;
    int result;
    sem_init(&is_answered, 0, 0);
    assert_int_equal(ph_maildrop_begin(mailboxes, &access, out_drop, err), PH_OK);
    while ((result = ph_maildrop_list(out_drop, post, &is_answered, err)) == 1) {
        assert_int_equal(sem_wait(&is_answered), 0);
        parks++;
    }
    assert_int_not_equal(sem_trywait(&is_answered), 0);
    sem_destroy(&is_answered);
    return result == PH_OK ? parks : result;
}

static void a_login_waits_for_both_rounds_without_a_thread(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_test_node *other = ph_test_node_start(f, 0);
    struct ph_maildrop *drop;
    struct ph_maildrop *second;
    ph_test_nodes_deliver(f);
    /* The first time statements are prepared, which a thread of the store could not wait for. */
    for (int least = 0; least <= 1; least++) {
        assert_in_range(open_in_steps(f->mail.mailboxes, &drop, &f->err), least, 1);
        assert_int_equal(drop->count, 1);
        if (least == 0) {
            ph_test_maildrop_quit(drop, NULL);
        }
    }
    assert_int_equal(open_in_steps(other->mailboxes, &second, &f->err), PH_EBUSY);
    assert_int_equal(f->err.code, PH_EBUSY);
    assert_null(second);
    ph_test_maildrop_quit(drop, NULL);
    ph_test_node_stop(other);
}

static void a_message_on_its_own_is_waited_for_without_a_thread(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_db *db = f->mail.store.db;
    struct ph_maildrop *drop;
    sem_t is_answered;
    sem_init(&is_answered, 0, 0);
    ph_test_nodes_deliver(f);
    ph_test_nodes_deliver(f);
    assert_int_equal(ph_test_maildrop_open(f->mail.mailboxes, &drop), PH_OK);
    assert_int_equal(retrieve(f, drop, 1, PH_MESSAGE_WHOLE), PH_OK);

    assert_true(ph_maildrop_ask(drop, 0, PH_MESSAGE_WHOLE, post, &is_answered));
    assert_int_equal(sem_wait(&is_answered), 0);
    const uint64_t reads = ph_test_cost(db).reads;
    assert_int_equal(retrieve(f, drop, 0, PH_MESSAGE_WHOLE), PH_OK);
    assert_int_equal(ph_test_cost(db).reads, reads);

    assert_false(ph_maildrop_ask(drop, 1, PH_MESSAGE_WHOLE, post, &is_answered));
    assert_int_equal(retrieve(f, drop, 1, PH_MESSAGE_WHOLE), PH_OK);
    assert_int_not_equal(sem_trywait(&is_answered), 0);
    sem_destroy(&is_answered);
    ph_test_maildrop_quit(drop, NULL);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, ph_test_nodes_teardown)
    const struct CMUnitTest of_one[] = {TEST(one_process_writes_no_lock)};
    const struct CMUnitTest of_several[] = {
        TEST(a_copy_that_broke_off_before_the_lists_is_made_by_the_next),
        TEST(of_two_nodes_one_has_the_maildrop),
        TEST(a_slow_clock_takes_no_maildrop_away),
        TEST(of_nodes_that_open_at_once_never_two_have_it),
        TEST(a_node_that_died_gives_way),
        TEST(a_renewal_does_not_undo_a_release),
        TEST(login_to_stat_takes_three_rounds),
        TEST(a_login_waits_for_both_rounds_without_a_thread),
        TEST(quit_takes_as_many_rounds_for_many_messages_as_for_one),
        TEST(a_row_that_is_written_anew_does_not_go_with_the_stale_one),
        TEST(a_message_goes_where_the_name_leads_now),
        TEST(a_removed_user_leaves_no_mail_under_an_inbox_without_name),
    };
    const struct CMUnitTest of_ours[] = {
        TEST(a_delivery_that_makes_the_inbox_takes_no_more_rounds),
        TEST(what_is_listed_while_it_is_written_is_waited_for),
        TEST(retr_takes_two_statements_in_one_round),
        TEST(a_message_on_its_own_is_waited_for_without_a_thread),
        TEST(who_reads_one_after_the_next_has_eight_in_two_rounds),
    };
    /* These wait for seconds, and are the same in every keyspace. */
    const struct CMUnitTest of_leases[] = {
        TEST(an_idle_session_renews_its_lock),
        TEST(a_lock_outlasts_a_lost_renewal_and_a_slow_one),
        TEST(a_lapsed_session_waits_for_a_competing_login_to_give_up),
        TEST(a_frozen_node_loses_its_lock_and_notices),
    };
#undef TEST
    int failed = 0;
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        engine = &ph_test_engines[i];
        const struct ph_db_traits traits = ph_test_traits(engine);
        if (traits.is_local) {
            failed += cmocka_run_group_tests_name(engine->name, of_one, NULL, NULL);
        } else {
            failed += cmocka_run_group_tests_name(engine->name, of_several, NULL, NULL);
        }
        if (!traits.is_local && !traits.is_shared) {
            failed += cmocka_run_group_tests_name(engine->name, of_ours, NULL, NULL);
        }
        if (!traits.is_local && i + 1 == ph_test_engine_count) {
            failed += cmocka_run_group_tests_name(engine->name, of_leases, NULL, NULL);
        }
    }
    return failed;
}
