/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What acl.h, rights.h and shares.h promise, on every engine. Where an Apache James has the lists, they are written as it writes
 * them; ph_acl_set refuses there.
 */
#include "account/accounts.h"
#include "account/ids.h"
#include "mailbox/acl/acl.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "db/statement_ids.h"
#include "mailbox/acl/owners.h"
#include "mailbox/acl/shares.h"
#include "mailbox/message/copy.h"
#include "mailbox/owner.h"
#include "mailbox/test_mail.h"
#include "mailbox/tree/adopt.h"
#include "mailbox/tree/manage.h"
#include "store/account/domain.h"
#include "store/account/user.h"
#include "store/mailbox/acl.h"

#define ID(text) ph_id_stored(ph_bytes_str(text))
#define ALICE "alice@example.org"
#define BOB "bob@example.org"
#define CAROL "carol@example.org"

static const struct ph_test_engine *engine;

struct fixture {
    struct ph_test_mail mail;
    struct ph_mailboxes *all;
    struct ph_accounts *accounts; /* NULL in most tests */
    struct ph_error err;
    struct ph_access alice;
    struct ph_access bob;
    struct ph_access carol;
    bool is_shared; /* with James */
};

static void add_user(struct fixture *f, const char *name)
{
    struct ph_plan plan;
    const struct ph_user_row row = {.id = ID(name), .password = PH_BYTES("x"), .alg = PH_BYTES("SHA-512")};
    ph_plan_init(&plan, &f->mail.arena);
    ph_store_user_add(&plan, &row, PH_BYTES("example.org"));
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
}

static int setup(void **state)
{
    static const char *const users[] = {ALICE, BOB, CAROL};
    struct fixture *f = calloc(1, sizeof *f);
    ph_test_mail_init(&f->mail, engine);
    f->all = f->mail.mailboxes;
    f->alice = ph_test_mail_access(ALICE);
    f->bob = ph_test_mail_access(BOB);
    f->carol = ph_test_mail_access(CAROL);
    f->is_shared = ph_db_traits(f->mail.store.db)->is_shared;
    struct ph_plan plan;
    ph_plan_init(&plan, &f->mail.arena);
    ph_store_domain_add(&plan, PH_BYTES("example.org"));
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
    for (unsigned i = 0; i < 3; i++) {
        add_user(f, users[i]);
    }
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    ph_accounts_free(&f->accounts);
    ph_test_mail_fini(&f->mail);
    free(f);
    return 0;
}

static void create(struct fixture *f, const char *name)
{
    assert_int_equal(ph_mailbox_create(f->all, &f->alice, ID(ALICE), ph_bytes_str(name), &f->err), PH_OK);
}

/* As James changes a list: of another process, so it is read anew. */
static void put_as_james(struct fixture *f, const char *name, const char *who, unsigned rights)
{
    struct ph_mailbox mailbox;
    struct ph_plan plan;
    char letters[PH_RIGHTS_TEXT_MAX];
    char words[2 * PH_RIGHTS_TEXT_MAX] = "";
    assert_int_equal(ph_mailbox_open_made(f->all, &f->alice, ID(ALICE), ph_bytes_str(name), &f->mail.arena,
                                          &mailbox, &f->err),
                     PH_OK);
    ph_rights_format(rights, false, letters);
    for (const char *letter = letters; *letter != '\0'; letter++) {
        size_t len = strlen(words);
        snprintf(words + len, sizeof words - len, "%s%c", len == 0 ? "" : " ", *letter);
    }
    ph_plan_init(&plan, &f->mail.arena);
    if (rights == 0) {
        ph_store_acl_remove(&plan, &mailbox.id, ph_bytes_str(who));
    } else {
        const struct ph_acl_row row = {ph_bytes_str(who), ph_bytes_str(words)};
        ph_store_acl_put(&plan, &mailbox.id, &row, (struct ph_bytes){NULL, 0});
    }
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
    ph_shares_forget(f->all);
}

/* WHO has RIGHTS to Alice's mailbox NAME, and no others. */
static void share_rights(struct fixture *f, const char *name, const char *who, unsigned rights)
{
    if (f->is_shared) {
        put_as_james(f, name, who, rights);
    } else if (ph_acl_set(f->all, &f->alice, ID(ALICE), ph_bytes_str(name), ph_bytes_str(who), PH_ACL_REPLACE,
                          rights, &f->err) != PH_OK) {
        fail_msg("%s", f->err.text);
    }
}

