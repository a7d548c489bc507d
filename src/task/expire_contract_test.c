/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Old and young mail of two users: what is deleted, what is only counted, and what stays.
 */
#include "account/ids.h"
#include "task/expire.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <unistd.h>

#include <cmocka.h>

#include "auth/password/user_password.h"
#include "mailbox/message/copy.h"
#include "mailbox/test_mail.h"
#include "mailbox/tree/manage.h"
#include "mailbox/tree/uses.h"
#include "mailbox/user/quota.h"
#include "migrate/import_store.h"
#include "migrate/import_wire.h"

#define ID(text) ph_id_stored(ph_bytes_str(text))
#define ALICE "alice@example.org"
#define BOB "bob@example.org"

static const int64_t DAY_MS = INT64_C(24) * 3600 * 1000;

static const struct ph_test_engine *engine;

struct fixture {
    struct ph_test_mail mail;
    struct ph_accounts *accounts;
    struct ph_error err;
    unsigned mailboxes; /* that were told of */
    unsigned told;      /* their messages */
    struct ph_clock_manual time;
    struct ph_clock clock;
};

static void ignore(void *ctx, unsigned index, const struct ph_import_outcome *outcome)
{
    (void)ctx;
    (void)index;
    assert_int_equal(outcome->fate, PH_IMPORT_NEW);
}

/* COUNT messages that were received so many days ago. */
static void add(struct fixture *f, const char *user, const char *mailbox, unsigned days, unsigned count)
{
    static uint8_t key;
    struct ph_spool batch;
    struct ph_buf line = PH_BUF(PH_IMPORT_LINE_MAX);
    static const char text[] = "Subject: a\r\n\r\nb\r\n";
    ph_spool_init(&batch, "/tmp", 1 << 20, 1 << 20);
    for (unsigned i = 0; i < count; i++) {
        struct ph_source_message message = {
            .internal_date_ms = (int64_t)(ph_real_us(&ph_clock_system) / 1000) - days * DAY_MS};
        message.key[0] = ++key;
        ph_buf_clear(&line);
        ph_import_record_put(&line, &message, sizeof text - 1);
        assert_int_equal(ph_spool_write(&batch, ph_buf_view(&line), &f->err), PH_OK);
        assert_int_equal(ph_spool_write(&batch, ph_bytes_str(text), &f->err), PH_OK);
    }
    const struct ph_import_store store = {f->mail.mailboxes, f->mail.blobs};
    const struct ph_import_into into = {.user = ID(user), .mailbox = ph_bytes_str(mailbox)};
    assert_int_equal(ph_import_put(&store, &into, &batch, &f->mail.arena, ignore, NULL, &f->err), PH_OK);
    ph_buf_fini(&line);
    ph_spool_fini(&batch);
}

static int set_up(void **state)
{
    static struct fixture f;
    memset(&f, 0, sizeof f);
    ph_test_mail_init(&f.mail, engine);
    const struct ph_accounts_options options = {.db = f.mail.store.db,
                                                .clock = &ph_clock_system,
                                                .rand = &ph_rand_system,
                                                .argon2_memory_kib = 64,
                                                .argon2_passes = 1};
    assert_int_equal(ph_accounts_new(&options, &f.accounts, &f.err), PH_OK);
    assert_int_equal(ph_domain_add(f.accounts, PH_BYTES("example.org"), &f.err), PH_OK);
    assert_int_equal(ph_user_add(f.accounts, PH_BYTES(ALICE), PH_BYTES("secret"), &f.err), PH_OK);
    assert_int_equal(ph_user_add(f.accounts, PH_BYTES(BOB), PH_BYTES("secret"), &f.err), PH_OK);
    assert_int_equal(ph_mailbox_create(f.mail.mailboxes, &ph_test_mail_administrator, ID(ALICE),
                                       PH_BYTES("Archive"), &f.err),
                     PH_OK);
    add(&f, ALICE, "INBOX", 40, 3);
    add(&f, ALICE, "INBOX", 20, 2);
    add(&f, ALICE, "Archive", 50, 1);
    add(&f, BOB, "INBOX", 31, 1);
    *state = &f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    ph_accounts_free(&f->accounts);
    ph_test_mail_fini(&f->mail);
    return 0;
}

static int found(const struct ph_expire_found *found, void *ctx, struct ph_error *err)
{
    struct fixture *f = ctx;
    (void)err;
    f->mailboxes++;
    f->told += (unsigned)found->messages;
    return PH_OK;
}

