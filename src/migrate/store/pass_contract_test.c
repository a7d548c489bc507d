/* SPDX-License-Identifier: Apache-2.0 */
/* The passes of a copy: their cost, what they keep while mail moves, and sources of other releases. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mem.h"
#include "db/format.h"
#include "db/restored.h"
#include "db/sqlite/engine.h"
#include "db/statement_ids.h"
#include "mailbox/message/copy.h"
#include "mailbox/test_mail.h"
#include "mailbox/tree/manage.h"
#include "migrate/store/migration-private.h"

enum { USERS = 2, FOLDERS = 3, LETTERS_MAX = 24 };

static const uint64_t HOUR_US = UINT64_C(3600) * 1000 * 1000;
static const char ALICE[] = "alice@example.org";
static const struct ph_access *const administrator = &ph_test_mail_administrator;
static const struct ph_test_engine *engines[2]; /* of the source and the target */

struct letter {
    struct ph_uuid id;
    unsigned user;
    unsigned folder;
    bool is_deleted;
    bool is_promised; /* the target must have it */
};

struct pair {
    struct ph_test_mail source;
    struct ph_test_mail target;
    struct ph_clock_manual time;
    struct ph_clock clock;
    struct ph_migration_counts counts;
    struct ph_error err;
    atomic_bool is_canceled;
    bool compares_all;
    unsigned commits;
    /* Of the last pass. */
    unsigned requests[PH_REQUEST_HOLDERS + 1];
    unsigned request_count;
    struct ph_buf warnings;
    void (*before_request)(struct pair *pair);
    void (*rewrite)(struct pair *pair, const struct ph_flat_row *request, struct ph_buf *answer);
    /* The model. */
    uint64_t random;
    char users[USERS][32];
    char folders[USERS][FOLDERS][16];
    struct letter letters[LETTERS_MAX];
    size_t letter_count;
};

static struct ph_migration_store store_of(struct pair *pair, struct ph_test_mail *mail)
{
    return (struct ph_migration_store){.db = mail->store.db,
                                       .blobs = mail->blobs,
                                       .mailboxes = mail->mailboxes,
                                       .clock = &pair->clock,
                                       .spool_directory = mail->store.directory};
}

static int set_up(void **state)
{
    struct pair *pair = ph_zalloc(sizeof *pair);
    ph_test_mail_init(&pair->source, engines[0]);
    ph_test_mail_init(&pair->target, engines[1]);
    pair->time.real_us = ph_real_us(&ph_clock_system);
    pair->time.mono_us = 1;
    pair->clock = ph_clock_from_manual(&pair->time);
    pair->warnings = PH_BUF(SIZE_MAX);
    pair->random = 1;
    *state = pair;
    return 0;
}

static int tear_down(void **state)
{
    struct pair *pair = *state;
    ph_test_mail_fini(&pair->source);
    ph_test_mail_fini(&pair->target);
    ph_buf_fini(&pair->warnings);
    free(pair);
    return 0;
}

static int ask(void *ctx, struct ph_bytes request, ph_migration_write *write, void *write_ctx,
               struct ph_error *err)
{
    struct pair *pair = ctx;
    const struct ph_migration_store source = store_of(pair, &pair->source);
    struct ph_buf answer = PH_BUF(SIZE_MAX);
    struct ph_flat_row record;
    assert_int_equal(ph_flat_row_decode(request, PH_REQUEST_TYPES, &record, err), PH_OK);
    pair->request_count++;
    if (record.at[0].i64 <= PH_REQUEST_HOLDERS) {
        pair->requests[record.at[0].i64]++;
    }
    if (pair->before_request != NULL) {
        pair->before_request(pair);
    }
    int result = ph_migration_answer(&source, request, ph_migration_write_buf, &answer, err);
    if (pair->rewrite != NULL) {
        pair->rewrite(pair, &record, &answer);
    }
    result = result == PH_OK ? write(write_ctx, ph_buf_view(&answer), err) : result;
    ph_buf_fini(&answer);
    return result;
}

static void note_warning(void *ctx, const char *text)
{
    ph_buf_printf(&((struct pair *)ctx)->warnings, "%s\n", text);
}

static void note_problem(void *ctx, const char *where, const char *text)
{
    (void)where;
    note_warning(ctx, text);
}

static void ignore_progress(void *ctx, const struct ph_migration_counts *counts)
{
    (void)ctx;
    (void)counts;
}

