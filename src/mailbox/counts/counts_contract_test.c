/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests counts.h on every engine: the counts after each kind of change, their cost at two sizes, and how stored counts recover.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "db/statement_ids.h"
#include "mailbox/counts/snapshot.h"
#include "mailbox/message/copy.h"
#include "mailbox/test_nodes.h"
#include "store/cluster/count_page.h"

#define ID(text) ph_id_stored(ph_bytes_str(text))
#define ALICE PH_TEST_NODES_USER
#define FIRST "Subject: tea\r\nMessage-ID: <1@example.org>\r\n\r\n"
#define REPLY "Subject: Re: tea\r\nReferences: <1@example.org>\r\n\r\n"
#define OTHER "Subject: coffee\r\n\r\n"
#define BODY "Earl Grey\r\n"

enum { INBOX, WORK, TRASH, MAILBOXES };

static const char *const names[MAILBOXES] = {"INBOX", "Work", "Trash"};
static const struct ph_test_engine *engine;

static int setup(void **state)
{
    return ph_test_nodes_setup(engine, state);
}

static bool is_conditional(const struct ph_test_nodes *f)
{
    const struct ph_db_traits *traits = ph_db_traits(f->mail.store.db);
    return traits->has_conditions && !traits->is_local;
}

static struct ph_mailbox mailbox_of(struct ph_test_nodes *f, const char *user, unsigned which)
{
    struct ph_mailbox mailbox;
    ph_test_mail_open(&f->mail, user, names[which], &mailbox);
    return mailbox;
}

static void create(struct ph_test_nodes *f, unsigned which)
{
    assert_int_equal(ph_mailbox_create(f->mail.mailboxes, &ph_test_mail_administrator, ID(ALICE),
                                       ph_bytes_str(names[which]), &f->err),
                     PH_OK);
}

static struct ph_uuid deliver(struct ph_test_nodes *f, unsigned which, const char *header)
{
    struct ph_uuid id;
    assert_int_equal(ph_test_mail_deliver(&f->mail, ALICE, names[which], header, BODY, &id), PH_OK);
    return id;
}

/* Conditional writes of one plan compete with each other, so such a store gets a plan for each message. */
static void fill(struct ph_test_nodes *f, const char *user, unsigned count)
{
    const unsigned batch = is_conditional(f) ? 1 : 10;
    for (unsigned filled = 0; filled < count; filled += batch) {
        ph_test_mail_fill(&f->mail, user, batch);
    }
}

static void add_flags(struct ph_test_nodes *f, const struct ph_mailbox *mailbox, const struct ph_uuid *id,
                      unsigned flags)
{
    size_t count;
    assert_int_equal(ph_message_set_flags(f->mail.mailboxes, &ph_test_mail_administrator, mailbox, id, 1,
                                          PH_FLAGS_ADD, flags, PH_BYTES(""), &count, &f->err),
                     PH_OK);
}

/* Reads the counts of USER's first COUNT mailboxes, and returns those of WHICH; those of the account if it is COUNT. */
static struct ph_mailbox_counts counts_of(struct ph_test_nodes *f, const char *user, unsigned count,
                                          unsigned which)
{
    static const bool is_trash[MAILBOXES] = {[TRASH] = true};
    const struct ph_access access = ph_test_mail_access(user);
    struct ph_mailbox list[MAILBOXES];
    struct ph_mailbox_counts counts[MAILBOXES + 1];
    for (unsigned i = 0; i < count; i++) {
        list[i] = mailbox_of(f, user, i);
    }
    if (ph_counts_read(f->mail.mailboxes, &access, access.user, list, count, is_trash, counts, &f->err) !=
        PH_OK) {
        fail_msg("%s", f->err.text);
    }
    return counts[which];
}

#define assert_counts(found, all, unread, all_threads, unread_in_threads) \
    do {                                                                  \
        const struct ph_mailbox_counts counts_ = (found);                 \
        assert_int_equal(counts_.emails, all);                            \
        assert_int_equal(counts_.unread_emails, unread);                  \
        assert_int_equal(counts_.threads, all_threads);                   \
        assert_int_equal(counts_.unread_threads, unread_in_threads);      \
    } while (0)

