/* SPDX-License-Identifier: Apache-2.0 */
/* An import that fails halfway and is repeated ends as one that did not fail. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <sqlite3.h>
#include <cmocka.h>

#include "mailbox/message/copy.h"
#include "mailbox/test_mail.h"
#include "mailbox/tree/adopt.h"
#include "migrate/import_store.h"
#include "migrate/import_wire.h"
#include "store/message/state.h"

#define ALICE "alice@example.org"
#define TEXT "Subject: a\r\n\r\nb\r\n"

enum { UID_VALIDITY = 7 };

static void run_sql(const struct ph_test_mail *mail, const char *sql)
{
    char path[128];
    sqlite3 *handle;
    snprintf(path, sizeof path, "%s/posthouse.db", mail->store.directory);
    assert_int_equal(sqlite3_open(path, &handle), SQLITE_OK);
    sqlite3_busy_timeout(handle, 10000);
    assert_int_equal(sqlite3_exec(handle, sql, NULL, NULL, NULL), SQLITE_OK);
    sqlite3_close(handle);
}

static void keep_outcome(void *ctx, unsigned index, const struct ph_import_outcome *outcome)
{
    (void)index;
    *(struct ph_import_outcome *)ctx = *outcome;
}

/* Returns whether MESSAGE is in the inbox afterwards. */
static bool import(struct ph_test_mail *mail, const struct ph_source_message *message)
{
    struct ph_error err = {0};
    struct ph_spool batch;
    struct ph_buf line = PH_BUF(PH_IMPORT_LINE_MAX);
    ph_spool_init(&batch, mail->store.directory, 1 << 20, 1 << 20);
    ph_import_record_put(&line, message, sizeof TEXT - 1);
    assert_int_equal(ph_spool_write(&batch, ph_buf_view(&line), &err), PH_OK);
    assert_int_equal(ph_spool_write(&batch, PH_BYTES(TEXT), &err), PH_OK);
    const struct ph_import_store store = {mail->mailboxes, mail->blobs};
    const struct ph_import_into into = {.user = ph_id_stored(PH_BYTES(ALICE)),
                                        .mailbox = PH_BYTES("INBOX"),
                                        .uid_validity = UID_VALIDITY,
                                        .origin = 1};
    struct ph_import_outcome outcome = {.fate = PH_IMPORT_FAILED};
    const int result = ph_import_put(&store, &into, &batch, &mail->arena, keep_outcome, &outcome, &err);
    ph_buf_fini(&line);
    ph_spool_fini(&batch);
    return result == PH_OK && outcome.fate != PH_IMPORT_FAILED && outcome.why == NULL;
}

static void a_failed_renewal_of_the_uid_validity_is_repeated(void **state)
{
    struct ph_test_mail *mail = *state;
    struct ph_error err = {0};
    struct ph_adoption adoption;
    assert_int_equal(ph_mailbox_adopt(mail->mailboxes, &ph_test_mail_administrator,
                                      ph_id_stored(PH_BYTES(ALICE)), PH_BYTES("INBOX"), UID_VALIDITY, 10,
                                      false, &mail->arena, &adoption, &err),
                     PH_OK);
    assert_true(import(mail, &(struct ph_source_message){.key = {1}, .uid = 3}));

    const struct ph_source_message same_uid = {.key = {2}, .uid = 3};
    run_sql(
        mail,
        "CREATE TRIGGER fault BEFORE UPDATE OF uidvalidity ON mailbox BEGIN SELECT RAISE(ABORT, 'fault'); END");
    assert_false(import(mail, &same_uid));
    run_sql(mail, "DROP TRIGGER fault");
    assert_true(import(mail, &same_uid));

    struct ph_mailbox inbox;
    ph_test_mail_open(mail, ALICE, "INBOX", &inbox);
    assert_true(inbox.uid_validity > UID_VALIDITY);
    assert_int_equal(ph_test_mail_list(mail, ALICE, "INBOX", NULL, 0), 2);
}

static void an_interrupted_match_clears_no_flag(void **state)
{
    struct ph_test_mail *mail = *state;
    struct ph_error err = {0};
    struct ph_mailbox inbox;
    struct ph_uuid id;
    assert_int_equal(ph_test_mail_deliver(mail, ALICE, "INBOX", "Subject: a\r\n\r\n", "b\r\n", &id), PH_OK);
    ph_test_mail_open(mail, ALICE, "INBOX", &inbox);
    size_t found = 0;
    assert_int_equal(ph_message_set_flags(mail->mailboxes, &ph_test_mail_administrator, &inbox, &id, 1,
                                          PH_FLAGS_ADD, PH_FLAG_FLAGGED, PH_BYTES(""), &found, &err),
                     PH_OK);
    struct ph_message_state now;
    assert_int_equal(ph_store_message_state_get(mail->store.db, &inbox.id, &id, 1, &mail->arena, &now, &err),
                     PH_OK);
    struct ph_source_message uploaded = {
        .key = {1}, .kept.flags = PH_FLAG_SEEN, .bond = PH_BOND_RECORDED, .partner = id};

    run_sql(mail,
            "CREATE TRIGGER fault BEFORE UPDATE ON messageIdTable BEGIN SELECT RAISE(ABORT, 'fault'); END");
    assert_false(import(mail, &uploaded));
    run_sql(mail, "DROP TRIGGER fault");
    assert_true(import(mail, &uploaded));
    uploaded.bond = PH_BOND_NONE;
    assert_true(import(mail, &uploaded));

    assert_int_equal(ph_test_mail_list(mail, ALICE, "INBOX", NULL, 0), 1);
    assert_int_equal(ph_store_message_state_get(mail->store.db, &inbox.id, &id, 1, &mail->arena, &now, &err),
                     PH_OK);
    assert_int_equal(now.kept.flags & ~(unsigned)PH_FLAG_RECENT, PH_FLAG_FLAGGED | PH_FLAG_SEEN);
}

static int set_up(void **state)
{
    static struct ph_test_mail mail;
    ph_test_mail_init(&mail, &ph_test_engines[0]); /* SQLite, where a trigger makes one statement fail */
    *state = &mail;
    return 0;
}

static int tear_down(void **state)
{
    ph_test_mail_fini(*state);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_failed_renewal_of_the_uid_validity_is_repeated, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_interrupted_match_clears_no_flag, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
