/* SPDX-License-Identifier: Apache-2.0 */
#include "net/client.h"

#include <netinet/in.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/un.h>

#include <cmocka.h>

#include "net/test_support.h"

/* What the service saw. It greets, and obeys one-letter commands. */
struct probe {
    atomic_bool is_open;
    atomic_bool is_closed;
    atomic_bool has_lost_output;
    atomic_uint commands;
    enum ph_close_reason reason;
    char failure[128];
};

struct fixture {
    struct ph_test_pool test;
    struct probe probe;
    struct ph_client_options options;
    int listener;
};

static enum ph_step on_open(struct ph_conn *conn)
{
    struct probe *probe = ph_conn_context(conn);
    ph_buf_str(ph_conn_out(conn), "hello\r\n");
    ph_client_set_deadline(conn, 10000);
    probe->is_open = true;
    return PH_STEP_READ;
}

static enum ph_step on_input(struct ph_conn *conn, struct ph_bytes input, size_t *out_consumed)
{
    struct probe *probe = ph_conn_context(conn);
    *out_consumed = 1;
    if (input.ptr[0] == 'p' && !ph_client_protect(conn)) {
        return PH_STEP_CLOSE;
    }
    if (input.ptr[0] == 'u') {
        ph_client_unprotect(conn);
    }
    ph_client_set_interruptible(conn, input.ptr[0] == 'w');
    probe->has_lost_output = ph_client_has_lost_output(conn);
    probe->commands++;
    return input.ptr[0] == 'w' ? PH_STEP_MORE : PH_STEP_AGAIN;
}

static enum ph_step write_forever(struct ph_conn *conn)
{
    while (!ph_conn_out_is_full(conn)) {
        ph_buf_str(ph_conn_out(conn), "0123456789abcdef0123456789abcdef");
    }
    return PH_STEP_MORE;
}

static void on_closed(struct ph_conn *conn, enum ph_close_reason reason)
{
    struct probe *probe = ph_conn_context(conn);
    probe->reason = reason;
    (void)snprintf(probe->failure, sizeof probe->failure, "%s", ph_client_failure(conn));
    probe->is_closed = true;
}

static const struct ph_service service = {
    .name = "probe", .open = on_open, .input = on_input, .produce = write_forever, .closed = on_closed};

static int set_up(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    assert_non_null(f);
    ph_test_pool_init(&f->test, &(struct ph_pool_options){.clients_max = 1, .stop_grace_ms = 5000});
    ph_test_pool_start(&f->test);
    struct sockaddr_in name = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t len = sizeof name;
    f->listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(f->listener, (struct sockaddr *)&name, len), 0);
    assert_int_equal(getsockname(f->listener, (struct sockaddr *)&name, &len), 0);
    f->options = (struct ph_client_options){.connect_ms = 3000, .service = &service, .context = &f->probe};
    ph_address_from_sockaddr((struct sockaddr *)&name, &f->options.address);
    *state = f;
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    close(f->listener);
    ph_test_pool_fini(&f->test);
    free(f);
    return 0;
}

static void connect_peer(struct fixture *f, struct ph_test_client *peer)
{
    assert_int_equal(listen(f->listener, 0), 0);
    assert_int_equal(ph_client_connect(f->test.pool, &f->options, NULL), PH_OK);
    assert_int_equal(poll(&(struct pollfd){.fd = f->listener, .events = POLLIN}, 1, PH_TEST_PATIENCE_MS), 1);
    *peer = (struct ph_test_client){.fd = accept(f->listener, NULL, NULL)};
    ph_test_expect(peer, "hello");
}

static void command(struct fixture *f, struct ph_test_client *peer, const char *letter)
{
    const unsigned before = f->probe.commands;
    ph_test_send(peer, letter);
    PH_TEST_WAIT_UNTIL(f->probe.commands > before);
}

static void expect_close(struct fixture *f, enum ph_close_reason reason)
{
    PH_TEST_WAIT_UNTIL(f->probe.is_closed);
    assert_int_equal(f->probe.reason, reason);
}

static void test_an_outgoing_connection_is_no_session_and_has_its_own_limit(void **state)
{
    struct fixture *f = *state;
    struct ph_test_client peer;
    struct ph_connection listed;
    connect_peer(f, &peer);
    assert_int_equal(ph_test_pool_connections(&f->test), 0);
    assert_int_equal(ph_pool_connections(f->test.pool, UINT64_MAX, &listed, 1), 0);
    assert_int_equal(ph_client_connect(f->test.pool, &f->options, NULL), PH_EBUSY);
    assert_non_null(strstr(ph_test_pool_log(&f->test), "few-descriptors"));
    ph_test_hang_up(&peer);
    expect_close(f, PH_CLOSE_PEER);
}

