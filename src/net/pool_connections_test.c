/* SPDX-License-Identifier: Apache-2.0 */
/* The operator's side of a pool: the list, closing, the drain. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/metric_ids.h"
#include "base/test_qemu.h"
#include "net/guest.h"
#include "net/net-private.h"
#include "net/test_echo.h"
#include "net/test_support.h"

enum { TIMEOUT_MS = 20000, GRACE_MS = 5000 };

static struct ph_service operators; /* the echo, for operators */

struct fixture {
    struct ph_test_pool pool;
    struct ph_test_echo echo;
    char bound[PH_LISTENER_NAME_MAX];
    char operators_bound[PH_LISTENER_NAME_MAX];
    struct ph_test_client client;
    struct ph_test_client other;
};

static int set_up(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    assert_non_null(f);
    ph_test_echo_init(&f->echo);
    ph_test_pool_init(&f->pool, &(struct ph_pool_options){.workers = 2, .stop_grace_ms = GRACE_MS});
    struct ph_listener_options listener = {
        .address = "127.0.0.1:0", .service = &ph_test_echo_service, .context = &f->echo};
    ph_test_pool_listen(&f->pool, &listener, f->bound);
    operators = ph_test_echo_service;
    operators.is_for_operators = true;
    listener.service = &operators;
    ph_test_pool_listen(&f->pool, &listener, f->operators_bound);
    ph_test_pool_start(&f->pool);
    ph_test_connect(&f->client, f->bound, NULL);
    ph_test_expect(&f->client, "hello");
    ph_test_connect(&f->other, f->bound, NULL);
    ph_test_expect(&f->other, "hello");
    *state = f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    ph_test_hang_up(&f->client);
    ph_test_hang_up(&f->other);
    ph_test_pool_fini(&f->pool);
    assert_int_equal(ph_test_echo_closed(&f->echo), atomic_load(&f->echo.opened));
    ph_test_echo_fini(&f->echo);
    free(f);
    return 0;
}

static void ask(struct ph_test_client *client, const char *line, const char *answer)
{
    ph_test_send(client, line);
    ph_test_expect(client, answer);
}

/* ---- The list ---- */

static void test_list(void **state)
{
    PH_SKIP_UNDER_QEMU("byte counts in TCP_INFO");
    struct fixture *f = *state;
    struct ph_connection list[4];
    ask(&f->client, "login alice\r\n", "ok");
    ph_test_pool_advance(&f->pool, 7000);
    assert_int_equal(ph_pool_connections(f->pool.pool, UINT64_MAX, list, 4), 2);
    assert_int_equal(list[0].id, 2);
    assert_string_equal(list[0].user_id, "");
    assert_int_equal(list[1].id, 1);
    assert_string_equal(list[1].user_id, "alice");
    assert_string_equal(list[1].protocol, "echo");
    assert_false(list[1].has_tls);
    assert_int_equal(list[1].age_s, 7);
    assert_int_equal(list[1].octets_in, strlen("login alice\r\n"));
    assert_int_equal(list[1].octets_out, strlen("hello\r\nok\r\n"));
    assert_true(list[1].idle_ms >= 0);
    assert_int_equal(ph_pool_connections(f->pool.pool, UINT64_MAX, list, 1), 1);
    assert_int_equal(ph_pool_connections(f->pool.pool, list[0].id, list, 4), 1);
    assert_int_equal(list[0].id, 1);
    assert_int_equal(ph_pool_connections(f->pool.pool, 1, list, 4), 0);
}

static void test_guests(void **state)
{
    struct fixture *f = *state;
    struct ph_connection list[4];
    int ends[2];
    char octet;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    const struct ph_address peer = {.family = PH_ADDRESS_UNIX};
    struct ph_guest guest = {.protocol = "echo", .peer = peer, .fd = ends[0]};
    ph_guest_enter(f->pool.pool, &guest);
    ph_guest_name(f->pool.pool, &guest, ph_id_stored(PH_BYTES("carol")), &peer);
    struct ph_test_client later;
    ph_test_connect(&later, f->bound, NULL);
    ph_test_expect(&later, "hello");
    assert_int_equal(ph_pool_connections(f->pool.pool, UINT64_MAX, list, 4), 4);
    assert_int_equal(list[1].id, guest.id);
    assert_int_equal(list[0].id, guest.id + 1);
    assert_int_equal(list[2].id, guest.id - 1);
    assert_string_equal(list[1].user_id, "carol");
    assert_string_equal(list[1].protocol, "echo");
    assert_int_equal(ph_pool_connections(f->pool.pool, guest.id, list, 4), 2);
    assert_int_equal(ph_pool_close_connections(f->pool.pool, 0, ph_id_stored(PH_BYTES("carol"))), 1);
    assert_int_equal(read(ends[0], &octet, 1), 0);
    assert_int_equal(ph_pool_close_connections(f->pool.pool, guest.id, PH_NO_ID), 1);
    ph_guest_leave(f->pool.pool, &guest, PH_CLOSE_SERVICE);
    uint64_t *sums = ph_metrics_sums(ph_pool_metrics(f->pool.pool));
    assert_int_equal(sums[PH_COUNT_SESSION_ENDS + PH_CLOSE_OPERATOR], 1);
    free(sums);
    assert_int_equal(ph_pool_connections(f->pool.pool, UINT64_MAX, list, 4), 3);
    assert_int_equal(ph_pool_close_connections(f->pool.pool, guest.id, PH_NO_ID), 0);
    ph_test_hang_up(&later);
    close(ends[0]);
    close(ends[1]);
}