static void share(struct fixture *f, const char *name, const char *who, const char *letters)
{
    unsigned rights;
    assert_true(ph_rights_parse(ph_bytes_str(letters), &rights));
    share_rights(f, name, who, rights);
}

static int open_as(struct fixture *f, const struct ph_access *who, const char *name,
                   struct ph_mailbox *out_mailbox)
{
    return ph_mailbox_open(f->all, who, ID(ALICE), ph_bytes_str(name), &f->mail.arena, out_mailbox, &f->err);
}

static int add_name(const struct ph_mailbox *mailbox, void *ctx)
{
    struct ph_buf *names = ctx;
    ph_buf_bytes(names, mailbox->name);
    ph_buf_byte(names, ' ');
    return 0;
}

static void expect_shared(struct fixture *f, const struct ph_access *who, const char *names)
{
    struct ph_buf found = PH_BUF(4096);
    assert_int_equal(ph_mailbox_list_shared(f->all, who, add_name, &found, &f->err), PH_OK);
    assert_string_equal(ph_buf_cstr(&found), names);
    ph_buf_fini(&found);
}

/* ---- Sharing ---- */

static void what_is_shared_is_found_and_nothing_else(void **state)
{
    struct fixture *f = *state;
    struct ph_mailbox mailbox;
    struct ph_uuid id;
    struct ph_message message;
    create(f, "Work");
    create(f, "Private");
    assert_int_equal(ph_test_mail_deliver(&f->mail, ALICE, "Work", "a: b\r\n\r\n", "c\r\n", &id), PH_OK);
    expect_shared(f, &f->bob, "");
    share(f, "Work", BOB, "lr");
    share(f, "INBOX", BOB, "i");
    expect_shared(f, &f->bob, "Work ");
    expect_shared(f, &f->carol, "");
    assert_int_equal(open_as(f, &f->bob, "Work", &mailbox), PH_OK);
    assert_true(ph_id_eq(mailbox.user, ID(ALICE)));
    assert_int_equal(ph_message_get(f->all, &f->bob, &mailbox, &id, &message, &f->err), PH_OK);
    assert_int_equal(open_as(f, &f->bob, "Private", &mailbox), PH_ENOTFOUND);
    assert_int_equal(open_as(f, &f->carol, "Work", &mailbox), PH_ENOTFOUND);
    assert_int_equal(open_as(f, &f->bob, "INBOX", &mailbox), PH_OK);
    assert_int_equal(ph_message_get(f->all, &f->bob, &mailbox, &id, &message, &f->err), PH_ENOTFOUND);
    /* To all but one. */
    share(f, "Private", "anyone", "lrs");
    share(f, "Private", "-" BOB, "rs");
    expect_shared(f, &f->bob, "Private Work ");
    expect_shared(f, &f->carol, "Private ");
    assert_int_equal(open_as(f, &f->bob, "Private", &mailbox), PH_OK);
    assert_int_equal(ph_rights_check(f->all, &f->bob, &mailbox, PH_RIGHT_READ, &f->err), PH_EDENIED);
    assert_int_equal(ph_rights_check(f->all, &f->carol, &mailbox, PH_RIGHT_READ, &f->err), PH_OK);
    share(f, "Work", BOB, "");
    expect_shared(f, &f->bob, "Private ");
}

static void a_change_leaves_no_right_that_was_there(void **state)
{
    struct fixture *f = *state;
    struct ph_mailbox mailbox;
    struct ph_plan plan;
    unsigned rights;
    create(f, "Work");
    assert_int_equal(open_as(f, &f->alice, "Work", &mailbox), PH_OK);
    const struct ph_acl_row rows[] = {{PH_BYTES(BOB), PH_BYTES("l r s w i p k x t e a c d")},
                                      {PH_BYTES(BOB), PH_BYTES("l")}};
    for (unsigned i = 0; i < 2; i++) {
        ph_plan_init(&plan, &f->mail.arena);
        ph_store_acl_put(&plan, &mailbox.id, &rows[i], i == 0 ? (struct ph_bytes){NULL, 0} : rows[0].rights);
        assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &f->err), PH_OK);
    }
    ph_shares_forget(f->all);
    assert_int_equal(ph_rights_of(f->all, &f->bob, &mailbox, &rights, &f->err), PH_OK);
    assert_int_equal(rights, PH_RIGHT_LOOKUP);
}