static void test_a_refused_connection_is_reported_by_closed(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(ph_client_connect(f->test.pool, &f->options, NULL), PH_OK);
    expect_close(f, PH_CLOSE_PEER);
    assert_false(f->probe.is_open);
    assert_string_equal(f->probe.failure, "Connection refused");
}

static void test_connecting_times_out(void **state)
{
    struct fixture *f = *state;
    struct ph_test_client filler;
    char bound[PH_ADDRESS_TEXT_MAX];
    assert_int_equal(listen(f->listener, 0), 0);
    ph_address_format(&f->options.address, bound);
    ph_test_connect(&filler, bound, NULL); /* with a full backlog, the kernel drops the next SYN */
    assert_int_equal(poll(&(struct pollfd){.fd = f->listener, .events = POLLIN}, 1, PH_TEST_PATIENCE_MS), 1);
    assert_int_equal(ph_client_connect(f->test.pool, &f->options, NULL), PH_OK);
    ph_test_pool_advance(&f->test, 3000);
    expect_close(f, PH_CLOSE_TIMEOUT);
    assert_false(f->probe.is_open);
    ph_test_hang_up(&filler);
}

static void test_a_unix_socket(void **state)
{
    struct fixture *f = *state;
    struct ph_test_client peer;
    char directory[PH_TEST_PATH_MAX];
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    ph_test_directory_make(directory);
    (void)snprintf(name.sun_path, sizeof name.sun_path, "%.100s/peer", directory);
    close(f->listener);
    f->listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(f->listener, (struct sockaddr *)&name, sizeof name), 0);
    f->options.unix_path = name.sun_path;
    connect_peer(f, &peer);
    command(f, &peer, ".");
    ph_test_hang_up(&peer);
    expect_close(f, PH_CLOSE_PEER);
    ph_test_directory_remove(directory);
}

static void test_input_does_not_extend_a_deadline(void **state)
{
    struct fixture *f = *state;
    struct ph_test_client peer;
    connect_peer(f, &peer);
    ph_test_pool_advance(&f->test, 9000);
    command(f, &peer, ".");
    ph_test_pool_advance(&f->test, 1000);
    expect_close(f, PH_CLOSE_TIMEOUT);
    ph_test_hang_up(&peer);
}

static void test_input_interrupts_blocked_output(void **state)
{
    struct fixture *f = *state;
    struct ph_test_client peer;
    connect_peer(f, &peer);
    command(f, &peer, "w");
    ph_test_pool_settle(&f->test);
    command(f, &peer, ".");
    assert_true(f->probe.has_lost_output);
    ph_test_hang_up(&peer);
}

static void test_a_drain_does_not_wait_for_a_blocked_connection(void **state)
{
    struct fixture *f = *state;
    struct ph_test_client peer;
    connect_peer(f, &peer);
    command(f, &peer, "w");
    ph_pool_drain(f->test.pool, 0, 60000);
    expect_close(f, PH_CLOSE_SHUTDOWN);
    assert_int_equal(ph_client_connect(f->test.pool, &f->options, NULL), PH_EBUSY);
    ph_test_hang_up(&peer);
}

static void test_a_protected_connection_outlasts_a_stop(void **state)
{
    struct fixture *f = *state;
    struct ph_test_client peer;
    connect_peer(f, &peer);
    command(f, &peer, "p");
    ph_pool_stop(f->test.pool);
    ph_test_pool_advance(&f->test, 1000);
    command(f, &peer, ".");
    assert_false(f->probe.is_closed);
    command(f, &peer, "u");
    expect_close(f, PH_CLOSE_SHUTDOWN);
    ph_test_hang_up(&peer);
}

#define TEST(function) cmocka_unit_test_setup_teardown(function, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_an_outgoing_connection_is_no_session_and_has_its_own_limit),
        TEST(test_a_refused_connection_is_reported_by_closed),
        TEST(test_connecting_times_out),
        TEST(test_a_unix_socket),
        TEST(test_input_does_not_extend_a_deadline),
        TEST(test_input_interrupts_blocked_output),
        TEST(test_a_drain_does_not_wait_for_a_blocked_connection),
        TEST(test_a_protected_connection_outlasts_a_stop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
