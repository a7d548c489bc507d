/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/expand/recipient.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "account/listing.h"
#include "account/mapping/holders.h"
#include "auth/password/user_password.h"
#include "store/account/mapping.h"
#include "store/account/user.h"
#include "store/store_fixture.h"

static struct ph_store_fixture f;
static struct ph_accounts *accounts;

static void add_domain(const char *domain)
{
    assert_int_equal(ph_domain_add(accounts, ph_bytes_str(domain), &f.err), PH_OK);
}

static void add_user(const char *user)
{
    assert_int_equal(ph_user_add(accounts, ph_bytes_str(user), PH_BYTES("secret"), &f.err), PH_OK);
}

static void add(enum ph_mapping_type type, const char *source, const char *target)
{
    struct ph_mapping mapping = {ph_bytes_str(source), ph_bytes_str(target), type};
    if (ph_mapping_add(accounts, &mapping, &f.err) != PH_OK) {
        fail_msg("%s to %s: %s", source, target, f.err.text);
    }
}

static int set_up(void **state)
{
    (void)state;
    ph_store_fixture_open(&f);
    struct ph_accounts_options options = {.db = f.db,
                                          .clock = &ph_clock_system,
                                          .rand = &ph_rand_system,
                                          .argon2_memory_kib = 64,
                                          .argon2_passes = 1,
                                          .subaddress_separator = '+'};
    assert_int_equal(ph_accounts_new(&options, &accounts, &f.err), PH_OK);
    add_domain("example.org");
    add_user("alice@example.org");
    add_user("bob@example.org");
    add_user("carol@example.org");
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    ph_accounts_free(&accounts);
    ph_store_fixture_close(&f);
    return 0;
}

static int by_user(const void *a, const void *b)
{
    struct ph_bytes x = ((const struct ph_target *)a)->user.text;
    struct ph_bytes y = ((const struct ph_target *)b)->user.text;
    int order = memcmp(x.ptr, y.ptr, x.len < y.len ? x.len : y.len);
    return order != 0 ? order : (x.len > y.len) - (x.len < y.len);
}

static int expand(const char *address, struct ph_targets *out_targets)
{
    return ph_recipient_expand(accounts, '+', ph_bytes_str(address), &f.arena, out_targets, &f.err);
}

/* WANT: the users' local parts, in order, a blank behind each. */
static void assert_users(const char *address, const char *want)
{
    struct ph_targets targets;
    if (expand(address, &targets) != PH_OK) {
        fail_msg("%s: %s", address, f.err.text);
    }
    qsort(targets.list, targets.count, sizeof targets.list[0], by_user);
    struct ph_buf text = PH_BUF(10000);
    for (unsigned i = 0; i < targets.count; i++) {
        const struct ph_bytes name = ph_user_name(accounts, targets.list[i].user);
        ph_buf_bytes(&text, ph_bytes_first(name, ph_bytes_find(name, '@')));
        ph_buf_byte(&text, ' ');
        assert_true(ph_bytes_eq(targets.list[i].mailbox, PH_BYTES("INBOX")));
    }
    assert_string_equal(ph_buf_cstr(&text), want);
    ph_buf_fini(&text);
}

static void assert_fails(const char *address, int want)
{
    struct ph_targets targets;
    int result = expand(address, &targets);
    if (result != want) {
        fail_msg("%s: %s instead of %s", address, ph_error_name(result), ph_error_name(want));
    }
}

static void users_and_nobody(void **state)
{
    (void)state;
    assert_users("alice@example.org", "alice ");
    assert_users("\"ALICE\"@Example.ORG", "alice ");
    assert_fails("nobody@example.org", PH_ENOTFOUND);
    assert_fails("alice@example.com", PH_EDENIED);
    assert_fails("alice@[192.0.2.1]", PH_EDENIED);
    assert_fails("alice", PH_EINVALID);
    assert_fails("a b@example.org", PH_EINVALID);
    assert_fails("", PH_EINVALID);
}