static void what_somebody_shares_with_anyone_hides_nothing_else(void **state)
{
    struct fixture *f = *state;
    create(f, "Work");
    share(f, "Work", BOB, "lr");
    enum { AT_ONCE = 500 };
    struct ph_plan plan;
    ph_plan_init(&plan, &f->mail.arena);
    for (unsigned i = 0; i < PH_SHARES_MAX; i++) {
        struct ph_uuid mailbox = {.b = {[6] = 0x10, [8] = 0x80}}; /* one with a time */
        memcpy(mailbox.b + sizeof mailbox.b - sizeof i, &i, sizeof i);
        ph_plan_add(&plan, PH_STAGE_PROJECTION, PH_STMT_ACL_MAILBOX_PUT, ph_text(PH_BYTES("anyone")),
                    ph_uuid_value(&mailbox), ph_text(PH_BYTES("l r")));
        if (plan.count == AT_ONCE) {
            if (ph_db_apply(f->mail.store.db, &plan, &f->err) != PH_OK) {
                fail_msg("%s", f->err.text);
            }
            ph_plan_init(&plan, &f->mail.arena);
        }
    }
    assert_int_equal(plan.count, 0);
    ph_shares_forget(f->all);
    expect_shared(f, &f->bob, "Work ");
}

/* What costs the same and says the same cannot be told apart. */
static void nothing_tells_of_a_mailbox_that_is_hidden(void **state)
{
    struct fixture *f = *state;
    static const char *const names[] = {"Hidden", "Absent", "INBOX", "Hidden.Below"};
    create(f, "Hidden");
    create(f, "Work");
    share(f, "Work", BOB, "lr");
    expect_shared(f, &f->bob, "Work ");
    struct ph_test_cost before = ph_test_cost(f->mail.store.db);
    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++) {
        struct ph_bytes name = ph_bytes_str(names[i]);
        struct ph_mailbox mailbox;
        struct ph_append append = {.create_mailbox = true};
        struct ph_acl_entry *entries;
        size_t count;
        struct ph_plan plan;
        ph_plan_init(&plan, &f->mail.arena);
        for (unsigned twice = 0; twice < 2; twice++) {
            assert_int_equal(open_as(f, &f->bob, names[i], &mailbox), PH_ENOTFOUND);
            assert_int_equal(ph_mailbox_append(f->all, &f->bob, ID(ALICE), name, &append, &plan, &f->err),
                             PH_ENOTFOUND);
            assert_int_equal(
                ph_acl_get(f->all, &f->bob, ID(ALICE), name, &f->mail.arena, &entries, &count, &f->err),
                PH_ENOTFOUND);
            assert_int_equal(ph_acl_set(f->all, &f->bob, ID(ALICE), name, PH_BYTES(BOB), PH_ACL_ADD,
                                        PH_RIGHT_READ, &f->err),
                             PH_ENOTFOUND);
            assert_int_equal(ph_mailbox_create(f->all, &f->bob, ID(ALICE), name, &f->err), PH_EDENIED);
            assert_int_equal(ph_mailbox_rename(f->all, &f->bob, ID(ALICE), name, PH_BYTES("New"), &f->err),
                             PH_ENOTFOUND);
            assert_int_equal(ph_mailbox_delete(f->all, &f->bob, ID(ALICE), name, &f->err), PH_ENOTFOUND);
        }
    }
    struct ph_test_cost after = ph_test_cost(f->mail.store.db);
    assert_int_equal(after.reads, before.reads);
    assert_int_equal(after.writes, before.writes);
}

static void nothing_is_written_to_withdraw_what_nobody_could_give(void **state)
{
    struct fixture *f = *state;
    create(f, "Work");
    struct ph_test_cost before = ph_test_cost(f->mail.store.db);
    assert_int_equal(ph_acl_set(f->all, &f->alice, ID(ALICE), PH_BYTES("Work"),
                                PH_BYTES("nobody@example.org"), PH_ACL_REMOVE, PH_RIGHTS_ALL, &f->err),
                     ph_db_traits(f->mail.store.db)->is_shared ? PH_EINVALID : PH_OK);
    assert_int_equal(ph_test_cost(f->mail.store.db).writes, before.writes);
}

