/* SPDX-License-Identifier: Apache-2.0 */
/* That nothing which is ready stays unseen, whatever the other threads are at, and that nothing has two owners. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <cmocka.h>

#include "net/scheduler.h"
#include "net/test_support.h"

enum { WORKERS = 4, THREADS_MAX = 8, ITEMS = 32, ANY = EPOLLIN | PH_EVENT_WAKE };

struct item {
    struct ph_pollable pollable;
    atomic_uint hops;     /* it passes them on to the next, one less */
    atomic_bool is_stuck; /* keeps its thread without saying so, as a cold disk does */
    atomic_bool is_owned;
};

struct fixture {
    struct ph_scheduler *scheduler;
    struct item items[ITEMS];
    atomic_uint hopped;
    atomic_uint stuck;
};

/* By the kernel or without it, in turn. */
static void give(struct fixture *f, unsigned to, unsigned hops)
{
    struct item *item = &f->items[to];
    atomic_fetch_add(&item->hops, hops);
    if (hops % 2 == 0) {
        ph_scheduler_signal(f->scheduler, &item->pollable, PH_EVENT_WAKE);
    } else if (eventfd_write(item->pollable.fd, 1) != 0) {
        abort();
    }
}

static void serve(struct fixture *f, struct item *item)
{
    if (atomic_load(&item->is_stuck)) {
        atomic_fetch_add(&f->stuck, 1);
        while (atomic_load(&item->is_stuck)) {
            ph_test_pause();
        }
        atomic_fetch_sub(&f->stuck, 1);
    }
    const unsigned hops = atomic_exchange(&item->hops, 0);
    if (hops > 1) {
        give(f, WORKERS + hops % (ITEMS - WORKERS), hops - 1);
    }
    if (hops % 97 == 96) {
        ph_scheduler_blocking_begin(f->scheduler);
        ph_test_pause();
        ph_scheduler_blocking_end(f->scheduler);
    }
    atomic_fetch_add(&f->hopped, hops > 0 ? 1 : 0);
}

static void *run(void *ctx)
{
    struct fixture *f = ctx;
    struct ph_pollable *pollable;
    uint32_t events;
    while ((pollable = ph_scheduler_next(f->scheduler, &events)) != NULL) {
        struct item *item = (struct item *)pollable;
        if (atomic_exchange(&item->is_owned, true)) {
            abort();
        }
        serve(f, item);
        atomic_store(&item->is_owned, false);
        ph_scheduler_give_back(f->scheduler, pollable, ANY);
    }
    return NULL;
}

static int set_up(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    struct ph_error err = {0};
    assert_non_null(f);
    const struct ph_scheduler_options options = {WORKERS, THREADS_MAX, run, f};
    assert_int_equal(ph_scheduler_new(&options, &f->scheduler, &err), PH_OK);
    for (unsigned i = 0; i < ITEMS; i++) {
        f->items[i].pollable.fd = eventfd(0, EFD_CLOEXEC);
        assert_true(ph_scheduler_watch(f->scheduler, &f->items[i].pollable, EPOLLIN));
        ph_scheduler_wait(f->scheduler, &f->items[i].pollable, ANY);
    }
    assert_int_equal(ph_scheduler_start(f->scheduler, &err), PH_OK);
    *state = f;
    return 0;
}

static void set_stuck(struct fixture *f, unsigned count, bool is_stuck)
{
    for (unsigned i = 0; i < count; i++) {
        atomic_store(&f->items[i].is_stuck, is_stuck);
        give(f, i, 0);
    }
    PH_TEST_WAIT_UNTIL(atomic_load(&f->stuck) == (is_stuck ? count : 0));
}

static struct ph_scheduler_stats stats_of(struct fixture *f)
{
    struct ph_scheduler_stats stats;
    ph_scheduler_get_stats(f->scheduler, &stats);
    return stats;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    set_stuck(f, WORKERS, false);
    ph_scheduler_stop(f->scheduler);
    ph_scheduler_free(&f->scheduler);
    for (unsigned i = 0; i < ITEMS; i++) {
        close(f->items[i].pollable.fd);
    }
    free(f);
    return 0;
}

static void no_event_is_lost_and_then_all_sleep(void **state)
{
    struct fixture *f = *state;
    unsigned given = 0;
    for (unsigned round = 0; round < 50; round++) {
        for (unsigned i = 0; i <= round % ITEMS; i++) {
            give(f, i, 100 + i);
            given += 100 + i;
        }
        PH_TEST_WAIT_UNTIL(atomic_load(&f->hopped) == given);
    }
    PH_TEST_WAIT_UNTIL(stats_of(f).is_idle);
    assert_in_range(stats_of(f).threads, WORKERS, THREADS_MAX);
}

static void threads_that_are_stuck_hold_nobody_up(void **state)
{
    struct fixture *f = *state;
    for (unsigned round = 1; round <= 50; round++) {
        give(f, WORKERS, 500); /* so that it happens while one thread does it all */
        set_stuck(f, WORKERS - 1, true);
        give(f, WORKERS, 1);
        PH_TEST_WAIT_UNTIL(atomic_load(&f->hopped) == round * 501);
        set_stuck(f, WORKERS - 1, false);
    }
}

static void no_more_run_than_are_allowed(void **state)
{
    struct fixture *f = *state;
    set_stuck(f, WORKERS, true);
    give(f, WORKERS, 1);
    give(f, WORKERS + 1, 2);
    for (unsigned i = 0; i < 50; i++) {
        ph_test_pause();
    }
    assert_int_equal(atomic_load(&f->hopped), 0);
    atomic_store(&f->items[0].is_stuck, false);
    PH_TEST_WAIT_UNTIL(atomic_load(&f->hopped) == 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(no_event_is_lost_and_then_all_sleep, set_up, tear_down),
        cmocka_unit_test_setup_teardown(threads_that_are_stuck_hold_nobody_up, set_up, tear_down),
        cmocka_unit_test_setup_teardown(no_more_run_than_are_allowed, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