static void aliases_groups_and_what_they_name(void **state)
{
    (void)state;
    add(PH_MAPPING_ALIAS, "info@example.org", "alice@example.org");
    add(PH_MAPPING_GROUP, "all@example.org", "info@example.org");
    add(PH_MAPPING_GROUP, "all@example.org", "bob@example.org");
    add(PH_MAPPING_GROUP, "all@example.org", "alice@example.org");
    add(PH_MAPPING_GROUP, "all@example.org", "nobody@example.org");
    assert_users("info@example.org", "alice ");
    assert_users("all@example.org", "alice bob ");
    add(PH_MAPPING_ALIAS, "dead@example.org", "nobody@example.org");
    assert_fails("dead@example.org", PH_ENOTFOUND);
}

static void a_forward_takes_the_place_of_the_copy(void **state)
{
    (void)state;
    add(PH_MAPPING_FORWARD, "alice@example.org", "bob@example.org");
    assert_users("alice@example.org", "bob ");
    add(PH_MAPPING_FORWARD, "alice@example.org", "alice@example.org");
    assert_users("alice@example.org", "alice bob ");
    add(PH_MAPPING_FORWARD, "bob@example.org", "carol@example.org");
    assert_users("alice@example.org", "alice carol ");
}

static void subaddresses(void **state)
{
    (void)state;
    assert_users("alice+lists@example.org", "alice ");
    assert_users("Alice+a+b@example.org", "alice ");
    assert_users("alice+@example.org", "alice ");
    assert_fails("+alice@example.org", PH_ENOTFOUND);
    assert_fails("nobody+alice@example.org", PH_ENOTFOUND);
    assert_users("\"alice+a b\"@example.org", "alice ");
    add(PH_MAPPING_ALIAS, "info@example.org", "bob@example.org");
    add(PH_MAPPING_FORWARD, "alice@example.org", "carol@example.org");
    assert_users("info+x@example.org", "bob ");
    assert_users("alice+x@example.org", "carol ");
    /* The exact address comes first. */
    add(PH_MAPPING_ALIAS, "alice+lists@example.org", "bob@example.org");
    assert_users("alice+lists@example.org", "bob ");

    struct ph_targets targets;
    assert_int_equal(
        ph_recipient_expand(accounts, '\0', PH_BYTES("alice+x@example.org"), &f.arena, &targets, &f.err),
        PH_ENOTFOUND);
    assert_int_equal(
        ph_recipient_expand(accounts, '-', PH_BYTES("alice-x@example.org"), &f.arena, &targets, &f.err),
        PH_OK);
}

static void the_catch_all_comes_last(void **state)
{
    (void)state;
    add(PH_MAPPING_ALIAS, "@example.org", "bob@example.org");
    assert_users("nobody@example.org", "bob ");
    assert_users("*@example.org", "bob ");
    assert_users("alice@example.org", "alice ");
    assert_users("alice+x@example.org", "alice ");
    add(PH_MAPPING_ALIAS, "info@example.org", "alice@example.org");
    assert_users("info@example.org", "alice ");
    assert_fails("nobody@example.com", PH_EDENIED);
    /* One that leads to nobody does not catch itself for ever. */
    add_domain("example.net");
    add(PH_MAPPING_ALIAS, "@example.net", "nobody@example.net");
    assert_fails("somebody@example.net", PH_ENOTFOUND);
}

static void a_domain_may_be_another_name_of_one(void **state)
{
    (void)state;
    add_domain("example.net");
    add(PH_MAPPING_ALIAS, "@example.net", "@example.org");
    add(PH_MAPPING_ALIAS, "info@example.org", "bob@example.org");
    assert_users("alice@example.net", "alice ");
    assert_users("alice+x@example.net", "alice ");
    assert_users("info@example.net", "bob ");
    assert_fails("nobody@example.net", PH_ENOTFOUND);
    add(PH_MAPPING_ALIAS, "carol@example.net", "alice@example.org");
    assert_users("carol@example.net", "alice ");
    add(PH_MAPPING_ALIAS, "@example.org", "@example.net");
    assert_fails("nobody@example.net", PH_ENOTFOUND);
    const struct ph_mapping mapping = {PH_BYTES("x@example.org"), PH_BYTES("@example.net"), PH_MAPPING_ALIAS};
    assert_int_equal(ph_mapping_add(accounts, &mapping, &f.err), PH_EINVALID);
}