static void the_owner_has_all_rights_always(void **state)
{
    struct fixture *f = *state;
    struct ph_mailbox mailbox;
    create(f, "Work");
    if (f->is_shared) {
        put_as_james(f, "Work", "-" ALICE, PH_RIGHTS_ALL);
    } else {
        assert_int_equal(ph_acl_set(f->all, &f->alice, ID(ALICE), PH_BYTES("Work"), PH_BYTES("Alice"),
                                    PH_ACL_REPLACE, PH_RIGHT_READ, &f->err),
                         PH_EINVALID);
        assert_int_equal(ph_acl_set(f->all, &f->alice, ID(ALICE), PH_BYTES("Work"), PH_BYTES("-" ALICE),
                                    PH_ACL_ADD, PH_RIGHTS_ALL, &f->err),
                         PH_EINVALID);
    }
    share(f, "Work", "-anyone", "lrswipkxtea");
    uint64_t asked = ph_test_count(f->mail.store.db, PH_STMT_ACL_LIST);
    asked += ph_test_count(f->mail.store.db, PH_STMT_ACL_MAILBOXES);
    assert_int_equal(open_as(f, &f->alice, "Work", &mailbox), PH_OK);
    assert_int_equal(ph_rights_check(f->all, &f->alice, &mailbox, PH_RIGHTS_ALL, &f->err), PH_OK);
    asked -= ph_test_count(f->mail.store.db, PH_STMT_ACL_LIST);
    asked -= ph_test_count(f->mail.store.db, PH_STMT_ACL_MAILBOXES);
    assert_int_equal(asked, 0); /* one's own cost nothing */
    assert_int_equal(ph_mailbox_delete(f->all, &f->alice, ID(ALICE), PH_BYTES("Work"), &f->err), PH_OK);
}

static void identifiers_are_of_users(void **state)
{
    struct fixture *f = *state;
    static const struct {
        const char *identifier;
        int result;
    } cases[] = {
        {"bob", PH_OK},          {"BOB@Example.ORG", PH_OK}, {"Anyone", PH_OK},      {"-carol", PH_OK},
        {"nobody", PH_EINVALID}, {"-nobody", PH_EINVALID},   {"$team", PH_EINVALID}, {"", PH_EINVALID},
        {"-", PH_EINVALID},      {"bob@", PH_EINVALID},      {"--bob", PH_EINVALID}, {"a b", PH_EINVALID},
    };
    struct ph_acl_entry *entries;
    size_t count;
    create(f, "Work");
    for (unsigned i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        int result = ph_acl_set(f->all, &f->alice, ID(ALICE), PH_BYTES("Work"),
                                ph_bytes_str(cases[i].identifier), PH_ACL_ADD, PH_RIGHT_LOOKUP, &f->err);
        assert_int_equal(result, f->is_shared ? PH_EINVALID : cases[i].result);
    }
    assert_int_equal(
        ph_acl_get(f->all, &f->alice, ID(ALICE), PH_BYTES("Work"), &f->mail.arena, &entries, &count, &f->err),
        PH_OK);
    assert_int_equal(count, f->is_shared ? 1 : 4);
    assert_true(ph_bytes_eq(entries[0].identifier, PH_BYTES(ALICE)));
    assert_int_equal(entries[0].rights, PH_RIGHTS_ALL);
}

/* Another node that has the store too. */
static struct ph_mailboxes *start_node(struct fixture *f, const struct ph_clock *clock)
{
    const struct ph_mailboxes_options options = {
        .db = f->mail.store.db,
        .blobs = f->mail.blobs,
        .ids = &f->mail.store.ids,
        .clock = clock,
        .log = &f->mail.store.log,
        .uids = ph_db_traits(f->mail.store.db)->has_conditions ? PH_UIDS_LWT : PH_UIDS_RANDOM,
    };
    struct ph_mailboxes *node;
    assert_int_equal(ph_mailboxes_new(&options, &node, &f->err), PH_OK);
    return node;
}

static void other_nodes_follow_in_time(void **state)
{
    struct fixture *f = *state;
    struct ph_clock_manual manual = {.real_us = ph_real_us(&ph_clock_system), .mono_us = 1};
    const struct ph_clock clock = ph_clock_from_manual(&manual);
    if (ph_db_traits(f->mail.store.db)->is_local) {
        return;
    }
    struct ph_mailboxes *here = f->all;
    struct ph_mailboxes *there = start_node(f, &clock);
    create(f, "Work");
    share(f, "Work", BOB, "lr");
    f->all = there;
    expect_shared(f, &f->bob, "Work ");
    f->all = here;
    share(f, "Work", BOB, "");
    f->all = there;
    expect_shared(f, &f->bob, "Work ");
    manual.mono_us += (uint64_t)PH_SHARES_KEPT_MS * 1000 + 1;
    expect_shared(f, &f->bob, "");
    f->all = here;
    ph_mailboxes_free(&there);
}

