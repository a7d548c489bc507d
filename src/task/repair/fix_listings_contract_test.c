/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The repair of what mailboxes list: each thing that can be wrong is planted in the tables, found, mended, and then not found.
 * On an engine whose plans are all or nothing the task says that it is not needed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "mailbox/email/roll.h"
#include "mailbox/test_mail.h"
#include "store/cluster/list_floor.h"
#include "store/mailbox/counter.h"
#include "store/message/id.h"
#include "store/message/state.h"
#include "store/message/view.h"
#include "task/repair/fix_listings.h"

#define ALICE "alice@example.org"
#define BOB "bob@example.org"

enum { FINDINGS_MAX = 16 };

struct repair {
    struct ph_test_mail mail;
    struct ph_repair_options options;
    struct ph_repair_counts counts;
    struct ph_repair_finding findings[FINDINGS_MAX];
    size_t finding_count;
    size_t findings_allowed; /* then it is ended */
};

static const struct ph_test_engine *engine;

static int note(const struct ph_repair_finding *finding, void *ctx, struct ph_error *err)
{
    struct repair *repair = ctx;
    assert_true(repair->finding_count < FINDINGS_MAX);
    repair->findings[repair->finding_count++] = *finding;
    return repair->finding_count < repair->findings_allowed ? PH_OK : ph_fail(err, PH_EDENIED, "enough");
}

static int setup(void **state)
{
    struct repair *repair = calloc(1, sizeof *repair);
    ph_test_mail_init(&repair->mail, engine);
    repair->findings_allowed = FINDINGS_MAX;
    repair->options = (struct ph_repair_options){
        .db = repair->mail.store.db,
        .mailboxes = repair->mail.mailboxes,
        .clock = &ph_clock_system,
        .recheck_ms = 1,
        .on_finding = note,
        .ctx = repair,
    };
    *state = repair;
    return 0;
}

static int teardown(void **state)
{
    struct repair *repair = *state;
    ph_test_mail_fini(&repair->mail);
    free(repair);
    return 0;
}

static bool is_needed(const struct repair *repair)
{
    return !ph_db_traits(repair->mail.store.db)->is_local;
}

static int run(struct repair *repair)
{
    struct ph_error err = {0};
    repair->finding_count = 0;
    int result = ph_repair_run(&ph_repair_listings, &repair->options, &repair->counts, &err);
    assert_true(result == err.code);
    return result;
}

/* The only message of USER's INBOX. */
static struct ph_message_state deliver(struct repair *repair, const char *user)
{
    struct ph_uuid id;
    struct ph_mailbox open;
    struct ph_message_state state;
    struct ph_error err = {0};
    assert_int_equal(
        ph_test_mail_deliver(&repair->mail, user, "INBOX", "Subject: tea\r\n\r\n", "at four\r\n", &id),
        PH_OK);
    ph_test_mail_open(&repair->mail, user, "INBOX", &open);
    assert_int_equal(ph_store_message_state_get(repair->mail.store.db, &open.id, &id, 1, &repair->mail.arena,
                                                &state, &err),
                     PH_OK);
    assert_true(state.exists && state.row.has_uid);
    return state;
}

static void apply(struct repair *repair, struct ph_plan *plan)
{
    struct ph_error err = {0};
    if (ph_db_apply(repair->mail.store.db, plan, &err) != PH_OK) {
        fail_msg("%s", err.text);
    }
}

static void remove_from_list(struct repair *repair, const struct ph_message_state *message)
{
    struct ph_plan plan;
    ph_plan_init(&plan, &repair->mail.arena);
    ph_store_message_id_remove(&plan, &message->row.mailbox_id, message->row.uid, &message->row.message_id);
    apply(repair, &plan);
}

static int take_listed(const struct ph_message_viewed *message, void *ctx, struct ph_error *err)
{
    struct ph_message_viewed *out = ctx;
    (void)err;
    assert_int_equal(out->uid, 0); /* one alone */
    *out = *message;
    return PH_OK;
}

static struct ph_message_viewed listed(struct repair *repair, const struct ph_uuid *mailbox)
{
    struct ph_message_viewed message = {.uid = 0};
    struct ph_error err = {0};
    assert_int_equal(ph_store_message_view(repair->mail.store.db, mailbox, 0, take_listed, &message, &err),
                     PH_OK);
    return message;
}