static void loops_are_passed_over(void **state)
{
    (void)state;
    add(PH_MAPPING_ALIAS, "a@example.org", "b@example.org");
    add(PH_MAPPING_ALIAS, "b@example.org", "c@example.org");
    add(PH_MAPPING_ALIAS, "c@example.org", "a@example.org");
    assert_fails("a@example.org", PH_ENOTFOUND);
    add(PH_MAPPING_ALIAS, "b@example.org", "bob@example.org");
    assert_users("a@example.org", "bob ");
    assert_users("c@example.org", "bob ");
    add(PH_MAPPING_FORWARD, "alice@example.org", "carol@example.org");
    add(PH_MAPPING_FORWARD, "carol@example.org", "alice+x@example.org");
    assert_users("alice@example.org", "alice ");
}

static struct ph_id id_of(const char *address)
{
    return ph_user_id(accounts, ph_bytes_str(address));
}

static void rename_to(const char *from, const char *to, bool keeps_old_address)
{
    assert_int_equal(ph_mappings_rename(accounts, id_of(from), ph_bytes_str(to), keeps_old_address, &f.err),
                     PH_OK);
}

static void remove_mapping(enum ph_mapping_type type, const char *source, const char *target)
{
    const struct ph_mapping mapping = {ph_bytes_str(source), ph_bytes_str(target), type};
    assert_int_equal(ph_mapping_remove(accounts, &mapping, &f.err), PH_OK);
}

static void targets_in_a_removed_domain_end(void **state)
{
    (void)state;
    add_domain("example.net");
    add(PH_MAPPING_ALIAS, "x@example.net", "alice@example.org");
    add(PH_MAPPING_GROUP, "all@example.org", "x@example.net");
    add(PH_MAPPING_GROUP, "all@example.org", "bob@example.org");
    add(PH_MAPPING_GROUP, "away@example.org", "y@example.net");
    const struct ph_id away = id_of("away@example.org");
    assert_int_equal(ph_domain_remove(accounts, PH_BYTES("example.net"), &f.err), PH_OK);
    struct ph_targets targets;
    assert_int_equal(expand("all@example.org", &targets), PH_OK);
    assert_int_equal(targets.count, 1);
    assert_int_equal(targets.outside_count, 0);
    assert_fails("away@example.org", PH_ENOTFOUND);
    assert_false(ph_user_is_current(accounts, away));
}

static void a_renamed_group_outlasts_its_first_domain(void **state)
{
    (void)state;
    add_domain("example.net");
    add(PH_MAPPING_GROUP, "all@example.net", "bob@example.org");
    add(PH_MAPPING_ALIAS, "info@example.org", "all@example.net");
    rename_to("all@example.net", "all@example.org", true);
    assert_users("all@example.net", "bob ");
    assert_int_equal(ph_domain_remove(accounts, PH_BYTES("example.net"), &f.err), PH_OK);
    assert_users("all@example.org", "bob ");
    assert_users("info@example.org", "bob ");
}

static void mappings_follow_a_rename_and_not_the_address(void **state)
{
    (void)state;
    add_domain("example.net");
    add(PH_MAPPING_ALIAS, "@example.net", "@example.org");
    add(PH_MAPPING_ALIAS, "plain@example.org", "alice@example.org");
    add(PH_MAPPING_ALIAS, "tagged@example.org", "alice+x@example.org");
    add(PH_MAPPING_ALIAS, "abroad@example.org", "alice@example.net");
    rename_to("alice@example.org", "ally@example.org", false);
    add_user("alice@example.org");
    assert_users("plain@example.org", "ally ");
    assert_users("tagged@example.org", "ally ");
    assert_users("abroad@example.org", "ally ");
    assert_users("alice@example.org", "alice ");
    remove_mapping(PH_MAPPING_ALIAS, "tagged@example.org", "ally+x@example.org");
    assert_fails("tagged@example.org", PH_ENOTFOUND);
}