static struct ph_expire_options options_of(struct fixture *f)
{
    f->mailboxes = 0;
    f->told = 0;
    return (struct ph_expire_options){
        .accounts = f->accounts,
        .mailboxes = f->mail.mailboxes,
        .clock = &ph_clock_system,
        .age_ms = (uint64_t)(30 * DAY_MS),
        .found = found,
        .ctx = f,
    };
}

static void old_mail_of_everybody_goes(void **state)
{
    struct fixture *f = *state;
    struct ph_expire_options options = options_of(f);
    struct ph_expire_counts counts;
    options.is_dry_run = true;
    assert_int_equal(ph_expire_run(&options, &counts, &f->err), PH_OK);
    assert_int_equal(counts.users, 2);
    assert_int_equal(counts.messages, 7);
    assert_int_equal(counts.expired, 5);
    assert_int_equal(f->mailboxes, 3);
    assert_int_equal(f->told, 5);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "INBOX", NULL, 0), 5);

    options = options_of(f);
    assert_int_equal(ph_expire_run(&options, &counts, &f->err), PH_OK);
    assert_int_equal(counts.expired, 5);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "INBOX", NULL, 0), 2);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "Archive", NULL, 0), 0);
    assert_int_equal(ph_test_mail_list(&f->mail, BOB, "INBOX", NULL, 0), 0);
    struct ph_quota quota;
    assert_int_equal(ph_quota_get(f->mail.mailboxes, &ph_test_mail_administrator, ID(ALICE), &quota, &f->err),
                     PH_OK);
    assert_int_equal(quota.usage.messages, 2);

    options = options_of(f);
    assert_int_equal(ph_expire_run(&options, &counts, &f->err), PH_OK);
    assert_int_equal(counts.messages, 2);
    assert_int_equal(counts.expired, 0);
}

static int rename_archive(const struct ph_expire_found *found, void *ctx, struct ph_error *err)
{
    struct fixture *f = ctx;
    return ph_mailbox_rename(f->mail.mailboxes, &ph_test_mail_administrator, found->user, PH_BYTES("Archive"),
                             PH_BYTES("Rescued"), err);
}

static void a_mailbox_that_is_renamed_during_a_run_is_skipped(void **state)
{
    struct fixture *f = *state;
    struct ph_expire_options options = options_of(f);
    struct ph_expire_counts counts;
    options.user = ID(ALICE);
    options.found = rename_archive; /* called after INBOX */
    assert_int_equal(ph_expire_run(&options, &counts, &f->err), PH_OK);
    assert_int_equal(counts.expired, 3);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "Rescued", NULL, 0), 1);
}

static void one_mailbox_of_one_user_is_enough(void **state)
{
    struct fixture *f = *state;
    struct ph_expire_options options = options_of(f);
    struct ph_expire_counts counts;
    options.user = ID(ALICE);
    options.mailbox = PH_BYTES("Archive");
    assert_int_equal(ph_expire_run(&options, &counts, &f->err), PH_OK);
    assert_int_equal(counts.users, 1);
    assert_int_equal(counts.messages, 1);
    assert_int_equal(counts.expired, 1);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "INBOX", NULL, 0), 5);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "Archive", NULL, 0), 0);
    assert_int_equal(ph_test_mail_list(&f->mail, BOB, "INBOX", NULL, 0), 1);
}

/* ---- Arrival, and rules ---- */

/* Returns the present time, with no other event in the same millisecond. */
static uint64_t moment(void)
{
    usleep(2000);
    const uint64_t now_us = ph_real_us(&ph_clock_system);
    usleep(2000);
    return now_us;
}

static struct ph_expire_options days_after(struct fixture *f, uint64_t from_us, unsigned days)
{
    struct ph_expire_options options = options_of(f);
    f->time.real_us = from_us + (days * (uint64_t)DAY_MS * 1000);
    f->clock = ph_clock_from_manual(&f->time);
    options.clock = &f->clock;
    options.follows_rules = true;
    return options;
}

static struct ph_expire_counts run(struct fixture *f, struct ph_expire_options options)
{
    struct ph_expire_counts counts;
    assert_int_equal(ph_expire_run(&options, &counts, &f->err), PH_OK);
    return counts;
}