/* Found once as KIND and mended; a second run finds nothing. */
static void expect_mended(struct repair *repair, enum ph_fix_listings_kind kind,
                          const struct ph_message_state *message)
{
    assert_int_equal(run(repair), PH_OK);
    assert_int_equal(repair->finding_count, 1);
    assert_int_equal(repair->findings[0].kind, kind);
    assert_true(repair->findings[0].is_repaired);
    assert_true(ph_uuid_eq(&repair->findings[0].mailbox, &message->row.mailbox_id));
    assert_true(ph_uuid_eq(&repair->findings[0].message, &message->row.message_id));
    assert_int_equal(repair->counts.repaired, 1);
    assert_int_equal(run(repair), PH_OK);
    assert_int_equal(repair->counts.suspected, 0);
}

static void a_store_that_is_all_or_nothing_does_not_need_it(void **state)
{
    struct repair *repair = *state;
    assert_int_equal(run(repair), is_needed(repair) ? PH_OK : PH_EINVALID);
}

static void what_is_right_is_left_alone(void **state)
{
    struct repair *repair = *state;
    if (!is_needed(repair)) {
        return;
    }
    (void)deliver(repair, ALICE);
    (void)deliver(repair, BOB);
    assert_int_equal(run(repair), PH_OK);
    assert_int_equal(repair->counts.rows[PH_FIX_LISTINGS_LISTED_ROWS], 2);
    assert_int_equal(repair->counts.rows[PH_FIX_LISTINGS_MESSAGE_ROWS], 2);
    assert_int_equal(repair->counts.suspected, 0);
}

static void a_message_that_is_not_there_is_not_listed(void **state)
{
    struct repair *repair = *state;
    if (!is_needed(repair)) {
        return;
    }
    const struct ph_message_state message = deliver(repair, ALICE);
    struct ph_plan plan;
    ph_plan_init(&plan, &repair->mail.arena);
    ph_store_imap_uid_remove(&plan, &message.row.message_id, &message.row.mailbox_id);
    apply(repair, &plan);
    expect_mended(repair, PH_FIX_LISTINGS_STALE, &message);
    assert_int_equal(listed(repair, &message.row.mailbox_id).uid, 0);
}

static void a_message_that_is_there_is_listed(void **state)
{
    struct repair *repair = *state;
    if (!is_needed(repair)) {
        return;
    }
    const struct ph_message_state message = deliver(repair, ALICE);
    remove_from_list(repair, &message);
    expect_mended(repair, PH_FIX_LISTINGS_MISSING, &message);
    const struct ph_message_viewed again = listed(repair, &message.row.mailbox_id);
    assert_true(ph_uuid_eq(&again.message_id, &message.row.message_id));
    assert_int_equal(again.uid, message.row.uid);
    /* In profile deferred who looks gives it. */
    assert_int_equal(again.modseq, ph_db_traits(repair->mail.store.db)->is_deferred ? 0 : message.row.modseq);
    assert_int_equal(again.flags, message.kept.flags);
    assert_int_equal(again.size, message.row.full_content_octets);
    if (ph_db_traits(repair->mail.store.db)->has_conditions) { /* by which other nodes notice it */
        uint64_t uid;
        uint64_t modseq;
        struct ph_error err = {0};
        assert_int_equal(
            ph_store_counters_get(repair->mail.store.db, &message.row.mailbox_id, &uid, &modseq, &err),
            PH_OK);
        assert_true(modseq > message.row.modseq);
    }
}

static void flags_are_those_that_the_message_has(void **state)
{
    struct repair *repair = *state;
    if (!is_needed(repair)) {
        return;
    }
    const struct ph_message_state message = deliver(repair, ALICE);
    const struct ph_flag_change change = {
        .set = PH_FLAG_SEEN, .added_keywords = PH_BYTES("Work"), .keywords = PH_BYTES("Work")};
    for (unsigned is_late = 0; is_late < 2; is_late++) {
        /* As a change that was cut in two leaves it; and as nothing ought to. */
        uint64_t written_us = is_late == 1 ? ph_real_us(&ph_clock_system) : message.row.written_us + 1;
        struct ph_plan plan;
        ph_plan_init(&plan, &repair->mail.arena);
        ph_store_message_state_project(&plan, &message, &change, written_us);
        apply(repair, &plan);
        assert_int_equal(listed(repair, &message.row.mailbox_id).flags, message.kept.flags | PH_FLAG_SEEN);
        expect_mended(repair, PH_FIX_LISTINGS_DIFFERS, &message);
        assert_int_equal(listed(repair, &message.row.mailbox_id).flags, message.kept.flags);
    }
}