/* While sessions come, log in and go. */
static void test_list_under_load(void **state)
{
    struct fixture *f = *state;
    struct ph_connection list[8];
    for (int i = 0; i < 200; i++) {
        struct ph_test_client client;
        ph_test_connect(&client, f->bound, NULL);
        ph_test_send(&client, "login bob\r\nx\r\nlogin eve\r\nquit\r\n");
        unsigned count = ph_pool_connections(f->pool.pool, UINT64_MAX, list, 8);
        for (unsigned k = 0; k < count; k++) {
            const char *user = list[k].user_id;
            assert_true(*user == '\0' || strcmp(user, "bob") == 0 || strcmp(user, "eve") == 0);
        }
        ph_test_hang_up(&client);
    }
}

/* ---- Closing ---- */

static void test_close(void **state)
{
    struct fixture *f = *state;
    ask(&f->client, "login alice\r\n", "ok");
    assert_int_equal(ph_pool_close_connections(f->pool.pool, 99, PH_NO_ID), 0);
    assert_int_equal(ph_pool_close_connections(f->pool.pool, 0, ph_id_stored(PH_BYTES("bob"))), 0);
    assert_int_equal(ph_pool_close_connections(f->pool.pool, 0, ph_id_stored(PH_BYTES("alice"))), 1);
    ph_test_expect(&f->client, "goodbye operator");
    ph_test_expect_end(&f->client);
    ask(&f->other, "x\r\n", "1 x");
    assert_int_equal(ph_pool_close_connections(f->pool.pool, 2, PH_NO_ID), 1);
    ph_test_expect(&f->other, "goodbye operator");
    PH_TEST_WAIT_UNTIL(atomic_load(&f->echo.closed[PH_CLOSE_OPERATOR]) == 2);
}

static void test_close_waits_for_the_store(void **state)
{
    struct fixture *f = *state;
    ph_test_send(&f->client, "park after\r\nnever seen\r\n");
    ph_test_echo_wait_held(&f->echo, 1);
    assert_int_equal(ph_pool_close_connections(f->pool.pool, 1, PH_NO_ID), 1);
    ph_test_echo_release(&f->echo, 1);
    ph_test_expect(&f->client, "resumed");
    ph_test_expect(&f->client, "goodbye operator");
    ph_test_expect_end(&f->client);
}

/* An answer that is on its way arrives whole, though it is asked for twice. */
static void test_close_within_an_answer(void **state)
{
    enum { LEN = 5000000 };
    struct fixture *f = *state;
    struct ph_test_client slow;
    ph_test_connect_narrow(&slow, f->bound);
    ph_test_expect(&slow, "hello");
    ph_test_send(&slow, "big 5000000\r\n");
    ph_test_pool_settle(&f->pool);
    assert_int_equal(ph_pool_close_connections(f->pool.pool, 3, PH_NO_ID), 1);
    assert_int_equal(ph_pool_close_connections(f->pool.pool, 3, PH_NO_ID), 1);
    ph_test_echo_expect_octets(&slow, LEN);
    ph_test_expect(&slow, "goodbye operator");
    ph_test_expect_end(&slow);
    ph_test_hang_up(&slow);
}

static void test_close_of_a_peer_that_does_not_read(void **state)
{
    struct fixture *f = *state;
    struct ph_test_client deaf;
    ph_test_connect_narrow(&deaf, f->bound);
    ph_test_send(&deaf, "big 50000000\r\n");
    ph_test_pool_settle(&f->pool);
    assert_int_equal(ph_pool_close_connections(f->pool.pool, 3, PH_NO_ID), 1);
    ph_test_pool_settle(&f->pool);
    ph_test_pool_advance(&f->pool, PH_CONN_DRAIN_MS);
    PH_TEST_WAIT_UNTIL(ph_test_pool_connections(&f->pool) == 2);
    ph_test_hang_up(&deaf);
}

/* ---- The drain ---- */

