/* SPDX-License-Identifier: Apache-2.0 */
/* The copy of a queue, and the release of an open store, with every engine on either side. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mem.h"
#include "db/restored.h"
#include "migrate/store/migration-private.h"
#include "migrate/store/queued.h"
#include "migrate/store/standby.h"
#include "queue/test_queue.h"

static const uint64_t HOUR_US = UINT64_C(3600) * 1000 * 1000;
static const char ALICE[] = "alice@example.org";
static const char LETTER[] = "Subject: tea\r\n\r\nAt five.\r\n";
static const struct ph_test_engine *engines[2]; /* of the source and the target */

struct pair {
    struct ph_test_queue source;
    struct ph_test_queue target;
    unsigned letters; /* whose content the source has sent */
    struct ph_error err;
};

static struct ph_migration_store store_of(struct ph_test_queue *test)
{
    return (struct ph_migration_store){.db = test->mail.store.db,
                                       .blobs = test->mail.blobs,
                                       .mailboxes = test->mail.mailboxes,
                                       .queue = test->queue,
                                       .clock = &test->clock,
                                       .spool_directory = test->mail.store.directory};
}

static void open_target(struct pair *pair)
{
    struct ph_test_queue *target = &pair->target;
    ph_queue_close(&target->queue);
    target->options.db = target->mail.store.db;
    target->options.blobs = target->mail.blobs;
    target->options.is_brief = true;
    assert_int_equal(ph_queue_open(&target->options, &target->queue, &pair->err), PH_OK);
}

static int set_up(void **state)
{
    struct pair *pair = ph_zalloc(sizeof *pair);
    ph_test_queue_init(&pair->source, engines[0]);
    ph_test_queue_init(&pair->target, engines[1]);
    ph_test_queue_open(&pair->source, 0);
    open_target(pair);
    *state = pair;
    return ph_checkpoint_set(pair->target.mail.store.db, NULL, &(struct ph_checkpoint){PH_MIGRATION_COPYING},
                             &pair->err);
}

static int tear_down(void **state)
{
    struct pair *pair = *state;
    ph_test_queue_fini(&pair->source);
    ph_test_queue_fini(&pair->target);
    free(pair);
    return 0;
}

static int ask(void *ctx, struct ph_bytes request, ph_migration_write *write, void *write_ctx,
               struct ph_error *err)
{
    struct pair *pair = ctx;
    const struct ph_migration_store source = store_of(&pair->source);
    struct ph_buf answer = PH_BUF(SIZE_MAX);
    int result = ph_migration_answer(&source, request, ph_migration_write_buf, &answer, err);
    for (size_t at = 0; at < answer.len; at++) {
        pair->letters +=
            ph_bytes_starts(ph_bytes_from(ph_buf_view(&answer), at), ph_bytes_str(LETTER)) ? 1 : 0;
    }
    result = result == PH_OK ? write(write_ctx, ph_buf_view(&answer), err) : result;
    ph_buf_fini(&answer);
    return result;
}

static void refuse_problem(void *ctx, const char *where, const char *text)
{
    (void)ctx;
    fail_msg("%s: %s", where, text);
}

static int run(struct pair *pair, int (*step)(struct ph_migration *m))
{
    const struct ph_migration_store source = store_of(&pair->source);
    const struct ph_migration_options options = {.target = store_of(&pair->target),
                                                 .source = &source,
                                                 .ask = ask,
                                                 .problem = refuse_problem,
                                                 .ctx = pair};
    struct ph_migration_counts counts = {0};
    return step(&(struct ph_migration){
        .options = &options, .target = &options.target, .counts = &counts, .err = &pair->err});
}

static void copy_and_compare(struct pair *pair)
{
    struct ph_buf wanted = PH_BUF(SIZE_MAX);
    struct ph_buf found = PH_BUF(SIZE_MAX);
    assert_int_equal(run(pair, ph_queue_copy), PH_OK);
    assert_int_equal(ph_queued_list(pair->source.queue, &wanted, &pair->err), PH_OK);
    assert_int_equal(ph_queued_list(pair->target.queue, &found, &pair->err), PH_OK);
    assert_true(wanted.len > 0 && ph_bytes_eq(ph_buf_view(&wanted), ph_buf_view(&found)));
    ph_buf_fini(&wanted);
    ph_buf_fini(&found);
}

