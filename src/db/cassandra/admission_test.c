/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Admission control against a simulated cluster that serves one request after another. tests/cassandra/test_overload.py has a real one.
 */
#include "db/cassandra/admission.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { IN_FLIGHT_MAX = 1024, WAITING_MAX = 4096, TIMEOUT_MS = 5000, ITEMS = 3000, SECOND_US = 1000 * 1000 };

static struct ph_admission admission;
static struct ph_admission_item items[2 * ITEMS];

static int teardown(void **state)
{
    (void)state;
    ph_admission_fini(&admission);
    return 0;
}

/* Each finished request is offered again, so every lane that has items is always backlogged. */
struct cluster {
    struct {
        struct ph_admission_item *item;
        uint64_t sent_us;
    } queue[IN_FLIGHT_MAX];
    size_t first;
    size_t count;
    uint64_t now_us;
    uint64_t served[PH_ADMISSION_LANES];
    uint64_t latency_max_us;
};

static void send_item(struct cluster *cluster, struct ph_admission_item *item)
{
    const size_t at = (cluster->first + cluster->count++) % IN_FLIGHT_MAX;
    assert_true(cluster->count <= IN_FLIGHT_MAX);
    cluster->queue[at].item = item;
    cluster->queue[at].sent_us = cluster->now_us;
}

static void offer(struct cluster *cluster, struct ph_admission_item *item, unsigned lane)
{
    *item = (struct ph_admission_item){.operation = cluster->now_us, .lane = lane};
    const enum ph_admission_verdict verdict = ph_admission_enter(&admission, item, false);
    assert_int_not_equal(verdict, PH_ADMISSION_REFUSED);
    if (verdict == PH_ADMISSION_SEND) {
        send_item(cluster, item);
    }
}

static void serve(struct cluster *cluster, unsigned per_second, unsigned seconds)
{
    cluster->served[0] = cluster->served[PH_ADMISSION_BULK] = cluster->latency_max_us = 0;
    for (unsigned i = 0; i < per_second * seconds; i++) {
        assert_true(cluster->count > 0);
        struct ph_admission_item *item = cluster->queue[cluster->first].item;
        const uint64_t sent_us = cluster->queue[cluster->first].sent_us;
        cluster->first = (cluster->first + 1) % IN_FLIGHT_MAX;
        cluster->count--;
        cluster->now_us += SECOND_US / per_second;
        cluster->served[item->lane]++;
        if (cluster->now_us - sent_us > cluster->latency_max_us) {
            cluster->latency_max_us = cluster->now_us - sent_us;
        }
        ph_admission_leave(&admission, item->lane, PH_ADMISSION_ANSWERED, sent_us, cluster->now_us);
        for (struct ph_admission_item *next = ph_admission_next(&admission); next != NULL;
             next = ph_admission_next(&admission)) {
            send_item(cluster, next);
        }
        offer(cluster, item, item->lane);
    }
}

static void the_limit_follows_the_capacity(void **state)
{
    (void)state;
    struct cluster cluster = {.now_us = SECOND_US};
    ph_admission_init(&admission, IN_FLIGHT_MAX, WAITING_MAX, TIMEOUT_MS);
    for (unsigned i = 0; i < ITEMS; i++) {
        offer(&cluster, &items[i], 0);
    }
    serve(&cluster, 20000, 1);
    assert_int_equal(cluster.count, IN_FLIGHT_MAX);
    serve(&cluster, 100, 60);
    serve(&cluster, 100, 60);
    assert_in_range(cluster.latency_max_us, 0, TIMEOUT_MS * 1000 / 8);
    serve(&cluster, 20000, 1);
    assert_int_equal(cluster.count, IN_FLIGHT_MAX);
}

static void bulk_work_gets_a_bounded_share(void **state)
{
    (void)state;
    struct cluster cluster = {.now_us = SECOND_US};
    ph_admission_init(&admission, IN_FLIGHT_MAX, WAITING_MAX, TIMEOUT_MS);
    for (unsigned i = 0; i < ITEMS; i++) {
        offer(&cluster, &items[i], PH_ADMISSION_BULK);
    }
    serve(&cluster, 1000, 5);
    serve(&cluster, 1000, 5);
    assert_in_range(cluster.latency_max_us, 0, 60 * 1000); /* what a delivery would have to wait */
    for (unsigned i = ITEMS; i < 2 * ITEMS; i++) {
        offer(&cluster, &items[i], 0);
    }
    serve(&cluster, 1000, 10);
    serve(&cluster, 1000, 10);
    assert_in_range(cluster.served[PH_ADMISSION_BULK], 1500, 2500);
}

static void the_oldest_operation_goes_first_and_only_new_ones_are_refused(void **state)
{
    (void)state;
    static const uint64_t operations[] = {1, 7, 5, 9, 2, 5, 3};
    static const unsigned expected[] = {4, 6, 2, 5, 1, 3};
    ph_admission_init(&admission, 1, 3, TIMEOUT_MS);
    for (unsigned i = 0; i < 7; i++) {
        items[i] = (struct ph_admission_item){.operation = operations[i]};
        if (i >= 4) {
            assert_int_equal(ph_admission_enter(&admission, &items[i], false), PH_ADMISSION_REFUSED);
        }
        assert_int_equal(ph_admission_enter(&admission, &items[i], i >= 4),
                         i == 0 ? PH_ADMISSION_SEND : PH_ADMISSION_QUEUED);
    }
    for (unsigned i = 0; i < 6; i++) {
        assert_null(ph_admission_next(&admission));
        ph_admission_leave(&admission, 0, PH_ADMISSION_ANSWERED, 0, 1);
        assert_ptr_equal(ph_admission_next(&admission), &items[expected[i]]);
    }
}

static void a_cut_link_affects_only_remote_requests(void **state)
{
    (void)state;
    const uint64_t now_us = UINT64_C(100) * SECOND_US;
    ph_admission_init(&admission, 2, WAITING_MAX, TIMEOUT_MS);
    for (unsigned i = 0; i < 4; i++) {
        items[i] = (struct ph_admission_item){.lane = i < 2 ? PH_ADMISSION_REMOTE : 0};
        assert_int_equal(ph_admission_enter(&admission, &items[i], false),
                         i % 2 == 0 ? PH_ADMISSION_SEND : PH_ADMISSION_QUEUED);
    }
    ph_admission_leave(&admission, 0, PH_ADMISSION_ANSWERED, now_us - 1, now_us);
    ph_admission_leave(&admission, PH_ADMISSION_REMOTE, PH_ADMISSION_TIMED_OUT, 0, now_us);
    assert_true(ph_admission_is_silent(&admission, PH_ADMISSION_REMOTE, now_us));
    assert_false(ph_admission_is_silent(&admission, 0, now_us));
    assert_false(ph_admission_is_congested(&admission, 0, now_us));
    assert_ptr_equal(ph_admission_evict(&admission, PH_ADMISSION_REMOTE), &items[1]);
    assert_null(ph_admission_evict(&admission, PH_ADMISSION_REMOTE));
    assert_ptr_equal(ph_admission_next(&admission), &items[3]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(the_limit_follows_the_capacity, teardown),
        cmocka_unit_test_teardown(bulk_work_gets_a_bounded_share, teardown),
        cmocka_unit_test_teardown(the_oldest_operation_goes_first_and_only_new_ones_are_refused, teardown),
        cmocka_unit_test_teardown(a_cut_link_affects_only_remote_requests, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
