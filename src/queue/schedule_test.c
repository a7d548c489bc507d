/* SPDX-License-Identifier: Apache-2.0 */
/* The schedule against a model, its costs, and its behaviour when the journal fails. On SQLite. */
#include <malloc.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mem.h"
#include "queue/test_queue.h"

enum { SECOND_US = 1000000 };

/* The SQLite journal, with failures and counts. */
static struct {
    struct ph_journal_ops ops;
    const struct ph_journal_ops *real;
    _Atomic bool is_failing;
    _Atomic bool is_disowned;
    _Atomic unsigned failures;
    _Atomic unsigned updates;
    _Atomic unsigned removals;
} spy;

static int spy_update(struct ph_journal *journal, struct ph_plan *plan, struct ph_journal_entry *entry,
                      struct ph_error *err)
{
    if (spy.is_failing) {
        spy.failures++;
        return ph_fail(err, PH_EUNAVAILABLE, "injected failure");
    }
    spy.updates += entry->record.len > 0;
    spy.removals += entry->record.len == 0;
    return (entry->record.len > 0 ? spy.real->update : spy.real->remove)(journal, plan, entry, err);
}

static bool spy_is_owner(struct ph_journal *journal)
{
    (void)journal;
    return !spy.is_disowned;
}

static int open_spy(struct ph_queue *queue, const struct ph_queue_options *options,
                    struct ph_journal **out_journal, struct ph_error *err)
{
    assert_int_equal(ph_sqlite_journal_open(queue, options, out_journal, err), PH_OK);
    spy.real = (*out_journal)->ops;
    spy.ops = *spy.real;
    spy.ops.update = spy_update;
    spy.ops.remove = spy_update;
    spy.ops.is_owner = spy_is_owner;
    (*out_journal)->ops = &spy.ops;
    return PH_OK;
}

static int set_up(void **state)
{
    struct ph_test_queue *test = ph_alloc(sizeof *test);
    memset(&spy, 0, sizeof spy);
    ph_test_queue_init(test, &ph_test_engines[0]);
    test->options.open_journal = open_spy;
    ph_test_queue_open(test, 0);
    *state = test;
    return 0;
}

static int tear_down(void **state)
{
    ph_test_queue_fini(*state);
    free(*state);
    return 0;
}

static struct ph_queue_item *take(struct ph_test_queue *test)
{
    uint64_t next_us = 0;
    return ph_queue_take(test->queue, &next_us);
}

static struct ph_queue_item *add_and_take(struct ph_test_queue *test, unsigned recipients)
{
    const struct ph_queue_message message = ph_test_queue_message(test, recipients);
    ph_test_queue_add(test, &message, "\r\n");
    struct ph_queue_item *item = take(test);
    assert_non_null(item);
    assert_true(ph_uuid_eq(&ph_queue_item_message(item)->id, &message.id));
    return item;
}

static void wait_for(const _Atomic unsigned *counter, unsigned value)
{
    const struct timespec pause = {0, 1000000};
    for (unsigned polls = 0; *counter < value; polls++) {
        assert_true(polls < 100000);
        nanosleep(&pause, NULL);
    }
}

/* Counts successes in the first counter and failures in the second. */
static void count_result(void *ctx, int result)
{
    ((_Atomic unsigned *)ctx)[result != PH_OK]++;
}

static const struct ph_queue_outcome first_sent = {0, {PH_QUEUE_SENT, "2.0.0", "mx", "250 Ok", true}};

/* ---- The model ---- */

enum { SLOTS = 24, RECIPIENTS = 2, STEPS = 2500 };

struct slot {
    struct ph_uuid id;
    struct ph_queue_item *item; /* while taken */
    enum ph_queue_state states[RECIPIENTS];
    uint64_t due_us;
    uint64_t not_before_us;
    unsigned attempts;
    bool is_queued;
    bool is_held;
    bool has_outcome;
    bool is_due_again;
};