static void a_rename_to_an_alias_keeps_what_led_there(void **state)
{
    (void)state;
    add(PH_MAPPING_ALIAS, "ally@example.org", "alice@example.org");
    add(PH_MAPPING_GROUP, "all@example.org", "ally@example.org");
    rename_to("alice@example.org", "ally@example.org", true);
    assert_users("all@example.org", "ally ");
    assert_users("alice@example.org", "ally ");
}

static void an_address_ends_with_its_last_target(void **state)
{
    (void)state;
    add(PH_MAPPING_GROUP, "staff@example.org", "alice@example.org");
    add(PH_MAPPING_GROUP, "staff@example.org", "bob@example.org");
    add(PH_MAPPING_ALIAS, "team@example.org", "staff@example.org");
    const struct ph_id staff = id_of("staff@example.org");
    const struct ph_id team = id_of("team@example.org");
    remove_mapping(PH_MAPPING_GROUP, "staff@example.org", "bob@example.org");
    assert_true(ph_user_is_current(accounts, staff));
    remove_mapping(PH_MAPPING_GROUP, "staff@example.org", "alice@example.org");
    assert_false(ph_user_is_current(accounts, staff));
    assert_false(ph_user_is_current(accounts, team));
    add(PH_MAPPING_GROUP, "staff@example.org", "carol@example.org");
    assert_users("staff@example.org", "carol ");
    assert_fails("team@example.org", PH_ENOTFOUND);
}

static void nothing_passes_to_the_next_holder_without_a_sweep(void **state)
{
    (void)state;
    add(PH_MAPPING_ALIAS, "alice+bank@example.org", "bob@example.org");
    add(PH_MAPPING_GROUP, "staff@example.org", "alice@example.org");
    const struct ph_id staff = id_of("staff@example.org");
    assert_int_equal(ph_id_retire(accounts, id_of("alice@example.org"), &f.err), PH_OK);
    add_user("alice@example.org");
    assert_users("alice+bank@example.org", "alice ");
    assert_fails("staff@example.org", PH_ENOTFOUND);
    add(PH_MAPPING_GROUP, "staff@example.org", "carol@example.org");
    assert_false(ph_user_is_current(accounts, staff));
    assert_users("staff@example.org", "carol ");
}

static void a_long_chain_of_aliases_is_followed(void **state)
{
    (void)state;
    enum { LENGTH = 100 };
    char source[64];
    char target[64];
    for (int i = 1; i <= LENGTH; i++) {
        snprintf(source, sizeof source, "a%d@example.org", i);
        snprintf(target, sizeof target, "a%d@example.org", i + 1);
        add(PH_MAPPING_ALIAS, source, i == LENGTH ? "bob@example.org" : target);
    }
    assert_users("a1@example.org", "bob ");
}

/* Stores a full group NAME whose members are NAME0, NAME1 and so on, and with HAS_USERS those users too. */
static void add_full_group(const char *name, bool has_users)
{
    struct ph_plan plan;
    ph_plan_init(&plan, &f.arena);
    for (int i = 0; i < PH_MAPPING_TARGETS_MAX; i++) {
        const char *member = ph_arena_printf(&f.arena, "%s%d@example.org", name, i);
        struct ph_user_row user = {.id = ph_id_stored(ph_bytes_str(member))};
        struct ph_mapping_row mapping = {ph_bytes_str(name), PH_BYTES("example.org"),
                                         ph_bytes_str(ph_arena_printf(&f.arena, "group:%s", member))};
        if (has_users) {
            ph_store_user_add(&plan, &user, PH_BYTES("example.org"));
        }
        ph_store_mapping_add(&plan, &mapping);
    }
    assert_int_equal(ph_db_apply(f.db, &plan, &f.err), PH_OK);
}

