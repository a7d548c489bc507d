/* SPDX-License-Identifier: Apache-2.0 */
/* The conversion to ids, on states that the recorded stores of tests/compatibility lack. It is interrupted at each write. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "account/address.h"
#include "account/domain_settings.h"
#include "account/record_rows.h"
#include "account/records.h"
#include "admin/account/forward_author.h"
#include "admin/core/operations.h"
#include "db/account_index.h"
#include "db/plan_observer.h"
#include "db/test_engine.h"
#include "delivery/policy/rules.h"
#include "mailbox/owner.h"
#include "mailbox/test_mail.h"
#include "store/account/admin_token.h"
#include "store/account/app_password.h"
#include "store/account/mapping.h"
#include "store/account/sent_count.h"
#include "store/account/user.h"
#include "store/mailbox/acl.h"
#include "store/mailbox/path.h"
#include "upgrade/ids/table.h"

#define AL "al@a.test"
#define BO "bo@a.test"
#define CY "cy@a.test"
#define INFO "info@a.test"
#define TEAM "team@a.test"
/* When an address was given up, in Unix microseconds. */
#define THEN "1700000000000000"
#define LATER "1700000100000000"
#define ID(text) ph_id_stored(ph_bytes_str(text))

static const struct ph_test_engine *engine;

struct fixture {
    struct ph_test_mail mail;
    struct ph_accounts *accounts;
    struct ph_plan plan;
    struct ph_mailbox shared; /* of Cy */
    struct ph_buf said;
    struct ph_buf found;
    bool has_directory;
    unsigned failing_write;
    unsigned writes;
    struct ph_error err;
};

static void apply(struct fixture *f)
{
    assert_int_equal(ph_db_apply(f->mail.store.db, &f->plan, &f->err), PH_OK);
    ph_plan_init(&f->plan, &f->mail.arena);
}

static void open_accounts(struct fixture *f)
{
    const struct ph_accounts_options options = {.db = f->mail.store.db,
                                                .clock = &ph_clock_system,
                                                .rand = &ph_rand_system,
                                                .subaddress_separator = '+'};
    assert_int_equal(ph_accounts_new(&options, &f->accounts, &f->err), PH_OK);
    assert_int_equal(ph_account_states_load(ph_accounts_states(f->accounts), &f->err), PH_OK);
    ph_mailboxes_set_accounts(f->mail.mailboxes, f->accounts);
}

static void note(const char *text, const char *statement, void *ctx)
{
    (void)statement;
    ph_buf_printf(ctx, "%s\n", text);
}

static void count_write(struct ph_plan *plan, void *ctx)
{
    struct fixture *f = ctx;
    if (f->failing_write > 0 && ++f->writes >= f->failing_write) {
        ph_plan_expire(plan, 1);
    }
}

/* Makes that write and all later ones fail, or none for 0. Only Cassandra lets plans expire. */
static void fail_from(struct fixture *f, unsigned write)
{
    f->failing_write = write;
    f->writes = 0;
    if (ph_db_traits(f->mail.store.db)->is_local) {
        ph_test_engine_change(f->mail.store.db, (struct ph_test_engine_changes){.failing_write = write});
    }
}

/* Runs the conversion as a new process would. */
static int convert(struct fixture *f, unsigned failing_write)
{
    ph_accounts_free(&f->accounts);
    open_accounts(f);
    ph_mailboxes_forget_all(f->mail.mailboxes);
    const struct ph_admin admin = {.db = f->mail.store.db,
                                   .accounts = f->accounts,
                                   .mailboxes = f->mail.mailboxes,
                                   .clock = &ph_clock_system,
                                   .subaddress_separator = '+'};
    const struct ph_upgrade_report report = {.each = note, .ctx = &f->said};
    fail_from(f, failing_write);
    const int result = ph_upgrade_to_ids(
        &(struct ph_upgrade){.admin = &admin, .report = &report, .has_directory = f->has_directory}, &f->err);
    const bool was_interrupted = failing_write > 0 && f->writes >= failing_write;
    fail_from(f, 0);
    if (result != PH_OK && !was_interrupted) {
        fail_msg("%s", f->err.text);
    }
    return result;
}

/* ---- Rows as 0.4.0 wrote them ---- */

static void put_state(struct fixture *f, int state, const char *name, const char *value)
{
    const char *key = ph_arena_printf(&f->mail.arena, "%c/%s", (char)state, name);
    ph_record_set(&f->plan, PH_RECORD_STATES, PH_NO_ID, ph_bytes_str(key), ph_bytes_str(value));
    apply(f);
}

