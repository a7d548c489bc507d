/* SPDX-License-Identifier: Apache-2.0 */
/* Callers that bypass the vault are refused under a legal hold. tests/support/holds.py has the callers that use it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "account/holds.h"
#include "account/ids.h"
#include "mailbox/message/copy.h"
#include "mailbox/message/removal.h"
#include "mailbox/message/vault.h"
#include "mailbox/news.h"
#include "mailbox/owner.h"
#include "mailbox/replica.h"
#include "mailbox/test_mail.h"

#define ALICE "alice@example.org"
#define VAULT ALICE "#deleted"

static const struct ph_test_engine *engine;

struct fixture {
    struct ph_test_mail mail;
    struct ph_accounts *accounts;
    struct ph_mailbox inbox;
    struct ph_uuid id;
    struct ph_error err;
};

static struct ph_accounts *open_accounts(struct fixture *f)
{
    const struct ph_accounts_options options = {
        .db = f->mail.store.db, .clock = &ph_clock_system, .rand = &ph_rand_system};
    struct ph_accounts *accounts = NULL;
    assert_int_equal(ph_accounts_new(&options, &accounts, &f->err), PH_OK);
    return accounts;
}

static int setup(void **state)
{
    static struct fixture f;
    *state = &f;
    ph_test_mail_init(&f.mail, engine);
    f.accounts = open_accounts(&f);
    ph_mailboxes_set_accounts(f.mail.mailboxes, f.accounts);
    assert_int_equal(ph_test_mail_deliver(&f.mail, ALICE, "INBOX", "Subject: a\r\n\r\n", "b\r\n", &f.id),
                     PH_OK);
    ph_test_mail_open(&f.mail, ALICE, "INBOX", &f.inbox);
    assert_int_equal(ph_account_state_set(ph_accounts_states(f.accounts), PH_RULE_HOLD,
                                          PH_BYTES("@example.org\tone"), PH_BYTES("0\tme\t\ttest"), &f.err),
                     PH_OK);
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    ph_test_mail_fini(&f->mail);
    ph_accounts_free(&f->accounts);
    return 0;
}

static int expunge(struct fixture *f, const struct ph_mailbox *from)
{
    struct ph_plan plan;
    ph_plan_init(&plan, &f->mail.arena);
    const int result = ph_expunge(f->mail.mailboxes, from, &f->id, 1, false, &plan, NULL, &f->err);
    return result == PH_OK ? ph_db_apply(f->mail.store.db, &plan, &f->err) : result;
}

static void held_mail_leaves_only_through_the_vault(void **state)
{
    struct fixture *f = *state;
    struct ph_mailboxes *mailboxes = f->mail.mailboxes;
    const struct ph_access *administrator = &ph_test_mail_administrator;
    const struct ph_news_item item = {.id = f->id};
    const struct ph_value *modseq;
    struct ph_mailbox vault;
    struct ph_plan plan;
    size_t count;
    assert_int_equal(expunge(f, &f->inbox), PH_EUNAVAILABLE);
    assert_int_equal(ph_mailbox_delete_all(mailboxes, administrator, ph_id_stored(PH_BYTES(ALICE)), &f->err),
                     PH_EUNAVAILABLE);
    ph_plan_init(&plan, &f->mail.arena);
    assert_int_equal(ph_expunge_selected(mailboxes, &f->inbox,
                                         &(struct ph_selected){.items = &item, .count = 1}, &plan, &count,
                                         &modseq, &f->err),
                     PH_EUNAVAILABLE);
    assert_int_equal(ph_expunge_replaced(mailboxes, &f->inbox, &item, &plan, &count, &modseq, &f->err),
                     PH_EUNAVAILABLE);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "INBOX", NULL, 0), 1);

    assert_int_equal(ph_vault_keep(mailboxes, &f->inbox, &f->id, 1, &f->err), PH_OK);
    assert_int_equal(expunge(f, &f->inbox), PH_OK);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "INBOX", NULL, 0), 0);

    ph_test_mail_open(&f->mail, VAULT, "INBOX", &vault);
    assert_int_equal(expunge(f, &vault), PH_EDENIED);
    assert_int_equal(ph_message_move(mailboxes, administrator, &vault, &f->id, 1, &f->inbox, &count, &f->err),
                     PH_EDENIED);
    assert_int_equal(ph_mailbox_delete_all(mailboxes, administrator, ph_id_stored(PH_BYTES(VAULT)), &f->err),
                     PH_EDENIED);
    assert_int_equal(ph_test_mail_list(&f->mail, VAULT, "INBOX", NULL, 0), 1);

    struct ph_replica *replica = ph_replica_begin(mailboxes);
    assert_int_equal(expunge(f, &vault), PH_OK);
    ph_replica_end(&replica);
    assert_int_equal(ph_test_mail_list(&f->mail, VAULT, "INBOX", NULL, 0), 0);

    /* Like a server that cannot poll, this one has no hold in its cache. */
    if (!ph_db_traits(f->mail.store.db)->is_local) {
        struct ph_accounts *other = open_accounts(f);
        bool is_held = false;
        assert_int_equal(
            ph_holds_apply(other, ph_id_stored(PH_BYTES(ALICE)), PH_DB_THIS_DATACENTER, &is_held, &f->err),
            PH_OK);
        assert_true(is_held);
        assert_int_equal(ph_holds_check_free(other, ph_id_stored(PH_BYTES("alice@example.or")), &f->err),
                         PH_OK);
        ph_accounts_free(&other);
    }
}

static int deliver(struct fixture *f, const char *user)
{
    struct ph_append message = {0};
    struct ph_plan plan;
    ph_plan_init(&plan, &f->mail.arena);
    const int result =
        ph_test_mail_append(&f->mail, user, "INBOX", "Subject: c\r\n\r\n", "d\r\n", &message, &plan, &f->err);
    return result == PH_OK ? ph_db_apply(f->mail.store.db, &plan, &f->err) : result;
}

static void mail_follows_an_id_until_it_ends(void **state)
{
    struct fixture *f = *state;
    const struct ph_id alice = ph_id_stored(PH_BYTES(ALICE));
    assert_int_equal(ph_id_rename(f->accounts, alice, PH_BYTES("bob@example.org"), PH_NO_ID, &f->err), PH_OK);
    const char *next = ph_arena_strdup(&f->mail.arena, ph_user_id(f->accounts, PH_BYTES(ALICE)).text);
    assert_int_equal(deliver(f, ALICE), PH_OK);
    assert_int_equal(deliver(f, next), PH_OK);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "INBOX", NULL, 0), 2);
    assert_int_equal(ph_test_mail_list(&f->mail, next, "INBOX", NULL, 0), 1);

    assert_int_equal(ph_id_retire(f->accounts, alice, &f->err), PH_OK);
    assert_int_equal(deliver(f, ALICE), PH_EUNAVAILABLE);
    assert_int_equal(deliver(f, VAULT), PH_EUNAVAILABLE);
    assert_non_null(strstr(f->err.text, "bob@example.org"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(held_mail_leaves_only_through_the_vault, setup, teardown),
        cmocka_unit_test_setup_teardown(mail_follows_an_id_until_it_ends, setup, teardown),
    };
    int failed = 0;
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        engine = &ph_test_engines[i];
        if (!ph_test_traits(engine).is_shared) {
            failed += cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
        }
    }
    return failed;
}
