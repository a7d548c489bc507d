/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A mailbox that takes long to read is read in parts, side by side: the same messages, in order, whatever happens meanwhile.
 */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>

#include <cmocka.h>

#include "db/statement_ids.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/test_nodes.h"
#include "mailbox/view/view.h"

enum { MESSAGES = 3000, AT_ONCE = 250, ROUNDS = 6, DELETED_EVERY = 7 };

static const char user[] = "anna@example.org";

struct fixture {
    struct ph_test_mail mail;
    struct ph_clock slow;
    _Atomic uint64_t looks;
    atomic_bool is_over;
};

/* A second passes from look to look. */
static uint64_t slow_mono_us(void *ctx)
{
    struct fixture *f = ctx;
    return ph_mono_us(&ph_clock_system) + atomic_fetch_add(&f->looks, 1) * 1000000;
}

static uint64_t slow_real_us(void *ctx)
{
    (void)ctx;
    return ph_real_us(&ph_clock_system);
}

/* One message of every few, from the one with index FIRST on. */
static void delete_some(struct fixture *f, unsigned first, unsigned every)
{
    static bool is_deleted[2 * MESSAGES];
    const struct ph_access access = ph_test_mail_access(user);
    struct ph_error err = {0};
    struct ph_maildrop *drop;
    assert_int_equal(ph_maildrop_open(f->mail.mailboxes, &access, &drop, &err), PH_OK);
    memset(is_deleted, 0, sizeof is_deleted);
    for (size_t i = first; i < drop->count; i += every) {
        is_deleted[i] = true;
    }
    ph_test_maildrop_quit(drop, is_deleted);
}

static int set_up(void **state)
{
    struct fixture *f = test_calloc(1, sizeof *f);
    f->slow = (struct ph_clock){slow_real_us, slow_mono_us, f};
    ph_test_mail_init(&f->mail, &ph_test_engines[0]);
    for (unsigned i = 0; i < MESSAGES / AT_ONCE; i++) {
        ph_test_mail_fill(&f->mail, user, AT_ONCE);
    }
    delete_some(f, 3, DELETED_EVERY);
    *state = f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    ph_test_mail_fini(&f->mail);
    test_free(f);
    return 0;
}

static uint64_t count_reads(struct fixture *f)
{
    struct ph_stmt_stats stats;
    ph_db_stats(f->mail.store.db, PH_STMT_MAILBOX_INDEX_LIST, &stats);
    return stats.count;
}

static void restart(struct fixture *f, const struct ph_clock *clock)
{
    ph_test_mail_restart(&f->mail);
    f->mail.mailboxes->clock = clock;
}

static struct ph_view_session *open_view(struct fixture *f)
{
    const struct ph_access access = ph_test_mail_access(user);
    struct ph_mailbox inbox;
    struct ph_view_session *session = NULL;
    struct ph_error err = {0};
    ph_test_mail_open(&f->mail, user, "INBOX", &inbox);
    if (ph_view_open(f->mail.mailboxes, &access, &inbox, true, &session, &err) != PH_OK) {
        fail_msg("%s", err.text);
    }
    return session;
}

/* What SESSION shows is what the next server reads in one go. */
static void assert_true_to_store(struct fixture *f, struct ph_view_session *session)
{
    static struct ph_view_message seen[2 * MESSAGES];
    struct ph_view_status status;
    struct ph_view_status expected;
    uint32_t count = ph_view_count(session);
    assert_in_range(count, MESSAGES / 2, 2 * MESSAGES);
    for (uint32_t i = 0; i < count; i++) {
        seen[i] = *ph_view_at(session, i + 1);
    }
    ph_view_status(session, &status);
    ph_view_close(&session);
    restart(f, &ph_clock_system);
    session = open_view(f);
    ph_view_status(session, &expected);
    assert_int_equal(status.messages, expected.messages);
    assert_int_equal(status.unseen, expected.unseen);
    assert_true(status.uid_next > seen[count - 1].uid);
    assert_int_equal(ph_view_count(session), count);
    for (uint32_t i = 0; i < count; i++) {
        const struct ph_view_message *message = ph_view_at(session, i + 1);
        assert_true(i == 0 || message->uid > seen[i - 1].uid);
        assert_int_equal(seen[i].uid, message->uid);
        assert_true(ph_uuid_eq(&seen[i].id, &message->id));
        assert_int_equal(seen[i].modseq, message->modseq);
        assert_int_equal(seen[i].size, message->size);
        assert_int_equal(seen[i].flags, message->flags);
    }
    ph_view_close(&session);
}

static void parts_make_the_same_list(void **state)
{
    struct fixture *f = *state;
    restart(f, &f->slow);
    uint64_t before = count_reads(f);
    struct ph_view_session *session = open_view(f);
    assert_true(count_reads(f) > before + 16);
    assert_true_to_store(f, session);
}

static void *write_on(void *ctx)
{
    struct fixture *f = ctx;
    for (unsigned i = 0; !atomic_load(&f->is_over); i++) {
        ph_test_mail_fill(&f->mail, user, 1 + i % 3);
        delete_some(f, i * 37 % 500, 600);
    }
    return NULL;
}

static void what_others_do_meanwhile_is_not_lost(void **state)
{
    struct fixture *f = *state;
    for (unsigned i = 0; i < ROUNDS; i++) {
        pthread_t writer;
        struct ph_arena arena;
        struct ph_view_changes changes;
        struct ph_error err = {0};
        restart(f, &f->slow);
        atomic_store(&f->is_over, false);
        assert_int_equal(pthread_create(&writer, NULL, write_on, f), 0);
        struct ph_view_session *session = open_view(f);
        atomic_store(&f->is_over, true);
        pthread_join(writer, NULL);
        ph_arena_init(&arena, 0);
        assert_int_equal(ph_view_sync(session, PH_VIEW_NEWS_NOW, true, &arena, &changes, &err), PH_OK);
        ph_arena_fini(&arena);
        assert_true_to_store(f, session);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(parts_make_the_same_list, set_up, tear_down),
        cmocka_unit_test_setup_teardown(what_others_do_meanwhile_is_not_lost, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