static int try_pass(struct pair *pair)
{
    const struct ph_migration_options options = {.target = store_of(pair, &pair->target),
                                                 .ask = ask,
                                                 .problem = note_problem,
                                                 .warning = note_warning,
                                                 .progress = ignore_progress,
                                                 .ctx = pair,
                                                 .is_copy = true,
                                                 .compares_all = pair->compares_all,
                                                 .is_canceled = &pair->is_canceled};
    memset(pair->requests, 0, sizeof pair->requests);
    pair->request_count = 0;
    pair->err = (struct ph_error){0};
    ph_buf_clear(&pair->warnings);
    atomic_store(&pair->is_canceled, false);
    return ph_migration_run(&options, &pair->counts, &pair->err);
}

static void pass(struct pair *pair)
{
    if (try_pass(pair) != PH_OK || pair->counts.problems > 0) {
        fail_msg("%s %s", pair->err.text, ph_buf_cstr(&pair->warnings));
    }
    assert_true(pair->counts.current_us > 0);
}

static struct ph_uuid deliver(struct pair *pair, const char *user, const char *folder)
{
    struct ph_uuid id;
    assert_int_equal(
        ph_test_mail_deliver(&pair->source, user, folder, "Subject: tea\r\n\r\n", "At five.\r\n", &id),
        PH_OK);
    return id;
}

static struct ph_mailbox open_folder(struct pair *pair, const char *user, const char *folder)
{
    struct ph_mailbox mailbox;
    ph_test_mail_open(&pair->source, user, folder, &mailbox);
    return mailbox;
}

static void set_flags(struct pair *pair, const struct ph_mailbox *mailbox, const struct ph_uuid *id,
                      unsigned flags)
{
    size_t count = 0;
    assert_int_equal(ph_message_set_flags(
                         pair->source.mailboxes, administrator, mailbox, id, 1, PH_FLAGS_REPLACE, flags,
                         (flags & PH_FLAG_SEEN) != 0 ? PH_BYTES("b a") : PH_BYTES(""), &count, &pair->err),
                     PH_OK);
}

static void expunge(struct pair *pair, const struct ph_mailbox *mailbox, const struct ph_uuid *id)
{
    struct ph_plan plan;
    size_t count = 0;
    ph_plan_init(&plan, &pair->source.arena);
    assert_int_equal(
        ph_message_expunge(pair->source.mailboxes, administrator, mailbox, id, 1, &plan, &count, &pair->err),
        PH_OK);
    assert_int_equal(ph_db_apply(pair->source.store.db, &plan, &pair->err), PH_OK);
}

/* ---- Cost ---- */

static int count_commit(void *ctx)
{
    (*(unsigned *)ctx)++;
    return 0;
}

/* The store's writer is idle. */
static void count_commits(struct pair *pair, struct ph_test_mail *mail)
{
    sqlite3_commit_hook(((struct ph_sqlite *)mail->store.db)->writer.connection.handle, count_commit,
                        &pair->commits);
}

static void an_idle_pass_is_one_request_and_no_write(void **state)
{
    struct pair *pair = *state;
    (void)deliver(pair, ALICE, "INBOX");
    pass(pair);
    count_commits(pair, &pair->source);
    count_commits(pair, &pair->target);
    pass(pair);
    assert_int_equal(pair->request_count, 1);
    assert_int_equal(pair->commits, 0);
    pair->time.real_us += 21 * HOUR_US;
    pass(pair);
    assert_int_equal(pair->requests[PH_REQUEST_SNAPSHOT], 1);
    pass(pair);
    assert_int_equal(pair->request_count, 1);
}

static void a_busy_pass_costs_nothing_for_each_mailbox(void **state)
{
    enum { COUNT = 40 };
    struct pair *pair = *state;
    const char *users[COUNT];
    struct ph_uuid ids[COUNT][2];
    for (unsigned i = 0; i < COUNT; i++) {
        users[i] = ph_arena_printf(&pair->source.arena, "user%u@example.org", i);
        ids[i][0] = deliver(pair, users[i], "INBOX");
        ids[i][1] = deliver(pair, users[i], "INBOX");
    }
    pass(pair);
    for (unsigned i = 0; i < COUNT; i++) {
        const struct ph_mailbox inbox = open_folder(pair, users[i], "INBOX");
        (void)deliver(pair, users[i], "INBOX");
        set_flags(pair, &inbox, &ids[i][0], PH_FLAG_SEEN);
        expunge(pair, &inbox, &ids[i][1]);
    }
    count_commits(pair, &pair->target);
    pass(pair);
    assert_true(pair->counts.copied == COUNT && pair->counts.updated == COUNT &&
                pair->counts.removed == COUNT);
    assert_int_equal(pair->request_count, 3);
    assert_int_equal(pair->commits, 4);
}

/* ---- Moves ---- */

