/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What uses.h and metadata.h promise, on every engine.
 */
#include "mailbox/tree/metadata.h"

#include <limits.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "account/records.h"
#include "mailbox/owner.h"
#include "mailbox/test_mail.h"
#include "mailbox/tree/manage.h"
#include "mailbox/tree/uses.h"

#define ALICE "alice@example.org"
#define BOB "bob@example.org"

static const struct ph_test_engine *engine;
static const struct ph_metadata_rules rules = {
    .entries_max = 3, .value_max_bytes = 20, .server_comment = "tea at four", .server_admin = "mailto:a@b"};

struct fixture {
    struct ph_test_mail mail;
    struct ph_access alice;
    struct ph_error err;
    struct ph_buf text;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    ph_test_mail_init(&f->mail, engine);
    ph_buf_init(&f->text, 4096);
    f->alice = ph_test_mail_access(ALICE);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    ph_buf_fini(&f->text);
    ph_test_mail_fini(&f->mail);
    free(f);
    return 0;
}

/* ---- Uses ---- */

static int create(struct fixture *f, const char *name)
{
    return ph_mailbox_create(f->mail.mailboxes, &f->alice, f->alice.user, ph_bytes_str(name), &f->err);
}

static int create_for(struct fixture *f, const char *name, unsigned uses)
{
    return ph_mailbox_create_for(f->mail.mailboxes, &f->alice, f->alice.user, ph_bytes_str(name), uses,
                                 &f->err);
}

static unsigned uses_of(struct fixture *f, const char *name)
{
    struct ph_mailbox mailbox;
    unsigned uses = 0;
    ph_test_mail_open(&f->mail, ALICE, name, &mailbox);
    assert_int_equal(ph_uses_get(f->mail.mailboxes, &f->alice, &mailbox, &uses, &f->err), PH_OK);
    return uses;
}

static int remove_mailbox(struct fixture *f, const char *name)
{
    return ph_mailbox_delete(f->mail.mailboxes, &f->alice, f->alice.user, ph_bytes_str(name), &f->err);
}

static void test_names_say_what_nobody_gave(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(create(f, "Spam"), PH_OK);
    assert_int_equal(create(f, "Drafts"), PH_OK);
    assert_int_equal(uses_of(f, "Spam"), PH_USE_JUNK);
    assert_int_equal(create(f, "Junk"), PH_OK);
    assert_int_equal(uses_of(f, "Spam"), 0); /* once in an account */
    assert_int_equal(uses_of(f, "Junk"), PH_USE_JUNK);
    assert_int_equal(uses_of(f, "INBOX"), 0);

    assert_int_equal(create_for(f, "Entwürfe", PH_USE_DRAFTS | PH_USE_SENT), PH_OK);
    assert_int_equal(uses_of(f, "Entwürfe"), PH_USE_DRAFTS | PH_USE_SENT);
    assert_int_equal(uses_of(f, "Drafts"), 0);
    assert_int_equal(remove_mailbox(f, "Entwürfe"), PH_OK);
    assert_int_equal(uses_of(f, "Drafts"), PH_USE_DRAFTS);
}

static void test_a_use_follows_its_mailbox(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(create_for(f, "Old", PH_USE_ARCHIVE), PH_OK);
    assert_int_equal(ph_mailbox_rename(f->mail.mailboxes, &f->alice, f->alice.user, PH_BYTES("Old"),
                                       PH_BYTES("Older"), &f->err),
                     PH_OK);
    assert_int_equal(uses_of(f, "Older"), PH_USE_ARCHIVE);
    assert_int_equal(create(f, "Old"), PH_OK);
    assert_int_equal(uses_of(f, "Old"), 0);
    /* Given to another, it is there and no longer here. */
    assert_int_equal(create_for(f, "Oldest", PH_USE_ARCHIVE | PH_USE_IMPORTANT), PH_OK);
    assert_int_equal(uses_of(f, "Older"), 0);
    assert_int_equal(uses_of(f, "Oldest"), PH_USE_ARCHIVE | PH_USE_IMPORTANT);
    /* The same name again is another mailbox. */
    assert_int_equal(remove_mailbox(f, "Oldest"), PH_OK);
    assert_int_equal(create(f, "Oldest"), PH_OK);
    assert_int_equal(uses_of(f, "Oldest"), 0);
}