static void put_mapping(struct fixture *f, const char *source, const char *mapping)
{
    struct ph_mapping_row row = {.mapping = ph_bytes_str(mapping)};
    assert_true(ph_address_split(ph_bytes_str(source), &row.user, &row.domain));
    ph_store_mapping_add(&f->plan, &row);
    apply(f);
}

static void put_right(struct fixture *f, const char *identifier, const char *rights)
{
    ph_store_acl_put(&f->plan, &f->shared.id,
                     &(struct ph_acl_row){ph_bytes_str(identifier), ph_bytes_str(rights)},
                     (struct ph_bytes){0});
    apply(f);
}

static void put_user(struct fixture *f, const char *name, const char *person)
{
    const struct ph_user_row row = {ID(name), ph_bytes_str(person), PH_BYTES("PLAIN")};
    ph_store_user_add(&f->plan, &row, PH_BYTES("a.test"));
    apply(f);
}

static void put_credentials(struct fixture *f, const char *name, const char *person, int64_t created_ms)
{
    const struct ph_bytes text = ph_bytes_str(person);
    const char *scopes = ph_arena_printf(&f->mail.arena, PH_TOKEN_OF_USER "%s", name);
    ph_store_app_password_put(
        &f->plan, &(struct ph_app_password_row){ID(name), text, text, PH_BYTES("imap"), created_ms});
    ph_store_admin_token_put(&f->plan,
                             &(struct ph_admin_token_row){text, text, ph_bytes_str(scopes), created_ms});
    apply(f);
}

/* Stores records of several kinds under NAME, and COUNT messages. PERSON is in each record that has a text. */
static void put_records(struct fixture *f, const char *name, const char *person, unsigned count)
{
    put_credentials(f, name, person, INT64_C(1750000000000));
    put_state(f, PH_ACCOUNT_LIMITS, name, person);
    ph_user_plan_display_name(&f->plan, ID(name), ph_bytes_str(person));
    ph_store_sent_count_set(&f->plan, name,
                            &(struct ph_sent_count){7, ph_uuid_gen_next(&f->mail.store.ids), count});
    apply(f);
    ph_test_mail_fill(&f->mail, name, count);
}

/* ---- What the store has afterwards ---- */

static int add_app_password(const struct ph_app_password_row *row, void *ctx)
{
    ph_buf_printf(ctx, " app=%.*s", (int)row->name.len, (const char *)row->name.ptr);
    return PH_OK;
}

static int add_token(const struct ph_admin_token_row *row, void *ctx)
{
    ph_buf_printf(ctx, " token=%.*s", (int)row->name.len, (const char *)row->name.ptr);
    return PH_OK;
}

static void add_count(const struct ph_sent_count *row, void *ctx)
{
    if (row->recipients > 0) {
        ph_buf_printf(ctx, " sent=%u", row->recipients);
    }
}

static int add_mapping(const struct ph_mapping_row *row, struct ph_arena *arena, void *ctx)
{
    ph_buf_printf(ctx, " %s", ph_arena_strdup(arena, row->mapping));
    return PH_OK;
}

static int add_right(const struct ph_acl_row *row, void *ctx)
{
    ph_buf_printf(ctx, " %.*s=%.*s", (int)row->identifier.len, (const char *)row->identifier.ptr,
                  (int)row->rights.len, (const char *)row->rights.ptr);
    return PH_OK;
}

static void add_text(struct fixture *f, const char *label, struct ph_bytes text)
{
    if (text.len > 0) {
        ph_buf_printf(&f->found, " %s=%s", label, ph_arena_strdup(&f->mail.arena, text));
    }
}

/* Describes what is stored under ID. */
static const char *rows_of(struct fixture *f, const char *id)
{
    struct ph_db *db = f->mail.store.db;
    struct ph_arena *arena = &f->mail.arena;
    struct ph_user_row row = {0};
    struct ph_mailbox_row inbox = {.user = ID(id), .name = PH_BYTES("INBOX")};
    struct ph_bytes text = {0};
    ph_buf_clear(&f->found);
    add_text(f, "user", ph_store_user_get(db, ID(id), arena, &row, &f->err) == PH_OK ? row.password : text);
    assert_int_equal(ph_store_app_password_list(db, ID(id), add_app_password, &f->found, &f->err), PH_OK);
    assert_int_equal(
        ph_store_admin_token_find(db, PH_TOKEN_BY_OWNER,
                                  ph_bytes_str(ph_arena_printf(arena, PH_TOKEN_OF_USER "%s", id)), add_token,
                                  &f->found, &f->err),
        PH_OK);
    (void)ph_account_state_get(ph_accounts_states(f->accounts), PH_ACCOUNT_LIMITS, ph_bytes_str(id), arena,
                               &text);
    add_text(f, "limits", text);
    assert_int_equal(ph_user_display_name(f->accounts, ID(id), arena, &text, &f->err), PH_OK);
    add_text(f, "name", text);
    assert_int_equal(ph_store_sent_count_list(db, id, 0, add_count, &f->found, &f->err), PH_OK);
    if (ph_store_mailbox_get(db, &inbox, &f->err) == PH_OK) {
        ph_buf_printf(
            &f->found, " mail=%zu",
            ph_user_is_current(f->accounts, ID(id)) ? ph_test_mail_list(&f->mail, id, "INBOX", NULL, 0) : 0);
    }
    assert_int_equal(ph_store_mapping_each(db, ph_bytes_str(id), add_mapping, &f->found, &f->err), PH_OK);
    return ph_buf_cstr(&f->found);
}

