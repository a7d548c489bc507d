/* SPDX-License-Identifier: Apache-2.0 */
/* What catalog.h promises on Cassandra, for the rows that two servers or an interruption can leave. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "mailbox/changes/log.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/name.h"
#include "mailbox/test_nodes.h"
#include "mailbox/tree/catalog.h"
#include "mailbox/tree/manage.h"

#define USER ph_id_stored(PH_BYTES(PH_TEST_NODES_USER))

static const struct ph_test_engine *engine;
static const int64_t TEN_MINUTES_US = INT64_C(600) * 1000 * 1000;

static int setup(void **state)
{
    return ph_test_nodes_setup(engine, state);
}

static struct ph_mailbox_row row_of(struct ph_test_nodes *f, const char *name)
{
    struct ph_mailbox mailbox;
    ph_test_mail_open(&f->mail, PH_TEST_NODES_USER, name, &mailbox);
    return (struct ph_mailbox_row){mailbox.id, mailbox.user, mailbox.name, mailbox.uid_validity};
}

static void plan_delivery(struct ph_test_nodes *f, const char *name, struct ph_plan *plan)
{
    struct ph_append *message = ph_arena_zalloc(&f->mail.arena, sizeof *message);
    message->create_mailbox = true;
    ph_plan_init(plan, &f->mail.arena);
    assert_int_equal(ph_test_mail_append(&f->mail, PH_TEST_NODES_USER, name, PH_TEST_NODES_HEADER,
                                         PH_TEST_NODES_BODY, message, plan, &f->err),
                     PH_OK);
}

static void apply(struct ph_test_nodes *f, struct ph_plan *plan)
{
    assert_int_equal(ph_db_apply(f->mail.store.db, plan, &f->err), PH_OK);
    ph_plan_init(plan, &f->mail.arena);
}

static struct ph_mailbox_row deliver(struct ph_test_nodes *f, const char *name)
{
    struct ph_plan plan;
    plan_delivery(f, name, &plan);
    apply(f, &plan);
    return row_of(f, name);
}

static void rename_to(struct ph_test_nodes *f, const char *from, const char *to)
{
    assert_int_equal(ph_mailbox_rename(f->mail.mailboxes, &ph_test_mail_administrator, USER,
                                       ph_bytes_str(from), ph_bytes_str(to), &f->err),
                     PH_OK);
}

static int add_name(const struct ph_mailbox_row *row, void *ctx)
{
    if (!ph_mailbox_name_is_inbox(row->name)) {
        ph_buf_printf(ctx, "%.*s ", (int)row->name.len, (const char *)row->name.ptr);
    }
    return 0;
}

static const char *names_on(struct ph_test_nodes *f, struct ph_mailboxes *mailboxes)
{
    struct ph_buf text = PH_BUF(SIZE_MAX);
    assert_int_equal(ph_catalog_list(mailboxes, USER, add_name, &text, &f->err), PH_OK);
    const char *copy = ph_arena_printf(&f->mail.arena, "%s", ph_buf_cstr(&text));
    ph_buf_fini(&text);
    return copy;
}

static const char *names(struct ph_test_nodes *f)
{
    return names_on(f, f->mail.mailboxes);
}

static const char *names_later(struct ph_test_nodes *f)
{
    struct ph_test_node *later = ph_test_node_start(f, TEN_MINUTES_US);
    const char *text = names_on(f, later->mailboxes);
    ph_test_node_stop(later);
    return text;
}

static size_t count(struct ph_test_nodes *f, const char *name)
{
    return ph_test_mail_list(&f->mail, PH_TEST_NODES_USER, name, NULL, 0);
}

static const char *spare_name(struct ph_test_nodes *f, const struct ph_mailbox_row *row)
{
    return ph_arena_strdup(&f->mail.arena, ph_catalog_spare_name(row->name, &row->id, &f->mail.arena));
}

/* ---- In every keyspace ---- */

static void a_delivery_does_not_bring_an_old_name_back(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_plan late;
    (void)deliver(f, "Lists");
    plan_delivery(f, "Lists", &late);
    rename_to(f, "Lists", "Old");
    (void)deliver(f, "Lists");
    apply(f, &late);
    assert_string_equal(names(f), "Lists Old ");
    assert_int_equal(count(f, "Lists"), 1);
    assert_int_equal(count(f, "Old"), 2);
}

