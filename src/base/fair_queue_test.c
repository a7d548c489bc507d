/* SPDX-License-Identifier: Apache-2.0 */
#include "base/fair_queue.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { BACKLOG = 1000, HOME = 11, OFFICE = 12, ANN = 101, BOB = 102 };

static int items[BACKLOG + 1];

static void push(struct ph_fair_queue *queue, unsigned number, struct ph_owners owners)
{
    ph_fair_queue_push(queue, &items[number], &owners);
}

/* Empties the queue, and returns how many items came before the last one pushed. */
static unsigned count_before_last(struct ph_fair_queue *queue)
{
    unsigned before = BACKLOG;
    for (unsigned i = 0; i <= BACKLOG; i++) {
        const int *item = ph_fair_queue_pop(queue, NULL);
        assert_non_null(item);
        before = item == &items[BACKLOG] ? i : before;
    }
    assert_null(ph_fair_queue_pop(queue, NULL));
    assert_int_equal(queue->count + queue->taken.count, 0);
    ph_fair_queue_fini(queue);
    return before;
}

static void test_items_of_one_owner_or_of_none_keep_their_order(void **state)
{
    (void)state;
    for (uint32_t account = 0; account <= ANN; account += ANN) {
        struct ph_fair_queue queue = {0};
        for (unsigned i = 0; i < BACKLOG; i++) {
            push(&queue, i, ph_owners_of(0, account));
        }
        for (unsigned i = 0; i < BACKLOG; i++) {
            assert_ptr_equal(ph_fair_queue_first(&queue), &items[i]);
            assert_ptr_equal(ph_fair_queue_pop(&queue, NULL), &items[i]);
        }
        ph_fair_queue_fini(&queue);
    }
}

static void test_a_backlog_delays_another_owner_by_one_item(void **state)
{
    (void)state;
    static const struct {
        uint32_t address_step; /* from one item of the backlog to the next */
        uint32_t account_step;
        uint32_t address; /* of the last item */
        uint32_t account;
    } cases[] = {
        {0, 0, OFFICE, BOB}, /* one client */
        {0, 0, HOME, BOB},   /* a colleague at the same address */
        {0, 0, OFFICE, ANN}, /* a client that claims the user's name */
        {7, 0, OFFICE, BOB}, /* one account from many addresses */
        {0, 1, OFFICE, BOB}, /* one address with many names, and the user's among them */
    };
    for (size_t k = 0; k < sizeof cases / sizeof cases[0]; k++) {
        struct ph_fair_queue queue = {0};
        for (unsigned i = 0; i < BACKLOG; i++) {
            push(&queue, i,
                 ph_owners_of(HOME + (i * cases[k].address_step), ANN + (i * cases[k].account_step)));
        }
        push(&queue, BACKLOG, ph_owners_of(cases[k].address, cases[k].account));
        assert_int_equal(count_before_last(&queue), 1);
    }
}

static void test_a_held_key_keeps_the_next_item_of_its_owner_waiting(void **state)
{
    (void)state;
    struct ph_fair_queue queue = {0};
    const struct ph_owners ann = {{ANN}, 1};
    const struct ph_owners bob = {{BOB}, 0};
    struct ph_owners running;
    push(&queue, 0, ann);
    push(&queue, 1, ann);
    assert_ptr_equal(ph_fair_queue_pop(&queue, &running), &items[0]);
    assert_null(ph_fair_queue_first(&queue));
    assert_false(ph_fair_queue_is_newcomer(&queue, &ann));
    assert_false(ph_fair_queue_is_newcomer(&queue, NULL));
    assert_true(ph_fair_queue_is_newcomer(&queue, &bob));
    push(&queue, 2, bob);
    assert_ptr_equal(ph_fair_queue_pop(&queue, NULL), &items[2]);
    ph_fair_queue_release(&queue, &running);
    assert_ptr_equal(ph_fair_queue_pop(&queue, &running), &items[1]);
    ph_fair_queue_release(&queue, &running);
    assert_true(ph_fair_queue_is_newcomer(&queue, &ann));
    ph_fair_queue_fini(&queue);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_items_of_one_owner_or_of_none_keep_their_order),
        cmocka_unit_test(test_a_backlog_delays_another_owner_by_one_item),
        cmocka_unit_test(test_a_held_key_keeps_the_next_item_of_its_owner_waiting),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
