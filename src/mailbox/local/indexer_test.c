/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The index of a mailbox says what its rows say, whoever changes those and whenever.
 */
#include "mailbox/local/indexer.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <sqlite3.h>
#include <cmocka.h>

#include "db/statement_ids.h"
#include "mailbox/local/backend.h"
#include "mailbox/test_view.h"
#include "mailbox/view/views.h"
#include "store/mailbox/index.h"
#include "store/mailbox/index_entries.h"

enum { MESSAGES = 1600, BLOCK = 512 };

/* As another program would. How many rows it changed. */
static int run_sql(const struct ph_test_view *f, const char *sql)
{
    char path[128];
    sqlite3 *handle;
    snprintf(path, sizeof path, "%s/posthouse.db", f->mail.store.directory);
    assert_int_equal(sqlite3_open(path, &handle), SQLITE_OK);
    sqlite3_busy_timeout(handle, 10000);
    assert_int_equal(sqlite3_exec(handle, sql, NULL, NULL, NULL), SQLITE_OK);
    int changed = sqlite3_changes(handle);
    sqlite3_close(handle);
    return changed;
}

struct record {
    struct ph_buf text;
    struct ph_message_counts counts;
};

static int record(const struct ph_message_viewed *message, void *ctx, struct ph_error *err)
{
    (void)err;
    struct record *all = ctx;
    ph_index_entry_put(&all->text, message);
    ph_message_counts_note(&all->counts, message->flags, message->size, 1);
    return PH_OK;
}

/* How many are loose. */
static size_t assert_as_rows(struct ph_test_view *f)
{
    struct ph_db *db = f->mail.store.db;
    struct ph_error err = {0};
    struct record rows = {.text = PH_BUF(1 << 20)};
    struct record indexed = {.text = PH_BUF(1 << 20)};
    struct ph_index_walk walk = {.each = record, .ctx = &indexed};
    struct ph_index_sum sum;
    assert_int_equal(ph_store_message_view(db, &f->inbox.id, 0, record, &rows, &err), PH_OK);
    assert_int_equal(ph_store_index_walk(db, &f->inbox.id, &walk, &err), PH_OK);
    assert_int_equal(ph_store_index_sum(db, &f->inbox.id, &sum, &err), PH_OK);
    assert_true(ph_bytes_eq(ph_buf_view(&rows.text), ph_buf_view(&indexed.text)));
    assert_memory_equal(&sum.counts, &rows.counts, sizeof sum.counts);
    ph_buf_fini(&rows.text);
    ph_buf_fini(&indexed.text);
    return walk.loose;
}

static void assert_renewed(struct ph_test_view *f)
{
    ph_indexer_wait(ph_local_of(f->mail.mailboxes)->indexer);
    assert_int_equal(assert_as_rows(f), 0);
}

static void renew(struct ph_test_view *f)
{
    ph_indexer_note(ph_local_of(f->mail.mailboxes)->indexer, &f->inbox.id, MESSAGES);
    assert_renewed(f);
}

static int set_up(void **state)
{
    *state = (void *)(uintptr_t)&ph_test_engines[0];
    ph_test_view_set_up(state);
    struct ph_test_view *f = *state;
    ph_test_mail_fill(&f->mail, "anna@example.org", MESSAGES);
    return 0;
}

static void a_change_loosens_its_block_alone(void **state)
{
    struct ph_test_view *f = *state;
    assert_int_equal(assert_as_rows(f), MESSAGES);
    struct ph_view_session *session = ph_test_view_open(f, &f->inbox, false);
    assert_renewed(f);
    ph_test_view_deliver(f, 3);
    assert_int_equal(assert_as_rows(f), 3);
    ph_test_view_add_flags(f, session, (struct ph_uid_range){BLOCK, BLOCK}, PH_FLAG_DELETED, "$Junk tea");
    assert_int_equal(assert_as_rows(f), 3 + BLOCK);
    renew(f);
    ph_test_view_expunge(f, session, &(struct ph_uid_range){BLOCK - 1, BLOCK - 1}, false);
    assert_int_equal(assert_as_rows(f), BLOCK - 2);
    renew(f);
    run_sql(f, "INSERT INTO messageIdTable (mailboxId, uid, messageId) "
               "SELECT mailboxId, 511, messageId FROM messageIdTable LIMIT 1");
    assert_int_equal(assert_as_rows(f), BLOCK - 1);
    renew(f);
    ph_view_close(&session);
    run_sql(f, "DELETE FROM messageIdTable");
    assert_int_equal(run_sql(f, "DELETE FROM mailboxindex"), 0);
}

