/* SPDX-License-Identifier: Apache-2.0 */
/* Recent logins: merging, the bound, when they are written, and when they expire. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "account/last_login.h"
#include "auth/test_logins.h"
#include "store/mailbox/annotation.h"

enum { MINUTE = 60, HOUR = 3600, DAY = 86400 };
#define ALICE ph_id_stored(PH_BYTES("alice@example.org"))

static struct ph_test_logins t;
static struct ph_login_list list;

static void pass(uint64_t seconds)
{
    t.time_now.real_us += seconds * 1000000;
}

static int set_up(void **state)
{
    (void)state;
    ph_test_logins_open(&t);
    pass((uint64_t)20000 * DAY);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    ph_login_list_fini(&list);
    ph_test_logins_close(&t);
    return 0;
}

static struct ph_address peer_of(const char *text)
{
    struct ph_network network;
    struct ph_address peer = {.family = PH_ADDRESS_IP};
    assert_int_equal(ph_network_parse(text, &network, NULL), PH_OK);
    memcpy(peer.ip, network.ip, sizeof peer.ip);
    return peer;
}

static void note(struct ph_accounts *accounts, const char *address, const char *credential)
{
    const struct ph_address peer = peer_of(address);
    pass(1);
    ph_last_login_note(accounts, ALICE, "imap", &peer, credential);
}

/* Returns whether it ran a statement. */
static bool flush(struct ph_accounts *accounts, uint8_t server)
{
    const uint64_t before = ph_store_fixture_statements(&t.store);
    const struct ph_uuid id = ph_uuid_from_name(ph_bytes_of(&server, 1), PH_BYTES(""), PH_BYTES(""));
    assert_int_equal(ph_last_logins_flush(accounts, &id, false, &t.store.err), PH_OK);
    return ph_store_fixture_statements(&t.store) > before;
}

static struct ph_accounts *new_server(void)
{
    const struct ph_accounts_options options = {.db = t.store.db,
                                                .clock = &t.clock_now,
                                                .rand = &ph_rand_system,
                                                .argon2_memory_kib = 64,
                                                .argon2_passes = 1};
    struct ph_accounts *accounts = NULL;
    assert_int_equal(ph_accounts_new(&options, &accounts, &t.store.err), PH_OK);
    return accounts;
}

static size_t read_list(struct ph_accounts *accounts)
{
    ph_login_list_fini(&list);
    assert_int_equal(ph_last_login_list(accounts, ALICE, &list, &t.store.err), PH_OK);
    return list.entries.count;
}

static size_t read_stored(void)
{
    struct ph_accounts *reader = new_server();
    const size_t count = read_list(reader);
    ph_accounts_free(&reader);
    return count;
}

static bool has_credential(const char *credential)
{
    bool is_found = false;
    for (size_t i = 0; i < list.entries.count; i++) {
        is_found |= ph_bytes_eq(list.entries.items[i].credential, ph_bytes_str(credential));
    }
    return is_found;
}

static void a_polling_client_is_one_entry_that_is_written_hourly(void **state)
{
    (void)state;
    const uint64_t statements = ph_store_fixture_statements(&t.store);
    for (int i = 0; i < 100; i++) {
        note(t.accounts, "192.0.2.1", "password");
    }
    assert_int_equal(ph_store_fixture_statements(&t.store), statements);
    assert_int_equal(read_list(t.accounts), 1);
    assert_int_equal(list.entries.items[0].last_ms - list.entries.items[0].first_ms, 99000);
    assert_int_equal(read_stored(), 0);
    assert_true(flush(t.accounts, 1));

    note(t.accounts, "192.0.2.1", "password");
    pass((uint64_t)5 * MINUTE);
    assert_false(flush(t.accounts, 1));
    pass(HOUR);
    assert_true(flush(t.accounts, 1));
    assert_int_equal(read_stored(), 1);
    assert_int_equal(list.entries.items[0].last_ms - list.entries.items[0].first_ms, 100000);

    note(t.accounts, "192.0.2.2", "password");
    assert_true(flush(t.accounts, 1));
    assert_int_equal(read_stored(), 2);
}