/* Who may delete what was called so a moment ago deletes nothing else. */
static void a_name_that_another_node_took_away_leads_nowhere(void **state)
{
    struct fixture *f = *state;
    struct ph_id alice = ID(ALICE);
    struct ph_mailbox mailbox;
    if (ph_db_traits(f->mail.store.db)->is_local) {
        return;
    }
    struct ph_mailboxes *here = f->all;
    struct ph_mailboxes *there = start_node(f, &ph_clock_system);
    create(f, "Work");
    share(f, "Work", BOB, "lrx");
    f->all = there;
    assert_int_equal(open_as(f, &f->bob, "Work", &mailbox), PH_OK);
    assert_int_equal(ph_mailbox_rename(here, &f->alice, alice, PH_BYTES("Work"), PH_BYTES("Kept"), &f->err),
                     PH_OK);
    assert_int_equal(open_as(f, &f->bob, "Work", &mailbox), PH_ENOTFOUND);
    assert_int_equal(ph_mailbox_delete(there, &f->bob, alice, PH_BYTES("Work"), &f->err), PH_ENOTFOUND);
    f->all = here;
    create(f, "Work"); /* another, of which Bob does not know */
    f->all = there;
    assert_int_equal(open_as(f, &f->bob, "Work", &mailbox), PH_ENOTFOUND);
    assert_int_equal(ph_mailbox_delete(there, &f->bob, alice, PH_BYTES("Work"), &f->err), PH_ENOTFOUND);
    f->all = here;
    assert_int_equal(open_as(f, &f->alice, "Kept", &mailbox), PH_OK);
    assert_int_equal(open_as(f, &f->alice, "Work", &mailbox), PH_OK);
    ph_mailboxes_free(&there);
}

static void a_uidvalidity_that_is_taken_over_is_known_to_all(void **state)
{
    struct fixture *f = *state;
    struct ph_adoption adoption;
    struct ph_mailbox mailbox;
    create(f, "Work");
    share(f, "Work", BOB, "lr");
    assert_int_equal(open_as(f, &f->bob, "Work", &mailbox), PH_OK);
    assert_int_equal(ph_mailbox_adopt(f->all, &ph_test_mail_administrator, ID(ALICE), PH_BYTES("Work"), 12345,
                                      1001, false, &f->mail.arena, &adoption, &f->err),
                     PH_OK);
    assert_int_equal(open_as(f, &f->bob, "Work", &mailbox), PH_OK);
    assert_int_equal(mailbox.uid_validity, 12345);
}

/* ---- Where a list goes ---- */

static void a_list_goes_with_its_mailbox(void **state)
{
    struct fixture *f = *state;
    create(f, "Work");
    create(f, "Work.Old");
    share(f, "Work.Old", BOB, "lr");
    assert_int_equal(
        ph_mailbox_rename(f->all, &f->alice, ID(ALICE), PH_BYTES("Work"), PH_BYTES("Play"), &f->err), PH_OK);
    expect_shared(f, &f->bob, "Play.Old ");
    assert_int_equal(ph_mailbox_delete(f->all, &f->alice, ID(ALICE), PH_BYTES("Play.Old"), &f->err), PH_OK);
    expect_shared(f, &f->bob, "");
    /* It has the id that the first one had. */
    create(f, "Work.Old");
    expect_shared(f, &f->bob, "");
}

static void what_a_removed_user_had_nobody_gets(void **state)
{
    struct fixture *f = *state;
    create(f, "Work");
    share(f, "Work", BOB, "lr");
    share(f, "Work", "-" BOB, "r");
    share(f, "Work", CAROL, "lr");
    assert_int_equal(ph_acl_forget_user(f->all, ID(BOB), &f->err), PH_OK);
    expect_shared(f, &f->bob, ""); /* whoever is called so next */
    expect_shared(f, &f->carol, "Work ");
    struct ph_acl_entry *entries;
    size_t count;
    assert_int_equal(
        ph_acl_get(f->all, &f->alice, ID(ALICE), PH_BYTES("Work"), &f->mail.arena, &entries, &count, &f->err),
        PH_OK);
    assert_int_equal(count, 2);
    assert_int_equal(ph_mailbox_delete_all(f->all, &ph_test_mail_administrator, ID(ALICE), &f->err), PH_OK);
    expect_shared(f, &f->carol, "");
}