struct model {
    struct ph_test_queue *test;
    struct slot slots[SLOTS];
    uint64_t random;
    uint64_t asks_at_us; /* as a runner that trusts ph_queue_take and the wake-up */
    _Atomic unsigned wakes;
};

static unsigned pick(struct model *model, unsigned bound)
{
    model->random = (model->random * UINT64_C(6364136223846793005)) + UINT64_C(1442695040888963407);
    return (unsigned)(model->random >> 33) % bound;
}

static void note_wake(void *ctx)
{
    ((struct model *)ctx)->wakes++;
}

static bool is_waiting(const struct slot *slot)
{
    return slot->is_queued && !slot->is_held && slot->item == NULL;
}

static bool is_complete(const struct slot *slot)
{
    return slot->states[0] != PH_QUEUE_PENDING && slot->states[1] != PH_QUEUE_PENDING;
}

static void model_add(struct model *model, struct slot *slot, uint64_t now_us)
{
    struct ph_queue_message message = ph_test_queue_message(model->test, RECIPIENTS);
    message.is_held = pick(model, 8) == 0;
    message.not_before_us = pick(model, 4) == 0 ? now_us + ((uint64_t)pick(model, 60) * SECOND_US) : 0;
    ph_test_queue_add(model->test, &message, "\r\n");
    *slot = (struct slot){.id = message.id,
                          .due_us = message.not_before_us > now_us ? message.not_before_us : now_us,
                          .not_before_us = message.not_before_us,
                          .is_queued = true,
                          .is_held = message.is_held};
}

static void model_take(struct model *model, uint64_t now_us)
{
    uint64_t first_us[2] = {UINT64_MAX, UINT64_MAX}; /* of first attempts, and of retries */
    for (const struct slot *slot = model->slots; slot < model->slots + SLOTS; slot++) {
        if (is_waiting(slot) && slot->due_us < first_us[slot->attempts > 0]) {
            first_us[slot->attempts > 0] = slot->due_us;
        }
    }
    const uint64_t earliest_us = first_us[0] < first_us[1] ? first_us[0] : first_us[1];
    assert_true(earliest_us >= model->asks_at_us || model->wakes > 0);
    uint64_t next_us = 0;
    struct ph_queue_item *item = ph_queue_take(model->test->queue, &next_us);
    model->wakes = 0;
    model->asks_at_us = next_us == 0 ? UINT64_MAX : next_us;
    if (item == NULL) {
        assert_true(earliest_us > now_us && earliest_us == model->asks_at_us);
        return;
    }
    const struct ph_queue_message *message = ph_queue_item_message(item);
    struct slot *slot = model->slots;
    while (!ph_uuid_eq(&slot->id, &message->id)) {
        assert_true(++slot < model->slots + SLOTS);
    }
    assert_true(is_waiting(slot) && slot->due_us <= now_us);
    assert_true(slot->attempts == 0 || (first_us[0] > now_us && slot->due_us == first_us[1]));
    assert_int_equal(message->attempts, slot->attempts);
    for (unsigned i = 0; i < RECIPIENTS; i++) {
        assert_int_equal(message->recipients[i].result.state, slot->states[i]);
    }
    slot->item = item;
}

static void model_work(struct model *model, struct slot *slot, uint64_t now_us)
{
    struct ph_queue *queue = model->test->queue;
    const unsigned recipient = pick(model, RECIPIENTS);
    assert_int_equal(ph_queue_may_send(queue, slot->item), slot->is_queued && !slot->is_held);
    if (pick(model, 2) == 0 && slot->states[recipient] == PH_QUEUE_PENDING) {
        slot->states[recipient] = (enum ph_queue_state)pick(model, 3);
        slot->has_outcome = true;
        ph_test_queue_record(model->test, slot->item, recipient, slot->states[recipient]);
        if (!is_complete(slot)) {
            return;
        }
    }
    const uint64_t retry_us = now_us + 1 + ((uint64_t)pick(model, 60) * SECOND_US);
    ph_queue_finish(queue, slot->item, retry_us, false);
    slot->item = NULL;
    slot->is_queued = slot->is_queued && !is_complete(slot);
    slot->attempts += slot->has_outcome;
    slot->due_us = slot->is_due_again ? slot->due_us : retry_us;
    slot->has_outcome = false;
    slot->is_due_again = false;
}

