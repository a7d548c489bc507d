/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tasks on a real store, with the operation that every engine has: denormalize-metadata, which reads each message twice.
 */
#include "admin/health/erasure_state.h"
#include "admin/operations/run.h"
#include "admin/operations/scheduler/schedule.h"
#include "admin/operations/scheduler/tasks.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "account/account_state.h"
#include "admin/tasks/task_item.h"
#include "base/future.h"
#include "delivery/policy/rules.h"
#include "mailbox/test_mail.h"
#include "store/cluster/node_list.h"
#include "store/message/message.h"
#include "task/repair/scrub_parts.h"

enum { MESSAGES = 4, LOOK_US = 10 * 1000 };

static const char operation[] = "denormalize-metadata";
static const struct ph_test_engine *engine;

struct fixture {
    struct ph_test_mail mail;
    struct ph_admin admin;
    struct ph_tasks *tasks;
    struct ph_error err;
};

static void open_tasks(struct fixture *f)
{
    f->admin = (struct ph_admin){
        .accounts = f->admin.accounts,
        .db = f->mail.store.db,
        .blobs = f->mail.blobs,
        .mailboxes = f->mail.mailboxes,
        .clock = &ph_clock_system,
        .log = &f->mail.store.log,
    };
    const struct ph_tasks_options options = {
        .admin = &f->admin, .ids = &f->mail.store.ids, .hostname = "mx1"};
    assert_int_equal(ph_tasks_new(&options, &f->tasks, &f->err), PH_OK);
}

/* The thread of the tasks reads `admin`, so it is stopped for the change. */
static void add_accounts(struct fixture *f, const struct ph_accounts_options *options)
{
    ph_tasks_free(&f->tasks);
    assert_int_equal(ph_accounts_new(options, &f->admin.accounts, &f->err), PH_OK);
    open_tasks(f);
}

static int set_up(void **state)
{
    static struct fixture f;
    memset(&f, 0, sizeof f);
    ph_test_mail_init(&f.mail, engine);
    for (unsigned i = 0; i < MESSAGES; i++) {
        struct ph_uuid id;
        assert_int_equal(
            ph_test_mail_deliver(&f.mail, "anna@example.org", "INBOX", "Subject: a\r\n\r\n", "b\r\n", &id),
            PH_OK);
    }
    open_tasks(&f);
    *state = &f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    ph_tasks_free(&f->tasks);
    ph_accounts_free(&f->admin.accounts);
    ph_test_mail_fini(&f->mail);
    return 0;
}

/* RATE: rows a second. */
static struct ph_uuid submit(struct fixture *f, const char *rate)
{
    struct ph_uuid id;
    json_t *arguments = json_pack("{s:s}", "rate", rate);
    assert_int_equal(ph_tasks_submit(f->tasks, operation, arguments, &id, &f->err), PH_OK);
    json_decref(arguments);
    return id;
}

static struct ph_task_row row_of(struct fixture *f, const struct ph_uuid *id)
{
    struct ph_task_row row;
    ph_arena_reset(&f->mail.arena);
    assert_int_equal(ph_store_task_get(f->mail.store.db, id, &f->mail.arena, &row, &f->err), PH_OK);
    return row;
}

static struct ph_task_row wait_for(struct fixture *f, const struct ph_uuid *id, enum ph_task_state state)
{
    struct ph_task_row row = row_of(f, id);
    while (row.state != state) {
        assert_false(ph_task_row_has_ended(&row));
        usleep(LOOK_US);
        row = row_of(f, id);
    }
    return row;
}

static void a_task_is_done_and_says_so(void **state)
{
    struct fixture *f = *state;
    const struct ph_uuid id = submit(f, "0");
    const struct ph_task_row row = wait_for(f, &id, PH_TASK_COMPLETED);
    assert_true(row.started_ms > 0 && row.ended_ms >= row.started_ms);
    json_t *item = ph_task_item(&row, NULL);
    const json_t *information = json_object_get(item, "additionalInformation");
    const json_t *result = json_object_get(information, "result");
    assert_int_equal(json_integer_value(json_object_get(result, "rows")), 2 * MESSAGES);
    assert_string_equal(json_string_value(json_object_get(item, "executedOn")), "mx1");
    assert_string_equal(json_string_value(json_object_get(item, "status")), "completed");
    assert_non_null(json_object_get(item, "completedDate"));
    assert_null(json_object_get(item, "failedDate"));
    json_decref(item);
}

