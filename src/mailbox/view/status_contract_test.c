/* SPDX-License-Identifier: Apache-2.0 */
/*
 * STATUS on a node that has not read the mailbox: by what another one counted, as long as that holds.
 */
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "mailbox/deferred/list_floor.h"
#include "mailbox/test_nodes.h"
#include "mailbox/view/views.h"

enum { MESSAGES = 70 };

/* By then all is settled in profile lwt; and it is within what clocks may differ by. */
static const int64_t LATER_US = 40 * 1000 * 1000;

static const struct ph_test_engine *engine;

static int setup(void **state)
{
    ph_test_nodes_setup(engine, state);
    for (unsigned i = 0; i < MESSAGES; i++) {
        ph_test_nodes_deliver(*state);
    }
    return 0;
}

/* Whether it had to read the mailbox. */
static bool ask_new_node(struct ph_test_nodes *f, int64_t skew_us, struct ph_view_status *out_status)
{
    const struct ph_access alice = ph_test_mail_access(PH_TEST_NODES_USER);
    struct ph_test_node *node = ph_test_node_start(f, skew_us);
    assert_int_equal(ph_mailbox_status(node->mailboxes, &alice, &f->inbox, true, out_status, &f->err), PH_OK);
    const bool has_read = ph_views_have(node->mailboxes->views, &f->inbox.id);
    while (ph_db_waiting(f->mail.store.db) > 0) {
        poll(NULL, 0, 1);
    }
    ph_test_node_stop(node);
    return has_read;
}

static void assert_read_once(struct ph_test_nodes *f, unsigned messages)
{
    struct ph_view_status read;
    struct ph_view_status counted;
    assert_true(ask_new_node(f, LATER_US, &read));
    assert_false(ask_new_node(f, LATER_US, &counted));
    assert_int_equal(read.messages, messages);
    assert_int_equal(counted.messages, messages);
    assert_int_equal(counted.unseen, messages);
    assert_int_equal(counted.size, messages * strlen(PH_TEST_NODES_HEADER PH_TEST_NODES_BODY));
    assert_int_equal(counted.uid_next, read.uid_next);
    assert_int_equal(counted.highest_modseq, read.highest_modseq);
}

static void counts_hold_until_the_mailbox_changes(void **state)
{
    struct ph_test_nodes *f = *state;
    const struct ph_access alice = ph_test_mail_access(PH_TEST_NODES_USER);
    assert_read_once(f, MESSAGES);

    ph_test_nodes_deliver(f);
    assert_read_once(f, MESSAGES + 1);

    const bool is_deleted[MESSAGES + 1] = {true, true};
    struct ph_maildrop *drop;
    assert_int_equal(ph_test_maildrop_open(f->mail.mailboxes, &drop), PH_OK);
    ph_test_maildrop_quit(drop, is_deleted);
    assert_read_once(f, MESSAGES - 1);

    /* One that has its number already. */
    struct ph_view_session *session;
    ph_test_nodes_deliver(f);
    assert_int_equal(ph_view_open(f->mail.mailboxes, &alice, &f->inbox, true, &session, &f->err), PH_OK);
    ph_view_close(&session);
    assert_read_once(f, MESSAGES);

    if (f->mail.mailboxes->caps.assigns_uids_on_read) {
        const uint64_t key = ph_allotment_key(ph_real_us(&ph_clock_system));
        assert_int_equal(ph_list_floor_raise(f->mail.mailboxes, &f->inbox.id, key, &f->err), PH_OK);
        assert_read_once(f, MESSAGES);
    }

    f->inbox.uid_validity++;
    assert_read_once(f, MESSAGES);
}

/* Profile lwt gives a MODSEQ before its rows are written; profile deferred behind them. */
static void nothing_is_noted_while_rows_may_be_coming(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_view_status status;
    assert_true(ask_new_node(f, 0, &status));
    assert_int_equal(ask_new_node(f, 0, &status), !f->mail.mailboxes->caps.assigns_uids_on_read);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(counts_hold_until_the_mailbox_changes, setup, ph_test_nodes_teardown),
        cmocka_unit_test_setup_teardown(nothing_is_noted_while_rows_may_be_coming, setup,
                                        ph_test_nodes_teardown),
    };
    int failed = 0;
    for (unsigned i = 0; i < ph_test_imap_engine_count; i++) {
        engine = &ph_test_engines[i];
        const struct ph_db_traits traits = ph_test_traits(engine);
        if (!traits.is_local && !traits.is_shared && (traits.is_deferred || traits.has_conditions)) {
            failed += cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
        }
    }
    return failed;
}