static size_t count_in_roll(struct repair *repair, const char *user)
{
    struct ph_mailbox inbox;
    struct ph_roll roll;
    struct ph_error err = {0};
    ph_test_mail_open(&repair->mail, user, "INBOX", &inbox);
    assert_int_equal(ph_rolls_read(repair->mail.mailboxes, &ph_test_mail_administrator, &inbox, 1,
                                   &repair->mail.arena, &roll, &err),
                     PH_OK);
    return roll.count;
}

/* As a row that came so late that nobody was told that it is there. Of profile deferred. */
static void what_came_below_the_floor_is_listed(void **state)
{
    struct repair *repair = *state;
    const struct ph_message_state message = deliver(repair, ALICE);
    const uint64_t now_us = ph_real_us(&ph_clock_system);
    const struct ph_list_floor floor = {.made_ms = now_us / 1000, .floor = ph_allotment_key(now_us)};
    struct ph_plan plan;
    ph_plan_init(&plan, &repair->mail.arena);
    ph_store_list_floor_raise(&plan, &message.row.mailbox_id, &floor);
    apply(repair, &plan);
    assert_int_equal(count_in_roll(repair, ALICE), 0);
    assert_int_equal(run(repair), PH_OK);
    assert_int_equal(repair->finding_count, 1);
    assert_int_equal(repair->findings[0].kind, PH_FIX_LISTINGS_HIDDEN);
    assert_true(repair->findings[0].is_repaired);
    assert_int_equal(count_in_roll(repair, ALICE), 1);
    assert_int_equal(run(repair), PH_OK);
    assert_int_equal(repair->finding_count, 0);
}

static void a_dry_run_writes_nothing(void **state)
{
    struct repair *repair = *state;
    if (!is_needed(repair)) {
        return;
    }
    const struct ph_message_state message = deliver(repair, ALICE);
    remove_from_list(repair, &message);
    repair->options.is_dry_run = true;
    struct ph_test_cost before = {0};
    for (int i = 0; i < 2; i++) {
        assert_int_equal(run(repair), PH_OK);
        assert_int_equal(repair->finding_count, 1);
        assert_false(repair->findings[0].is_repaired);
        /* Behind the first run: counters that nobody waits for are written by then. */
        before = i == 0 ? ph_test_cost(repair->mail.store.db) : before;
    }
    assert_int_equal(ph_test_cost(repair->mail.store.db).writes, before.writes);
}

static void it_goes_on_where_it_was_interrupted(void **state)
{
    struct repair *repair = *state;
    if (!is_needed(repair)) {
        return;
    }
    enum { USERS = 4 };
    static const char *const users[USERS] = {ALICE, BOB, "carol@example.org", "dave@example.org"};
    for (size_t i = 0; i < USERS; i++) {
        const struct ph_message_state message = deliver(repair, users[i]);
        struct ph_plan plan;
        ph_plan_init(&plan, &repair->mail.arena);
        ph_store_imap_uid_remove(&plan, &message.row.message_id, &message.row.mailbox_id);
        apply(repair, &plan);
    }
    repair->options.checkpoint_ms = 1;
    repair->options.rows_per_second = 100;
    repair->findings_allowed = 2;
    assert_int_equal(run(repair), PH_EDENIED);
    uint64_t first = repair->counts.repaired;
    repair->findings_allowed = FINDINGS_MAX;
    assert_int_equal(run(repair), PH_OK);
    assert_true(repair->counts.was_resumed);
    assert_true(repair->counts.rows[PH_FIX_LISTINGS_LISTED_ROWS] < USERS);
    assert_int_equal(first + repair->counts.repaired, USERS);
    assert_int_equal(run(repair), PH_OK);
    assert_false(repair->counts.was_resumed);
    assert_int_equal(repair->counts.found, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_store_that_is_all_or_nothing_does_not_need_it),
        TEST(what_is_right_is_left_alone),
        TEST(a_message_that_is_not_there_is_not_listed),
        TEST(a_message_that_is_there_is_listed),
        TEST(flags_are_those_that_the_message_has),
        TEST(a_dry_run_writes_nothing),
        TEST(it_goes_on_where_it_was_interrupted),
    };
    int failed = 0;
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        engine = &ph_test_engines[i];
        failed += cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
    }
    for (unsigned i = 0; i < ph_test_imap_engine_count; i++) {
        const struct CMUnitTest of_floors[] = {TEST(what_came_below_the_floor_is_listed)};
        engine = &ph_test_engines[i];
        const struct ph_db_traits traits = ph_test_traits(engine);
        if (traits.is_deferred) {
            failed += cmocka_run_group_tests_name(engine->name, of_floors, NULL, NULL);
        }
    }
    return failed;
}