static struct ph_uuid add(struct pair *pair, enum ph_hold hold, uint64_t not_before_us)
{
    struct ph_queue_message message = ph_test_queue_message(&pair->source, 2);
    message.origin.entry = 1;
    message.hold = hold;
    message.is_held = hold != PH_HOLD_NONE;
    message.not_before_us = not_before_us;
    ph_test_queue_add(&pair->source, &message, LETTER);
    return message.id;
}

struct seen {
    struct ph_queue_message message; /* without its pointers */
    enum ph_queue_state first;
};

static int take_message(const struct ph_queue_message *message, const char *owner, void *ctx,
                        struct ph_error *err)
{
    (void)owner;
    (void)err;
    *(struct seen *)ctx = (struct seen){*message, message->recipients[0].result.state};
    return PH_OK;
}

static struct seen get(struct pair *pair, const struct ph_uuid *id)
{
    struct seen seen = {0};
    assert_int_equal(ph_queue_get(pair->target.queue, id, take_message, &seen, &pair->err), PH_OK);
    return seen;
}

/* A release into profile lwt waits for time to pass, which it never does on the queue's clock. */
static uint64_t hurry_us(void *ctx)
{
    return atomic_fetch_add(&((struct ph_clock_manual *)ctx)->mono_us, HOUR_US);
}

static int release_target(struct pair *pair)
{
    struct ph_clock_manual time = {.real_us = pair->target.time.real_us};
    struct ph_clock clock = ph_clock_from_manual(&time);
    struct ph_migration_store target = store_of(&pair->target);
    clock.mono_us = hurry_us;
    target.clock = &clock;
    return ph_migration_release(&target, &pair->err);
}

static void a_copy_follows_the_queue_and_its_release_holds_it(void **state)
{
    struct pair *pair = *state;
    const uint64_t later_us = pair->source.time.real_us + HOUR_US;
    const struct ph_uuid due = add(pair, PH_HOLD_NONE, 0);
    const struct ph_uuid delayed = add(pair, PH_HOLD_NONE, later_us);
    const struct ph_uuid quarantined = add(pair, PH_HOLD_QUARANTINE, 0);
    const struct ph_uuid deleted = add(pair, PH_HOLD_LIMIT, 0);
    copy_and_compare(pair);

    uint64_t next_us = 0;
    struct ph_queue_item *item = ph_queue_take(pair->source.queue, &next_us);
    assert_non_null(item);
    ph_test_queue_record(&pair->source, item, 0, PH_QUEUE_SENT);
    assert_int_equal(ph_queue_act(pair->source.queue, &deleted, PH_QUEUE_DELETE, &pair->err), PH_OK);
    copy_and_compare(pair);
    open_target(pair);
    assert_int_equal(ph_queue_act(pair->source.queue, &delayed, PH_QUEUE_HOLD, &pair->err), PH_OK);
    copy_and_compare(pair);
    assert_int_equal(ph_queue_act(pair->source.queue, &delayed, PH_QUEUE_RELEASE, &pair->err), PH_OK);
    copy_and_compare(pair);
    assert_int_equal(pair->letters, 4);
    assert_false(get(pair, &due).message.is_held);

    assert_int_equal(release_target(pair), PH_OK);
    assert_int_equal(release_target(pair), PH_ENOTFOUND);
    open_target(pair);
    struct seen seen = get(pair, &due);
    assert_true(seen.message.is_held && seen.message.hold == PH_HOLD_RECOVERY && seen.first == PH_QUEUE_SENT);
    seen = get(pair, &delayed);
    assert_true(seen.message.is_held && seen.message.not_before_us == later_us);
    assert_int_equal(get(pair, &quarantined).message.hold, PH_HOLD_QUARANTINE);
}

static void the_mail_of_every_server_is_copied(void **state)
{
    struct pair *pair = *state;
    struct ph_queue *first = pair->source.queue;
    (void)add(pair, PH_HOLD_NONE, 0);
    if (!ph_db_traits(pair->source.mail.store.db)->is_local) {
        pair->source.queue = NULL;
        pair->source.options.hostname = "mx2.example.org";
        ph_test_queue_open(&pair->source, 0);
    }
    (void)add(pair, PH_HOLD_NONE, 0);
    copy_and_compare(pair);
    assert_int_equal(pair->letters, 2);
    if (first != pair->source.queue) {
        ph_queue_close(&first);
    }
}