static void model_act(struct model *model, struct slot *slot, uint64_t now_us)
{
    static const enum ph_queue_action actions[] = {PH_QUEUE_RETRY,   PH_QUEUE_RETRY,   PH_QUEUE_HOLD,
                                                   PH_QUEUE_RELEASE, PH_QUEUE_RELEASE, PH_QUEUE_DELETE,
                                                   PH_QUEUE_CANCEL};
    const enum ph_queue_action action = actions[pick(model, sizeof actions / sizeof actions[0])];
    const bool has_sent = slot->states[0] == PH_QUEUE_SENT || slot->states[1] == PH_QUEUE_SENT;
    const int result = ph_queue_act(model->test->queue, &slot->id, action, NULL);
    if (!slot->is_queued) {
        assert_int_equal(result, PH_ENOTFOUND);
    } else if ((action == PH_QUEUE_RETRY && slot->is_held) || (action == PH_QUEUE_CANCEL && has_sent)) {
        assert_int_equal(result, PH_ECONFLICT);
    } else if (action == PH_QUEUE_RETRY || (action == PH_QUEUE_RELEASE && slot->is_held)) {
        assert_int_equal(result, PH_OK);
        slot->not_before_us = action == PH_QUEUE_RETRY ? 0 : slot->not_before_us;
        slot->due_us = slot->not_before_us > now_us ? slot->not_before_us : now_us;
        slot->is_due_again = slot->item != NULL;
        slot->is_held = false;
    } else {
        assert_int_equal(result, PH_OK);
        slot->is_held = slot->is_held || action == PH_QUEUE_HOLD;
        slot->is_queued = action != PH_QUEUE_DELETE && action != PH_QUEUE_CANCEL;
    }
}

/* Returns the number of messages. */
static uint64_t compare_figures(struct model *model)
{
    struct ph_queue_stats expected = {0};
    for (const struct slot *slot = model->slots; slot < model->slots + SLOTS; slot++) {
        expected.messages += slot->is_queued;
        expected.active += slot->is_queued && slot->item != NULL;
        expected.deferred += is_waiting(slot) && slot->attempts > 0;
        expected.held += slot->is_queued && slot->is_held;
    }
    ph_test_queue_wait(model->test, expected.messages);
    const struct ph_queue_stats stats = ph_test_queue_stats(model->test);
    assert_int_equal(stats.active, expected.active);
    assert_int_equal(stats.deferred, expected.deferred);
    assert_int_equal(stats.held, expected.held);
    assert_int_equal(stats.bytes, 2 * expected.messages);
    return expected.messages;
}

static void model_restart(struct model *model, uint64_t messages)
{
    ph_test_queue_open(model->test, messages);
    ph_queue_set_wake(model->test->queue, note_wake, model);
    model->asks_at_us = 0;
    for (struct slot *slot = model->slots; slot < model->slots + SLOTS; slot++) {
        slot->item = NULL;
        slot->has_outcome = false;
        slot->is_due_again = false;
    }
}