static struct ph_usage usage_of(struct ph_mailboxes *mailboxes, const char *user)
{
    struct ph_usage usage;
    struct ph_error err = {0};
    if (ph_counts_usage(mailboxes, ID(user), &usage, NULL, &err) != PH_OK) {
        fail_msg("%s", err.text);
    }
    return usage;
}

/* ---- Every store ---- */

static void counts_follow_every_kind_of_change(void **state)
{
    struct ph_test_nodes *f = *state;
    size_t moved;
    assert_counts(counts_of(f, ALICE, 1, INBOX), 0, 0, 0, 0);
    const struct ph_uuid first = deliver(f, INBOX, FIRST);
    const struct ph_uuid other = deliver(f, INBOX, OTHER);
    create(f, WORK);
    create(f, TRASH);
    const struct ph_uuid reply = deliver(f, WORK, REPLY);
    assert_counts(counts_of(f, ALICE, 3, INBOX), 2, 2, 2, 2);

    add_flags(f, &f->inbox, &first, PH_FLAG_SEEN);
    assert_counts(counts_of(f, ALICE, 3, INBOX), 2, 1, 2, 2); /* the reply in Work is unread */
    const struct ph_mailbox work = mailbox_of(f, ALICE, WORK);
    const struct ph_mailbox trash = mailbox_of(f, ALICE, TRASH);
    assert_int_equal(ph_message_move(f->mail.mailboxes, &ph_test_mail_administrator, &work, &reply, 1, &trash,
                                     &moved, &f->err),
                     PH_OK);
    assert_counts(counts_of(f, ALICE, 3, INBOX), 2, 1, 2, 1);
    assert_counts(counts_of(f, ALICE, 3, WORK), 0, 0, 0, 0);
    assert_counts(counts_of(f, ALICE, 3, TRASH), 1, 1, 1, 1);
    assert_counts(counts_of(f, ALICE, 3, MAILBOXES), 3, 0, 2, 0);

    add_flags(f, &f->inbox, &other, PH_FLAG_DELETED);
    assert_counts(counts_of(f, ALICE, 3, INBOX), 1, 0, 1, 0);
    assert_int_equal(usage_of(f->mail.mailboxes, ALICE).messages, 3);

    assert_int_equal(ph_mailbox_delete(f->mail.mailboxes, &ph_test_mail_administrator, ID(ALICE),
                                       PH_BYTES("Trash"), &f->err),
                     PH_OK);
    create(f, TRASH);
    (void)deliver(f, TRASH, OTHER);
    (void)deliver(f, INBOX, REPLY);
    assert_counts(counts_of(f, ALICE, 3, TRASH), 1, 1, 1, 1);
    assert_counts(counts_of(f, ALICE, 3, INBOX), 2, 1, 1, 1);
    assert_int_equal(usage_of(f->mail.mailboxes, ALICE).octets,
                     strlen(FIRST OTHER OTHER REPLY) + 4 * strlen(BODY));
}

/* Counts the statements whose number of rows depends on the size of a mailbox. */
static uint64_t count_scans(struct ph_db *db)
{
    static const ph_stmt_id scans[] = {
        PH_STMT_USAGE_OF_MAILBOX,         PH_STMT_USAGE_ABOVE,        PH_STMT_MESSAGE_ID_VIEW,
        PH_STMT_ALLOTMENT_LIST,           PH_STMT_MAILBOX_INDEX_LIST, PH_STMT_POP3_METADATA_LIST,
        PH_STMT_POP3_METADATA_LIST_ABOVE,
    };
    uint64_t count = 0;
    for (size_t i = 0; i < sizeof scans / sizeof scans[0]; i++) {
        count += ph_test_count(db, scans[i]);
    }
    return count;
}