static const char *rights(struct fixture *f)
{
    ph_buf_clear(&f->found);
    assert_int_equal(ph_store_acl_list(f->mail.store.db, &f->shared.id, add_right, &f->found, &f->err),
                     PH_OK);
    return ph_buf_cstr(&f->found);
}

static const char *id_of(struct fixture *f, const char *address)
{
    return ph_arena_strdup(&f->mail.arena, ph_user_id(f->accounts, ph_bytes_str(address)).text);
}

static void assert_said(struct fixture *f, const char *text)
{
    if (strstr(ph_buf_cstr(&f->said), text) == NULL) {
        fail_msg("no \"%s\" in: %s", text, ph_buf_cstr(&f->said));
    }
}

#define RECORDS(person, count) \
    " app=" person " token=" person " limits=" person " name=" person " sent=" count " mail=" count

/* Converts a new store for each write that can fail, and continues after the failure. A last run must change nothing. */
static void interrupt_everywhere(void (*fill)(struct fixture *), void (*check)(struct fixture *))
{
    if (engine->is_shared) {
        return; /* its ids are the addresses */
    }
    const unsigned step = ph_test_traits(engine).is_local ? 1 : 9;
    bool is_complete = false;
    for (unsigned failing = 1; !is_complete; failing += step) {
        struct fixture f = {0};
        ph_test_mail_init(&f.mail, engine);
        ph_plan_init(&f.plan, &f.mail.arena);
        ph_buf_init(&f.said, SIZE_MAX);
        ph_buf_init(&f.found, SIZE_MAX);
        ph_db_observe_plans(f.mail.store.db, count_write, &f);
        open_accounts(&f);
        assert_int_equal(ph_domain_add(f.accounts, PH_BYTES("a.test"), &f.err), PH_OK);
        put_user(&f, CY, "cy");
        ph_test_mail_fill(&f.mail, CY, 1);
        ph_test_mail_open(&f.mail, CY, "INBOX", &f.shared);
        fill(&f);
        is_complete = convert(&f, failing) == PH_OK;
        for (unsigned run = 0; run < 2; run++) {
            assert_int_equal(convert(&f, 0), PH_OK);
            check(&f);
        }
        for (const char *state = "gijmnrv0"; *state != '\0'; state++) {
            assert_false(
                ph_account_state_is_used(ph_accounts_states(f.accounts), (enum ph_account_state) * state));
        }
        ph_test_mail_fini(&f.mail);
        ph_accounts_free(&f.accounts);
        ph_buf_fini(&f.said);
        ph_buf_fini(&f.found);
    }
}