static void two_servers_create_the_same_mailbox_after_a_rename(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_plan plans[2];
    (void)deliver(f, "Lists");
    rename_to(f, "Lists", "Old");
    plan_delivery(f, "Lists", &plans[0]);
    plan_delivery(f, "Lists", &plans[1]);
    apply(f, &plans[0]);
    apply(f, &plans[1]);
    assert_string_equal(names(f), "Lists Old ");
    assert_int_equal(count(f, "Lists"), 2);
}

static void a_second_name_is_removed_by_a_listing(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_plan plan;
    const struct ph_mailbox_row old = deliver(f, "Lists");
    rename_to(f, "Lists", "Old");
    ph_plan_init(&plan, &f->mail.arena);
    ph_store_mailbox_add_name(&plan, &old);
    apply(f, &plan);
    assert_string_equal(names(f), "Old ");
    assert_int_equal(count(f, "Old"), 1);
}

static void a_deleted_mailbox_reappears_with_a_late_message(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_plan late;
    const struct ph_mailbox_row old = deliver(f, "Lists");
    (void)deliver(f, "Work");
    plan_delivery(f, "Lists", &late);
    assert_int_equal(
        ph_mailbox_delete(f->mail.mailboxes, &ph_test_mail_administrator, USER, PH_BYTES("Lists"), &f->err),
        PH_OK);
    assert_int_equal(
        ph_mailbox_delete(f->mail.mailboxes, &ph_test_mail_administrator, USER, PH_BYTES("Work"), &f->err),
        PH_OK);
    (void)deliver(f, "Lists");
    apply(f, &late);
    assert_string_equal(names_later(f), ph_arena_printf(&f->mail.arena, "Lists %s ", spare_name(f, &old)));
    assert_int_equal(count(f, "Lists"), 1);
    assert_int_equal(count(f, spare_name(f, &old)), 1);
}

static void an_interrupted_deletion_turns_mail_away_and_is_undone(void **state)
{
    struct ph_test_nodes *f = *state;
    const struct ph_mailbox_row row = deliver(f, "Lists");
    struct ph_mailbox found;
    assert_int_equal(ph_catalog_close(f->mail.mailboxes, &row, 1, false, &f->err), PH_OK);
    assert_int_equal(ph_mailbox_open(f->mail.mailboxes, &ph_test_mail_administrator, USER, row.name,
                                     &f->mail.arena, &found, &f->err),
                     PH_ENOTFOUND);
    assert_string_equal(names(f), "");
    assert_string_equal(names_later(f), "Lists ");
    assert_int_equal(count(f, "Lists"), 1);
}

/* ---- Without James ---- */

/* The index has lost the first, as when two datacenters have given one name to different mailboxes. */
static struct ph_mailbox_row hide_one(struct ph_test_nodes *f)
{
    struct ph_plan plan;
    const struct ph_mailbox_row hidden = deliver(f, "Lists");
    (void)deliver(f, "Work");
    (void)deliver(f, "Work");
    ph_plan_init(&plan, &f->mail.arena);
    ph_store_mailbox_remove_name(&plan, &hidden);
    apply(f, &plan);
    const struct ph_mailbox_row old = row_of(f, "Work");
    struct ph_mailbox_row renamed = old;
    renamed.name = hidden.name;
    ph_catalog_rename(f->mail.mailboxes, &old, &renamed, &plan);
    apply(f, &plan);
    return hidden;
}

static void two_mailboxes_of_one_name_are_both_listed(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_change_position before;
    struct ph_change_page page;
    const struct ph_mailbox_row hidden = hide_one(f);
    assert_int_equal(ph_change_log_position(f->mail.mailboxes, USER, &before, &f->err), PH_OK);
    assert_string_equal(names(f), ph_arena_printf(&f->mail.arena, "Lists %s ", spare_name(f, &hidden)));
    assert_int_equal(count(f, "Lists"), 2);
    assert_int_equal(count(f, spare_name(f, &hidden)), 1);
    /* JMAP clients and the stored counts start again. */
    assert_int_equal(ph_change_log_read(f->mail.mailboxes, USER, &before, 10, &f->mail.arena, &page, &f->err),
                     PH_ELIMIT);
}

static void a_rename_completes_the_own_row_of_an_interrupted_creation(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_mailbox_row row;
    struct ph_plan plan;
    ph_plan_init(&plan, &f->mail.arena);
    ph_mailbox_row_new(f->mail.mailboxes, USER, PH_BYTES("Old"), &row);
    row.uid_validity = 1;
    ph_store_mailbox_add_name(&plan, &row);
    apply(f, &plan);
    rename_to(f, "Old", "Work");
    /* Another server saw both names during the rename, and removed the new one. */
    row.name = PH_BYTES("Work");
    ph_store_mailbox_remove_name(&plan, &row);
    apply(f, &plan);
    assert_string_equal(names_later(f), "Work ");
}

