/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A mailbox as IMAP sees it, on every engine that has numbers for it.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "db/statement_ids.h"
#include "mailbox/acl/shares.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/test_view.h"
#include "mailbox/tree/adopt.h"
#include "store/mailbox/acl.h"

static int store_flags(struct ph_test_view *f, struct ph_view_session *session, uint32_t first, uint32_t last,
                       const struct ph_view_flag_change *change, struct ph_view_write *out_write)
{
    struct ph_test_waiting waiting;
    const struct ph_uid_range range = {first, last};
    ph_test_view_begin(f, out_write, &waiting);
    ph_view_store(session, &range, 1, change, out_write);
    return ph_test_view_wait(&waiting);
}

static int add_flags(struct ph_test_view *f, struct ph_view_session *session, uint32_t first, uint32_t last,
                     unsigned flags, const char *keywords)
{
    struct ph_view_write write;
    const struct ph_view_flag_change change = {
        .how = PH_FLAGS_ADD, .flags = flags, .keywords = ph_bytes_str(keywords)};
    return store_flags(f, session, first, last, &change, &write);
}

/* ---- Tests ---- */

static void a_mailbox_is_seen_as_it_is(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    ph_test_view_deliver(f, 3);
    struct ph_view_session *session = ph_test_view_open(f, &f->inbox, false);
    struct ph_view_status status;
    ph_view_status(session, &status);
    assert_int_equal(status.messages, 3);
    assert_int_equal(status.recent, 3);
    assert_int_equal(status.unseen, 3);
    assert_int_equal(status.first_unseen, 1);
    assert_true(status.highest_modseq > 0);
    assert_int_equal(status.uid_validity, f->inbox.uid_validity);
    uint32_t last = 0;
    for (uint32_t number = 1; number <= 3; number++) {
        const struct ph_view_message *message = ph_view_at(session, number);
        assert_true(message->uid > last);
        last = message->uid;
        assert_int_equal(ph_view_number(session, message->uid), number);
        assert_int_equal(ph_view_find(session, message->uid), number);
        assert_int_equal(message->size, strlen("Subject: 0\r\n\r\nHello.\r\n"));
        assert_int_equal(message->internal_date_ms, 1700000000000);
        assert_int_equal(ph_view_flags(session, message), PH_FLAG_RECENT);
    }
    assert_true(status.uid_next > last);
    assert_int_equal(ph_view_find(session, last + 1), 4);
    assert_int_equal(ph_view_number(session, last + 1), 0);

    struct ph_view_session *second = ph_test_view_open(f, &f->inbox, true);
    ph_view_status(second, &status);
    assert_int_equal(status.recent, 0); /* they were told to the first */
    ph_view_close(&session);
    ph_test_view_deliver(f, 1);
    assert_int_equal(ph_test_view_sync(f, second, true).recent, 1);
    ph_test_view_deliver(f, 1);
    assert_int_equal(ph_test_view_sync(f, second, true).recent, 2);
    session = ph_test_view_open(f, &f->inbox, false);
    ph_view_status(session, &status);
    assert_int_equal(status.recent, 2); /* who may only read takes nothing away */
    ph_view_close(&second);
    ph_view_close(&session);
}

static void what_comes_is_reported(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    struct ph_view_session *session = ph_test_view_open(f, &f->inbox, false);
    assert_int_equal(ph_view_count(session), 0);
    assert_false(ph_view_has_news(session));
    ph_test_view_deliver(f, 2);
    assert_true(ph_view_has_news(session));
    assert_int_equal(ph_view_count(session), 0);
    struct ph_view_changes changes = ph_test_view_sync(f, session, false);
    assert_true(changes.has_new);
    assert_int_equal(changes.exists, 2);
    assert_int_equal(changes.recent, 2);
    assert_int_equal(changes.changed_count, 0);
    assert_false(ph_view_has_news(session));
    changes = ph_test_view_sync(f, session, true);
    assert_false(changes.has_new);
    assert_int_equal(changes.exists, 2);
    ph_view_close(&session);
}

