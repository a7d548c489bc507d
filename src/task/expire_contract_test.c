/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Old and young mail of two users: what is deleted, what is only counted, and what stays.
 */
#include "task/expire.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "mailbox/test_mail.h"
#include "mailbox/user/quota.h"
#include "migrate/import_store.h"
#include "migrate/import_wire.h"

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
    const struct ph_import_into into = {.user = ph_bytes_str(user), .mailbox = ph_bytes_str(mailbox)};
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
    assert_int_equal(ph_mailbox_create(f.mail.mailboxes, &ph_test_mail_administrator, PH_BYTES(ALICE),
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
    assert_int_equal(
        ph_quota_get(f->mail.mailboxes, &ph_test_mail_administrator, PH_BYTES(ALICE), &quota, &f->err),
        PH_OK);
    assert_int_equal(quota.usage.messages, 2);

    options = options_of(f);
    assert_int_equal(ph_expire_run(&options, &counts, &f->err), PH_OK);
    assert_int_equal(counts.messages, 2);
    assert_int_equal(counts.expired, 0);
}

static void one_mailbox_of_one_user_is_enough(void **state)
{
    struct fixture *f = *state;
    struct ph_expire_options options = options_of(f);
    struct ph_expire_counts counts;
    options.user = PH_BYTES(ALICE);
    options.mailbox = PH_BYTES("Archive");
    assert_int_equal(ph_expire_run(&options, &counts, &f->err), PH_OK);
    assert_int_equal(counts.users, 1);
    assert_int_equal(counts.messages, 1);
    assert_int_equal(counts.expired, 1);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "INBOX", NULL, 0), 5);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "Archive", NULL, 0), 0);
    assert_int_equal(ph_test_mail_list(&f->mail, BOB, "INBOX", NULL, 0), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(old_mail_of_everybody_goes, set_up, tear_down),
        cmocka_unit_test_setup_teardown(one_mailbox_of_one_user_is_enough, set_up, tear_down),
    };
    int failed = 0;
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        engine = &ph_test_engines[i];
        failed += cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
    }
    return failed;
}
