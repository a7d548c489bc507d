/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/test_view.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

int ph_test_view_set_up(void **state)
{
    struct ph_test_view *f = test_calloc(1, sizeof *f);
    ph_test_mail_init(&f->mail, *state);
    ph_arena_init(&f->arena, 0);
    f->access = ph_test_mail_access("anna@example.org");
    ph_test_mail_open(&f->mail, "anna@example.org", "INBOX", &f->inbox);
    *state = f;
    return 0;
}

int ph_test_view_tear_down(void **state)
{
    struct ph_test_view *f = *state;
    ph_arena_fini(&f->arena);
    ph_test_mail_fini(&f->mail);
    test_free(f);
    return 0;
}

bool ph_test_view_has_numbers(struct ph_test_view *f)
{
    struct ph_error err = {0};
    if (ph_view_check_store(f->mail.mailboxes, &err) == PH_OK) {
        return true;
    }
    assert_int_equal(err.code, PH_EINVALID);
    struct ph_view_session *session = NULL;
    assert_int_equal(ph_view_open(f->mail.mailboxes, &f->access, &f->inbox, false, &session, &err),
                     PH_EINVALID);
    assert_null(session);
    return false;
}

void ph_test_view_deliver(struct ph_test_view *f, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        char header[64];
        snprintf(header, sizeof header, "Subject: %u\r\n\r\n", i);
        assert_int_equal(
            ph_test_mail_deliver(&f->mail, "anna@example.org", "INBOX", header, "Hello.\r\n", NULL), PH_OK);
    }
}

struct ph_view_session *ph_test_view_open(struct ph_test_view *f, const struct ph_mailbox *mailbox,
                                          bool is_read_only)
{
    struct ph_error err = {0};
    struct ph_view_session *session = NULL;
    if (ph_view_open(f->mail.mailboxes, &f->access, mailbox, is_read_only, &session, &err) != PH_OK) {
        fail_msg("%s", err.text);
    }
    return session;
}

struct ph_view_changes ph_test_view_sync(struct ph_test_view *f, struct ph_view_session *session,
                                         bool allow_expunge)
{
    struct ph_view_changes changes;
    struct ph_error err = {0};
    assert_int_equal(ph_view_sync(session, PH_VIEW_NEWS_NOW, allow_expunge, &f->arena, &changes, &err),
                     PH_OK);
    return changes;
}

/* ---- Writes, waited for ---- */

static void over(struct ph_view_write *write, int result)
{
    struct ph_test_waiting *waiting = write->ctx;
    pthread_mutex_lock(&waiting->lock);
    waiting->result = result;
    waiting->has_result = true;
    pthread_cond_signal(&waiting->is_over);
    pthread_mutex_unlock(&waiting->lock);
}

void ph_test_view_begin(struct ph_test_view *f, struct ph_view_write *write, struct ph_test_waiting *waiting)
{
    *waiting = (struct ph_test_waiting){PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER, false, 0};
    *write = (struct ph_view_write){.done = over, .ctx = waiting, .arena = &f->arena};
}

int ph_test_view_wait(struct ph_test_waiting *waiting)
{
    pthread_mutex_lock(&waiting->lock);
    while (!waiting->has_result) {
        pthread_cond_wait(&waiting->is_over, &waiting->lock);
    }
    pthread_mutex_unlock(&waiting->lock);
    return waiting->result;
}

void ph_test_view_add_flags(struct ph_test_view *f, struct ph_view_session *session,
                            struct ph_uid_range range, unsigned flags, const char *keywords)
{
    const struct ph_view_flag_change change = {
        .how = PH_FLAGS_ADD, .flags = flags, .keywords = ph_bytes_str(keywords)};
    struct ph_test_waiting waiting;
    struct ph_view_write write;
    ph_test_view_begin(f, &write, &waiting);
    ph_view_store(session, &range, 1, &change, &write);
    assert_int_equal(ph_test_view_wait(&waiting), PH_OK);
}

size_t ph_test_view_expunge(struct ph_test_view *f, struct ph_view_session *session,
                            const struct ph_uid_range *range, bool only_deleted)
{
    struct ph_test_waiting waiting;
    struct ph_view_write write;
    ph_test_view_begin(f, &write, &waiting);
    ph_view_expunge(session, range, range == NULL ? 0 : 1, only_deleted, &write);
    assert_int_equal(ph_test_view_wait(&waiting), PH_OK);
    return write.count;
}