static void flags_are_seen_by_all(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    ph_test_view_deliver(f, 3);
    struct ph_view_session *one = ph_test_view_open(f, &f->inbox, false);
    struct ph_view_session *two = ph_test_view_open(f, &f->inbox, false);
    uint32_t uid = ph_view_at(one, 2)->uid;
    uint64_t modseq = ph_view_at(one, 2)->modseq;
    struct ph_view_write write;
    struct ph_view_flag_change change = {
        .how = PH_FLAGS_ADD, .flags = PH_FLAG_SEEN, .keywords = PH_BYTES("$Label1 Work")};
    assert_int_equal(store_flags(f, one, uid, uid, &change, &write), PH_OK);
    assert_int_equal(write.count, 1);
    assert_true(write.modseq > modseq);

    struct ph_view_changes changes = ph_test_view_sync(f, two, true);
    assert_int_equal(changes.changed_count, 1);
    assert_int_equal(changes.changed[0].number, 2);
    assert_int_equal(changes.changed[0].uid, uid);
    assert_int_equal(changes.changed[0].modseq, write.modseq);
    assert_true(changes.has_keywords);
    const struct ph_view_message *message = ph_view_at(two, 2);
    assert_int_equal(message->flags, PH_FLAG_SEEN);
    struct ph_bytes keywords = ph_view_keywords(two, message);
    assert_true(ph_bytes_eq(keywords, PH_BYTES("$Label1 Work")));

    /* Again: nothing changes. */
    assert_int_equal(store_flags(f, two, uid, uid, &change, &write), PH_OK);
    assert_int_equal(write.count, 0);
    assert_int_equal(write.modseq, 0);

    /* Others' changes are not overwritten by who has not seen them. */
    change.has_unchanged_since = true;
    change.unchanged_since = modseq;
    change.flags = PH_FLAG_FLAGGED;
    assert_int_equal(store_flags(f, one, 1, UINT32_MAX, &change, &write), PH_OK);
    assert_int_equal(write.modified_count, 1);
    assert_int_equal(write.modified[0].first, uid);
    /* And which came after it; where numbers are given later, all have one. */
    bool is_deferred = ph_db_traits(f->mail.store.db)->is_deferred;
    assert_int_equal(write.modified[0].last, is_deferred ? uid : uid + 1);
    ph_view_close(&one);
    ph_view_close(&two);

    /* And so it stays. */
    ph_test_mail_restart(&f->mail);
    one = ph_test_view_open(f, &f->inbox, true);
    message = ph_view_at(one, 2);
    assert_int_equal(message->flags, PH_FLAG_SEEN);
    keywords = ph_view_keywords(one, message);
    assert_int_equal(keywords.len, strlen("$Label1 Work"));
    ph_view_close(&one);
}

static void numbers_stay_until_an_expunge_is_told(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    ph_test_view_deliver(f, 5);
    struct ph_view_session *one = ph_test_view_open(f, &f->inbox, false);
    struct ph_view_session *two = ph_test_view_open(f, &f->inbox, false);
    uint32_t second = ph_view_at(one, 2)->uid;
    uint32_t fourth = ph_view_at(one, 4)->uid;
    uint32_t fifth = ph_view_at(one, 5)->uid;
    assert_int_equal(add_flags(f, one, second, second, PH_FLAG_DELETED, ""), PH_OK);
    assert_int_equal(add_flags(f, one, fourth, fourth, PH_FLAG_DELETED, ""), PH_OK);
    assert_int_equal(ph_test_view_expunge(f, one, NULL, true), 2);
    ph_test_view_deliver(f, 1);
    assert_int_equal(add_flags(f, one, fifth, fifth, PH_FLAG_SEEN, ""), PH_OK);

    struct ph_view_status before;
    struct ph_view_status after;
    ph_view_status(two, &before);
    struct ph_view_changes changes = ph_test_view_sync(f, two, false);
    ph_view_status(two, &after);
    assert_int_equal(after.highest_modseq, before.highest_modseq); /* while it does not know what went */
    assert_int_equal(changes.expunged_count, 0);
    assert_true(changes.has_new);
    assert_int_equal(changes.exists, 6);
    assert_int_equal(changes.changed[changes.changed_count - 1].number, 5);
    assert_int_equal(ph_view_at(two, 2)->uid, second);
    assert_int_equal(ph_view_at(two, 5)->flags, PH_FLAG_SEEN);
    assert_true(ph_view_has_news(two));

    changes = ph_test_view_sync(f, two, true);
    assert_int_equal(changes.expunged_count, 2);
    assert_int_equal(changes.expunged[0].number, 2);
    assert_int_equal(changes.expunged[0].uid, second);
    assert_int_equal(changes.expunged[1].number, 3); /* it was 4 before the other went */
    assert_int_equal(changes.expunged[1].uid, fourth);
    assert_int_equal(changes.exists, 4);
    ph_view_status(two, &after);
    assert_true(after.highest_modseq > before.highest_modseq);
    assert_false(ph_view_has_news(two));
    assert_int_equal(ph_view_at(two, 3)->uid, fifth);
    ph_view_close(&one);
    ph_view_close(&two);
}

