/* SPDX-License-Identifier: Apache-2.0 */
#include "queue/test_queue.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/wait.h"

enum { POLL_NS = 1000000, POLLS_MAX = 120000 };

void ph_test_queue_init(struct ph_test_queue *test, const struct ph_test_engine *engine)
{
    *test = (struct ph_test_queue){0};
    ph_test_mail_init(&test->mail, engine);
    test->time.real_us = ph_real_us(&ph_clock_system);
    test->time.mono_us = ph_mono_us(&ph_clock_system);
    test->clock = ph_clock_from_manual(&test->time);
    test->options = (struct ph_queue_options){.ids = &test->mail.store.ids,
                                              .clock = &test->clock,
                                              .log = &test->mail.store.log,
                                              .hostname = "mx.example.org",
                                              .is_sending = true,
                                              .datacenter = "dc1",
                                              .data_directory = "",
                                              .takeover_seconds = 600};
}

void ph_test_queue_fini(struct ph_test_queue *test)
{
    ph_queue_close(&test->queue);
    ph_test_mail_fini(&test->mail);
}

void ph_test_queue_open(struct ph_test_queue *test, uint64_t messages)
{
    struct ph_error err = {0};
    ph_queue_close(&test->queue);
    test->options.db = test->mail.store.db;
    test->options.blobs = test->mail.blobs;
    if (ph_queue_open(&test->options, &test->queue, &err) != PH_OK) {
        fail_msg("%s", err.text);
    }
    ph_test_queue_wait(test, messages);
}

struct ph_queue_message ph_test_queue_message(struct ph_test_queue *test, unsigned recipients)
{
    struct ph_arena *arena = &test->mail.arena;
    struct ph_queue_message message = {
        .id = ph_uuid_gen_next(&test->mail.store.ids),
        .sender = "alice@example.org",
        .user = "alice@example.org",
        .envelope_id = "",
        .recipients = ph_arena_zalloc(arena, recipients * sizeof *message.recipients),
        .recipient_count = recipients,
    };
    for (unsigned i = 0; i < recipients; i++) {
        message.recipients[i] = (struct ph_queue_recipient){
            .address = ph_arena_printf(arena, "r%u@example.net", i),
            .original = "",
            .result = {.remote_host = "", .reply = ""},
        };
    }
    return message;
}

void ph_test_queue_add(struct ph_test_queue *test, const struct ph_queue_message *message,
                       const char *content)
{
    const struct ph_blob_content blob = {.prefix = ph_bytes_str(content)};
    struct ph_error err = {0};
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    if (ph_queue_add(test->queue, &plan, message, &blob, &err) != PH_OK ||
        ph_db_apply(test->mail.store.db, &plan, &err) != PH_OK ||
        ph_queue_confirm(test->queue, &err) != PH_OK) {
        fail_msg("%s", err.text);
    }
    ph_arena_fini(&arena);
}

static void end_wait(void *ctx, int result)
{
    ph_wait_done(ctx, result);
}

void ph_test_queue_record(struct ph_test_queue *test, struct ph_queue_item *item, unsigned recipient,
                          enum ph_queue_state state)
{
    static const struct ph_queue_result results[] = {
        [PH_QUEUE_PENDING] = {PH_QUEUE_PENDING, "4.2.1", "mx.example.net", "450 4.2.1 Later", true},
        [PH_QUEUE_SENT] = {PH_QUEUE_SENT, "2.0.0", "mx.example.net", "250 2.0.0 Ok", true},
        [PH_QUEUE_FAILED] = {PH_QUEUE_FAILED, "5.1.1", "mx.example.net", "550 5.1.1 Unknown", true},
    };
    const struct ph_queue_outcome outcome = {recipient, results[state]};
    struct ph_wait wait;
    ph_wait_init(&wait);
    ph_queue_record(test->queue, item, &outcome, 1, end_wait, &wait);
    assert_int_equal(ph_wait_end(&wait), PH_OK);
}

struct ph_queue_stats ph_test_queue_stats(struct ph_test_queue *test)
{
    struct ph_queue_stats stats;
    ph_queue_get_stats(test->queue, &stats);
    return stats;
}

void ph_test_queue_wait(struct ph_test_queue *test, uint64_t messages)
{
    const struct timespec pause = {0, POLL_NS};
    for (unsigned polls = 0;
         ph_test_queue_stats(test).messages != messages || ph_queue_confirm(test->queue, NULL) != PH_OK;
         polls++) {
        assert_true(polls < POLLS_MAX);
        nanosleep(&pause, NULL);
    }
}