static void only_some_operations_may_be_tasks(void **state)
{
    struct fixture *f = *state;
    struct ph_uuid id;
    json_t *none = json_object();
    assert_int_equal(ph_tasks_submit(f->tasks, "user remove", none, &id, &f->err), PH_EINVALID);
    assert_int_equal(ph_tasks_submit(f->tasks, "nothing", none, &id, &f->err), PH_EINVALID);
    json_decref(none);
}

static void what_could_not_begin_is_no_task(void **state)
{
    struct fixture *f = *state;
    struct ph_uuid id;
    struct ph_task_row *rows = NULL;
    json_t *wrong[] = {json_pack("{s:s}", "rate", "fast"), json_pack("{s:b}", "dryrun", 1)};
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        assert_int_equal(ph_tasks_submit(f->tasks, operation, wrong[i], &id, &f->err), PH_EINVALID);
        json_decref(wrong[i]);
    }
    assert_int_equal(ph_store_task_list(f->mail.store.db, &f->mail.arena, &rows, &f->err), PH_OK);
    assert_null(rows);
}

static void what_was_interrupted_goes_on(void **state)
{
    struct fixture *f = *state;
    const struct ph_uuid id = submit(f, "2");
    const struct ph_uuid next = submit(f, "0");
    const int64_t started_ms = wait_for(f, &id, PH_TASK_IN_PROGRESS).started_ms;
    ph_tasks_free(&f->tasks);
    assert_int_equal(row_of(f, &id).state, PH_TASK_IN_PROGRESS);
    assert_int_equal(row_of(f, &next).state, PH_TASK_WAITING);
    ph_test_mail_restart(&f->mail);
    open_tasks(f);
    const struct ph_task_row row = wait_for(f, &id, PH_TASK_COMPLETED);
    assert_int_equal(row.started_ms, started_ms);
    if (ph_db_traits(f->mail.store.db)->is_local) {
        (void)wait_for(f, &next, PH_TASK_COMPLETED); /* elsewhere it waits until its server counts as gone */
    }
}

static void too_many_that_wait_are_refused(void **state)
{
    struct fixture *f = *state;
    struct ph_uuid id;
    json_t *slow = json_pack("{s:s}", "rate", "1");
    int result = PH_OK;
    unsigned count = 0;
    while (result == PH_OK) {
        result = ph_tasks_submit(f->tasks, operation, slow, &id, &f->err);
        count += result == PH_OK ? 1 : 0;
    }
    assert_int_equal(result, PH_ELIMIT);
    assert_in_range(count, 100, 101); /* one may be over already */
    json_decref(slow);
}

static void history_ends_after_a_month(void **state)
{
    struct fixture *f = *state;
    const int64_t now_ms = (int64_t)(ph_real_us(&ph_clock_system) / 1000);
    const int64_t day_ms = INT64_C(24) * 3600 * 1000;
    struct ph_task_row old = {
        .id = ph_uuid_gen_next(&f->mail.store.ids),
        .operation = PH_BYTES("denormalize-metadata"),
        .arguments = PH_BYTES("{}"),
        .state = PH_TASK_COMPLETED,
        .ended_ms = now_ms - 40 * day_ms,
    };
    struct ph_task_row young = old;
    struct ph_plan plan;
    young.id = ph_uuid_gen_next(&f->mail.store.ids);
    young.ended_ms = now_ms - 20 * day_ms;
    ph_arena_reset(&f->mail.arena);
    ph_plan_init(&plan, &f->mail.arena);
    ph_store_task_put(&plan, &old);
    ph_store_task_put(&plan, &young);
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
    const struct ph_uuid id = submit(f, "0");
    (void)wait_for(f, &id, PH_TASK_COMPLETED);
    struct ph_task_row *rows;
    assert_int_equal(ph_store_task_list(f->mail.store.db, &f->mail.arena, &rows, &f->err), PH_OK);
    assert_true(ph_uuid_eq(&rows->id, &young.id));
    assert_true(ph_uuid_eq(&rows->next->id, &id));
    assert_null(rows->next->next);
}