/* Returns the single-row reads of one change in an account of SIZE messages. Stored counts are read by a new node. */
static uint64_t cost_of_a_change(struct ph_test_nodes *f, const char *user, unsigned size)
{
    struct ph_uuid id;
    fill(f, user, size);
    assert_int_equal(counts_of(f, user, 1, INBOX).emails, size);
    assert_int_equal(ph_test_mail_deliver(&f->mail, user, "INBOX", OTHER, BODY, &id), PH_OK);
    assert_int_equal(counts_of(f, user, 1, INBOX).unread_emails, size + 1);
    const struct ph_mailbox inbox = mailbox_of(f, user, INBOX);
    add_flags(f, &inbox, &id, PH_FLAG_SEEN);
    const bool is_stored = !ph_db_traits(f->mail.store.db)->is_local;
    if (is_stored) {
        ph_test_mail_restart(&f->mail);
    }
    struct ph_db *db = f->mail.store.db;
    const uint64_t scans = count_scans(db);
    const uint64_t before =
        ph_test_count(db, PH_STMT_COUNT_PAGE_GET) + ph_test_count(db, PH_STMT_IMAP_UID_STATE_GET);
    const uint64_t conditional = ph_test_cost(db).conditional;
    if (is_stored) {
        assert_int_equal(usage_of(f->mail.mailboxes, user).messages, size + 1);
    }
    assert_counts(counts_of(f, user, 1, INBOX), size + 1, size, size + 1, size);
    assert_int_equal(count_scans(db), scans);
    assert_true(ph_db_traits(db)->has_conditions || ph_test_cost(db).conditional == conditional);
    return ph_test_count(db, PH_STMT_COUNT_PAGE_GET) + ph_test_count(db, PH_STMT_IMAP_UID_STATE_GET) - before;
}

static void a_change_costs_the_same_in_an_account_ten_times_as_large(void **state)
{
    struct ph_test_nodes *f = *state;
    const unsigned size = is_conditional(f) ? 10 : 50;
    const uint64_t small = cost_of_a_change(f, "small@example.org", size);
    assert_in_range(cost_of_a_change(f, "large@example.org", 10 * size), 0, small);
}

/* ---- Stored counts ---- */

static void two_nodes_that_delete_the_same_message_free_it_once(void **state)
{
    struct ph_test_nodes *f = *state;
    const struct ph_uuid id = deliver(f, INBOX, FIRST);
    (void)deliver(f, INBOX, OTHER);
    struct ph_test_node *nodes[2];
    struct ph_plan plans[2];
    size_t found;
    for (unsigned i = 0; i < 2; i++) {
        nodes[i] = ph_test_node_start(f, 1000000);
        assert_int_equal(usage_of(nodes[i]->mailboxes, ALICE).messages, 2);
        ph_plan_init(&plans[i], &f->mail.arena);
        assert_int_equal(ph_message_expunge(nodes[i]->mailboxes, &ph_test_mail_administrator, &f->inbox, &id,
                                            1, &plans[i], &found, &f->err),
                         PH_OK);
        assert_int_equal(found, 1);
    }
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(ph_db_apply(f->mail.store.db, &plans[i], &f->err), PH_OK);
        assert_int_equal(usage_of(nodes[i]->mailboxes, ALICE).octets, strlen(OTHER BODY));
    }
    ph_test_node_stop(nodes[0]);
    ph_test_node_stop(nodes[1]);
}

static void follow(struct ph_test_nodes *f, struct ph_count_snapshot *snapshot)
{
    ph_count_snapshot_init(snapshot, f->mail.mailboxes, ID(ALICE));
    assert_int_equal(ph_count_snapshot_load(snapshot, NULL, 0, &f->err), PH_OK);
    assert_int_equal(ph_count_snapshot_follow(snapshot, false, NULL, &f->err), PH_OK);
}