static void test_uses_that_cannot_be(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(create_for(f, "Everything", PH_USE_ALL), PH_EINVALID);
    assert_int_equal(create_for(f, "Stars", PH_USE_SENT | PH_USE_FLAGGED), PH_EINVALID);
    struct ph_mailbox mailbox;
    assert_int_equal(ph_mailbox_open(f->mail.mailboxes, &f->alice, f->alice.user, PH_BYTES("Everything"),
                                     &f->mail.arena, &mailbox, &f->err),
                     PH_ENOTFOUND);
    /* A mailbox that is there keeps what it has, and so do the others. */
    assert_int_equal(create_for(f, "Mine", PH_USE_SENT), PH_OK);
    assert_int_equal(create(f, "Other"), PH_OK);
    assert_int_equal(create_for(f, "Other", PH_USE_SENT), PH_ECONFLICT);
    assert_int_equal(uses_of(f, "Mine"), PH_USE_SENT);
    /* To have none is a wish, too, and lasts as long as the mailbox. */
    assert_int_equal(create_for(f, "Trash", 0), PH_OK);
    assert_int_equal(uses_of(f, "Trash"), 0);
    assert_int_equal(remove_mailbox(f, "Trash"), PH_OK);
    assert_int_equal(create(f, "Trash"), PH_OK);
    assert_int_equal(uses_of(f, "Trash"), PH_USE_TRASH);
}

/* ---- Metadata ---- */

static int set_many(struct fixture *f, const struct ph_access *access, const char *mailbox,
                    const struct ph_metadata_entry *entries, size_t count,
                    enum ph_metadata_refusal *out_refusal)
{
    struct ph_mailbox box;
    if (mailbox != NULL) {
        ph_test_mail_open(&f->mail, ALICE, mailbox, &box);
    }
    return ph_metadata_set(f->mail.mailboxes, access, mailbox == NULL ? NULL : &box, entries, count, &rules,
                           out_refusal, &f->err);
}

static int set(struct fixture *f, const char *mailbox, const char *name, const char *value)
{
    enum ph_metadata_refusal refusal;
    const struct ph_metadata_entry entry = {ph_bytes_str(name), ph_bytes_str(value), value != NULL};
    int result = set_many(f, &f->alice, mailbox, &entry, 1, &refusal);
    assert_true((refusal == PH_METADATA_TAKEN) == (result == PH_OK || result == PH_EDENIED));
    return result;
}

/* "name=value name=NIL ". */
static const char *get_deep(struct fixture *f, const struct ph_access *access, const char *mailbox,
                            const char *name, unsigned depth)
{
    struct ph_mailbox box;
    struct ph_metadata_entry *entries;
    size_t count;
    const struct ph_bytes asked = ph_bytes_str(name);
    const struct ph_metadata_names names = {&asked, 1, depth};
    if (mailbox != NULL) {
        ph_test_mail_open(&f->mail, ALICE, mailbox, &box);
    }
    assert_int_equal(ph_metadata_get(f->mail.mailboxes, access, mailbox == NULL ? NULL : &box, &names, &rules,
                                     &f->mail.arena, &entries, &count, &f->err),
                     PH_OK);
    ph_buf_clear(&f->text);
    for (size_t i = 0; i < count; i++) {
        ph_buf_bytes(&f->text, entries[i].name);
        ph_buf_byte(&f->text, '=');
        ph_buf_bytes(&f->text, entries[i].has_value ? entries[i].value : PH_BYTES("NIL"));
        ph_buf_byte(&f->text, ' ');
    }
    return ph_buf_cstr(&f->text);
}

static const char *get(struct fixture *f, const char *mailbox, const char *name)
{
    return get_deep(f, &f->alice, mailbox, name, 0);
}