/* EXPECTED has the identifiers of Alice's mailbox Work, each followed by a blank. */
static void expect_identifiers(struct fixture *f, const char *expected)
{
    struct ph_acl_entry *entries;
    size_t count;
    const char *text = "";
    assert_int_equal(
        ph_acl_get(f->all, &f->alice, ID(ALICE), PH_BYTES("Work"), &f->mail.arena, &entries, &count, &f->err),
        PH_OK);
    for (size_t i = 0; i < count; i++) {
        text = ph_arena_printf(&f->mail.arena, "%s%s ", text,
                               ph_arena_strdup(&f->mail.arena, entries[i].identifier));
    }
    assert_string_equal(text, expected);
}

static void rights_and_kept_names_follow_the_id(void **state)
{
    struct fixture *f = *state;
    struct ph_arena *arena = &f->mail.arena;
    struct ph_id owner;
    struct ph_bytes name;
    if (f->is_shared) {
        return; /* there an id is its address */
    }
    const struct ph_accounts_options options = {.db = f->mail.store.db,
                                                .clock = &ph_clock_system,
                                                .rand = &ph_rand_system,
                                                .argon2_memory_kib = 64,
                                                .argon2_passes = 1};
    assert_int_equal(ph_accounts_new(&options, &f->accounts, &f->err), PH_OK);
    ph_mailboxes_set_accounts(f->all, f->accounts);
    create(f, "Work");
    share(f, "Work", BOB, "lr");
    const struct ph_bytes kept =
        ph_owners_keep(f->all, ID(CAROL), PH_BYTES("Other Users.bob@example_org.Old"), arena);

    assert_int_equal(ph_id_rename(f->accounts, ID(BOB), PH_BYTES("rob@example.org"), PH_NO_ID, &f->err),
                     PH_OK);
    ph_mailboxes_forget_user(f->all, ID(BOB));
    const struct ph_access next = {.user = ph_user_id(f->accounts, PH_BYTES(BOB))};
    expect_identifiers(f, ALICE " rob@example.org ");
    expect_shared(f, &f->bob, "Work ");
    expect_shared(f, &next, "");
    assert_string_equal(ph_arena_strdup(arena, ph_owners_show(f->all, ID(CAROL), kept, arena)),
                        "Other Users.rob@example_org.Old");
    assert_true(ph_owners_parse(f->all, ID(CAROL), PH_BYTES("Other Users.bob@example_org.Old"), arena, &owner,
                                &name));
    assert_true(ph_id_eq(owner, next.user));
    assert_false(ph_owners_parse(f->all, ID(CAROL), ph_other_users_replace(kept, next.user.text, arena),
                                 arena, &owner, &name));

    assert_int_equal(ph_id_retire(f->accounts, ID(BOB), &f->err), PH_OK);
    ph_mailboxes_forget_user(f->all, ID(BOB));
    expect_identifiers(f, ALICE " ");
    expect_shared(f, &f->bob, "");
    assert_int_equal(ph_owners_show(f->all, ID(CAROL), kept, arena).len, 0);
}

static void below_a_mailbox_its_list_holds(void **state)
{
    struct fixture *f = *state;
    struct ph_id alice = ID(ALICE);
    struct ph_mailbox mailbox;
    create(f, "Work");
    create(f, "Work.Hidden");
    share(f, "Work", BOB, "lrk");
    assert_int_equal(ph_mailbox_create(f->all, &f->bob, alice, PH_BYTES("Play"), &f->err), PH_EDENIED);
    assert_int_equal(ph_mailbox_create(f->all, &f->bob, alice, PH_BYTES("Work.Hidden.New"), &f->err),
                     PH_EDENIED); /* the nearest mailbox above counts */
    assert_int_equal(ph_mailbox_create(f->all, &f->bob, alice, PH_BYTES("Work.Far.New"), &f->err),
                     f->is_shared ? PH_EDENIED : PH_OK);
    if (f->is_shared) { /* lists are James's to write */
        create(f, "Work.Far.New");
        expect_shared(f, &f->bob, "Work ");
        share(f, "Work.Far.New", BOB, "lrk");
    }
    expect_shared(f, &f->bob, "Work Work.Far.New ");
    assert_int_equal(open_as(f, &f->alice, "Work.Far.New", &mailbox), PH_OK);
    assert_int_equal(ph_mailbox_delete(f->all, &f->bob, alice, PH_BYTES("Work.Far.New"), &f->err),
                     PH_EDENIED);
    share(f, "Work.Far.New", BOB, "lx");
    assert_int_equal(
        ph_mailbox_rename(f->all, &f->bob, alice, PH_BYTES("Work.Far.New"), PH_BYTES("New"), &f->err),
        PH_EDENIED);
    assert_int_equal(
        ph_mailbox_rename(f->all, &f->bob, alice, PH_BYTES("Work.Far.New"), PH_BYTES("Work.New"), &f->err),
        PH_OK);
    assert_int_equal(ph_mailbox_delete(f->all, &f->bob, alice, PH_BYTES("Work.New"), &f->err), PH_OK);
    expect_shared(f, &f->bob, "Work ");
}