#define CASE(name)                                       \
    static void test_##name(void **state)                \
    {                                                    \
        (void)state;                                     \
        interrupt_everywhere(fill_##name, check_##name); \
    }

/* ---- No address has changed hands ---- */

static void fill_no_renames(struct fixture *f)
{
    put_user(f, AL, "al");
    put_records(f, AL, "al", 2);
    put_mapping(f, INFO, "alias:" AL);
    put_mapping(f, INFO, "alias:" BO);
    put_right(f, BO, "lr");
}

static void check_no_renames(struct fixture *f)
{
    assert_false(ph_account_state_is_used(ph_accounts_states(f->accounts), PH_ACCOUNT_ADDRESS));
    assert_string_equal(rows_of(f, AL), " user=al" RECORDS("al", "2"));
    assert_string_equal(rows_of(f, INFO), " alias:" AL " alias:" BO);
    assert_said(f, "the alias " INFO " leads to " BO ", which does not exist\n");
    assert_said(f, CY ": the mailbox INBOX has rights for " BO ", but the store has no such user\n");
}
CASE(no_renames)

/* ---- Al and Bo have swapped their addresses, so each one's id is the other's address ---- */

struct catalog_move {
    struct ph_plan *plan;
    struct ph_id from;
    struct ph_id to;
};

static int move_entry(const struct ph_record_entry *entry, void *ctx)
{
    const struct catalog_move *move = ctx;
    const struct ph_bytes key = ph_arena_bytes(move->plan->arena, entry->key);
    ph_record_put(move->plan, PH_RECORD_CATALOG, move->to, key,
                  ph_arena_bytes(move->plan->arena, entry->value));
    ph_record_remove(move->plan, PH_RECORD_CATALOG, move->from, key);
    return PH_OK;
}

/* A catalog was stored under the account's key. */
static void plan_catalog(struct fixture *f, const char *name, const char *key)
{
    assert_int_equal(ph_records_list(f->mail.store.db, PH_RECORD_CATALOG, ID(name), PH_BYTES(""), move_entry,
                                     &(struct catalog_move){&f->plan, ID(name), ID(key)}, &f->err),
                     PH_OK);
}

static void fill_swap(struct fixture *f)
{
    put_user(f, BO, "al");
    put_records(f, BO, "al", 2);
    put_user(f, AL, "bo");
    put_records(f, AL, "bo", 3);
    plan_catalog(f, BO, AL);
    plan_catalog(f, AL, BO);
    put_mapping(f, BO, "forward:" AL);
    put_mapping(f, INFO, "alias:bo+tag@a.test");
    put_right(f, BO, "lr");
    put_right(f, AL, "lrs");
    put_state(f, PH_OLD_HOLDERS, AL, "0 " AL "\n" THEN " \n" LATER " " BO "\n");
    put_state(f, PH_OLD_HOLDERS, BO, "0 " BO "\n" THEN " \n" LATER " " AL "\n");
    put_state(f, PH_ACCOUNT_NAME, AL, BO);
    put_state(f, PH_ACCOUNT_NAME, BO, AL);
}

static void check_swap(struct fixture *f)
{
    assert_string_equal(id_of(f, BO), AL);
    assert_string_equal(id_of(f, AL), BO);
    assert_string_equal(rows_of(f, AL), " user=al" RECORDS("al", "2") " forward:" BO);
    assert_string_equal(rows_of(f, BO), " user=bo" RECORDS("bo", "3"));
    assert_string_equal(rows_of(f, AL "#"), "");
    assert_string_equal(rows_of(f, BO "#"), "");
    assert_string_equal(rows_of(f, INFO), " alias:al+tag@a.test/2");
    assert_string_equal(rights(f), " " AL "=lr " BO "=lrs");
    assert_string_equal(ph_buf_cstr(&f->said), "");
}
CASE(swap)

/* ---- The rename of Al to Bo, which was an alias of Al, was interrupted ---- */

static void fill_rename_before_the_key(struct fixture *f)
{
    put_user(f, AL, "al");
    put_user(f, BO, "al");
    put_records(f, AL, "al", 2);
    put_mapping(f, BO, "alias:" AL);
    put_state(f, PH_OLD_MOVING_TO, AL, BO);
    put_state(f, PH_OLD_MOVING_FROM, BO, AL);
}

static void check_rename_before_the_key(struct fixture *f)
{
    assert_string_equal(id_of(f, AL), AL);
    assert_string_equal(rows_of(f, AL), " user=al" RECORDS("al", "2"));
    assert_string_equal(rows_of(f, id_of(f, BO)), " alias:" AL);
    assert_said(f, "the rename of " AL " to " BO " had not begun");
}
CASE(rename_before_the_key)

static void fill_unfinished_rename(struct fixture *f)
{
    fill_rename_before_the_key(f);
    put_right(f, BO, "lr");
    put_state(f, PH_OLD_HOLDERS, BO, "0 \n" THEN " " AL "\n");
    put_state(f, PH_ACCOUNT_NAME, AL, BO);
    put_state(f, PH_OLD_HOLDERS, AL, "0 " AL "\n" LATER " \n");
}

static void check_unfinished_rename(struct fixture *f)
{
    assert_string_equal(id_of(f, BO), AL);
    assert_string_equal(rows_of(f, AL), " user=al" RECORDS("al", "2"));
    assert_string_equal(rows_of(f, BO), "");
    assert_string_equal(rows_of(f, id_of(f, AL)), " alias:" AL);
    assert_string_equal(rights(f), " " AL "=lr");
    assert_said(f, "the interrupted rename of " AL " to " BO " is complete, and the old name is an alias\n");
}
CASE(unfinished_rename)

/* ---- The removal of Al has given up the address, but not deleted the rows ---- */

static void fill_unfinished_removal(struct fixture *f)
{
    put_user(f, AL, "al");
    put_credentials(f, AL, "al", 1);
    put_state(f, PH_ACCOUNT_REMOVING, AL, "1");
    put_state(f, PH_OLD_HOLDERS, AL, "0 " AL "\n" THEN " \n");
}

static void check_unfinished_removal(struct fixture *f)
{
    assert_string_equal(id_of(f, AL), AL "#" THEN);
    assert_string_equal(rows_of(f, AL "#" THEN), "");
    assert_string_equal(rows_of(f, AL), " user=al app=al token=al");
    assert_true(
        ph_account_state_get(ph_accounts_states(f->accounts), PH_ACCOUNT_REMOVING, PH_BYTES(AL), NULL, NULL));
}
CASE(unfinished_removal)

/* ---- Late writes have left records under two addresses: one is a group now, and the other has a second user ---- */

static void fill_leftovers(struct fixture *f)
{
    put_credentials(f, AL, "al", INT64_C(1750000000000));
    put_state(f, PH_ACCOUNT_LIMITS, AL, "al");
    put_right(f, AL, "lrs");
    put_mapping(f, AL, "group:" CY);
    put_state(f, PH_ACCOUNT_GRANTED_GROUP, AL, "1");
    put_right(f, "group=" AL, "lr");
    put_state(f, PH_OLD_HOLDERS, AL, "0 " AL "\n" THEN " \n");
    put_user(f, BO, "second");
    put_credentials(f, BO, "first", 1);
    put_state(f, PH_OLD_HOLDERS, BO, "0 " BO "\n" THEN " \n" LATER " " BO "#" THEN "\n");
}

static void check_leftovers(struct fixture *f)
{
    assert_string_equal(rows_of(f, id_of(f, AL)), " group:" CY);
    assert_string_equal(rows_of(f, id_of(f, BO)), " user=second");
    assert_string_equal(rights(f), " " AL "=lrs group=" AL "#" THEN "=lr");
    assert_false(ph_user_is_current(f->accounts, ID(AL)));
}
CASE(leftovers)

/* ---- A user has set a forward to a subaddress ---- */

static void fill_own_forward(struct fixture *f)
{
    put_user(f, AL, "al");
    put_mapping(f, AL, "forward:cy+x@a.test");
    put_state(f, PH_RULE_AUTHOR, "u:" AL "\tforwards u:cy+x@a.test", "user\t" PH_RULE_YES "\t");
}

static void check_own_forward(struct fixture *f)
{
    const struct ph_mapping forward = {PH_BYTES(AL), PH_BYTES("cy+x@a.test"), PH_MAPPING_FORWARD};
    assert_true(ph_forward_is_by_user(f->accounts, &forward, &f->mail.arena));
}
CASE(own_forward)

/* ---- Two groups have rights but no members ---- */

static void fill_empty_groups(struct fixture *f)
{
    put_state(f, PH_ACCOUNT_GRANTED_GROUP, TEAM, "1");
    put_right(f, "group=" TEAM, "lr");
    put_state(f, PH_RULE_SEND_AS, "u:" CY "\tg:" INFO, PH_RULE_YES);
    put_state(f, PH_RULE_SEND_AS, "u:" CY "\tg:" AL, PH_RULE_YES);
    put_mapping(f, AL, "group:" CY);
}

static void check_empty_groups(struct fixture *f)
{
    assert_int_equal(ph_user_is_current(f->accounts, ID(TEAM)), f->has_directory);
    assert_int_equal(ph_user_is_current(f->accounts, ID(INFO)), f->has_directory);
    assert_true(ph_user_is_current(f->accounts, ID(AL)));
    assert_said(f, "the group " TEAM " has ");
    assert_said(f, "the group " INFO " has ");
}
CASE(empty_groups)

static void fill_groups_of_a_directory(struct fixture *f)
{
    fill_empty_groups(f);
    f->has_directory = true;
}

static void test_groups_of_a_directory(void **state)
{
    (void)state;
    interrupt_everywhere(fill_groups_of_a_directory, check_empty_groups);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_renames),
        cmocka_unit_test(test_swap),
        cmocka_unit_test(test_rename_before_the_key),
        cmocka_unit_test(test_unfinished_rename),
        cmocka_unit_test(test_unfinished_removal),
        cmocka_unit_test(test_leftovers),
        cmocka_unit_test(test_own_forward),
        cmocka_unit_test(test_empty_groups),
        cmocka_unit_test(test_groups_of_a_directory),
    };
    int failed = 0;
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        engine = &ph_test_engines[i];
        failed += cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
    }
    return failed;
}