static void concurrent_saves_and_a_lost_page_do_not_change_the_counts(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_count_snapshot snapshots[2];
    struct ph_plan plan;
    assert_int_equal(usage_of(f->mail.mailboxes, ALICE).messages, 0);
    for (unsigned i = 0; i < 2; i++) {
        (void)deliver(f, INBOX, REPLY);
        follow(f, &snapshots[i]);
    }
    snapshots[0].saves++; /* the older one wins */
    ph_plan_init(&plan, &f->mail.arena);
    for (unsigned i = 2; i-- > 0;) {
        assert_int_equal(ph_count_snapshot_save(&snapshots[i], &f->err), PH_OK);
        ph_count_snapshot_fini(&snapshots[i]);
    }
    assert_counts(counts_of(f, ALICE, 1, INBOX), 2, 2, 1, 1);

    follow(f, &snapshots[0]);
    ph_store_count_page_remove(&plan, &snapshots[0].account, snapshots[0].table.pages[0].id);
    ph_count_snapshot_fini(&snapshots[0]);
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
    (void)deliver(f, INBOX, OTHER);
    assert_counts(counts_of(f, ALICE, 1, INBOX), 3, 3, 2, 2);
}

static void a_rebuild_corrects_wrong_totals(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_count_snapshot snapshot;
    (void)deliver(f, INBOX, FIRST);
    assert_int_equal(usage_of(f->mail.mailboxes, ALICE).messages, 1);
    follow(f, &snapshot);
    snapshot.table.mailboxes.items[0].usage.messages = 7;
    snapshot.is_changed = true;
    assert_int_equal(ph_count_snapshot_save(&snapshot, &f->err), PH_OK);
    ph_count_snapshot_fini(&snapshot);
    assert_int_equal(usage_of(f->mail.mailboxes, ALICE).messages, 7);
    assert_int_equal(ph_counts_rebuild(f->mail.mailboxes, ID(ALICE), &f->err), PH_OK);
    assert_int_equal(usage_of(f->mail.mailboxes, ALICE).messages, 1);
}

static void an_interrupted_count_resumes_and_includes_later_changes(void **state)
{
    struct ph_test_nodes *f = *state;
    const atomic_bool stop = true;
    const int results[] = {PH_EUNAVAILABLE, PH_EUNAVAILABLE, PH_OK};
    fill(f, ALICE, 10);
    for (size_t i = 0; i < sizeof results / sizeof results[0]; i++) {
        struct ph_count_snapshot snapshot;
        ph_count_snapshot_init(&snapshot, f->mail.mailboxes, ID(ALICE));
        snapshot.run_entries = 5;
        assert_int_equal(ph_count_snapshot_build(&snapshot, &stop, &f->err), results[i]);
        ph_count_snapshot_fini(&snapshot);
        (void)deliver(f, INBOX, OTHER);
    }
    const uint64_t scans = count_scans(f->mail.store.db);
    assert_counts(counts_of(f, ALICE, 1, INBOX), 13, 13, 13, 13);
    assert_int_equal(count_scans(f->mail.store.db), scans);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, ph_test_nodes_teardown)
    const struct CMUnitTest everywhere[] = {TEST(counts_follow_every_kind_of_change)};
    const struct CMUnitTest of_cost[] = {TEST(a_change_costs_the_same_in_an_account_ten_times_as_large)};
    const struct CMUnitTest of_stored[] = {
        TEST(two_nodes_that_delete_the_same_message_free_it_once),
        TEST(concurrent_saves_and_a_lost_page_do_not_change_the_counts),
        TEST(a_rebuild_corrects_wrong_totals),
        TEST(an_interrupted_count_resumes_and_includes_later_changes),
    };
#undef TEST
    int failed = 0;
    for (unsigned i = 0; i < ph_test_imap_engine_count; i++) {
        engine = &ph_test_engines[i];
        failed += cmocka_run_group_tests_name(engine->name, everywhere, NULL, NULL);
        if (!engine->is_shared) {
            failed += cmocka_run_group_tests_name(engine->name, of_cost, NULL, NULL);
        }
        if (!engine->is_shared && strcmp(engine->name, "sqlite") != 0) {
            failed += cmocka_run_group_tests_name(engine->name, of_stored, NULL, NULL);
        }
    }
    return failed;
}