static void test_drain(void **state)
{
    struct fixture *f = *state;
    struct ph_test_client operator;
    struct ph_drain_count left = {0};
    ph_test_connect(&operator, f->operators_bound, NULL);
    ph_test_expect(&operator, "hello");
    ask(&f->other, "engage\r\n", "ok");
    ph_pool_drain(f->pool.pool, 0, TIMEOUT_MS);
    ph_test_expect(&f->client, "goodbye shutdown");
    ph_test_expect_end(&f->client);
    ph_test_pool_settle(&f->pool);
    assert_true(ph_pool_is_draining(f->pool.pool));
    assert_false(ph_pool_is_drained(f->pool.pool, &left));
    assert_int_equal(left.sessions, 1);
    /* What was begun goes on, over as many commands as it takes; so do operators. */
    ask(&f->other, "x\r\n", "1 x");
    ask(&operator, "x\r\n", "1 x");
    ph_test_hang_up(&operator);
    ph_test_connect(&operator, f->operators_bound, NULL);
    ph_test_expect(&operator, "hello");
    ask(&f->other, "disengage\r\n", "ok");
    ph_test_expect(&f->other, "goodbye shutdown");
    ph_test_expect_end(&f->other);
    ph_test_expect(&operator, "goodbye shutdown");
    ph_test_pool_join(&f->pool);
    ph_test_hang_up(&operator);
}

static void test_drain_with_a_delay(void **state)
{
    struct fixture *f = *state;
    struct ph_test_client late;
    ph_pool_drain(f->pool.pool, 3000, TIMEOUT_MS);
    ph_test_pool_settle(&f->pool);
    ph_test_connect(&late, f->bound, NULL);
    ph_test_expect(&late, "hello");
    ask(&f->client, "x\r\n", "1 x");
    ph_test_pool_advance(&f->pool, 3000);
    ph_test_expect(&late, "goodbye shutdown");
    ph_test_expect(&f->client, "goodbye shutdown");
    ph_test_expect(&f->other, "goodbye shutdown");
    ph_test_hang_up(&late);
    ph_test_pool_join(&f->pool);
}

static void test_drain_ends_in_time(void **state)
{
    struct fixture *f = *state;
    struct ph_drain_count left = {0};
    ask(&f->client, "engage\r\n", "ok");
    ph_test_send(&f->other, "half of a li");
    ph_test_pool_settle(&f->pool);
    ph_pool_drain(f->pool.pool, 0, TIMEOUT_MS);
    ph_test_pool_settle(&f->pool);
    assert_false(ph_pool_is_drained(f->pool.pool, &left));
    assert_int_equal(left.sessions, 2);
    ask(&f->other, "ne\r\n", "1 half of a line");
    ph_test_expect(&f->other, "goodbye shutdown");
    ph_test_pool_settle(&f->pool);
    ph_test_pool_advance(&f->pool, TIMEOUT_MS);
    ph_test_expect(&f->client, "goodbye shutdown");
    ph_test_expect_end(&f->client);
    assert_true(ph_pool_is_drained(f->pool.pool, &left));
    assert_int_equal(left.sessions, 1);
    ph_test_pool_join(&f->pool);
}

/* A peer that always has a next command is told behind an answer: nobody waits until it pauses. */
static void test_drain_of_a_busy_peer(void **state)
{
    struct fixture *f = *state;
    ask(&f->other, "engage\r\n", "ok");
    ph_pool_drain(f->pool.pool, 0, TIMEOUT_MS);
    ph_test_expect(&f->client, "goodbye shutdown");
    ask(&f->other, "x\r\n", "1 x");
    ask(&f->other, "disengage\r\n", "ok");
    ph_test_send(&f->other, "y\r\n");
    ph_test_expect(&f->other, "goodbye shutdown");
    ph_test_pool_join(&f->pool);
}

/* Whatever a client has sent is answered whole, or not begun: a goodbye never takes the place of an answer to something that was done. */
static void test_drain_at_any_moment(void **state)
{
    enum { ROUNDS = 40, CLIENTS = 8 };
    static struct ph_test_client clients[CLIENTS];
    (void)state;
    for (int round = 0; round < ROUNDS; round++) {
        struct fixture *f = NULL;
        assert_int_equal(set_up((void **)&f), 0);
        for (int i = 0; i < CLIENTS; i++) {
            ph_test_connect(&clients[i], f->bound, NULL);
            ph_test_expect(&clients[i], "hello");
            if (i == round % CLIENTS) {
                ph_pool_drain(f->pool.pool, 0, TIMEOUT_MS);
                for (int k = 0; k <= i; k++) {
                    ph_test_send(&clients[k], "engage\r\nchain 3\r\ndisengage\r\n");
                }
                for (int k = 0; k <= i; k++) {
                    const char *line = ph_test_read_line(&clients[k]);
                    if (line != NULL && strcmp(line, "ok") == 0) {
                        ph_test_expect(&clients[k], "resumed");
                        ph_test_expect(&clients[k], "ok");
                        line = ph_test_read_line(&clients[k]);
                    }
                    assert_non_null(line);
                    assert_string_equal(line, "goodbye shutdown");
                    ph_test_hang_up(&clients[k]);
                }
                break;
            }
        }
        ph_test_pool_join(&f->pool);
        assert_int_equal(tear_down((void **)&f), 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_list, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_guests, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_list_under_load, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_close, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_close_waits_for_the_store, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_close_within_an_answer, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_close_of_a_peer_that_does_not_read, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_drain, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_drain_of_a_busy_peer, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_drain_with_a_delay, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_drain_ends_in_time, set_up, tear_down),
        cmocka_unit_test(test_drain_at_any_moment),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