static unsigned pick(struct pair *pair, size_t count)
{
    pair->random = pair->random * 6364136223846793005U + 1442695040888963407U;
    return (unsigned)((pair->random >> 33) % count);
}

static void move(struct pair *pair, struct letter *letter, unsigned user, unsigned folder)
{
    if (letter->is_deleted || (letter->user == user && letter->folder == folder)) {
        return;
    }
    const struct ph_mailbox from =
        open_folder(pair, pair->users[letter->user], pair->folders[letter->user][letter->folder]);
    const struct ph_mailbox to = open_folder(pair, pair->users[user], pair->folders[user][folder]);
    size_t count = 0;
    assert_int_equal(ph_message_move(pair->source.mailboxes, administrator, &from, &letter->id, 1, &to,
                                     &count, &pair->err),
                     PH_OK);
    assert_int_equal(count, 1);
    letter->user = user;
    letter->folder = folder;
}

static void create_folder(struct pair *pair, unsigned user, unsigned folder)
{
    assert_int_equal(ph_mailbox_create(pair->source.mailboxes, administrator,
                                       ph_id_stored(ph_bytes_str(pair->users[user])),
                                       ph_bytes_str(pair->folders[user][folder]), &pair->err),
                     PH_OK);
}

static void empty_and_recreate(struct pair *pair, unsigned user, unsigned folder)
{
    for (size_t i = 0; i < pair->letter_count; i++) {
        if (pair->letters[i].user == user && pair->letters[i].folder == folder) {
            move(pair, &pair->letters[i], user, 0);
        }
    }
    assert_int_equal(ph_mailbox_delete(pair->source.mailboxes, administrator,
                                       ph_id_stored(ph_bytes_str(pair->users[user])),
                                       ph_bytes_str(pair->folders[user][folder]), &pair->err),
                     PH_OK);
    create_folder(pair, user, folder);
}

static void rename_folder(struct pair *pair, unsigned user, unsigned folder, const char *name)
{
    assert_int_equal(ph_mailbox_rename(
                         pair->source.mailboxes, administrator, ph_id_stored(ph_bytes_str(pair->users[user])),
                         ph_bytes_str(pair->folders[user][folder]), ph_bytes_str(name), &pair->err),
                     PH_OK);
    (void)snprintf(pair->folders[user][folder], sizeof pair->folders[user][folder], "%s", name);
}

static void swap_folders(struct pair *pair, unsigned user)
{
    const char *first = ph_arena_printf(&pair->source.arena, "%s", pair->folders[user][1]);
    const char *second = ph_arena_printf(&pair->source.arena, "%s", pair->folders[user][2]);
    rename_folder(pair, user, 1, "Spare");
    rename_folder(pair, user, 2, first);
    rename_folder(pair, user, 1, second);
}

static void change_something(struct pair *pair)
{
    const unsigned user = pick(pair, USERS);
    const unsigned folder = pick(pair, FOLDERS);
    const unsigned what = pick(pair, 32);
    struct letter *letter = &pair->letters[pick(pair, pair->letter_count)];
    const struct ph_mailbox place =
        open_folder(pair, pair->users[letter->user], pair->folders[letter->user][letter->folder]);
    if (what < 2) {
        swap_folders(pair, user);
    } else if (what == 2) {
        empty_and_recreate(pair, user, 1 + folder % (FOLDERS - 1));
    } else if (what == 3 && pair->letter_count < LETTERS_MAX) {
        expunge(pair, &place, &letter->id);
        letter->is_deleted = true;
    } else if (what < 7 && pair->letter_count < LETTERS_MAX) {
        pair->letters[pair->letter_count++] =
            (struct letter){.id = deliver(pair, pair->users[user], pair->folders[user][folder]),
                            .user = user,
                            .folder = folder};
    } else if (what < 11) {
        set_flags(pair, &place, &letter->id, pick(pair, 2) == 0 ? PH_FLAG_SEEN : PH_FLAG_FLAGGED);
    } else {
        move(pair, letter, user, folder);
    }
}

static int count_copy(size_t index, const struct ph_message_state *state, void *ctx)
{
    (void)index;
    (void)state;
    (*(unsigned *)ctx)++;
    return PH_OK;
}

static unsigned copies_of(struct pair *pair, const struct letter *letter)
{
    unsigned count = 0;
    assert_int_equal(ph_store_message_state_view(pair->target.store.db, &letter->id, 1, &pair->target.arena,
                                                 count_copy, &count, &pair->err),
                     PH_OK);
    return count;
}