static void nested_groups_may_exceed_the_member_limit(void **state)
{
    (void)state;
    struct ph_targets targets;
    add_full_group("staff", true);
    add(PH_MAPPING_GROUP, "all@example.org", "staff@example.org");
    add(PH_MAPPING_GROUP, "all@example.org", "alice@example.org");
    add(PH_MAPPING_FORWARD, "staff7@example.org", "bob@example.org");
    add(PH_MAPPING_FORWARD, "staff7@example.org", "carol@example.org");
    assert_int_equal(expand("all@example.org", &targets), PH_OK);
    assert_int_equal(targets.count, PH_MAPPING_TARGETS_MAX + 2);
}

static void members_that_do_not_exist_do_not_block_a_group(void **state)
{
    (void)state;
    add_full_group("former", false);
    add(PH_MAPPING_GROUP, "all@example.org", "former@example.org");
    add(PH_MAPPING_GROUP, "all@example.org", "bob@example.org");
    assert_users("all@example.org", "bob ");
}

static int count_mapping(const struct ph_mapping *mapping, void *ctx)
{
    (void)mapping;
    ++*(unsigned *)ctx;
    return PH_OK;
}

static void a_search_by_target_reads_no_other_rows(void **state)
{
    (void)state;
    add(PH_MAPPING_ALIAS, "info@example.org", "bob@example.org");
    add(PH_MAPPING_GROUP, "all@example.org", "bob+x@example.org");
    const struct ph_mapping_search search = {.to = PH_BYTES("bob@example.org"), .subaddress_separator = '+'};
    uint64_t statements[2];
    for (int round = 0; round < 2; round++) {
        unsigned count = 0;
        const uint64_t before = ph_store_fixture_statements(&f);
        assert_int_equal(ph_mapping_search(accounts, &search, count_mapping, &count, &f.err), PH_OK);
        statements[round] = ph_store_fixture_statements(&f) - before;
        assert_int_equal(count, 2);
        if (round == 0) {
            add_full_group("staff", false);
        }
    }
    assert_int_equal(statements[1], statements[0]);
}

static void an_address_needs_a_domain(void **state)
{
    (void)state;
    assert_fails("abuse", PH_EINVALID);
}

static void warm_expansion_costs_no_statement(void **state)
{
    (void)state;
    add(PH_MAPPING_GROUP, "all@example.org", "alice@example.org");
    add(PH_MAPPING_GROUP, "all@example.org", "bob@example.org");
    add(PH_MAPPING_ALIAS, "@example.org", "carol@example.org");
    static const char *const addresses[] = {"alice@example.org", "all@example.org", "bob+x@example.org",
                                            "nobody@example.org", "alice@example.com"};
    uint64_t statements = 0;
    for (int round = 0; round < 2; round++) {
        statements = ph_store_fixture_statements(&f);
        for (size_t i = 0; i < sizeof addresses / sizeof addresses[0]; i++) {
            struct ph_targets targets;
            (void)!expand(addresses[i], &targets);
        }
    }
    assert_int_equal(ph_store_fixture_statements(&f), statements);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(users_and_nobody, set_up, tear_down),
        cmocka_unit_test_setup_teardown(aliases_groups_and_what_they_name, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_forward_takes_the_place_of_the_copy, set_up, tear_down),
        cmocka_unit_test_setup_teardown(subaddresses, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_catch_all_comes_last, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_domain_may_be_another_name_of_one, set_up, tear_down),
        cmocka_unit_test_setup_teardown(loops_are_passed_over, set_up, tear_down),
        cmocka_unit_test_setup_teardown(targets_in_a_removed_domain_end, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_renamed_group_outlasts_its_first_domain, set_up, tear_down),
        cmocka_unit_test_setup_teardown(mappings_follow_a_rename_and_not_the_address, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_rename_to_an_alias_keeps_what_led_there, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_address_ends_with_its_last_target, set_up, tear_down),
        cmocka_unit_test_setup_teardown(nothing_passes_to_the_next_holder_without_a_sweep, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_search_by_target_reads_no_other_rows, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_long_chain_of_aliases_is_followed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(nested_groups_may_exceed_the_member_limit, set_up, tear_down),
        cmocka_unit_test_setup_teardown(members_that_do_not_exist_do_not_block_a_group, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_address_needs_a_domain, set_up, tear_down),
        cmocka_unit_test_setup_teardown(warm_expansion_costs_no_statement, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