static void status_keeps_no_view(void **state)
{
    struct ph_test_view *f = *state;
    struct ph_error err = {0};
    struct ph_view_status status;
    run_sql(f,
            "UPDATE messageIdTable SET flagSeen = uid % 2, flagDeleted = uid <= 7, fullContentOctets = 10");
    for (int i = 0; i < 2; i++) {
        assert_int_equal(ph_mailbox_status(f->mail.mailboxes, &f->access, &f->inbox, true, &status, &err),
                         PH_OK);
        assert_int_equal(status.messages, MESSAGES);
        assert_int_equal(status.unseen, MESSAGES / 2);
        assert_int_equal(status.deleted, 7);
        assert_int_equal(status.size, 10 * MESSAGES);
        assert_int_equal(status.deleted_size, 70);
        assert_int_equal(status.uid_next, MESSAGES + 1);
        assert_int_equal(status.highest_modseq, MESSAGES + 1);
        assert_false(ph_views_have(f->mail.mailboxes->views, &f->inbox.id));
        assert_renewed(f);
    }
}

/* Else each STATUS would read all of it while the disk is full. */
static void a_large_mailbox_without_an_index_is_read_once(void **state)
{
    struct ph_test_view *f = *state;
    struct ph_error err = {0};
    struct ph_view_status status;
    ph_test_mail_fill(&f->mail, "anna@example.org", BLOCK);
    assert_int_equal(ph_mailbox_status(f->mail.mailboxes, &f->access, &f->inbox, true, &status, &err), PH_OK);
    assert_int_equal(status.messages, MESSAGES + BLOCK);
    assert_true(ph_views_have(f->mail.mailboxes->views, &f->inbox.id));
    assert_renewed(f);
}

static void only_who_wants_sizes_reads_for_old_rows(void **state)
{
    struct ph_test_view *f = *state;
    struct ph_error err = {0};
    struct ph_view_status before;
    struct ph_view_status status;
    assert_int_equal(ph_mailbox_status(f->mail.mailboxes, &f->access, &f->inbox, true, &before, &err), PH_OK);
    run_sql(f, "UPDATE messageIdTable SET fullContentOctets = NULL WHERE uid <= 5");
    assert_int_equal(ph_mailbox_status(f->mail.mailboxes, &f->access, &f->inbox, true, &status, &err), PH_OK);
    assert_int_equal(status.size, before.size);
    assert_int_equal(ph_mailbox_status(f->mail.mailboxes, &f->access, &f->inbox, false, &status, &err),
                     PH_OK);
    assert_int_equal(ph_test_count(f->mail.store.db, PH_STMT_IMAP_UID_GET), 5);
}

static void uids_may_lie_far_apart(void **state)
{
    struct ph_test_view *f = *state;
    run_sql(f, "UPDATE messageIdTable SET uid = iif(uid = 1600, 4294967294, uid * 700) WHERE uid > 1500");
    renew(f);
}

static void a_damaged_block_is_made_again(void **state)
{
    struct ph_test_view *f = *state;
    renew(f);
    run_sql(
        f,
        "UPDATE mailboxindex SET entries = CAST(substr(entries, 1, 300) || 'damage' || substr(entries, 307) "
        "AS BLOB) WHERE block = 1");
    assert_int_equal(assert_as_rows(f), BLOCK);
    renew(f);
}

/* The first block's being filled changes a message of the second, which has been read by then. */
static void what_changes_meanwhile_stays_loose(void **state)
{
    struct ph_test_view *f = *state;
    run_sql(f, "CREATE TRIGGER meanwhile AFTER UPDATE ON mailboxindex WHEN NEW.block = 0 "
               "BEGIN UPDATE messageIdTable SET flagSeen = 1 WHERE uid = 600; END");
    ph_indexer_note(ph_local_of(f->mail.mailboxes)->indexer, &f->inbox.id, MESSAGES);
    ph_indexer_wait(ph_local_of(f->mail.mailboxes)->indexer);
    assert_int_equal(assert_as_rows(f), BLOCK);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, ph_test_view_tear_down)
    const struct CMUnitTest tests[] = {
        TEST(a_change_loosens_its_block_alone),
        TEST(status_keeps_no_view),
        TEST(a_large_mailbox_without_an_index_is_read_once),
        TEST(only_who_wants_sizes_reads_for_old_rows),
        TEST(uids_may_lie_far_apart),
        TEST(a_damaged_block_is_made_again),
        TEST(what_changes_meanwhile_stays_loose),
    };
#undef TEST
    return cmocka_run_group_tests(tests, NULL, NULL);
}