static void a_removal_deletes_a_mailbox_that_the_index_lacks(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_mailbox_row hidden = hide_one(f);
    assert_int_equal(ph_mailbox_delete_all(f->mail.mailboxes, &ph_test_mail_administrator, USER, &f->err),
                     PH_OK);
    assert_int_equal(ph_store_mailbox_get_by_id(f->mail.store.db, &f->mail.arena, &hidden, &f->err),
                     PH_ENOTFOUND);
    assert_string_equal(names_later(f), "");
}

static void a_delivery_does_not_follow_a_stale_name(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_plan plan;
    const struct ph_mailbox_row old = deliver(f, "Lists");
    rename_to(f, "Lists", "Trash.Lists");
    ph_plan_init(&plan, &f->mail.arena);
    ph_store_mailbox_add_name(&plan, &old);
    apply(f, &plan);
    (void)deliver(f, "Lists");
    assert_int_equal(count(f, "Lists"), 1);
    assert_int_equal(count(f, "Trash.Lists"), 1);
}

static void a_mailbox_of_an_earlier_release_joins_the_catalog(void **state)
{
    struct ph_test_nodes *f = *state;
    struct ph_mailbox_row row;
    struct ph_plan plan;
    ph_mailbox_row_new(f->mail.mailboxes, USER, PH_BYTES("Lists"), &row);
    ph_plan_init(&plan, &f->mail.arena);
    ph_store_mailbox_add(&plan, &row, PH_ECONFLICT);
    apply(f, &plan);
    assert_string_equal(names(f), "Lists ");
    ph_store_mailbox_remove_name(&plan, &row);
    apply(f, &plan);
    assert_string_equal(names(f), "Lists ");
    ph_store_mailbox_remove(&plan, &row);
    apply(f, &plan);
    assert_string_equal(names(f), "");
    assert_string_equal(names_later(f), "");
}

static void a_spare_name_is_valid_at_any_length(void **state)
{
    struct ph_buf name = PH_BUF(SIZE_MAX);
    struct ph_arena arena;
    struct ph_bytes canonical;
    (void)state;
    ph_arena_init(&arena, 0);
    while (name.len + 4 <= PH_MAILBOX_NAME_MAX) {
        ph_buf_str(&name, name.len % 5 == 0 ? "\U0001F375" : "a");
        const struct ph_bytes spare =
            ph_catalog_spare_name(ph_buf_view(&name), &(struct ph_uuid){{0xab}}, &arena);
        assert_int_equal(ph_mailbox_name_canonical(spare, &arena, &canonical, NULL), PH_OK);
        assert_true(ph_bytes_eq(ph_bytes_from(spare, spare.len - 9), PH_BYTES("-ab000000")));
    }
    ph_buf_fini(&name);
    ph_arena_fini(&arena);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, ph_test_nodes_teardown)
    const struct CMUnitTest pure[] = {cmocka_unit_test(a_spare_name_is_valid_at_any_length)};
    const struct CMUnitTest of_all[] = {
        TEST(a_delivery_does_not_bring_an_old_name_back),
        TEST(two_servers_create_the_same_mailbox_after_a_rename),
        TEST(a_second_name_is_removed_by_a_listing),
        TEST(a_deleted_mailbox_reappears_with_a_late_message),
        TEST(an_interrupted_deletion_turns_mail_away_and_is_undone),
    };
    const struct CMUnitTest of_ours[] = {
        TEST(two_mailboxes_of_one_name_are_both_listed),
        TEST(a_rename_completes_the_own_row_of_an_interrupted_creation),
        TEST(a_removal_deletes_a_mailbox_that_the_index_lacks),
        TEST(a_delivery_does_not_follow_a_stale_name),
        TEST(a_mailbox_of_an_earlier_release_joins_the_catalog),
    };
#undef TEST
    int failed = cmocka_run_group_tests_name("names", pure, NULL, NULL);
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        engine = &ph_test_engines[i];
        const struct ph_db_traits traits = ph_test_traits(engine);
        failed += traits.is_local ? 0 : cmocka_run_group_tests_name(engine->name, of_all, NULL, NULL);
        failed += traits.is_local || traits.is_shared
                      ? 0
                      : cmocka_run_group_tests_name(engine->name, of_ours, NULL, NULL);
    }
    return failed;
}