static void the_schedule_agrees_with_a_model(void **state)
{
    struct model model = {.test = *state, .random = 28};
    model_restart(&model, 0);
    for (unsigned step = 0; step < STEPS; step++) {
        model.test->time.real_us += (uint64_t)pick(&model, 2) * SECOND_US;
        const uint64_t now_us = ph_real_us(&model.test->clock);
        struct slot *slot = &model.slots[pick(&model, SLOTS)];
        const unsigned choice = pick(&model, 10);
        if (choice < 3) {
            model_take(&model, now_us);
        } else if (!slot->is_queued && slot->item == NULL) {
            model_add(&model, slot, now_us);
        } else if (choice < 5) {
            model_act(&model, slot, now_us);
        } else if (slot->item != NULL) {
            model_work(&model, slot, now_us);
        }
        const uint64_t messages = compare_figures(&model);
        if (pick(&model, 100) == 0) {
            model_restart(&model, messages);
        }
    }
    ph_queue_set_wake(model.test->queue, NULL, NULL);
}

/* ---- Costs ---- */

static void a_sent_message_costs_one_further_write(void **state)
{
    struct ph_test_queue *test = *state;
    struct ph_queue_item *item = add_and_take(test, 1);
    ph_test_queue_record(test, item, 0, PH_QUEUE_SENT);
    assert_true(ph_queue_may_send(test->queue, item));
    ph_queue_finish(test->queue, item, 0, false);
    ph_queue_close(&test->queue);
    assert_true(spy.updates == 0 && spy.removals == 1);
}

static void outcomes_of_10000_recipients_share_their_writes(void **state)
{
    enum { COUNT = 10000 };
    struct ph_test_queue *test = *state;
    struct ph_queue_item *item = add_and_take(test, COUNT);
    struct ph_test_hold hold;
    _Atomic unsigned results[2] = {0};
    ph_test_mail_hold(&test->mail, &hold);
    for (unsigned i = 1; i < COUNT; i++) {
        char reply[PH_QUEUE_REPLY_MAX];
        snprintf(reply, sizeof reply, "550 %0500u", i);
        const struct ph_queue_outcome outcome = {i,
                                                 {PH_QUEUE_FAILED, "5.1.1", "mx.example.net", reply, true}};
        ph_queue_record(test->queue, item, &outcome, 1, count_result, (void *)results);
    }
    ph_test_mail_release(&hold);
    wait_for(&results[0], COUNT - 1);
    assert_int_equal(spy.updates, 2);
    ph_test_queue_open(test, 1);
    const struct ph_queue_result *last = &ph_queue_item_message(take(test))->recipients[COUNT - 1].result;
    assert_true(last->state == PH_QUEUE_FAILED && strncmp(last->reply, "550 000", 7) == 0);
}

static void add_many(struct ph_test_queue *test, unsigned count)
{
    const struct ph_blob_content content = {.prefix = PH_BYTES("\r\n")};
    struct ph_plan plan;
    ph_plan_init(&plan, &test->mail.arena);
    for (unsigned i = 0; i < count; i++) {
        const struct ph_queue_message message = ph_test_queue_message(test, 1);
        assert_int_equal(ph_queue_add(test->queue, &plan, &message, &content, NULL), PH_OK);
    }
    assert_int_equal(ph_db_apply(test->mail.store.db, &plan, NULL), PH_OK);
    ph_arena_reset(&test->mail.arena);
}

static size_t allocated_bytes(void)
{
    const struct mallinfo2 info = mallinfo2();
    return info.uordblks + info.hblkhd;
}

static void a_backlog_survives_a_restart_and_does_not_delay_new_mail(void **state)
{
    struct ph_test_queue *test = *state;
    const unsigned count = getenv("POSTHOUSE_TEST_LONG") != NULL ? 100000 : 10000;
    const struct ph_queue_outcome deferred = {
        0,
        {PH_QUEUE_PENDING, "4.4.1", "mx.example.net", "connect to mx.example.net[192.0.2.1]:25: timed out"}};
    for (unsigned added = 0; added < count; added += 1000) {
        add_many(test, 1000);
    }
    struct ph_test_hold hold;
    ph_test_mail_hold(&test->mail, &hold);
    for (struct ph_queue_item *item = take(test); item != NULL; item = take(test)) {
        ph_queue_record(test->queue, item, &deferred, 1, NULL, NULL);
        ph_queue_finish(test->queue, item, test->time.real_us + SECOND_US, false);
    }
    assert_in_range(ph_db_waiting(test->mail.store.db), 1, 256); /* all that a new message would wait for */
    ph_test_mail_release(&hold);

    ph_test_queue_open(test, count);
    assert_int_equal(ph_test_queue_stats(test).deferred, count);
    test->time.real_us += SECOND_US;
    (void)add_and_take(test, 1);

    const size_t before = allocated_bytes();
    ph_queue_close(&test->queue);
    const size_t after = allocated_bytes();
    const size_t each = before > after ? (before - after) / count : 0; /* 0 under a sanitizer */
    print_message("%zu bytes for each of %u messages\n", each, count);
    assert_true(each <= 1024);
}