/* ---- Who may do what ---- */

enum { BOXES = 4, WHO = 4, ROUNDS = 1500 };
static const char *const boxes[BOXES] = {"INBOX", "Work", "Work.Old", "Play"};
static const char *const whom[WHO] = {BOB, CAROL, "anyone", "-" BOB};

struct model {
    struct fixture *f;
    uint64_t seed;
    unsigned given[BOXES][WHO];
    struct ph_mailbox mailbox[BOXES];
    struct ph_uuid message[BOXES];
};

static unsigned pick(struct model *model, unsigned below)
{
    model->seed = model->seed * 6364136223846793005U + 1442695040888963407U;
    return (unsigned)(model->seed >> 33) % below;
}

static unsigned rights_of(const struct model *model, unsigned box, unsigned user)
{
    unsigned rights = model->given[box][user] | model->given[box][2];
    rights = user == 0 ? rights & ~model->given[box][3] : rights;
    return (rights & PH_RIGHTS_TO_KNOW) != 0 ? rights : 0;
}

/* What an operation that needs all of NEEDED comes to; with LET_PART, any of them. */
static int expected(unsigned has, unsigned needed, bool let_part)
{
    bool may = let_part ? (has & needed) != 0 : (has & needed) == needed;
    return may ? PH_OK : (has & PH_RIGHT_LOOKUP) != 0 ? PH_EDENIED : PH_ENOTFOUND;
}

static void try_flags(struct model *model, unsigned box, const struct ph_access *who, unsigned has)
{
    static const struct {
        unsigned flags;
        const char *keywords;
        unsigned needed;
    } changes[] = {
        {PH_FLAG_SEEN, "", PH_RIGHT_SEEN},
        {PH_FLAG_DELETED, "", PH_RIGHT_DELETE_MESSAGES},
        {PH_FLAG_FLAGGED, "", PH_RIGHT_WRITE},
        {0, "$Work", PH_RIGHT_WRITE},
        {PH_FLAG_SEEN | PH_FLAG_DELETED | PH_FLAG_DRAFT, "", PH_RIGHTS_OF_FLAGS},
    };
    struct fixture *f = model->f;
    for (unsigned i = 0; i < sizeof changes / sizeof changes[0]; i++) {
        size_t done;
        int result = ph_message_set_flags(f->all, who, &model->mailbox[box], &model->message[box], 1,
                                          i % 2 == 0 ? PH_FLAGS_ADD : PH_FLAGS_REMOVE, changes[i].flags,
                                          ph_bytes_str(changes[i].keywords), &done, &f->err);
        assert_int_equal(result, expected(has, changes[i].needed, true));
    }
}