static void set_rule(struct fixture *f, const char *scope, const char *key, const char *days)
{
    const struct ph_rule rule = {ph_bytes_str(scope), ph_bytes_str(key), ph_bytes_str(days), NULL};
    assert_int_equal(ph_rule_set(f->accounts, PH_RULE_RETENTION, &rule, &f->err), PH_OK);
}

static void create(struct fixture *f, const char *name, unsigned uses)
{
    assert_int_equal(ph_mailbox_create_for(f->mail.mailboxes, &ph_test_mail_administrator, ID(ALICE),
                                           ph_bytes_str(name), uses, &f->err),
                     PH_OK);
}

static size_t count_in(struct fixture *f, const char *mailbox)
{
    return ph_test_mail_list(&f->mail, ALICE, mailbox, NULL, 0);
}

static void move_one(struct fixture *f, const char *from_name, const char *to_name)
{
    struct ph_mailbox from;
    struct ph_mailbox to;
    struct ph_uuid id;
    size_t count = 0;
    ph_test_mail_open(&f->mail, ALICE, from_name, &from);
    ph_test_mail_open(&f->mail, ALICE, to_name, &to);
    (void)ph_test_mail_list(&f->mail, ALICE, from_name, &id, 1);
    assert_int_equal(
        ph_message_move(f->mail.mailboxes, &ph_test_mail_administrator, &from, &id, 1, &to, &count, &f->err),
        PH_OK);
    assert_int_equal(count, 1);
}

static void trash_counts_from_the_arrival(void **state)
{
    struct fixture *f = *state;
    create(f, "Bin", PH_USE_TRASH);
    create(f, "Project", 0);
    add(f, ALICE, "Bin", 90, 1);
    add(f, ALICE, "Project", 90, 2);
    const uint64_t imported_us = moment();
    move_one(f, "Archive", "Bin");
    assert_int_equal(ph_mailbox_rename(f->mail.mailboxes, &ph_test_mail_administrator, ID(ALICE),
                                       PH_BYTES("Project"), PH_BYTES("Bin.Project"), &f->err),
                     PH_OK);
    const uint64_t moved_us = moment();

    struct ph_expire_options by_age = days_after(f, imported_us, 29);
    by_age.follows_rules = false;
    by_age.mailbox = PH_BYTES("Bin");
    assert_int_equal(run(f, by_age).expired, 0);

    set_rule(f, "*", "m:\\Trash", "30");
    assert_int_equal(run(f, days_after(f, imported_us, 29)).waiting, 4);
    assert_int_equal(run(f, days_after(f, imported_us, 30)).expired, 1);
    assert_int_equal(count_in(f, "Bin"), 1);
    assert_int_equal(count_in(f, "Bin.Project"), 2);
    assert_int_equal(run(f, days_after(f, moved_us, 30)).expired, 3);
    assert_int_equal(count_in(f, "Bin") + count_in(f, "Bin.Project"), 0);
    assert_int_equal(count_in(f, "INBOX"), 5);
}

static void a_mailbox_waits_after_it_gains_or_loses_a_use(void **state)
{
    struct fixture *f = *state;
    struct ph_mailbox other;
    struct ph_plan plan;
    create(f, "Other", 0);
    add(f, ALICE, "Other", 90, 1);
    set_rule(f, "*", "m:*", "1");
    set_rule(f, "*", "m:INBOX", "never");
    const uint64_t before_us = moment();
    ph_test_mail_open(&f->mail, ALICE, "Other", &other);
    ph_plan_init(&plan, &f->mail.arena);
    assert_int_equal(
        ph_uses_set(f->mail.mailboxes, &ph_test_mail_administrator, &other, PH_USE_ARCHIVE, &plan, &f->err),
        PH_OK);
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
    assert_int_equal(run(f, days_after(f, before_us, 1)).expired, 0);
    assert_int_equal(run(f, days_after(f, moment(), 1)).expired, 2);
}