/* ---- Failures ---- */

static void a_failed_write_is_retried_until_it_succeeds(void **state)
{
    struct ph_test_queue *test = *state;
    struct ph_queue_item *item = add_and_take(test, 2);
    _Atomic unsigned results[2] = {0};
    spy.is_failing = true;
    ph_queue_record(test->queue, item, &first_sent, 1, count_result, (void *)results);
    assert_int_equal(ph_queue_act(test->queue, &ph_queue_item_message(item)->id, PH_QUEUE_HOLD, NULL),
                     PH_EUNKNOWN_OUTCOME);
    assert_true(spy.failures >= 2 && results[0] == 0 && results[1] == 0);
    spy.is_failing = false;
    wait_for(&results[0], 1);
    ph_test_queue_open(test, 1);
    assert_int_equal(ph_test_queue_stats(test).held, 1);
}

static void closing_reports_a_write_that_keeps_failing(void **state)
{
    struct ph_test_queue *test = *state;
    struct ph_queue_item *item = add_and_take(test, 1);
    _Atomic unsigned results[2] = {0};
    spy.is_failing = true;
    ph_queue_record(test->queue, item, &first_sent, 1, count_result, (void *)results);
    ph_test_queue_open(test, 1);
    assert_true(results[0] == 0 && results[1] == 1);
}

static void a_server_that_lost_its_queue_sends_nothing(void **state)
{
    struct ph_test_queue *test = *state;
    struct ph_queue_item *unsent = add_and_take(test, 1);
    struct ph_queue_item *sent = add_and_take(test, 1);
    const struct ph_queue_message waiting = ph_test_queue_message(test, 1);
    ph_test_queue_add(test, &waiting, "\r\n");
    assert_true(ph_queue_begin_commit(test->queue, sent));

    spy.is_disowned = true;
    assert_null(take(test));
    assert_false(ph_queue_begin_commit(test->queue, unsent));
    assert_int_equal(ph_queue_confirm(test->queue, NULL), PH_EUNAVAILABLE);
    assert_int_equal(ph_queue_act(test->queue, &waiting.id, PH_QUEUE_CANCEL, NULL), PH_EUNAVAILABLE);

    ph_queue_drop_all(test->queue);
    spy.is_disowned = false;
    assert_null(take(test));
    assert_false(ph_queue_may_send(test->queue, unsent));
    ph_queue_finish(test->queue, unsent, 0, false);
    ph_queue_record(test->queue, sent, &first_sent, 1, NULL, NULL);
    ph_queue_finish(test->queue, sent, 0, false);
    ph_test_queue_open(test, 2);
    assert_true(spy.updates == 0 && spy.removals == 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
        TEST(the_schedule_agrees_with_a_model),
        TEST(a_sent_message_costs_one_further_write),
        TEST(outcomes_of_10000_recipients_share_their_writes),
        TEST(a_backlog_survives_a_restart_and_does_not_delay_new_mail),
        TEST(a_failed_write_is_retried_until_it_succeeds),
        TEST(closing_reports_a_write_that_keeps_failing),
        TEST(a_server_that_lost_its_queue_sends_nothing),
#undef TEST
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
