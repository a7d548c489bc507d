/* SPDX-License-Identifier: Apache-2.0 */
/* The steps for mailboxes and messages, on rows in their old form. tests/cassandra/test_james_3_9.py has those for James's tables. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "account/record_rows.h"
#include "admin/core/operations.h"
#include "db/statement_ids.h"
#include "mailbox/caps.h"
#include "mailbox/test_mail.h"
#include "mailbox/tree/catalog.h"
#include "mailbox/tree/manage.h"
#include "mailbox/tree/metadata.h"
#include "mailbox/tree/uses.h"
#include "mime/summary.h"
#include "store/mailbox/annotation.h"
#include "store/message/state.h"
#include "upgrade/ids/ids.h"

#define ALICE "alice@example.org"
#define BOB "bob@example.org"
#define CAROL "carol@example.org"

static const struct ph_test_engine *engine;

struct fixture {
    struct ph_test_mail mail;
    struct ph_access alice;
    struct ph_plan plan;
    struct ph_buf said;
    struct ph_error err;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    ph_test_mail_init(&f->mail, engine);
    ph_buf_init(&f->said, SIZE_MAX);
    ph_plan_init(&f->plan, &f->mail.arena);
    f->alice = ph_test_mail_access(ALICE);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;
    ph_buf_fini(&f->said);
    ph_test_mail_fini(&f->mail);
    free(f);
    return 0;
}

static void note(const char *text, const char *statement, void *ctx)
{
    (void)statement;
    ph_buf_printf(ctx, "%s\n", text);
}

/* Returns what STEP reported. */
static const char *run(struct fixture *f, int (*step)(const struct ph_upgrade *, struct ph_error *),
                       unsigned level)
{
    const struct ph_admin admin = {
        .db = f->mail.store.db, .mailboxes = f->mail.mailboxes, .clock = &ph_clock_system};
    const struct ph_upgrade_report report = {.each = note, .ctx = &f->said};
    ph_buf_clear(&f->said);
    if (step(&(struct ph_upgrade){.admin = &admin, .origin.level = level, .report = &report}, &f->err) !=
        PH_OK) {
        fail_msg("%s", f->err.text);
    }
    return ph_buf_cstr(&f->said);
}

static void apply(struct fixture *f)
{
    assert_int_equal(ph_db_apply(f->mail.store.db, &f->plan, &f->err), PH_OK);
    ph_plan_init(&f->plan, &f->mail.arena);
}

static struct ph_mailbox create(struct fixture *f, const char *user, const char *name, unsigned uses)
{
    const struct ph_access access = ph_test_mail_access(user);
    struct ph_mailbox mailbox;
    assert_int_equal(
        uses == 0 ? ph_mailbox_create(f->mail.mailboxes, &access, access.user, ph_bytes_str(name), &f->err)
                  : ph_mailbox_create_for(f->mail.mailboxes, &access, access.user, ph_bytes_str(name), uses,
                                          &f->err),
        PH_OK);
    ph_test_mail_open(&f->mail, user, name, &mailbox);
    return mailbox;
}

/* ---- Special uses ---- */

static unsigned uses_of(struct fixture *f, const struct ph_mailbox *mailbox)
{
    unsigned uses = 0;
    assert_int_equal(ph_uses_get(f->mail.mailboxes, &f->alice, mailbox, &uses, &f->err), PH_OK);
    return uses;
}

static void delete (struct fixture *f, const struct ph_mailbox *mailbox)
{
    assert_int_equal(ph_mailbox_delete(f->mail.mailboxes, &f->alice, mailbox->user, mailbox->name, &f->err),
                     PH_OK);
}

static void test_no_folder_gains_a_use(void **state)
{
    static const char *const names[] = {"Archives",  "Junk Email",    "Junk E-mail",   "Sent Items",
                                        "Sent Mail", "Sent Messages", "Deleted Items", "Deleted Messages"};
    struct fixture *f = *state;
    struct ph_mailbox folders[sizeof names / sizeof names[0]];
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        folders[i] = create(f, ALICE, names[i], 0);
    }
    assert_int_equal(uses_of(f, &folders[0]), PH_USE_ARCHIVE);
    assert_non_null(strstr(run(f, ph_upgrade_special_uses, 3),
                           ALICE ": \"Deleted Items\" stays an ordinary folder, without \\Trash\n"));
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        assert_int_equal(uses_of(f, &folders[i]), 0);
    }
    assert_string_equal(run(f, ph_upgrade_special_uses, 3), "");
}

