/* SPDX-License-Identifier: Apache-2.0 */
/* What queue/queue.h promises, on every engine. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mem.h"
#include "queue/test_queue.h"

enum { MINUTE_US = 60000000, LISTED_MAX = 8 };

static const char letter[] = "Subject: tea\r\n\r\n.At five.\r\n";
static const struct ph_test_engine *engine;

static int set_up(void **state)
{
    struct ph_test_queue *test = ph_alloc(sizeof *test);
    ph_test_queue_init(test, engine);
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

static struct ph_uuid add(struct ph_test_queue *test, unsigned recipients)
{
    const struct ph_queue_message message = ph_test_queue_message(test, recipients);
    ph_test_queue_add(test, &message, letter);
    return message.id;
}

static struct ph_queue_item *take(struct ph_test_queue *test, const struct ph_uuid *id)
{
    uint64_t next_us = 0;
    struct ph_queue_item *item = ph_queue_take(test->queue, &next_us);
    assert_non_null(item);
    assert_true(ph_uuid_eq(&ph_queue_item_message(item)->id, id));
    return item;
}

/* Returns when the next message is due. */
static uint64_t assert_none_due(struct ph_test_queue *test)
{
    uint64_t next_us = 0;
    assert_null(ph_queue_take(test->queue, &next_us));
    return next_us;
}

static int act(struct ph_test_queue *test, const struct ph_uuid *id, enum ph_queue_action action)
{
    struct ph_error err = {0};
    return ph_queue_act(test->queue, id, action, &err);
}

struct listing {
    struct ph_uuid ids[LISTED_MAX];
    unsigned count;
    unsigned held;
};

static int note(const struct ph_queue_message *message, const char *owner, void *ctx, struct ph_error *err)
{
    (void)err;
    struct listing *listing = ctx;
    assert_string_equal(owner, "mx.example.org");
    assert_true(listing->count < LISTED_MAX);
    listing->ids[listing->count++] = message->id;
    listing->held += message->is_held;
    return PH_OK;
}

static struct listing list(struct ph_test_queue *test, const struct ph_uuid *after, unsigned max)
{
    struct listing listing = {0};
    struct ph_error err = {0};
    assert_int_equal(ph_queue_list(test->queue, after, max, note, &listing, &err), PH_OK);
    return listing;
}

static void assert_content(struct ph_test_queue *test, const struct ph_queue_item *item, const char *expected)
{
    struct ph_queue_reader *reader = NULL;
    struct ph_buf content = PH_BUF(SIZE_MAX);
    struct ph_error err = {0};
    assert_int_equal(ph_queue_reader_open(test->queue, item, &reader, &err), PH_OK);
    for (size_t len = SIZE_MAX; len != content.len;) {
        len = content.len;
        assert_int_equal(ph_queue_read(reader, 50000, &content, &err), PH_OK);
    }
    assert_true(ph_bytes_eq(ph_buf_view(&content), ph_bytes_str(expected)));
    ph_queue_reader_close(&reader);
    ph_buf_fini(&content);
}

static void the_envelope_and_content_survive_a_restart(void **state)
{
    struct ph_test_queue *test = *state;
    struct ph_buf content = PH_BUF(SIZE_MAX);
    struct ph_buf start = PH_BUF(SIZE_MAX);
    for (unsigned line = 0; content.len < 400000; line++) {
        ph_buf_printf(&content, "Line %u\r\n", line);
    }
    struct ph_queue_message message = ph_test_queue_message(test, 2);
    message.envelope_id = "QQ314159";
    message.ret = PH_RETURN_HEADERS;
    message.needs_utf8 = true;
    message.recipients[1].original = "rfc822;list@example.org";
    message.recipients[1].notify = PH_NOTIFY_NEVER;
    ph_test_queue_add(test, &message, ph_buf_cstr(&content));
    ph_test_queue_open(test, 1);

    struct ph_queue_item *item = take(test, &message.id);
    const struct ph_queue_message *got = ph_queue_item_message(item);
    assert_string_equal(got->sender, message.sender);
    assert_string_equal(got->envelope_id, "QQ314159");
    assert_true(got->ret == PH_RETURN_HEADERS && got->needs_utf8 && !got->is_8bit);
    assert_int_equal(got->size, content.len);
    assert_int_equal(got->queued_us, test->time.real_us);
    assert_int_equal(got->recipient_count, 2);
    assert_string_equal(got->recipients[1].address, "r1@example.net");
    assert_string_equal(got->recipients[1].original, "rfc822;list@example.org");
    assert_int_equal(got->recipients[1].notify, PH_NOTIFY_NEVER);
    assert_content(test, item, ph_buf_cstr(&content));
    assert_int_equal(ph_queue_get_content(test->queue, &message.id, 200001, &start, NULL), PH_OK);
    assert_true(ph_bytes_eq(ph_buf_view(&start), ph_bytes_first(ph_buf_view(&content), 200001)));
    ph_buf_fini(&start);
    ph_buf_fini(&content);
}

