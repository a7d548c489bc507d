/* SPDX-License-Identifier: Apache-2.0 */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include <cmocka.h>

#include "net/front/descriptors.h"

static int sockets[2];

static void send_late(int number)
{
    (void)number;
    (void)!write(sockets[1], "x", 1);
}

static void test_a_signal_does_not_end_the_wait(void **state)
{
    const struct sigaction without_restart = {.sa_handler = send_late};
    const struct itimerval soon = {.it_value.tv_usec = 50000};
    int fds[PH_DESCRIPTORS_MAX];
    char packet[8];
    (void)state;
    assert_int_equal(socketpair(AF_UNIX, SOCK_SEQPACKET, 0, sockets), 0);
    assert_int_equal(sigaction(SIGALRM, &without_restart, NULL), 0);
    assert_int_equal(setitimer(ITIMER_REAL, &soon, NULL), 0);
    assert_int_equal(ph_descriptors_receive(sockets[0], packet, sizeof packet, fds), 1);
    assert_int_equal(fds[0], -1);
    close(sockets[0]);
    close(sockets[1]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_signal_does_not_end_the_wait)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