static void test_folders_keep_the_uses_that_they_had(void **state)
{
    struct fixture *f = *state;
    const struct ph_mailbox given = create(f, ALICE, "Sent Items", PH_USE_SENT);
    const struct ph_mailbox spam = create(f, ALICE, "Spam", 0);
    assert_string_equal(run(f, ph_upgrade_special_uses, 0), "");
    const struct ph_mailbox deleted = create(f, ALICE, "Deleted Items", 0);
    assert_string_equal(run(f, ph_upgrade_special_uses, 4), "");
    assert_int_equal(uses_of(f, &given), PH_USE_SENT);
    assert_int_equal(uses_of(f, &spam), PH_USE_JUNK);
    assert_int_equal(uses_of(f, &deleted), PH_USE_TRASH);
}

static void test_only_the_existing_folder_stays_ordinary(void **state)
{
    struct fixture *f = *state;
    struct ph_mailbox deleted = create(f, ALICE, "Deleted Items", 0);
    (void)run(f, ph_upgrade_special_uses, 0);
    const struct ph_mailbox trash = create(f, ALICE, "Trash", 0);
    assert_int_equal(uses_of(f, &trash), PH_USE_TRASH);
    delete (f, &trash);
    assert_int_equal(uses_of(f, &deleted), 0);

    assert_int_equal(ph_uses_set(f->mail.mailboxes, &f->alice, &deleted, PH_USE_TRASH, &f->plan, &f->err),
                     PH_OK);
    apply(f);
    assert_int_equal(uses_of(f, &deleted), PH_USE_TRASH);
    delete (f, &deleted);
    deleted = create(f, ALICE, "Deleted Items", 0);
    assert_int_equal(uses_of(f, &deleted), PH_USE_TRASH);
}

/* ---- Catalogs ---- */

static bool is_in_catalog(struct fixture *f, const struct ph_mailbox_row *row)
{
    struct ph_catalog_owner owner;
    assert_int_equal(ph_catalog_find_owner(f->mail.mailboxes, row, &owner, &f->err), PH_OK);
    return owner.is_listed;
}

static void test_mailboxes_enter_the_catalog(void **state)
{
    struct fixture *f = *state;
    const struct ph_mailbox_caps *caps = ph_mailboxes_caps(f->mail.mailboxes);
    const struct ph_mailbox_row row = {ph_uuid_gen_next(&f->mail.store.ids), ph_id_stored(PH_BYTES(ALICE)),
                                       PH_BYTES("Work"), 7};
    ph_store_mailbox_add(&f->plan, &row, 0);
    apply(f);
    assert_false(is_in_catalog(f, &row));
    (void)run(f, ph_upgrade_catalogs, 0);
    assert_int_equal(is_in_catalog(f, &row), caps->has_catalog && !caps->has_james_names);
    struct ph_mailbox work;
    ph_test_mail_open(&f->mail, ALICE, "Work", &work);
    assert_true(ph_uuid_eq(&work.id, &row.id));
    assert_int_equal(work.uid_validity, 7);
}

/* ---- Private metadata ---- */

static void put_private(struct fixture *f, const char *reader, const struct ph_mailbox *mailbox)
{
    const struct ph_uuid id = ph_record_reader_id(ph_id_stored(ph_bytes_str(reader)));
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&id, text);
    const char *key = ph_arena_printf(&f->mail.arena, "/of/%s/private/comment", text);
    ph_store_annotation_put(&f->plan, &mailbox->id,
                            &(struct ph_annotation){ph_bytes_str(key), ph_bytes_str(reader)});
    apply(f);
}

static int note_value(const struct ph_annotation *annotation, void *ctx)
{
    ph_buf_bytes(ctx, annotation->value);
    return 0;
}

static const char *values_of(struct fixture *f, const struct ph_mailbox *mailbox)
{
    ph_buf_clear(&f->said);
    assert_int_equal(ph_store_annotation_list(f->mail.store.db, &mailbox->id, PH_BYTES("/"), note_value,
                                              &f->said, &f->err),
                     PH_OK);
    return ph_buf_cstr(&f->said);
}