static void a_plan_that_is_never_submitted_queues_nothing(void **state)
{
    struct ph_test_queue *test = *state;
    const struct ph_queue_message message = ph_test_queue_message(test, 1);
    const struct ph_blob_content content = {.prefix = PH_BYTES("\r\n")};
    struct ph_plan plan;
    ph_plan_init(&plan, &test->mail.arena);
    assert_int_equal(ph_queue_add(test->queue, &plan, &message, &content, NULL), PH_OK);
    assert_int_equal(assert_none_due(test), 0);
    ph_test_queue_open(test, 0);
    assert_int_equal(list(test, NULL, LISTED_MAX).count, 0);
}

static void outcomes_survive_a_restart_and_the_last_one_removes_the_message(void **state)
{
    struct ph_test_queue *test = *state;
    const struct ph_uuid id = add(test, 3);
    const uint64_t retry_us = test->time.real_us + MINUTE_US;
    struct ph_queue_item *item = take(test, &id);
    ph_test_queue_record(test, item, 0, PH_QUEUE_SENT);
    ph_test_queue_record(test, item, 1, PH_QUEUE_PENDING);
    ph_queue_finish(test->queue, item, retry_us, true);
    ph_test_queue_open(test, 1);
    assert_int_equal(assert_none_due(test), retry_us);

    test->time.real_us = retry_us;
    item = take(test, &id);
    const struct ph_queue_message *got = ph_queue_item_message(item);
    assert_true(got->attempts == 1 && got->has_delay_warning);
    assert_int_equal(got->recipients[0].result.state, PH_QUEUE_SENT);
    assert_string_equal(got->recipients[1].result.reply, "450 4.2.1 Later");
    assert_string_equal(got->recipients[2].result.reply, "");
    ph_test_queue_record(test, item, 1, PH_QUEUE_SENT);
    ph_test_queue_record(test, item, 2, PH_QUEUE_FAILED);
    assert_content(test, item, letter); /* for the bounce */
    ph_queue_finish(test->queue, item, 0, true);
    ph_test_queue_wait(test, 0);
    ph_test_queue_open(test, 0);
    assert_int_equal(list(test, NULL, LISTED_MAX).count, 0);
    assert_int_equal(ph_queue_get(test->queue, &id, note, NULL, NULL), PH_ENOTFOUND);
    assert_int_equal(ph_test_cost(test->mail.store.db).conditional, 0);
}

static void a_message_that_was_complete_at_a_stop_is_not_sent_again(void **state)
{
    struct ph_test_queue *test = *state;
    const struct ph_uuid id = add(test, 1);
    ph_test_queue_record(test, take(test, &id), 0, PH_QUEUE_FAILED);
    ph_test_queue_open(test, 0);
    assert_int_equal(assert_none_due(test), 0);
}

static void listings_come_in_pages_by_id(void **state)
{
    struct ph_test_queue *test = *state;
    struct ph_uuid ids[5];
    for (unsigned i = 0; i < 5; i++) {
        ids[i] = add(test, 1);
    }
    assert_int_equal(act(test, &ids[2], PH_QUEUE_DELETE), PH_OK);
    const struct listing first = list(test, NULL, 2);
    const struct listing rest = list(test, &ids[1], 3);
    assert_true(first.count == 2 && rest.count == 2);
    assert_memory_equal(first.ids, &ids[0], 2 * sizeof ids[0]);
    assert_memory_equal(rest.ids, &ids[3], 2 * sizeof ids[0]);
}