static void test_what_is_noted_is_there(void **state)
{
    struct fixture *f = *state;
    assert_string_equal(get(f, "INBOX", "/private/comment"), "/private/comment=NIL ");
    assert_int_equal(set(f, "INBOX", "/private/comment", "mine"), PH_OK);
    assert_int_equal(set(f, "INBOX", "/shared/comment", ""), PH_OK);
    assert_string_equal(get(f, "INBOX", "/private/comment"), "/private/comment=mine ");
    assert_string_equal(get(f, "INBOX", "/shared/comment"), "/shared/comment= ");
    assert_int_equal(set(f, "INBOX", "/private/comment", "other"), PH_OK);
    assert_string_equal(get(f, "INBOX", "/private/comment"), "/private/comment=other ");
    ph_test_mail_restart(&f->mail);
    assert_string_equal(get(f, "INBOX", "/private/comment"), "/private/comment=other ");
    assert_int_equal(set(f, "INBOX", "/private/comment", NULL), PH_OK);
    assert_string_equal(get(f, "INBOX", "/private/comment"), "/private/comment=NIL ");
}

static void test_depth(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(set(f, "INBOX", "/private/a", "0"), PH_OK);
    assert_int_equal(set(f, "INBOX", "/private/a/b", "1"), PH_OK);
    assert_int_equal(set(f, "INBOX", "/private/a/b/c", "2"), PH_OK);
    assert_int_equal(set(f, "INBOX", "/shared/ab", "no"), PH_OK);
    assert_string_equal(get_deep(f, &f->alice, "INBOX", "/private/a", 1), "/private/a=0 /private/a/b=1 ");
    assert_string_equal(get_deep(f, &f->alice, "INBOX", "/private", UINT_MAX),
                        "/private/a=0 /private/a/b=1 /private/a/b/c=2 ");
    assert_string_equal(get_deep(f, &f->alice, "INBOX", "/private/b", UINT_MAX), "");
}

static void test_octets_that_are_no_text(void **state)
{
    struct fixture *f = *state;
    enum ph_metadata_refusal refusal;
    const struct ph_metadata_entry entry = {PH_BYTES("/private/a"), PH_BYTES("\xFF\0\x80"), true};
    assert_int_equal(set(f, "INBOX", "/private/a", "text"), PH_OK);
    if (ph_db_traits(f->mail.store.db)->is_shared) { /* Apache James reads texts */
        assert_int_equal(set_many(f, &f->alice, "INBOX", &entry, 1, &refusal), PH_EINVALID);
        return;
    }
    assert_int_equal(set_many(f, &f->alice, "INBOX", &entry, 1, &refusal), PH_OK);
    (void)get(f, "INBOX", "/private/a");
    assert_int_equal(f->text.len, strlen("/private/a=") + 3 + 1);
    assert_memory_equal(f->text.ptr + strlen("/private/a="), "\xFF\0\x80", 3);
    assert_int_equal(set(f, "INBOX", "/private/a", "text"), PH_OK);
    assert_string_equal(get(f, "INBOX", "/private/a"), "/private/a=text ");
}