/* Everything that changes nothing of the model, of one mailbox, by one user. */
static void try_all(struct model *model, unsigned box, unsigned user)
{
    struct fixture *f = model->f;
    const struct ph_access *who = user == 0 ? &f->bob : &f->carol;
    const struct ph_mailbox *mailbox = &model->mailbox[box];
    struct ph_id alice = ID(ALICE);
    struct ph_bytes name = ph_bytes_str(boxes[box]);
    unsigned has = rights_of(model, box, user);
    struct ph_mailbox found;
    struct ph_message message;
    struct ph_message_reader reader;
    struct ph_acl_entry *entries;
    size_t count;
    struct ph_append append = {.create_mailbox = true, .has_message_row = true};
    struct ph_plan plan;
    ph_plan_init(&plan, &f->mail.arena);
    assert_int_equal(open_as(f, who, boxes[box], &found),
                     (has & PH_RIGHTS_TO_KNOW) != 0 ? PH_OK : PH_ENOTFOUND);
    assert_int_equal(ph_message_get(f->all, who, mailbox, &model->message[box], &message, &f->err),
                     expected(has, PH_RIGHT_READ, false));
    int result = ph_message_open(f->all, who, mailbox, &model->message[box], &reader, &f->err);
    assert_int_equal(result, expected(has, PH_RIGHT_READ, false));
    if (result == PH_OK) {
        ph_message_close(&reader);
    }
    assert_int_equal(ph_mailbox_append(f->all, who, alice, name, &append, &plan, &f->err),
                     expected(has, PH_RIGHT_INSERT, false));
    assert_int_equal(
        ph_message_expunge(f->all, who, mailbox, &model->message[box], 1, &plan, &count, &f->err),
        expected(has, PH_RIGHT_EXPUNGE, false));
    assert_int_equal(ph_acl_get(f->all, who, alice, name, &f->mail.arena, &entries, &count, &f->err),
                     expected(has, PH_RIGHT_ADMINISTER, false));
    if (box == 0 || (has & PH_RIGHT_DELETE_MAILBOX) == 0) {
        result = expected(has, PH_RIGHT_DELETE_MAILBOX, false);
        assert_int_equal(ph_mailbox_delete(f->all, who, alice, name, &f->err),
                         result == PH_OK ? PH_EDENIED : result);
    }
    try_flags(model, box, who, has);
}

static void everybody_may_do_what_the_lists_say(void **state)
{
    struct fixture *f = *state;
    struct model model = {.f = f, .seed = ph_real_us(&ph_clock_system)};
    unsigned rounds = ph_db_traits(f->mail.store.db)->is_local ? ROUNDS : ROUNDS / 10;
    print_message("seed %llu\n", (unsigned long long)model.seed);
    struct ph_arena arena; /* of the mailboxes; the fixture's is reset */
    ph_arena_init(&arena, 0);
    for (unsigned i = 0; i < BOXES; i++) {
        if (i > 0) {
            create(f, boxes[i]);
        }
        assert_int_equal(
            ph_test_mail_deliver(&f->mail, ALICE, boxes[i], "a: b\r\n\r\n", "c\r\n", &model.message[i]),
            PH_OK);
        assert_int_equal(ph_mailbox_open(f->all, &f->alice, ID(ALICE), ph_bytes_str(boxes[i]), &arena,
                                         &model.mailbox[i], &f->err),
                         PH_OK);
    }
    for (unsigned round = 0; round < rounds; round++) {
        unsigned box = pick(&model, BOXES);
        unsigned who = pick(&model, WHO);
        /* Few rights or many, and often none. */
        unsigned rights = pick(&model, PH_RIGHTS_ALL + 1);
        rights &= pick(&model, 2) == 0 ? PH_RIGHTS_ALL : pick(&model, PH_RIGHTS_ALL + 1);
        rights = pick(&model, 3) == 0 ? 0 : rights;
        /* James's own row is written over, which ph_store_acl_put does not do. */
        if (f->is_shared && model.given[box][who] != 0) {
            share_rights(f, boxes[box], whom[who], 0);
        }
        share_rights(f, boxes[box], whom[who], rights);
        model.given[box][who] = rights;
        try_all(&model, box, 0);
        try_all(&model, box, 1);
        try_all(&model, pick(&model, BOXES), pick(&model, 2));
        ph_arena_reset(&f->mail.arena);
    }
    ph_arena_fini(&arena);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(what_is_shared_is_found_and_nothing_else),
        TEST(a_change_leaves_no_right_that_was_there),
        TEST(what_somebody_shares_with_anyone_hides_nothing_else),
        TEST(nothing_tells_of_a_mailbox_that_is_hidden),
        TEST(nothing_is_written_to_withdraw_what_nobody_could_give),
        TEST(the_owner_has_all_rights_always),
        TEST(identifiers_are_of_users),
        TEST(other_nodes_follow_in_time),
        TEST(a_name_that_another_node_took_away_leads_nowhere),
        TEST(a_uidvalidity_that_is_taken_over_is_known_to_all),
        TEST(a_list_goes_with_its_mailbox),
        TEST(what_a_removed_user_had_nobody_gets),
        TEST(rights_and_kept_names_follow_the_id),
        TEST(below_a_mailbox_its_list_holds),
        TEST(everybody_may_do_what_the_lists_say),
    };
#undef TEST
    int failed = 0;
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        engine = &ph_test_engines[i];
        failed += cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
    }
    return failed;
}