static size_t count_rows(struct fixture *f)
{
    struct ph_task_row *rows = NULL;
    size_t count = 0;
    ph_arena_reset(&f->mail.arena);
    assert_int_equal(ph_store_task_list(f->mail.store.db, &f->mail.arena, &rows, &f->err), PH_OK);
    for (; rows != NULL; rows = rows->next) {
        count++;
    }
    return count;
}

/* A message that is in no mailbox. */
static struct ph_message_row add_orphan(struct fixture *f)
{
    struct ph_message_row orphan = {.message_id = ph_uuid_gen_next(&f->mail.store.ids)};
    struct ph_plan plan;
    ph_arena_reset(&f->mail.arena);
    ph_plan_init(&plan, &f->mail.arena);
    ph_store_message_add(&plan, &orphan);
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
    return orphan;
}

static void a_scrub_comes_round_by_itself(void **state)
{
    struct fixture *f = *state;
    struct ph_message_row orphan = add_orphan(f);
    struct ph_schedule *schedule;
    const struct ph_schedule_options options = {.admin = &f->admin, .tasks = f->tasks, .look_seconds = 1};
    f->admin.scrub_days = 1;
    assert_int_equal(ph_schedule_new(&options, &schedule, &f->err), PH_OK);
    while (count_rows(f) == 0) {
        usleep(LOOK_US);
    }
    usleep(2500 * 1000); /* two more looks: a day has not passed */
    size_t count = count_rows(f);
    ph_schedule_free(&schedule);
    const struct ph_db_traits *traits = ph_db_traits(f->mail.store.db);
    if (traits->is_local) { /* elsewhere what seems wrong has some time to become right */
        struct ph_task_row *rows = NULL;
        assert_int_equal(ph_store_task_list(f->mail.store.db, &f->mail.arena, &rows, &f->err), PH_OK);
        const struct ph_uuid id = rows->id;
        const struct ph_task_row scrub = wait_for(f, &id, PH_TASK_COMPLETED);
        /* It says so, and leaves it to who asks for the removal. */
        assert_non_null(strstr(ph_arena_strdup(&f->mail.arena, scrub.information), "message-nowhere"));
        assert_int_equal(ph_store_message_complete(f->mail.store.db, &orphan, &f->err), PH_OK);
    }
    assert_int_equal(count, traits->is_local ? 1 : traits->is_shared ? 4 : 3);
}

static void the_vault_is_purged_after_a_hold_although_it_is_off(void **state)
{
    struct fixture *f = *state;
    const struct ph_accounts_options accounts = {
        .db = f->mail.store.db, .clock = &ph_clock_system, .rand = &ph_rand_system};
    add_accounts(f, &accounts);
    const struct ph_schedule_options options = {.admin = &f->admin, .tasks = f->tasks, .look_seconds = 1};
    struct ph_schedule *schedule;
    struct ph_task_row *rows = NULL;
    assert_int_equal(ph_account_state_set(ph_accounts_states(f->admin.accounts), PH_ACCOUNT_HOLD_ENDED,
                                          PH_BYTES("@example.org"), PH_BYTES("1"), &f->err),
                     PH_OK);
    assert_int_equal(ph_schedule_new(&options, &schedule, &f->err), PH_OK);
    while (count_rows(f) == 0) {
        usleep(LOOK_US);
    }
    ph_schedule_free(&schedule);
    assert_int_equal(ph_store_task_list(f->mail.store.db, &f->mail.arena, &rows, &f->err), PH_OK);
    assert_true(ph_bytes_eq(rows->operation, PH_BYTES("deleted purge")));
    const struct ph_uuid id = rows->id;
    (void)wait_for(f, &id, PH_TASK_COMPLETED);
}

static int refuse_report(void *ctx, json_t *item, struct ph_error *err)
{
    (void)ctx;
    return json_object_get(item, "place") == NULL ? PH_OK
                                                  : ph_fail(err, PH_EINVALID, "the dry run was started");
}

static void the_time_of_the_last_erasure_needs_no_dry_run(void **state)
{
    struct fixture *f = *state;
    const struct ph_erasure_state last = {.started_ms = 1234};
    json_t *arguments = json_pack("{s:b, s:b}", "dry-run", true, "state_only", true);
    const struct ph_admin_request request = {.operation = "erase", .arguments = arguments};
    const struct ph_admin_sink sink = {.item = refuse_report};
    json_t *answer = NULL;
    assert_int_equal(ph_erasure_state_set(f->admin.db, &last, &f->err), PH_OK);
    assert_int_equal(ph_admin_run(&f->admin, &request, &sink, &answer, &f->err), PH_OK);
    assert_int_equal(json_integer_value(json_object_get(answer, "erased_ms")), last.started_ms);
    json_decref(answer);
    json_decref(arguments);
}