/* A kill at this moment would leave the target as it is now. */
static void check_promises(struct pair *pair)
{
    for (size_t i = 0; i < pair->letter_count; i++) {
        struct letter *letter = &pair->letters[i];
        const bool is_there = copies_of(pair, letter) > 0;
        assert_true(is_there || letter->is_deleted || !letter->is_promised);
        assert_true(engines[1] != ph_test_engines || copies_of(pair, letter) <= 1);
        letter->is_promised |= is_there;
    }
}

static void disturb(struct pair *pair)
{
    check_promises(pair);
    for (unsigned i = pick(pair, 3); i > 0; i--) {
        change_something(pair);
    }
    if (pick(pair, 60) == 0) {
        atomic_store(&pair->is_canceled, true);
    }
}

static void assert_same_mail(struct pair *pair)
{
    const struct ph_migration_store target = store_of(pair, &pair->target);
    struct ph_buf found = PH_BUF(SIZE_MAX);
    struct ph_flat_rows mailboxes;
    assert_int_equal(ph_mailboxes_read(&target, false, &found, &pair->err), PH_OK);
    assert_int_equal(ph_flat_rows_index(&mailboxes, ph_buf_view(&found), PH_MAILBOX_TYPES, 3, &pair->err),
                     PH_OK);
    assert_int_equal(mailboxes.list.count, USERS * FOLDERS);
    ph_flat_rows_fini(&mailboxes);
    for (size_t i = 0; i < pair->letter_count; i++) {
        const struct letter *letter = &pair->letters[i];
        assert_int_equal(copies_of(pair, letter), letter->is_deleted ? 0 : 1);
        assert_true(letter->is_deleted || ph_test_mail_read(&pair->target, pair->users[letter->user],
                                                            pair->folders[letter->user][letter->folder],
                                                            &letter->id, 4096, &found) == PH_OK);
    }
    ph_buf_fini(&found);
    pair->compares_all = true;
    pass(pair);
    assert_int_equal(pair->counts.copied + pair->counts.updated + pair->counts.removed, 0);
}

static void model_no_message_is_lost_while_mail_moves(void **state)
{
    struct pair *pair = *state;
    const bool is_local = engines[0] == ph_test_engines && engines[1] == ph_test_engines;
    const unsigned factor = is_local ? 20U : 4U;
    const unsigned passes = (is_local ? 60U : 6U) * (getenv("POSTHOUSE_TEST_LONG") != NULL ? factor : 1U);
    unsigned completed = 0;
    for (unsigned user = 0; user < USERS; user++) {
        (void)snprintf(pair->users[user], sizeof pair->users[user], "user%u@example.org", user);
        (void)snprintf(pair->folders[user][0], sizeof pair->folders[user][0], "INBOX");
        for (unsigned folder = 1; folder < FOLDERS; folder++) {
            (void)snprintf(pair->folders[user][folder], sizeof pair->folders[user][folder], "Folder%u",
                           folder);
            create_folder(pair, user, folder);
        }
        for (unsigned folder = 0; folder < FOLDERS; folder++) {
            pair->letters[pair->letter_count++] =
                (struct letter){.id = deliver(pair, pair->users[user], pair->folders[user][folder]),
                                .user = user,
                                .folder = folder};
        }
    }
    pair->before_request = disturb;
    for (unsigned i = 0; i < passes; i++) {
        const size_t earlier = pair->letter_count;
        pair->compares_all = pick(pair, 6) == 0;
        if (try_pass(pair) != PH_OK && strstr(pair->err.text, "canceled") == NULL) {
            fail_msg("%s", pair->err.text);
        }
        assert_int_equal(pair->counts.problems, 0);
        completed += pair->counts.current_us != 0 ? 1 : 0;
        for (size_t k = 0; is_local && pair->counts.current_us != 0 && k < earlier; k++) {
            pair->letters[k].is_promised = true;
        }
        check_promises(pair);
    }
    assert_true(!is_local || completed > passes / 2);
    pair->before_request = NULL;
    pair->compares_all = false;
    pass(pair);
    assert_same_mail(pair);
}

/* ---- Other formats, and invalid responses ---- */

/* Sets FIELD of the record of PH_CHANGES_TYPES in ANSWER. */
static void rewrite_changes(struct ph_buf *answer, size_t field, struct ph_value value)
{
    struct ph_bytes rest = ph_buf_view(answer);
    struct ph_buf out = PH_BUF(SIZE_MAX);
    struct ph_flat_row header;
    ph_buf_bytes(&out, ph_flat_row_take(&rest));
    assert_int_equal(ph_flat_row_decode(rest, PH_CHANGES_TYPES, &header, NULL), PH_OK);
    header.at[field] = value;
    ph_flat_row_put_values(&out, header.at, header.count);
    ph_buf_fini(answer);
    *answer = out;
}