static int quit_result;
static void quit(void *ctx, int result)
{
    struct ph_test_waiting *waiting = ctx;
    quit_result = result;
    pthread_mutex_lock(&waiting->lock);
    waiting->has_result = true;
    pthread_cond_signal(&waiting->is_over);
    pthread_mutex_unlock(&waiting->lock);
}

static void what_pop3_deletes_is_gone(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    ph_test_view_deliver(f, 4);
    struct ph_view_session *session = ph_test_view_open(f, &f->inbox, false);
    uint32_t third = ph_view_at(session, 3)->uid;
    struct ph_error err = {0};
    struct ph_maildrop *drop;
    assert_int_equal(ph_maildrop_open(f->mail.mailboxes, &f->access, &drop, &err), PH_OK);
    const bool is_deleted[4] = {true, true, false, true};
    struct ph_test_waiting waiting = {PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER, false, 0};
    ph_maildrop_delete(drop, is_deleted, quit, &waiting);
    ph_test_view_wait(&waiting);
    assert_int_equal(quit_result, PH_OK);
    ph_maildrop_close(&drop);
    struct ph_view_changes changes = ph_test_view_sync(f, session, true);
    assert_int_equal(changes.expunged_count, 3);
    assert_int_equal(changes.exists, 1);
    assert_int_equal(ph_view_at(session, 1)->uid, third);
    ph_view_close(&session);
}

static void copies_have_uids_of_their_own(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    struct ph_error err = {0};
    struct ph_mailbox archive;
    ph_test_view_deliver(f, 4);
    assert_int_equal(
        ph_mailbox_create(f->mail.mailboxes, &f->access, f->access.user, PH_BYTES("Archive"), &err), PH_OK);
    ph_test_mail_open(&f->mail, "anna@example.org", "Archive", &archive);
    struct ph_view_session *from = ph_test_view_open(f, &f->inbox, false);
    struct ph_view_session *to = ph_test_view_open(f, &archive, false);
    uint32_t first = ph_view_at(from, 1)->uid;
    uint32_t second = ph_view_at(from, 2)->uid;
    uint32_t last = ph_view_at(from, 4)->uid;
    assert_int_equal(add_flags(f, from, second, second, PH_FLAG_FLAGGED, "Work"), PH_OK);

    struct ph_test_waiting waiting;
    struct ph_view_write write;
    const struct ph_uid_range both = {first, second};
    ph_test_view_begin(f, &write, &waiting);
    ph_view_copy(from, &both, 1, &archive, false, &write);
    assert_int_equal(ph_test_view_wait(&waiting), PH_OK);
    assert_int_equal(write.pair_count, 2);
    assert_int_equal(write.pairs[0].from, first);
    assert_int_equal(write.pairs[1].from, second);
    struct ph_view_changes changes = ph_test_view_sync(f, to, true);
    assert_int_equal(changes.exists, 2);
    assert_int_equal(ph_view_at(to, 1)->uid, write.pairs[0].to);
    assert_int_equal(ph_view_at(to, 2)->uid, write.pairs[1].to);
    assert_int_equal(ph_view_at(to, 2)->flags, PH_FLAG_FLAGGED);
    assert_true(ph_bytes_eq(ph_view_keywords(to, ph_view_at(to, 2)), PH_BYTES("Work")));

    const struct ph_uid_range rest = {second, last};
    ph_test_view_begin(f, &write, &waiting);
    ph_view_copy(from, &rest, 1, &archive, true, &write);
    assert_int_equal(ph_test_view_wait(&waiting), PH_OK);
    assert_int_equal(write.pair_count, 3);
    changes = ph_test_view_sync(f, from, true);
    assert_int_equal(changes.expunged_count, 3);
    assert_int_equal(changes.exists, 1);
    changes = ph_test_view_sync(f, to, true);
    assert_int_equal(changes.exists, 5); /* the second message twice */
    ph_view_close(&from);
    ph_view_close(&to);
}