static int refuse_progress(void *ctx, json_t *item, struct ph_error *err)
{
    (void)ctx;
    (void)err;
    assert_null(json_object_get(item, "progress"));
    return PH_OK;
}

static int count_report(void *ctx, json_t *report, struct ph_error *err)
{
    (void)err;
    assert_non_null(json_object_get(report, "progress"));
    ++*(unsigned *)ctx;
    return PH_OK;
}

static void only_a_caller_that_asks_for_progress_gets_it(void **state)
{
    struct fixture *f = *state;
    unsigned reports = 0;
    json_t *arguments = json_object();
    const struct ph_admin_request request = {.operation = operation, .arguments = arguments};
    const struct ph_admin_sink sinks[] = {
        {.item = refuse_progress}, {.ctx = &reports, .item = refuse_progress, .progress = count_report}};
    for (size_t i = 0; i < sizeof sinks / sizeof sinks[0]; i++) {
        json_t *answer = NULL;
        assert_int_equal(ph_admin_run(&f->admin, &request, &sinks[i], &answer, &f->err), PH_OK);
        json_decref(answer);
    }
    assert_true(reports > 0);
    json_decref(arguments);
}

static void an_erasure_is_submitted_when_it_is_due(void **state)
{
    struct fixture *f = *state;
    struct ph_schedule *schedule;
    struct ph_task_row *rows = NULL;
    const struct ph_schedule_options options = {.admin = &f->admin, .tasks = f->tasks, .look_seconds = 1};
    assert_false(ph_erasure_is_due(&f->admin));
    f->admin.erasure.deadline_days = 30;
    f->admin.data_dir =
        "/nonexistent"; /* the task fails before it needs the layers that this fixture lacks */
    assert_int_equal(ph_schedule_new(&options, &schedule, &f->err), PH_OK);
    while (count_rows(f) == 0) {
        usleep(LOOK_US);
    }
    ph_schedule_free(&schedule);
    assert_int_equal(ph_store_task_list(f->mail.store.db, &f->mail.arena, &rows, &f->err), PH_OK);
    const struct ph_uuid id = rows->id;
    assert_true(ph_bytes_eq(wait_for(f, &id, PH_TASK_FAILED).operation, PH_BYTES("erase")));
    for (unsigned days = 14; days <= 16; days += 2) {
        const struct ph_erasure_state last = {.complete_ms = (ph_real_us(f->admin.clock) / 1000) -
                                                             (days * UINT64_C(86400000))};
        assert_int_equal(ph_erasure_state_set(f->admin.db, &last, &f->err), PH_OK);
        assert_int_equal(ph_erasure_is_due(&f->admin), days > 15);
        assert_false(ph_erasure_is_overdue(&f->admin));
    }
    const struct ph_erasure_state incomplete = {.started_ms = ph_real_us(f->admin.clock) / 1000,
                                                .complete_ms = 1};
    assert_int_equal(ph_erasure_state_set(f->admin.db, &incomplete, &f->err), PH_OK);
    assert_false(ph_erasure_is_due(&f->admin));
    assert_true(ph_erasure_is_overdue(&f->admin));
}

static const char split_scrub[] = "fix-pop3-inconsistencies";

static struct ph_task_row *list_rows(struct fixture *f)
{
    struct ph_task_row *rows = NULL;
    ph_arena_reset(&f->mail.arena);
    assert_int_equal(ph_store_task_list(f->mail.store.db, &f->mail.arena, &rows, &f->err), PH_OK);
    return rows;
}