static void one_client_cannot_push_out_the_others(void **state)
{
    (void)state;
    char text[64];
    note(t.accounts, "192.0.2.1", "thief");
    note(t.accounts, "2001:db8:0:1::1", "phone");
    for (int i = 0; i < 3 * PH_LOGIN_LIST_MAX; i++) {
        (void)snprintf(text, sizeof text, "app-password:%d", i);
        note(t.accounts, "192.0.2.2", text);
        (void)snprintf(text, sizeof text, "2001:db8:0:2::%d", i);
        note(t.accounts, text, "password");
        if (i % 40 == 0) {
            assert_true(flush(t.accounts, 1));
        }
    }
    assert_true(flush(t.accounts, 1));
    assert_int_equal(read_stored(), PH_LOGIN_LIST_MAX);
    assert_true(has_credential("thief") && has_credential("phone") && has_credential("app-password:149"));
}

static void servers_and_restarts_add_to_the_list(void **state)
{
    (void)state;
    static const char *const names[] = {"app-password:old phone", "oidc", "certificate"};
    for (uint8_t i = 0; i < 3; i++) {
        struct ph_accounts *server = new_server();
        note(server, "192.0.2.1", names[i]);
        note(server, "192.0.2.1", "password");
        assert_true(flush(server, i % 2));
        ph_accounts_free(&server);
    }
    assert_int_equal(read_stored(), 4);
    assert_true(has_credential(names[0]) && has_credential(names[1]));
    assert_true(ph_bytes_eq(list.entries.items[1].credential, ph_bytes_str(names[2])));
    assert_int_equal(list.entries.items[0].last_ms - list.entries.items[0].first_ms, 4000);

    note(t.accounts, "192.0.2.1", "password");
    assert_int_equal(ph_last_login_remove(t.accounts, ALICE, &t.store.err), PH_OK);
    assert_false(flush(t.accounts, 1));
    assert_int_equal(read_list(t.accounts), 0);
}

static void support_does_not_replace_the_last_login(void **state)
{
    (void)state;
    struct ph_accounts *other = new_server();
    struct ph_last_login last;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    note(t.accounts, "192.0.2.1", "password");
    const uint64_t own_ms = t.time_now.real_us / 1000;
    note(other, "192.0.2.2", "support:help@example.org");
    assert_true(flush(t.accounts, 1) && flush(other, 2));
    assert_int_equal(ph_last_login_get(other, ALICE, &arena, &last, &t.store.err), PH_OK);
    assert_int_equal(last.unix_ms, own_ms);
    assert_int_equal(read_stored(), 2);
    ph_arena_fini(&arena);
    ph_accounts_free(&other);
}

static int count_lines(const struct ph_annotation *row, void *ctx)
{
    for (size_t i = 0; i < row->value.len; i++) {
        *(size_t *)ctx += row->value.ptr[i] == '\n';
    }
    return PH_OK;
}

static void assert_lines_after_expiry(size_t expected)
{
    const struct ph_uuid id = ph_id_uuid(ALICE);
    size_t lines = 0;
    assert_int_equal(ph_last_logins_expire(t.accounts, &t.store.err), PH_OK);
    assert_int_equal(
        ph_store_annotation_list(t.store.db, &id, PH_BYTES("/logins/"), count_lines, &lines, &t.store.err),
        PH_OK);
    /* Cassandra's own clock expires its rows. */
    assert_int_equal(lines, ph_db_traits(t.store.db)->is_local ? expected : 2);
}

static void old_logins_expire(void **state)
{
    (void)state;
    note(t.accounts, "192.0.2.1", "old");
    pass((uint64_t)10 * DAY);
    note(t.accounts, "192.0.2.2", "new");
    assert_true(flush(t.accounts, 1));
    assert_lines_after_expiry(2);
    pass((uint64_t)(PH_RECENT_LOGINS_DAYS - 9) * DAY);
    assert_int_equal(read_list(t.accounts), 1);
    assert_true(has_credential("new"));
    assert_lines_after_expiry(1);
    pass((uint64_t)10 * DAY);
    assert_int_equal(read_list(t.accounts), 0);
    assert_lines_after_expiry(0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_polling_client_is_one_entry_that_is_written_hourly, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(one_client_cannot_push_out_the_others, set_up, tear_down),
        cmocka_unit_test_setup_teardown(servers_and_restarts_add_to_the_list, set_up, tear_down),
        cmocka_unit_test_setup_teardown(support_does_not_replace_the_last_login, set_up, tear_down),
        cmocka_unit_test_setup_teardown(old_logins_expire, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