static void an_append_says_its_uid(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    struct ph_error err = {0};
    struct ph_plan plan;
    struct ph_numbers numbers = {0};
    const struct ph_append_origin origin = {.kept = {.flags = PH_FLAG_SEEN, .keywords = PH_BYTES("Draft1")}};
    struct ph_append message = {.origin = &origin, .out_numbers = &numbers};
    ph_plan_init(&plan, &f->arena);
    assert_int_equal(ph_test_mail_append(&f->mail, "anna@example.org", "INBOX", "A: b\r\n\r\n", "c", &message,
                                         &plan, &err),
                     PH_OK);
    struct ph_view_session *session = ph_test_view_open(f, &f->inbox, false);
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &err), PH_OK);
    if (ph_db_traits(f->mail.store.db)->is_deferred) {
        assert_int_equal(
            ph_view_numbers_find(f->mail.mailboxes, &f->inbox.id, &message.message_id, 1, &numbers, &err),
            PH_OK);
    }
    struct ph_view_changes changes = ph_test_view_sync(f, session, true);
    assert_int_equal(changes.exists, 1);
    assert_int_equal(ph_view_at(session, 1)->uid, numbers.uid);
    assert_int_equal(ph_view_at(session, 1)->modseq, numbers.modseq);
    assert_int_equal(ph_view_flags(session, ph_view_at(session, 1)), PH_FLAG_SEEN | PH_FLAG_RECENT);
    assert_true(ph_bytes_eq(ph_view_keywords(session, ph_view_at(session, 1)), PH_BYTES("Draft1")));
    ph_view_close(&session);
}

/* A plan that adds a message; and, with UID, takes that one out. */
static int plan_replacement(struct ph_test_view *f, struct ph_view_session *session, uint32_t uid,
                            struct ph_plan *plan)
{
    struct ph_error err = {0};
    struct ph_append message = {0};
    const struct ph_value *modseq;
    ph_plan_init(plan, &f->arena);
    assert_int_equal(
        ph_test_mail_append(&f->mail, "anna@example.org", "INBOX", "A: b\r\n\r\n", "c", &message, plan, &err),
        PH_OK);
    return ph_view_replace(session, uid, plan, &modseq, &err);
}

static void a_message_takes_the_place_of_another(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    ph_test_view_deliver(f, 2);
    struct ph_error err = {0};
    struct ph_plan plan;
    struct ph_view_session *session = ph_test_view_open(f, &f->inbox, false);
    uint32_t first = ph_view_at(session, 1)->uid;
    uint32_t second = ph_view_at(session, 2)->uid;
    assert_int_equal(plan_replacement(f, session, first, &plan), PH_OK);
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &err), PH_OK);
    struct ph_view_changes changes = ph_test_view_sync(f, session, true);
    assert_int_equal(changes.expunged_count, 1);
    assert_int_equal(changes.expunged[0].uid, first);
    assert_int_equal(changes.exists, 2);
    assert_true(ph_view_at(session, 2)->uid > second);
    assert_int_equal(plan_replacement(f, session, first, &plan), PH_ENOTFOUND);

    /* Somebody is quicker, after the plan was made: nothing comes where nothing goes. */
    assert_int_equal(plan_replacement(f, session, second, &plan), PH_OK);
    const struct ph_uid_range range = {second, second};
    assert_int_equal(ph_test_view_expunge(f, session, &range, false), 1);
    if (ph_db_traits(f->mail.store.db)->is_all_or_nothing) {
        assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &err), PH_ENOTFOUND);
        assert_int_equal(ph_test_view_sync(f, session, true).exists, 1);
    }
    ph_view_close(&session);
    session = ph_test_view_open(f, &f->inbox, true);
    assert_int_equal(plan_replacement(f, session, ph_view_at(session, 1)->uid, &plan), PH_EDENIED);
    ph_view_close(&session);
}