static void test_a_removal_finds_private_metadata(void **state)
{
    struct fixture *f = *state;
    if (ph_mailboxes_caps(f->mail.mailboxes)->private_metadata_is_owner_only) {
        return; /* no other user can have private metadata there */
    }
    const struct ph_mailbox work = create(f, ALICE, "Work", 0);
    const struct ph_mailbox home = create(f, ALICE, "Home", 0);
    (void)create(f, BOB, "Own", 0);
    (void)create(f, CAROL, "Own", 0);
    put_private(f, BOB, &work);
    put_private(f, BOB, &home);
    put_private(f, CAROL, &work);
    (void)run(f, ph_upgrade_private_metadata, 0);
    assert_int_equal(ph_metadata_forget_reader(f->mail.mailboxes, ph_id_stored(PH_BYTES(BOB)), &f->err),
                     PH_OK);
    assert_string_equal(values_of(f, &work), CAROL);
    assert_string_equal(values_of(f, &home), "");
}

/* ---- Ids ---- */

#define SECOND_ALICE ALICE "#5"

static void check_owner(struct fixture *f, const struct ph_mailbox *mailbox, const char *user)
{
    struct ph_mailbox_row path = {.user = ph_id_stored(ph_bytes_str(user)), .name = mailbox->name};
    struct ph_mailbox_row own = {.id = mailbox->id};
    assert_int_equal(ph_store_mailbox_get(f->mail.store.db, &path, &f->err), PH_OK);
    assert_true(ph_uuid_eq(&path.id, &mailbox->id));
    assert_int_equal(path.uid_validity, mailbox->uid_validity);
    assert_int_equal(ph_store_mailbox_get_by_id(f->mail.store.db, &f->mail.arena, &own, &f->err), PH_OK);
    assert_true(ph_id_eq(own.user, path.user));
}

/* The first Alice was renamed to Bob, and her address has a second holder. Each pass runs twice. */
static int convert_ids(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    static const char *const rows[][2] = {{"1/" ALICE, "5\n" SECOND_ALICE "\n" ALICE},
                                          {"1/" BOB, "4\n" ALICE "\n" BOB},
                                          {"o/" ALICE, BOB},
                                          {"3/" SECOND_ALICE, ALICE "\n"},
                                          {"0/" ALICE, SECOND_ALICE},
                                          {"0/" BOB, ALICE}};
    const struct ph_upgrade_move moves[] = {{{PH_BYTES(BOB)}, {PH_BYTES(ALICE "#")}},
                                            {{PH_BYTES(ALICE)}, {PH_BYTES(SECOND_ALICE)}},
                                            {{PH_BYTES(ALICE "#")}, {PH_BYTES(ALICE)}}};
    struct ph_account_states *states = ph_account_states_new(upgrade->admin->db, upgrade->admin->clock);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        ph_account_states_add_row(states, ph_bytes_str(rows[i][0]), ph_bytes_str(rows[i][1]));
    }
    const struct ph_upgrade_ids passes[] = {{upgrade, states, true, moves, 2},
                                            {upgrade, states, false, moves + 2, 1}};
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < 4; i++) {
        result = ph_upgrade_ids_of_mailboxes(&passes[i / 2], err);
    }
    ph_account_states_free(&states);
    return result;
}

static void test_mailboxes_pass_to_ids(void **state)
{
    struct fixture *f = *state;
    if (ph_mailboxes_caps(f->mail.mailboxes)->has_james_names) {
        return; /* ids are the addresses there */
    }
    const struct ph_mailbox of_bob = create(f, BOB, "Work", 0);
    const struct ph_mailbox in_vault = create(f, BOB "#deleted", "Work", 0);
    const struct ph_mailbox of_alice = create(f, ALICE, "Work", 0);
    const struct ph_mailbox of_carol = create(f, CAROL, "Work", 0);
    put_private(f, BOB, &of_carol);
    put_private(f, ALICE, &of_carol);
    (void)run(f, convert_ids, 0);
    check_owner(f, &of_bob, ALICE);
    check_owner(f, &in_vault, ALICE "#deleted");
    check_owner(f, &of_alice, SECOND_ALICE);
    check_owner(f, &of_carol, CAROL);
    struct ph_mailbox_row old = {.user = ph_id_stored(PH_BYTES(BOB)), .name = of_bob.name};
    assert_int_equal(ph_store_mailbox_get(f->mail.store.db, &old, &f->err), PH_ENOTFOUND);
    (void)run(f, ph_upgrade_private_metadata, 0);
    assert_int_equal(
        ph_metadata_forget_reader(f->mail.mailboxes, ph_id_stored(PH_BYTES(SECOND_ALICE)), &f->err), PH_OK);
    assert_string_equal(values_of(f, &of_carol), BOB);
}