static void test_limits(void **state)
{
    struct fixture *f = *state;
    enum ph_metadata_refusal refusal;
    const struct ph_metadata_entry good_and_long[] = {
        {PH_BYTES("/private/a"), PH_BYTES("x"), true},
        {PH_BYTES("/private/b"), PH_BYTES("123456789012345678901"), true}};
    assert_int_equal(set_many(f, &f->alice, "INBOX", good_and_long, 2, &refusal), PH_ELIMIT);
    assert_int_equal(refusal, PH_METADATA_TOO_LONG);
    assert_string_equal(get(f, "INBOX", "/private/a"), "/private/a=NIL "); /* none of them */

    const struct ph_metadata_entry four[] = {{PH_BYTES("/private/a"), PH_BYTES("1"), true},
                                             {PH_BYTES("/private/b"), PH_BYTES("1"), true},
                                             {PH_BYTES("/private/c"), PH_BYTES("1"), true},
                                             {PH_BYTES("/private/d"), PH_BYTES("1"), true}};
    assert_int_equal(set_many(f, &f->alice, "INBOX", four, 4, &refusal), PH_ELIMIT);
    assert_int_equal(refusal, PH_METADATA_TOO_MANY);
    assert_int_equal(set_many(f, &f->alice, "INBOX", four, 3, &refusal), PH_OK);
    assert_int_equal(set(f, "INBOX", "/shared/d", "1"), PH_OK); /* counted by themselves */
    assert_int_equal(set(f, "INBOX", "/private/a", "2"), PH_OK);
    assert_int_equal(set(f, "INBOX", "/private/d", "1"), PH_ELIMIT);
    /* One goes, another comes; and of two the last counts. */
    const struct ph_metadata_entry exchange[] = {{PH_BYTES("/private/d"), PH_BYTES("x"), true},
                                                 {PH_BYTES("/private/a"), PH_BYTES(""), false},
                                                 {PH_BYTES("/private/d"), PH_BYTES("y"), true}};
    assert_int_equal(set_many(f, &f->alice, "INBOX", exchange, 3, &refusal), PH_OK);
    assert_string_equal(get_deep(f, &f->alice, "INBOX", "/private", 1),
                        "/private/b=1 /private/c=1 /private/d=y ");
}

static void test_of_the_server(void **state)
{
    struct fixture *f = *state;
    const struct ph_access bob = ph_test_mail_access(BOB);
    assert_string_equal(get(f, NULL, "/shared/comment"), "/shared/comment=tea at four ");
    assert_string_equal(get(f, NULL, "/shared/admin"), "/shared/admin=mailto:a@b ");
    assert_int_equal(set(f, NULL, "/shared/comment", "coffee"), PH_EDENIED);
    assert_int_equal(set(f, NULL, "/private/vendor/x/y", "mine"), PH_OK);
    assert_string_equal(get(f, NULL, "/private/vendor/x/y"), "/private/vendor/x/y=mine ");
    assert_string_equal(get_deep(f, &bob, NULL, "/private/vendor/x/y", 0), "/private/vendor/x/y=NIL ");
    assert_string_equal(get(f, "INBOX", "/private/vendor/x/y"), "/private/vendor/x/y=NIL ");
    assert_int_equal(set(f, "INBOX", "/private/vendor/x/y", "early"), PH_OK);
    assert_int_equal(
        ph_mailbox_delete_all(f->mail.mailboxes, &ph_test_mail_administrator, f->alice.user, &f->err), PH_OK);
    struct ph_plan plan;
    ph_plan_init(&plan, &f->mail.arena);
    ph_records_remove(&plan, PH_RECORD_METADATA, f->alice.user);
    assert_int_equal(ph_db_apply(ph_mailboxes_db(f->mail.mailboxes), &plan, &f->err), PH_OK);
    assert_string_equal(get(f, NULL, "/private/vendor/x/y"), "/private/vendor/x/y=NIL ");
    assert_string_equal(get(f, "INBOX", "/private/vendor/x/y"), "/private/vendor/x/y=NIL ");
}

static void test_who_may_what(void **state)
{
    struct fixture *f = *state;
    struct ph_mailbox inbox;
    struct ph_metadata_entry *entries;
    size_t count;
    enum ph_metadata_refusal refusal;
    const struct ph_bytes name = PH_BYTES("/private/a");
    const struct ph_metadata_names names = {&name, 1, 0};
    const struct ph_metadata_entry entry = {name, PH_BYTES("x"), true};
    const struct ph_access bob = ph_test_mail_access(BOB);
    ph_test_mail_open(&f->mail, ALICE, "INBOX", &inbox);
    assert_int_equal(ph_metadata_get(f->mail.mailboxes, &bob, &inbox, &names, &rules, &f->mail.arena,
                                     &entries, &count, &f->err),
                     PH_ENOTFOUND); /* nothing says that there is one */
    assert_int_equal(set_many(f, &bob, "INBOX", &entry, 1, &refusal), PH_ENOTFOUND);

    /* Who may, because he may everything, has notes of his own. */
    bool is_shared = ph_db_traits(f->mail.store.db)->is_shared;
    const struct ph_access root = {.user = ph_id_stored(PH_BYTES(BOB)), .is_administrator = true};
    assert_int_equal(set(f, "INBOX", "/private/a", "hers"), PH_OK);
    assert_int_equal(set_many(f, &root, "INBOX", &entry, 1, &refusal), is_shared ? PH_EINVALID : PH_OK);
    assert_int_equal(refusal, is_shared ? PH_METADATA_NO_PRIVATE : PH_METADATA_TAKEN);
    assert_string_equal(get(f, "INBOX", "/private/a"), "/private/a=hers ");
    assert_string_equal(get_deep(f, &root, "INBOX", "/private/a", 0),
                        is_shared ? "/private/a=NIL " : "/private/a=x ");
    assert_string_equal(get_deep(f, &f->alice, "INBOX", "/private", UINT_MAX), "/private/a=hers ");
}