static void who_may_only_read_changes_nothing(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    ph_test_view_deliver(f, 1);
    struct ph_view_session *session = ph_test_view_open(f, &f->inbox, true);
    assert_int_equal(add_flags(f, session, 1, UINT32_MAX, PH_FLAG_SEEN, ""), PH_EDENIED);
    ph_view_close(&session);
    struct ph_error err = {0};
    const struct ph_access bob = ph_test_mail_access("bob@example.org");
    assert_int_equal(ph_view_open(f->mail.mailboxes, &bob, &f->inbox, false, &session, &err), PH_ENOTFOUND);
}

/* Written as another node, or James, writes it. */
static void give_bob(struct ph_test_view *f, const char *rights)
{
    struct ph_plan plan;
    struct ph_error err = {0};
    ph_plan_init(&plan, &f->arena);
    ph_store_acl_remove(&plan, &f->inbox.id, PH_BYTES("bob@example.org"));
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &err), PH_OK);
    if (rights[0] != '\0') {
        const struct ph_acl_row row = {PH_BYTES("bob@example.org"), ph_bytes_str(rights)};
        ph_plan_init(&plan, &f->arena);
        ph_store_acl_put(&plan, &f->inbox.id, &row, (struct ph_bytes){NULL, 0});
        assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &err), PH_OK);
    }
    ph_shares_forget(f->mail.mailboxes);
}

static void rights_hold_while_a_mailbox_is_open(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    ph_test_view_deliver(f, 1);
    struct ph_error err = {0};
    const struct ph_access anna = f->access;
    f->access = ph_test_mail_access("bob@example.org");
    give_bob(f, "l r");
    struct ph_view_session *session = ph_test_view_open(f, &f->inbox, false);
    assert_true(ph_view_is_read_only(session));
    assert_int_equal(add_flags(f, session, 1, 1, PH_FLAG_SEEN, ""), PH_EDENIED);
    assert_false(ph_test_view_sync(f, session, true).has_keywords);
    give_bob(f, "l r s e");
    assert_true(ph_test_view_sync(f, session, true).has_keywords); /* PERMANENTFLAGS are others */
    assert_false(ph_view_is_read_only(session));
    assert_int_equal(add_flags(f, session, 1, 1, PH_FLAG_SEEN | PH_FLAG_FLAGGED, "$Work"), PH_OK);
    (void)ph_test_view_sync(f, session, true);
    assert_int_equal(ph_view_at(session, 1)->flags, PH_FLAG_SEEN);
    assert_int_equal(ph_view_at(session, 1)->keywords, 0);
    give_bob(f, "l");
    struct ph_view_rows *rows = NULL;
    const struct ph_uid_range all = {1, UINT32_MAX};
    assert_int_equal(ph_view_check(session, &err), PH_EDENIED);
    assert_int_equal(ph_view_rows_begin(session, &all, 1, PH_VIEW_WANT_PLACES, &rows, &err), PH_EDENIED);
    assert_true(ph_test_view_sync(f, session, true).is_withdrawn);
    ph_view_close(&session);
    f->access = anna;
}

static void status_needs_no_session(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    struct ph_error err = {0};
    struct ph_view_status status;
    ph_test_view_deliver(f, 3);
    assert_int_equal(ph_mailbox_status(f->mail.mailboxes, &f->access, &f->inbox, true, &status, &err), PH_OK);
    assert_int_equal(status.messages, 3);
    assert_int_equal(status.recent, 3);
    assert_int_equal(status.unseen, 3);
    assert_int_equal(status.size, 3 * strlen("Subject: 0\r\n\r\nHello.\r\n"));
    uint32_t next = status.uid_next;
    ph_test_view_deliver(f, 1);
    uint64_t reads = ph_test_count(f->mail.store.db, PH_STMT_MESSAGE_ID_VIEW);
    assert_int_equal(ph_mailbox_status(f->mail.mailboxes, &f->access, &f->inbox, true, &status, &err), PH_OK);
    assert_int_equal(status.messages, 4);
    assert_true(status.uid_next > next);
    if (ph_db_traits(f->mail.store.db)->is_local) {
        assert_int_equal(ph_test_count(f->mail.store.db, PH_STMT_MESSAGE_ID_VIEW), reads);
    }
}

static void count_call(void *ctx)
{
    ++*(unsigned *)ctx;
}