static void with_a_higher_format(struct pair *pair, const struct ph_flat_row *request, struct ph_buf *answer)
{
    (void)pair;
    assert_int_equal(request->at[0].i64, PH_REQUEST_CHANGES);
    rewrite_changes(answer, PH_CHANGES_FORMAT, ph_i64(PH_DB_FORMAT + 1));
}

static void without_tables(struct pair *pair, const struct ph_flat_row *request, struct ph_buf *answer)
{
    (void)pair;
    assert_int_equal(request->at[0].i64, PH_REQUEST_CHANGES);
    rewrite_changes(answer, PH_CHANGES_TABLES, ph_null());
}

static void a_source_of_another_format_is_refused(void **state)
{
    struct pair *pair = *state;
    (void)deliver(pair, ALICE, "INBOX");
    pair->rewrite = with_a_higher_format;
    assert_int_equal(try_pass(pair), PH_EINVALID);
    assert_non_null(strstr(pair->err.text, "on the machine of the copy"));
    pair->rewrite = without_tables;
    assert_int_equal(try_pass(pair), PH_ECORRUPT);
    pair->rewrite = NULL;
    pass(pair);
    assert_int_equal(pair->counts.copied, 1);
}

static void damage(struct pair *pair, const struct ph_flat_row *request, struct ph_buf *answer)
{
    (void)request;
    if (answer->len > 1 && pick(pair, 3) == 0) {
        answer->len = 1 + pick(pair, answer->len - 1);
    }
}

static void truncated_responses_lose_nothing(void **state)
{
    struct pair *pair = *state;
    unsigned failures = 0;
    pass(pair);
    pair->rewrite = damage;
    for (unsigned i = 0; i < 20; i++) {
        (void)deliver(pair, ALICE, "INBOX");
        failures += try_pass(pair) == PH_ECORRUPT ? 1 : 0;
    }
    pair->rewrite = NULL;
    pass(pair);
    assert_true(failures > 0);
    assert_int_equal(ph_test_mail_list(&pair->target, ALICE, "INBOX", NULL, 0), 20);
}

static void restore_before_removals(struct pair *pair)
{
    if (pair->requests[PH_REQUEST_HOLDERS] > 0) {
        assert_int_equal(ph_db_skip_numbers(pair->source.store.db, 0, &pair->err), PH_OK);
    }
}

static void a_source_that_is_restored_during_a_pass_confirms_no_removal(void **state)
{
    struct pair *pair = *state;
    const struct ph_uuid id = deliver(pair, ALICE, "INBOX");
    const struct ph_mailbox inbox = open_folder(pair, ALICE, "INBOX");
    struct ph_arena arena;
    struct ph_plan plan;
    size_t found = 0;
    pass(pair);
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    assert_int_equal(
        ph_message_expunge(pair->source.mailboxes, administrator, &inbox, &id, 1, &plan, &found, &pair->err),
        PH_OK);
    assert_int_equal(ph_db_apply(pair->source.store.db, &plan, &pair->err), PH_OK);
    ph_arena_fini(&arena);
    pair->before_request = restore_before_removals;
    assert_int_equal(try_pass(pair), PH_ECONFLICT);
    assert_int_equal(try_pass(pair), PH_ECONFLICT);
    assert_true(pair->counts.is_other_source);
    assert_int_equal(ph_test_mail_list(&pair->target, ALICE, "INBOX", NULL, 0), 1);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {TEST(model_no_message_is_lost_while_mail_moves)};
    const struct CMUnitTest local_tests[] = {
        TEST(an_idle_pass_is_one_request_and_no_write),
        TEST(a_busy_pass_costs_nothing_for_each_mailbox),
        TEST(a_source_of_another_format_is_refused),
        TEST(truncated_responses_lose_nothing),
        TEST(a_source_that_is_restored_during_a_pass_confirms_no_removal),
    };
#undef TEST
    const struct ph_test_engine *sqlite = &ph_test_engines[0];
    engines[0] = engines[1] = sqlite;
    int failed = cmocka_run_group_tests_name(sqlite->name, local_tests, NULL, NULL);
    for (unsigned i = 0; i < ph_test_imap_engine_count; i++) {
        const struct ph_test_engine *engine = &ph_test_engines[i];
        for (unsigned side = 0; !engine->is_shared && side < (engine == sqlite ? 1U : 2U); side++) {
            engines[side] = engine;
            engines[1 - side] = sqlite;
            failed += cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
        }
    }
    return failed;
}
