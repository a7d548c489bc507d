/* SPDX-License-Identifier: Apache-2.0 */
/*
 * For tests: anna's mailboxes as IMAP sees them, on an engine that has numbers for them. What fails here ends the test.
 */
#ifndef PH_MAILBOX_TEST_VIEW_H
#define PH_MAILBOX_TEST_VIEW_H

#include <pthread.h>

#include "mailbox/test_mail.h"
#include "mailbox/view/view.h"

struct ph_test_view {
    struct ph_test_mail mail;
    struct ph_arena arena;
    struct ph_access access; /* anna's */
    struct ph_mailbox inbox;
};

/* For cmocka; the state is the engine before, and then the struct. */
int ph_test_view_set_up(void **state);
int ph_test_view_tear_down(void **state);

/* False: the engine has none, and says so to whoever opens a mailbox. */
bool ph_test_view_has_numbers(struct ph_test_view *f);
/* Messages to the INBOX, with their numbers from 0 as subjects. */
void ph_test_view_deliver(struct ph_test_view *f, unsigned count);
struct ph_view_session *ph_test_view_open(struct ph_test_view *f, const struct ph_mailbox *mailbox,
                                          bool is_read_only);
struct ph_view_changes ph_test_view_sync(struct ph_test_view *f, struct ph_view_session *session,
                                         bool allow_expunge);

/* A write that is waited for: begin, then what takes WRITE, then wait for its result. */
struct ph_test_waiting {
    pthread_mutex_t lock;
    pthread_cond_t is_over;
    bool has_result;
    int result;
};
void ph_test_view_begin(struct ph_test_view *f, struct ph_view_write *write, struct ph_test_waiting *waiting);
int ph_test_view_wait(struct ph_test_waiting *waiting);
void ph_test_view_add_flags(struct ph_test_view *f, struct ph_view_session *session,
                            struct ph_uid_range range, unsigned flags, const char *keywords);
/* RANGE: NULL for all. How many went. */
size_t ph_test_view_expunge(struct ph_test_view *f, struct ph_view_session *session,
                            const struct ph_uid_range *range, bool only_deleted);

#endif