/* ---- Previews ---- */

/* Stores a message with the preview "old". */
static struct ph_uuid deliver(struct fixture *f, const char *type, const char *body)
{
    const char *header = ph_arena_printf(&f->mail.arena, "Content-Type: %s\r\n\r\n", type);
    struct ph_append message = {.preview = PH_BYTES("old"), .has_summary = true};
    struct ph_summary summary;
    ph_summary_init(&summary);
    ph_summary_feed(&summary, ph_bytes_str(header));
    ph_summary_feed(&summary, ph_bytes_str(body));
    ph_summary_finish(&summary, (struct ph_bytes){0}, &message.envelope, &message.bodystructure);
    assert_int_equal(ph_test_mail_append(&f->mail, ALICE, "INBOX", header, body, &message, &f->plan, &f->err),
                     PH_OK);
    apply(f);
    ph_summary_fini(&summary);
    return message.message_id;
}

static const char *preview_of(struct fixture *f, const struct ph_uuid *id)
{
    struct ph_mailbox inbox;
    struct ph_message_state state;
    ph_test_mail_open(&f->mail, ALICE, "INBOX", &inbox);
    assert_int_equal(
        ph_store_message_state_get(f->mail.store.db, &inbox.id, id, 1, &f->mail.arena, &state, &f->err),
        PH_OK);
    assert_true(state.exists);
    return ph_arena_strdup(&f->mail.arena, state.row.preview);
}

static void test_previews_that_may_differ_are_replaced_once(void **state)
{
    struct fixture *f = *state;
    if (engine->is_shared) {
        return; /* a keyspace that is shared with James stores no previews */
    }
    const struct ph_uuid html = deliver(f, "text/html", "<p>New text</p>\r\n");
    const struct ph_uuid plain = deliver(f, "text/plain", "New text\r\n");
    assert_string_equal(run(f, ph_upgrade_previews, 0), "previews replaced: 1\n");
    assert_string_equal(preview_of(f, &html), "New text");
    assert_string_equal(preview_of(f, &plain), "old");
    const struct ph_uuid later = deliver(f, "text/html", "<p>New text</p>\r\n");
    assert_string_equal(run(f, ph_upgrade_previews, 0), "");
    assert_string_equal(preview_of(f, &later), "old");
}

static void test_a_store_with_marked_ids_is_not_walked(void **state)
{
    struct fixture *f = *state;
    ph_uuid_gen_mark(&f->mail.store.ids);
    (void)deliver(f, "text/html", "<p>New text</p>\r\n");
    assert_string_equal(run(f, ph_upgrade_previews, 0), "");
    assert_int_equal(ph_test_count(f->mail.store.db, PH_STMT_METADATA_WALK_TRUTH), 0);
}

static void test_missing_content_does_not_stop_the_previews(void **state)
{
    struct fixture *f = *state;
    if (!ph_db_traits(f->mail.store.db)->is_local) {
        return; /* the test removes the segment files */
    }
    const struct ph_uuid lost = deliver(f, "text/html", "<p>Lost</p>\r\n");
    ph_test_remove_tree(ph_arena_printf(&f->mail.arena, "%s/segments", f->mail.store.directory));
    ph_test_mail_restart(&f->mail);
    const struct ph_uuid kept = deliver(f, "text/html", "<p>Kept</p>\r\n");
    assert_non_null(strstr(run(f, ph_upgrade_previews, 0), "keep their previews: 1;"));
    assert_string_equal(preview_of(f, &lost), "old");
    assert_string_equal(preview_of(f, &kept), "Kept");
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(test_##name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(no_folder_gains_a_use),
        TEST(folders_keep_the_uses_that_they_had),
        TEST(only_the_existing_folder_stays_ordinary),
        TEST(mailboxes_enter_the_catalog),
        TEST(mailboxes_pass_to_ids),
        TEST(a_removal_finds_private_metadata),
        TEST(previews_that_may_differ_are_replaced_once),
        TEST(a_store_with_marked_ids_is_not_walked),
        TEST(missing_content_does_not_stop_the_previews),
    };
#undef TEST
    int failed = 0;
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        engine = &ph_test_engines[i];
        failed += cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
    }
    return failed;
}