static void retention_rules_are_applied_by_the_schedule(void **state)
{
    struct fixture *f = *state;
    struct ph_schedule *schedule;
    const struct ph_accounts_options accounts = {.db = f->admin.db,
                                                 .clock = &ph_clock_system,
                                                 .rand = &ph_rand_system,
                                                 .argon2_memory_kib = 64,
                                                 .argon2_passes = 1};
    const struct ph_rule rule = {PH_BYTES(PH_RULE_SITE), PH_BYTES("m:*"), PH_BYTES("30"), NULL};
    add_accounts(f, &accounts);
    const struct ph_schedule_options options = {.admin = &f->admin, .tasks = f->tasks, .look_seconds = 1};
    assert_int_equal(ph_rule_set(f->admin.accounts, PH_RULE_RETENTION, &rule, &f->err), PH_OK);
    assert_int_equal(ph_schedule_new(&options, &schedule, &f->err), PH_OK);
    while (count_rows(f) == 0) {
        usleep(LOOK_US);
    }
    const struct ph_uuid id = list_rows(f)->id;
    assert_true(ph_bytes_eq(wait_for(f, &id, PH_TASK_COMPLETED).operation, PH_BYTES("retention apply")));
    ph_schedule_free(&schedule);
    assert_int_equal(count_rows(f), 1);
}

static int64_t completed_round(struct fixture *f)
{
    return ph_scrub_completed_round(list_rows(f), ph_bytes_str(split_scrub), ph_real_ms(&ph_clock_system));
}

static void a_task_from_the_future_does_not_count_as_done(void **state)
{
    struct fixture *f = *state;
    const int64_t future_ms = ph_real_ms(&ph_clock_system) + INT64_C(366) * 86400000;
    const struct ph_uuid future = ph_uuid_first_of_us((uint64_t)future_ms * 1000);
    ph_uuid_gen_advance(&f->mail.store.ids, &future); /* as mail from that date does */
    const struct ph_task_row row = {.id = ph_uuid_gen_next(&f->mail.store.ids),
                                    .operation = PH_BYTES("deleted purge"),
                                    .arguments = PH_BYTES("{}"),
                                    .state = PH_TASK_COMPLETED,
                                    .started_ms = future_ms,
                                    .ended_ms = future_ms};
    struct ph_plan plan;
    ph_plan_init(&plan, &f->mail.arena);
    ph_store_task_put(&plan, &row);
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
    const struct ph_accounts_options accounts = {
        .db = f->mail.store.db, .clock = &ph_clock_system, .rand = &ph_rand_system};
    add_accounts(f, &accounts);
    f->admin.vault_days = 30;
    struct ph_schedule *schedule;
    const struct ph_schedule_options options = {.admin = &f->admin, .tasks = f->tasks, .look_seconds = 1};
    assert_int_equal(ph_schedule_new(&options, &schedule, &f->err), PH_OK);
    while (count_rows(f) == 1) {
        usleep(LOOK_US);
    }
    ph_schedule_free(&schedule);
    const struct ph_uuid id = list_rows(f)->id;
    assert_false(ph_is_future((int64_t)(ph_uuid_unix_us(&id) / 1000), ph_real_ms(&ph_clock_system)));
    (void)wait_for(f, &id, PH_TASK_COMPLETED);
}

static void a_scrub_round_from_the_future_is_not_the_newest(void **state)
{
    (void)state;
    struct ph_task_row future = {
        .operation = ph_bytes_str(split_scrub),
        .arguments = PH_BYTES("{\"scrub\":true,\"part\":\"1\",\"parts\":\"1\",\"round\":\"90000000\"}"),
        .state = PH_TASK_COMPLETED};
    struct ph_task_row past = future;
    past.arguments = PH_BYTES("{\"scrub\":true,\"part\":\"1\",\"parts\":\"1\",\"round\":\"1000\"}");
    past.next = &future;
    assert_int_equal(ph_scrub_completed_round(&past, past.operation, 2000), 1000);
    assert_int_equal(ph_scrub_completed_round(&past, past.operation, 90000000), 90000000);
}

static void a_scrub_has_one_part_for_each_live_server(void **state)
{
    struct fixture *f = *state;
    struct ph_db *db = f->mail.store.db;
    if (ph_db_traits(db)->is_local) {
        assert_int_equal(ph_scrub_part_count(db, split_scrub), 1);
        return;
    }
    for (unsigned i = 0; i < 4; i++) {
        const struct ph_node_row node = {.id = ph_uuid_gen_next(&f->mail.store.ids), .is_server = i > 0};
        assert_int_equal(ph_store_node_put(db, &node, 3600, &f->err), PH_OK);
    }
    struct ph_schedule *schedule;
    const struct ph_schedule_options options = {.admin = &f->admin, .tasks = f->tasks, .look_seconds = 1};
    f->admin.scrub_days = 1;
    assert_int_equal(ph_schedule_new(&options, &schedule, &f->err), PH_OK);
    while (completed_round(f) == 0) {
        usleep(10 * LOOK_US);
    }
    ph_schedule_free(&schedule);
    unsigned count = 0;
    json_int_t rows_read = 0;
    for (const struct ph_task_row *row = list_rows(f); row != NULL; row = row->next) {
        if (ph_bytes_eq(row->operation, ph_bytes_str(split_scrub))) {
            const char *found =
                strstr(ph_arena_strdup(&f->mail.arena, row->information), "\"message_rows\":");
            assert_non_null(found);
            rows_read += strtol(strchr(found, ':') + 1, NULL, 10);
            count++;
        }
    }
    assert_int_equal(count, 3);
    assert_int_equal(rows_read, MESSAGES);
}