/* Who expunges goes by the view, which says \Deleted until the other's plan is done. */
static void what_is_unmarked_at_the_same_instant_stays(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_db_traits(f->mail.store.db)->is_local) {
        return; /* a plan of many rounds is not stopped by what comes between them */
    }
    ph_test_view_deliver(f, 3);
    struct ph_view_session *session = ph_test_view_open(f, &f->inbox, false);
    struct ph_view_session *other = ph_test_view_open(f, &f->inbox, false);
    assert_int_equal(add_flags(f, session, 1, 2, PH_FLAG_DELETED, ""), PH_OK);
    (void)ph_test_view_sync(f, other, true);

    struct ph_test_hold hold;
    struct ph_test_waiting storing;
    struct ph_test_waiting expunging;
    struct ph_view_write store;
    struct ph_view_write expunged;
    const struct ph_uid_range first = {1, 1};
    const struct ph_view_flag_change unmark = {.how = PH_FLAGS_REMOVE, .flags = PH_FLAG_DELETED};
    ph_test_view_begin(f, &store, &storing);
    ph_test_view_begin(f, &expunged, &expunging);
    ph_test_mail_hold(&f->mail, &hold);
    ph_view_store(other, &first, 1, &unmark, &store);
    ph_view_expunge(session, NULL, 0, true, &expunged);
    ph_test_mail_release(&hold);
    assert_int_equal(ph_test_view_wait(&storing), PH_OK);
    assert_int_equal(ph_test_view_wait(&expunging), PH_OK);
    assert_int_equal(store.count, 1);
    assert_int_equal(expunged.count, 1);

    struct ph_view_changes changes = ph_test_view_sync(f, session, true);
    assert_int_equal(changes.expunged_count, 1);
    struct ph_uuid left[3];
    assert_int_equal(ph_test_mail_list(&f->mail, "anna@example.org", "INBOX", left, 3), 2);
    assert_true(ph_uuid_eq(&left[0], &ph_view_at(session, 1)->id));
    assert_int_equal(ph_view_at(session, 1)->uid, 1);
    assert_int_equal(ph_view_flags(session, ph_view_at(session, 1)) & PH_FLAG_DELETED, 0);
    assert_int_equal(ph_view_at(session, 2)->uid, 3);
    ph_view_close(&other);
    ph_view_close(&session);
}

static void watchers_are_called_once(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    unsigned calls = 0;
    struct ph_view_session *session = ph_test_view_open(f, &f->inbox, false);
    ph_view_watch(session, count_call, &calls);
    assert_int_equal(calls, 0);
    ph_test_view_deliver(f, 2);
    assert_int_equal(calls, 1);
    (void)ph_test_view_sync(f, session, true);
    ph_test_view_deliver(f, 1);
    assert_int_equal(calls, 2);
    ph_view_watch(session, NULL, NULL);
    ph_test_view_deliver(f, 1);
    assert_int_equal(calls, 2);
    ph_view_watch(session, count_call, &calls); /* there is something already */
    assert_int_equal(calls, 3);
    ph_view_close(&session);
}

static void a_deleted_mailbox_is_said_to_be(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    struct ph_error err = {0};
    struct ph_mailbox box;
    assert_int_equal(ph_mailbox_create(f->mail.mailboxes, &f->access, f->access.user, PH_BYTES("Old"), &err),
                     PH_OK);
    ph_test_mail_open(&f->mail, "anna@example.org", "Old", &box);
    struct ph_view_session *session = ph_test_view_open(f, &box, false);
    assert_int_equal(ph_mailbox_delete(f->mail.mailboxes, &f->access, f->access.user, PH_BYTES("Old"), &err),
                     PH_OK);
    assert_true(ph_test_view_sync(f, session, true).is_deleted);
    ph_view_close(&session);
}

static void adopt(struct ph_test_view *f, const char *name)
{
    struct ph_error err = {0};
    struct ph_adoption adoption;
    assert_int_equal(ph_mailbox_adopt(f->mail.mailboxes, &f->access, f->access.user, ph_bytes_str(name), 777,
                                      10, 0, &f->arena, &adoption, &err),
                     PH_OK);
    assert_true(adoption.keeps_uids);
}

