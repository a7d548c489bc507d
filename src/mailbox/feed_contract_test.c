/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What feed.h promises, on every engine.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mem.h"
#include "mailbox/feed.h"
#include "mailbox/message/copy.h"
#include "mailbox/test_mail.h"
#include "mailbox/tree/manage.h"
#include "mailbox/tree/subscriptions.h"

#define ALICE "alice@example.org"
#define BOB "bob@example.org"
#define HEADER "Subject: tea\r\n\r\n"
#define BODY "Earl Grey\r\n"

static const struct ph_test_engine *engine;

struct fixture {
    struct ph_test_mail mail;
    struct ph_error err;
    struct ph_feed *feed;
    atomic_uint wakes;
    struct ph_buf text;
};

static void on_news(void *ctx)
{
    struct fixture *f = ctx;
    atomic_fetch_add(&f->wakes, 1);
}

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    assert_non_null(f);
    ph_test_mail_init(&f->mail, engine);
    ph_buf_init(&f->text, 1 << 16);
    struct ph_access access = ph_test_mail_access(ALICE);
    assert_int_equal(ph_feed_open(f->mail.mailboxes, &access, ph_id_stored(PH_BYTES(ALICE)), on_news, f,
                                  &f->feed, &f->err),
                     PH_OK);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    ph_feed_close(&f->feed);
    ph_buf_fini(&f->text);
    ph_test_mail_fini(&f->mail);
    free(f);
    return 0;
}

static void create(struct fixture *f, const char *user, const char *name)
{
    assert_int_equal(ph_mailbox_create(f->mail.mailboxes, &ph_test_mail_administrator,
                                       ph_id_stored(ph_bytes_str(user)), ph_bytes_str(name), &f->err),
                     PH_OK);
}

static void deliver(struct fixture *f, const char *user, const char *name, struct ph_uuid *out_id)
{
    assert_int_equal(ph_test_mail_deliver(&f->mail, user, name, HEADER, BODY, out_id), PH_OK);
}

static struct ph_feed_mailbox wanted(struct fixture *f, const char *name, unsigned events)
{
    struct ph_mailbox mailbox;
    ph_test_mail_open(&f->mail, ALICE, name, &mailbox);
    return (struct ph_feed_mailbox){mailbox.id, events};
}

static void watch(struct fixture *f, const struct ph_feed_mailbox *mailboxes, size_t count)
{
    assert_int_equal(ph_feed_watch(f->feed, mailboxes, count, &f->err), PH_OK);
}

/* All that happened: "2 +name -name old>new ~name": events of the only mailbox, then names. */
static const char *taken(struct fixture *f)
{
    static const char *const signs[] = {[PH_FEED_CREATED] = "+",
                                        [PH_FEED_DELETED] = "-",
                                        [PH_FEED_RENAMED] = ">",
                                        [PH_FEED_SUBSCRIPTION] = "~"};
    struct ph_feed_news news;
    ph_feed_take(f->feed, &f->mail.arena, &news);
    ph_buf_clear(&f->text);
    for (size_t i = 0; i < news.mailbox_count; i++) {
        ph_buf_printf(&f->text, "%u ", news.mailboxes[i].events);
    }
    for (size_t i = 0; i < news.name_count; i++) {
        ph_buf_bytes(&f->text, news.names[i].old_name);
        ph_buf_str(&f->text, signs[news.names[i].change]);
        ph_buf_bytes(&f->text, news.names[i].name);
        ph_buf_byte(&f->text, ' ');
    }
    ph_buf_str(&f->text, news.has_overflowed ? "overflow" : "");
    return ph_buf_cstr(&f->text);
}

static void test_messages(void **state)
{
    struct fixture *f = *state;
    struct ph_uuid id;
    struct ph_mailbox work;
    create(f, ALICE, "Work");
    create(f, ALICE, "Play");
    (void)taken(f);
    const struct ph_feed_mailbox mailbox = wanted(f, "Work", PH_FEED_NEW | PH_FEED_EXPUNGED);
    watch(f, &mailbox, 1);
    atomic_store(&f->wakes, 0);
    deliver(f, ALICE, "Play", &id);
    assert_int_equal(atomic_load(&f->wakes), 0);
    deliver(f, ALICE, "Work", &id);
    deliver(f, ALICE, "Work", &id);
    assert_int_equal(atomic_load(&f->wakes), 1);
    assert_string_equal(taken(f), "1 ");
    assert_string_equal(taken(f), "");

    struct ph_arena arena;
    struct ph_plan plan;
    size_t found;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    ph_test_mail_open(&f->mail, ALICE, "Work", &work);
    assert_int_equal(ph_message_expunge(f->mail.mailboxes, &ph_test_mail_administrator, &work, &id, 1, &plan,
                                        &found, &f->err),
                     PH_OK);
    assert_int_equal(ph_db_apply(ph_mailboxes_db(f->mail.mailboxes), &plan, &f->err), PH_OK);
    ph_arena_fini(&arena);
    assert_int_equal(atomic_load(&f->wakes), 2);
    assert_string_equal(taken(f), "2 ");
}