static void a_hold_lasts_until_the_release(void **state)
{
    struct ph_test_queue *test = *state;
    const struct ph_uuid id = add(test, 1);
    struct ph_queue_item *item = take(test, &id);
    assert_int_equal(act(test, &id, PH_QUEUE_HOLD), PH_OK);
    assert_false(ph_queue_begin_commit(test->queue, item));
    ph_queue_finish(test->queue, item, test->time.real_us + MINUTE_US, false);
    ph_test_queue_open(test, 1);
    assert_int_equal(list(test, NULL, 1).held, 1);
    assert_int_equal(assert_none_due(test), 0);
    assert_int_equal(act(test, &id, PH_QUEUE_RETRY), PH_ECONFLICT);

    test->time.real_us++;
    assert_int_equal(act(test, &id, PH_QUEUE_RELEASE), PH_OK);
    item = take(test, &id);
    assert_true(ph_queue_item_is_forced(item));
    assert_int_equal(ph_queue_item_message(item)->not_before_us, test->time.real_us);
}

static void a_message_can_be_canceled_only_before_its_final_dot(void **state)
{
    struct ph_test_queue *test = *state;
    struct ph_queue_message delayed = ph_test_queue_message(test, 1);
    delayed.not_before_us = test->time.real_us + MINUTE_US;
    ph_test_queue_add(test, &delayed, letter);
    assert_int_equal(assert_none_due(test), delayed.not_before_us);
    assert_int_equal(act(test, &delayed.id, PH_QUEUE_CANCEL), PH_OK);
    assert_int_equal(act(test, &delayed.id, PH_QUEUE_CANCEL), PH_ENOTFOUND);

    const struct ph_uuid id = add(test, 3);
    struct ph_queue_item *item = take(test, &id);
    assert_true(ph_queue_begin_commit(test->queue, item));
    ph_test_queue_record(test, item, 1, PH_QUEUE_PENDING); /* another transaction, which never got that far */
    assert_int_equal(act(test, &id, PH_QUEUE_CANCEL), PH_EBUSY);
    ph_test_queue_record(test, item, 0, PH_QUEUE_SENT);
    assert_int_equal(act(test, &id, PH_QUEUE_CANCEL), PH_ECONFLICT);
    assert_int_equal(act(test, &id, PH_QUEUE_DELETE), PH_OK);
    assert_false(ph_queue_may_send(test->queue, item));
    ph_test_queue_record(test, item, 2, PH_QUEUE_PENDING);
    ph_queue_finish(test->queue, item, 0, false);
    ph_test_queue_open(test, 0);
    assert_int_equal(list(test, NULL, LISTED_MAX).count, 0);
}

static void a_request_for_several_messages_has_a_result_for_each(void **state)
{
    struct ph_test_queue *test = *state;
    struct ph_uuid ids[3];
    int results[3];
    struct ph_error err = {0};
    ids[0] = add(test, 1);
    ids[1] = ph_uuid_gen_next(&test->mail.store.ids);
    ids[2] = add(test, 1);
    ph_queue_act_each(test->queue, ids, 3, PH_QUEUE_HOLD, results, &err);
    assert_true(results[0] == PH_OK && results[1] == PH_ENOTFOUND && results[2] == PH_OK);
    assert_int_equal(list(test, NULL, LISTED_MAX).held, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
        TEST(the_envelope_and_content_survive_a_restart),
        TEST(a_plan_that_is_never_submitted_queues_nothing),
        TEST(outcomes_survive_a_restart_and_the_last_one_removes_the_message),
        TEST(a_message_that_was_complete_at_a_stop_is_not_sent_again),
        TEST(listings_come_in_pages_by_id),
        TEST(a_hold_lasts_until_the_release),
        TEST(a_message_can_be_canceled_only_before_its_final_dot),
        TEST(a_request_for_several_messages_has_a_result_for_each),
#undef TEST
    };
    int failed = 0;
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        engine = &ph_test_engines[i];
        failed += cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
    }
    return failed;
}