/* Stores part 2 of 2 as running on another server, whose last heartbeat is AGE_MS old. */
static void put_foreign_part(struct fixture *f, const struct ph_uuid *id, int64_t age_ms)
{
    const int64_t heartbeat_ms = (int64_t)(ph_real_us(&ph_clock_system) / 1000) - age_ms;
    const struct ph_task_row row = {
        .id = *id,
        .operation = ph_bytes_str(split_scrub),
        .arguments = PH_BYTES("{\"scrub\":true,\"part\":\"2\",\"parts\":\"2\",\"round\":\"1000\"}"),
        .submitted_from = PH_BYTES("mx2"),
        .state = PH_TASK_IN_PROGRESS,
        .node = *id,
        .executed_on = PH_BYTES("mx2"),
        .started_ms = heartbeat_ms,
        .heartbeat_ms = heartbeat_ms,
    };
    struct ph_plan plan;
    ph_plan_init(&plan, &f->mail.arena);
    ph_store_task_put(&plan, &row);
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
    ph_tasks_look(f->tasks);
}

static void the_part_of_a_dead_server_is_taken_over(void **state)
{
    struct fixture *f = *state;
    if (ph_db_traits(f->mail.store.db)->is_local) {
        return;
    }
    const struct ph_uuid theirs = ph_uuid_gen_next(&f->mail.store.ids);
    struct ph_uuid ours;
    put_foreign_part(f, &theirs, 0);
    json_t *arguments =
        ph_scrub_part_arguments(&(struct ph_scrub_part){.part = 1, .parts = 2, .round_ms = 1000});
    assert_int_equal(ph_tasks_submit(f->tasks, split_scrub, arguments, &ours, &f->err), PH_OK);
    json_decref(arguments);
    wait_for(f, &ours, PH_TASK_COMPLETED);
    assert_int_equal(completed_round(f), 0);

    put_foreign_part(f, &theirs, 3600 * 1000);
    assert_true(ph_bytes_eq(wait_for(f, &theirs, PH_TASK_COMPLETED).executed_on, PH_BYTES("mx1")));
    assert_int_equal(completed_round(f), 1000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_task_is_done_and_says_so, set_up, tear_down),
        cmocka_unit_test_setup_teardown(only_some_operations_may_be_tasks, set_up, tear_down),
        cmocka_unit_test_setup_teardown(what_could_not_begin_is_no_task, set_up, tear_down),
        cmocka_unit_test_setup_teardown(what_was_interrupted_goes_on, set_up, tear_down),
        cmocka_unit_test_setup_teardown(too_many_that_wait_are_refused, set_up, tear_down),
        cmocka_unit_test_setup_teardown(history_ends_after_a_month, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_scrub_comes_round_by_itself, set_up, tear_down),
        cmocka_unit_test_setup_teardown(only_a_caller_that_asks_for_progress_gets_it, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_time_of_the_last_erasure_needs_no_dry_run, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_erasure_is_submitted_when_it_is_due, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_vault_is_purged_after_a_hold_although_it_is_off, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(retention_rules_are_applied_by_the_schedule, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_task_from_the_future_does_not_count_as_done, set_up, tear_down),
        cmocka_unit_test(a_scrub_round_from_the_future_is_not_the_newest),
        cmocka_unit_test_setup_teardown(a_scrub_has_one_part_for_each_live_server, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_part_of_a_dead_server_is_taken_over, set_up, tear_down),
    };
    int failed = 0;
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        engine = &ph_test_engines[i];
        failed += cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
    }
    return failed;
}