static void a_rule_reads_only_what_can_be_due(void **state)
{
    struct fixture *f = *state;
    const uint64_t start_us = moment();
    assert_int_equal(run(f, days_after(f, start_us, 0)).users, 0);
    set_rule(f, "@example.org", "m:*",
             "70"); /* due on the days 20 (one), 30 (three), 39 (one) and 50 (two) */
    assert_int_equal(run(f, days_after(f, start_us, 0)).messages, 7);
    assert_int_equal(run(f, days_after(f, start_us, 1)).messages, 0);

    add(f, ALICE, "Archive", 500, 1);
    const uint64_t imported_us = moment();
    assert_int_equal(run(f, days_after(f, imported_us, PH_EXPIRE_GRACE_DAYS - 1)).expired, 0);
    assert_int_equal(run(f, days_after(f, imported_us, PH_EXPIRE_GRACE_DAYS)).expired, 1);
    assert_int_equal(run(f, days_after(f, start_us, 19)).expired, 0);
    struct ph_expire_counts counts = run(f, days_after(f, start_us, 20));
    assert_int_equal(counts.messages, 1);
    assert_int_equal(counts.expired, 1);

    assert_int_equal(run(f, days_after(f, start_us, 29)).messages, 6);
    counts = run(f, days_after(f, start_us, 30));
    assert_int_equal(counts.expired, 3);
    if (ph_mailboxes_caps(f->mail.mailboxes)->has_uids) {
        assert_int_equal(counts.messages, 4);
    }
    set_rule(f, "@example.org", "m:*", "10");
    assert_int_equal(run(f, days_after(f, start_us, 30)).expired, 3);
}

static int stop_at_second(const struct ph_expire_found *found, void *ctx, struct ph_error *err)
{
    struct fixture *f = ctx;
    (void)found;
    return ++f->mailboxes == 2 ? ph_fail(err, PH_ECONFLICT, "stopped") : PH_OK;
}

static void an_interrupted_run_resumes(void **state)
{
    struct fixture *f = *state;
    struct ph_expire_counts counts;
    set_rule(f, "*", "m:INBOX", "1");
    struct ph_expire_options options = days_after(f, moment(), 1);
    options.found = stop_at_second;
    assert_int_equal(ph_expire_run(&options, &counts, &f->err), PH_ECONFLICT);
    counts = run(f, days_after(f, moment(), 1));
    assert_true(counts.was_resumed);
    assert_int_equal(counts.users, 1);
    assert_int_equal(run(f, days_after(f, moment(), 1)).users, 2);
}

static int rename_first(const struct ph_expire_found *found, void *ctx, struct ph_error *err)
{
    struct fixture *f = ctx;
    if (f->mailboxes == 0) {
        assert_int_equal(ph_id_rename(f->accounts, found->user, PH_BYTES("zoe@example.org"), PH_NO_ID, err),
                         PH_OK);
    }
    return stop_at_second(found, ctx, err);
}

static void a_rename_during_a_run_skips_nobody(void **state)
{
    struct fixture *f = *state;
    struct ph_expire_counts counts;
    set_rule(f, "*", "m:INBOX", "1");
    struct ph_expire_options options = days_after(f, moment(), 1);
    options.found = rename_first;
    assert_int_equal(ph_expire_run(&options, &counts, &f->err), PH_ECONFLICT);
    assert_int_equal(run(f, days_after(f, moment(), 1)).users, 2);
}

static void the_mail_of_a_renamed_user_expires(void **state)
{
    struct fixture *f = *state;
    set_rule(f, "*", "m:*", "1");
    assert_int_equal(ph_id_rename(f->accounts, ID(ALICE), PH_BYTES("alicia@example.org"), PH_NO_ID, &f->err),
                     PH_OK);
    struct ph_expire_options options = days_after(f, moment(), 1);
    options.is_dry_run = true;
    options.budget = 1;
    assert_true(run(f, options).is_partial);
    assert_int_equal(run(f, days_after(f, moment(), 1)).expired, 7);
    assert_int_equal(count_in(f, "INBOX"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(old_mail_of_everybody_goes, set_up, tear_down),
        cmocka_unit_test_setup_teardown(one_mailbox_of_one_user_is_enough, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_mailbox_that_is_renamed_during_a_run_is_skipped, set_up, tear_down),
        cmocka_unit_test_setup_teardown(trash_counts_from_the_arrival, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_mailbox_waits_after_it_gains_or_loses_a_use, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_rule_reads_only_what_can_be_due, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_interrupted_run_resumes, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_rename_during_a_run_skips_nobody, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_mail_of_a_renamed_user_expires, set_up, tear_down),
    };
    int failed = 0;
    for (unsigned i = 0; i < ph_test_imap_engine_count; i++) {
        engine = &ph_test_engines[i];
        failed += cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
    }
    return failed;
}