static void a_new_uid_validity_ends_the_sessions_of_its_mailbox(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    struct ph_error err = {0};
    struct ph_mailbox box;
    ph_test_view_deliver(f, 1);
    assert_int_equal(ph_mailbox_create(f->mail.mailboxes, &f->access, f->access.user, PH_BYTES("Old"), &err),
                     PH_OK);
    ph_test_mail_open(&f->mail, "anna@example.org", "Old", &box);
    ph_test_mail_open(&f->mail, "anna@example.org", "INBOX", &f->inbox);
    struct ph_view_session *other = ph_test_view_open(f, &f->inbox, false);
    struct ph_view_session *early = ph_test_view_open(f, &box, false);
    adopt(f, "Old");
    struct ph_view_session *late = ph_test_view_open(f, &box, false); /* with the old value */
    ph_test_mail_open(&f->mail, "anna@example.org", "Old", &box);
    struct ph_view_session *current = ph_test_view_open(f, &box, false);
    assert_int_equal(ph_view_check(early, &err), PH_ECONFLICT);
    assert_true(ph_test_view_sync(f, early, true).is_outdated);
    assert_true(ph_test_view_sync(f, late, true).is_outdated);
    assert_false(ph_test_view_sync(f, current, true).is_outdated);
    assert_false(ph_test_view_sync(f, other, true).is_outdated);
    ph_view_close(&other);
    ph_view_close(&early);
    ph_view_close(&late);
    ph_view_close(&current);
}

static void a_reused_uid_ends_a_session_without_an_announcement(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    ph_test_view_deliver(f, 2);
    ph_test_mail_open(&f->mail, "anna@example.org", "INBOX", &f->inbox);
    struct ph_view_session *knows_old = ph_test_view_open(f, &f->inbox, false);
    struct ph_view_session *knows_none = ph_test_view_open(f, &f->inbox, false);
    assert_int_equal(ph_test_view_expunge(f, knows_none, NULL, false), 2);
    assert_int_equal(ph_test_view_sync(f, knows_none, true).exists, 0);
    adopt(f, "INBOX");
    memset(f->mail.mailboxes->uid_validity_changes, 0, sizeof f->mail.mailboxes->uid_validity_changes);

    struct ph_error err = {0};
    struct ph_plan plan;
    struct ph_append message = {.origin = &(struct ph_append_origin){.uid = 1, .uid_limit = 9}};
    ph_plan_init(&plan, &f->arena);
    assert_int_equal(ph_test_mail_append(&f->mail, "anna@example.org", "INBOX", "Subject: tea\r\n\r\n",
                                         "x\r\n", &message, &plan, &err),
                     PH_OK);
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &err), PH_OK);
    assert_true(ph_test_view_sync(f, knows_none, true).is_outdated);
    assert_int_equal(ph_test_view_expunge(f, knows_old, NULL, false), 0);
    assert_true(ph_test_view_sync(f, knows_old, true).is_outdated);
    ph_view_close(&knows_old);
    ph_view_close(&knows_none);
}

static int run_suite(const struct ph_test_engine *engine)
{
    const struct CMUnitTest tests[] = {
#define VIEW_TEST(name) {#name, name, ph_test_view_set_up, ph_test_view_tear_down, (void *)(uintptr_t)engine}
        VIEW_TEST(a_mailbox_is_seen_as_it_is),
        VIEW_TEST(what_comes_is_reported),
        VIEW_TEST(flags_are_seen_by_all),
        VIEW_TEST(numbers_stay_until_an_expunge_is_told),
        VIEW_TEST(what_pop3_deletes_is_gone),
        VIEW_TEST(copies_have_uids_of_their_own),
        VIEW_TEST(an_append_says_its_uid),
        VIEW_TEST(who_may_only_read_changes_nothing),
        VIEW_TEST(a_message_takes_the_place_of_another),
        VIEW_TEST(status_needs_no_session),
        VIEW_TEST(watchers_are_called_once),
        VIEW_TEST(a_deleted_mailbox_is_said_to_be),
        VIEW_TEST(a_new_uid_validity_ends_the_sessions_of_its_mailbox),
        VIEW_TEST(a_reused_uid_ends_a_session_without_an_announcement),
        VIEW_TEST(what_is_unmarked_at_the_same_instant_stays),
        VIEW_TEST(rights_hold_while_a_mailbox_is_open),
#undef VIEW_TEST
    };
    return cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
}

int main(void)
{
    int failed = 0;
    for (unsigned i = 0; i < ph_test_imap_engine_count; i++) {
        failed += run_suite(&ph_test_engines[i]);
    }
    return failed;
}