static void test_notes_follow_their_mailbox(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(create(f, "Work"), PH_OK);
    assert_int_equal(set(f, "Work", "/shared/comment", "tea"), PH_OK);
    assert_int_equal(ph_mailbox_rename(f->mail.mailboxes, &f->alice, f->alice.user, PH_BYTES("Work"),
                                       PH_BYTES("Play"), &f->err),
                     PH_OK);
    assert_string_equal(get(f, "Play", "/shared/comment"), "/shared/comment=tea ");
    assert_int_equal(remove_mailbox(f, "Play"), PH_OK);
    assert_int_equal(create(f, "Play"), PH_OK);
    assert_int_equal(create(f, "Work"), PH_OK);
    assert_string_equal(get(f, "Play", "/shared/comment"), "/shared/comment=NIL ");
    assert_string_equal(get(f, "Work", "/shared/comment"), "/shared/comment=NIL ");
    /* INBOX keeps its own, and the new mailbox has them too. */
    assert_int_equal(set(f, "INBOX", "/private/comment", "in"), PH_OK);
    assert_int_equal(ph_mailbox_rename(f->mail.mailboxes, &f->alice, f->alice.user, PH_BYTES("INBOX"),
                                       PH_BYTES("Past"), &f->err),
                     PH_OK);
    assert_string_equal(get(f, "INBOX", "/private/comment"), "/private/comment=in ");
    assert_string_equal(get(f, "Past", "/private/comment"), "/private/comment=in ");
}

static void test_uses_are_metadata(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(create(f, "Sent"), PH_OK);
    assert_int_equal(create(f, "Post"), PH_OK);
    assert_string_equal(get(f, "Sent", "/private/specialuse"), "/private/specialuse=\\Sent ");
    assert_int_equal(set(f, "Post", "/private/specialuse", "\\sent \\Drafts"), PH_OK);
    assert_string_equal(get_deep(f, &f->alice, "Post", "/private", 1),
                        "/private/specialuse=\\Drafts \\Sent ");
    assert_string_equal(get(f, "Sent", "/private/specialuse"), "/private/specialuse=NIL ");
    assert_int_equal(set(f, "Post", "/private/specialuse", NULL), PH_OK);
    assert_int_equal(uses_of(f, "Post"), 0);
    assert_int_equal(uses_of(f, "Sent"), 0); /* nobody's, by somebody's wish */
    assert_int_equal(set(f, "Post", "/private/specialuse", "\\All"), PH_EINVALID);
    assert_int_equal(set(f, "Post", "/private/specialuse", "Sent"), PH_EINVALID);
    assert_int_equal(set(f, "INBOX", "/private/specialuse", "\\Sent"), PH_EINVALID);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(test_##name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(names_say_what_nobody_gave),
        TEST(a_use_follows_its_mailbox),
        TEST(uses_that_cannot_be),
        TEST(what_is_noted_is_there),
        TEST(depth),
        TEST(octets_that_are_no_text),
        TEST(limits),
        TEST(of_the_server),
        TEST(who_may_what),
        TEST(notes_follow_their_mailbox),
        TEST(uses_are_metadata),
    };
#undef TEST
    int failed = 0;
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        engine = &ph_test_engines[i];
        failed += cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
    }
    return failed;
}