static void a_final_pass_drops_copies_of_finished_mail_and_ends_copying(void **state)
{
    struct pair *pair = *state;
    const struct ph_uuid finished = add(pair, PH_HOLD_NONE, 0);
    const struct ph_uuid waiting = add(pair, PH_HOLD_NONE, 0);
    copy_and_compare(pair);
    assert_int_equal(ph_queue_act(pair->source.queue, &finished, PH_QUEUE_DELETE, &pair->err), PH_OK);
    assert_int_equal(run(pair, ph_queue_move), PH_OK);
    assert_int_equal(run(pair, ph_queue_copy), PH_ECONFLICT);
    assert_int_equal(ph_queue_get(pair->target.queue, &finished, take_message, &(struct seen){0}, &pair->err),
                     PH_ENOTFOUND);
    assert_false(get(pair, &waiting).message.is_held);
}

static void the_open_store_continues_above_the_skipped_uids(void **state)
{
    struct pair *pair = *state;
    struct ph_test_mail *mail = &pair->target.mail;
    struct ph_mailbox inbox;
    struct ph_message message;
    struct ph_uuid id;
    assert_int_equal(ph_test_mail_deliver(mail, ALICE, "INBOX", "Subject: 1\r\n\r\n", "", &id), PH_OK);
    assert_int_equal(release_target(pair), PH_OK);
    assert_int_equal(ph_test_mail_deliver(mail, ALICE, "INBOX", "Subject: 2\r\n\r\n", "", &id), PH_OK);
    ph_test_mail_open(mail, ALICE, "INBOX", &inbox);
    assert_int_equal(
        ph_message_get(mail->mailboxes, &ph_test_mail_administrator, &inbox, &id, &message, &pair->err),
        PH_OK);
    assert_true(message.uid > ph_restored_uids(0));
}

static void a_copy_remembers_why_it_has_stopped(void **state)
{
    struct pair *pair = *state;
    struct ph_db *db = pair->target.mail.store.db;
    const struct ph_standby_stop stops[] = {
        {.reason = {.code = PH_EINVALID, .text = "an earlier state"}, .went_back = true},
        {.reason = {.code = PH_EINVALID, .text = "another store"}},
        {.reason = {.code = PH_OK}},
    };
    for (size_t i = 0; i < sizeof stops / sizeof stops[0]; i++) {
        struct ph_standby_stop stored;
        struct ph_arena arena;
        struct ph_plan plan;
        ph_arena_init(&arena, 0);
        ph_plan_init(&plan, &arena);
        ph_standby_stop_put(&plan, &stops[i]);
        assert_int_equal(ph_db_apply(db, &plan, &pair->err), PH_OK);
        assert_int_equal(ph_standby_stop_get(db, &stored, &pair->err), PH_OK);
        assert_string_equal(stored.reason.text, stops[i].reason.text);
        assert_int_equal(stored.went_back, stops[i].went_back);
        ph_arena_fini(&arena);
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(a_copy_follows_the_queue_and_its_release_holds_it),
        TEST(the_mail_of_every_server_is_copied),
        TEST(a_final_pass_drops_copies_of_finished_mail_and_ends_copying),
    };
    const struct CMUnitTest local_tests[] = {TEST(the_open_store_continues_above_the_skipped_uids),
                                             TEST(a_copy_remembers_why_it_has_stopped)};
#undef TEST
    const struct ph_test_engine *sqlite = &ph_test_engines[0];
    engines[0] = engines[1] = sqlite;
    int failed = cmocka_run_group_tests_name(sqlite->name, local_tests, NULL, NULL);
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        const struct ph_test_engine *engine = &ph_test_engines[i];
        for (unsigned side = 0; !engine->is_shared && side < (engine == sqlite ? 1U : 2U); side++) {
            engines[side] = engine;
            engines[1 - side] = sqlite;
            failed += cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
        }
    }
    return failed;
}