static void test_names(void **state)
{
    struct fixture *f = *state;
    struct ph_access access = ph_test_mail_access(ALICE);
    create(f, ALICE, "Work");
    create(f, BOB, "Other");
    assert_int_equal(ph_mailbox_rename(f->mail.mailboxes, &access, ph_id_stored(PH_BYTES(ALICE)),
                                       PH_BYTES("Work"), PH_BYTES("Play"), &f->err),
                     PH_OK);
    assert_int_equal(ph_subscription_set(f->mail.mailboxes, &access, ph_id_stored(PH_BYTES(ALICE)),
                                         PH_BYTES("Play"), true, &f->err),
                     PH_OK);
    assert_int_equal(ph_mailbox_delete(f->mail.mailboxes, &access, ph_id_stored(PH_BYTES(ALICE)),
                                       PH_BYTES("Play"), &f->err),
                     PH_OK);
    assert_int_equal(ph_mailbox_delete(f->mail.mailboxes, &access, ph_id_stored(PH_BYTES(ALICE)),
                                       PH_BYTES("Play"), &f->err),
                     PH_ENOTFOUND);
    assert_int_equal(atomic_load(&f->wakes), 1);
    assert_string_equal(taken(f), "+Work Work>Play ~Play -Play ");
}

static void test_a_delivery_that_makes_its_mailbox(void **state)
{
    struct fixture *f = *state;
    struct ph_arena arena;
    struct ph_plan plan;
    struct ph_append message = {.create_mailbox = true};
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    assert_int_equal(ph_test_mail_append(&f->mail, ALICE, "New", HEADER, BODY, &message, &plan, &f->err),
                     PH_OK);
    assert_string_equal(taken(f), "");
    assert_int_equal(ph_db_apply(ph_mailboxes_db(f->mail.mailboxes), &plan, &f->err), PH_OK);
    ph_arena_fini(&arena);
    assert_string_equal(taken(f), "+New ");
}

static void test_what_the_session_did_itself(void **state)
{
    struct fixture *f = *state;
    create(f, ALICE, "One");
    create(f, ALICE, "Two");
    create(f, ALICE, "Three");
    ph_feed_disown(f->feed, PH_FEED_CREATED, PH_BYTES("Three"));
    ph_feed_disown(f->feed, PH_FEED_DELETED, PH_BYTES("One"));
    create(f, ALICE, "Four");
    ph_feed_disown(f->feed, PH_FEED_CREATED, PH_BYTES("One"));
    assert_string_equal(taken(f), "+Two +Four ");
}

/* Nothing that happened is forgotten when other mailboxes are watched; a mailbox that is watched anew is to be looked at. */
static void test_watching_others(void **state)
{
    struct fixture *f = *state;
    struct ph_uuid id;
    create(f, ALICE, "Work");
    create(f, ALICE, "Play");
    (void)taken(f);
    const struct ph_feed_mailbox mailboxes[] = {wanted(f, "Work", PH_FEED_NEW),
                                                wanted(f, "Play", PH_FEED_NEW)};
    watch(f, mailboxes, 1);
    assert_string_equal(taken(f), "");
    deliver(f, ALICE, "Work", &id);
    watch(f, mailboxes, 2);
    assert_string_equal(taken(f), "1 8 ");
    watch(f, mailboxes + 1, 1);
    deliver(f, ALICE, "Work", &id);
    assert_string_equal(taken(f), "");
    watch(f, NULL, 0);
    deliver(f, ALICE, "Play", &id);
    assert_string_equal(taken(f), "");
}

static void test_its_size_has_an_end(void **state)
{
    struct fixture *f = *state;
    struct ph_feed_mailbox *many = calloc(PH_FEED_MAILBOXES_MAX + 1, sizeof *many);
    assert_non_null(many);
    for (unsigned i = 0; i <= PH_FEED_MAILBOXES_MAX; i++) {
        memcpy(many[i].id.b, &i, sizeof i);
    }
    assert_int_equal(ph_feed_watch(f->feed, many, PH_FEED_MAILBOXES_MAX + 1, &f->err), PH_ELIMIT);
    watch(f, many, PH_FEED_MAILBOXES_MAX);
    free(many);
    struct ph_access access = ph_test_mail_access(ALICE);
    for (unsigned i = 0; i <= PH_FEED_NAMES_MAX; i++) {
        assert_int_equal(ph_subscription_set(f->mail.mailboxes, &access, ph_id_stored(PH_BYTES(ALICE)),
                                             PH_BYTES("a"), i % 2 == 0, &f->err),
                         PH_OK);
    }
    assert_non_null(strstr(taken(f), "overflow"));
    assert_string_equal(taken(f), "");
}

static void test_only_whose_mailboxes_they_are(void **state)
{
    struct fixture *f = *state;
    struct ph_access access = ph_test_mail_access(BOB);
    struct ph_feed *feed = NULL;
    assert_int_equal(
        ph_feed_open(f->mail.mailboxes, &access, ph_id_stored(PH_BYTES(ALICE)), on_news, f, &feed, &f->err),
        PH_EDENIED);
    assert_null(feed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_messages, setup, teardown),
        cmocka_unit_test_setup_teardown(test_names, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_delivery_that_makes_its_mailbox, setup, teardown),
        cmocka_unit_test_setup_teardown(test_what_the_session_did_itself, setup, teardown),
        cmocka_unit_test_setup_teardown(test_watching_others, setup, teardown),
        cmocka_unit_test_setup_teardown(test_its_size_has_an_end, setup, teardown),
        cmocka_unit_test_setup_teardown(test_only_whose_mailboxes_they_are, setup, teardown),
    };
    int failed = 0;
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        engine = &ph_test_engines[i];
        failed += cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
    }
    return failed;
}
