/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The guarantees of copy_imap.h, on SQLite and in every profile of Cassandra.
 */
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "mailbox/cluster/copy_claim.h"
#include "mailbox/message/copy_imap.h"
#include "mailbox/test_view.h"

#define ANNA "anna@example.org"
#define HEADER "Subject: tea\r\n\r\n"

enum { BATCH_MAX = 40 };

/* A transfer with its arrays. */
struct batch {
    struct ph_transfer transfer;
    struct ph_uuid ids[BATCH_MAX];
    uint64_t keys[BATCH_MAX];
    struct ph_numbers numbers[BATCH_MAX];
    struct ph_uuid copy_ids[BATCH_MAX];
    int result;
};

static struct ph_mailbox create_work(struct ph_test_view *f)
{
    struct ph_error err = {0};
    struct ph_mailbox work;
    assert_int_equal(ph_mailbox_create(f->mail.mailboxes, &f->access, f->access.user, PH_BYTES("Work"), &err),
                     PH_OK);
    ph_test_mail_open(&f->mail, ANNA, "Work", &work);
    return work;
}

static struct ph_uuid deliver(struct ph_test_view *f, const char *body)
{
    struct ph_uuid id;
    assert_int_equal(ph_test_mail_deliver(&f->mail, ANNA, "INBOX", HEADER, body, &id), PH_OK);
    return id;
}

static struct ph_message_state state_of(struct ph_test_view *f, const struct ph_mailbox *mailbox,
                                        const struct ph_uuid *id)
{
    struct ph_error err = {0};
    struct ph_message_state state;
    assert_int_equal(
        ph_store_message_state_get(f->mail.store.db, &mailbox->id, id, 1, &f->arena, &state, &err), PH_OK);
    return state;
}

/* Name the rows that IDS have in FROM now. */
static void prepare(struct ph_test_view *f, struct batch *batch, const struct ph_mailbox *from,
                    const struct ph_uuid *ids, size_t count, const struct ph_mailbox *to, bool is_move)
{
    *batch = (struct batch){.transfer = {.mailboxes = f->mail.mailboxes,
                                         .from = from,
                                         .to = to,
                                         .to_rights = PH_RIGHTS_ALL,
                                         .is_move = is_move,
                                         .ids = batch->ids,
                                         .keys = batch->keys,
                                         .count = count,
                                         .numbers = batch->numbers,
                                         .copy_ids = batch->copy_ids}};
    for (size_t i = 0; i < count; i++) {
        batch->ids[i] = ids[i];
        batch->keys[i] = state_of(f, from, &ids[i]).row.uid;
    }
}

static void *run(void *ctx)
{
    struct batch *batch = ctx;
    struct ph_error err = {0};
    batch->result = ph_transfer_imap(&batch->transfer, &err);
    return NULL;
}

/* Return the id of the copy. */
static struct ph_uuid transfer_one(struct ph_test_view *f, const struct ph_mailbox *from, struct ph_uuid id,
                                   const struct ph_mailbox *to, bool is_move)
{
    struct batch batch;
    prepare(f, &batch, from, &id, 1, to, is_move);
    run(&batch);
    assert_int_equal(batch.result, PH_OK);
    assert_int_equal(batch.transfer.done_count, 1);
    return batch.copy_ids[0];
}

static void expunge(struct ph_test_view *f, const struct ph_mailbox *mailbox, const struct ph_uuid *id)
{
    struct ph_error err = {0};
    struct ph_plan plan;
    size_t found;
    ph_plan_init(&plan, &f->arena);
    assert_int_equal(ph_message_expunge(f->mail.mailboxes, &f->access, mailbox, id, 1, &plan, &found, &err),
                     PH_OK);
    assert_int_equal(found, 1);
    assert_int_equal(ph_db_apply(f->mail.store.db, &plan, &err), PH_OK);
}

static void assert_body(struct ph_test_view *f, const char *mailbox, const struct ph_uuid *id,
                        const char *body)
{
    struct ph_buf whole = PH_BUF(1 << 20);
    assert_int_equal(ph_test_mail_read(&f->mail, ANNA, mailbox, id, 4096, &whole), PH_OK);
    assert_true(ph_bytes_eq(ph_bytes_first(ph_buf_view(&whole), strlen(HEADER)), PH_BYTES(HEADER)));
    assert_true(ph_bytes_eq(ph_bytes_from(ph_buf_view(&whole), strlen(HEADER)), ph_bytes_str(body)));
    ph_buf_fini(&whole);
}

static bool has_content(struct ph_test_view *f, const struct ph_blob_id *id)
{
    struct ph_error err = {0};
    struct ph_blob_reader reader;
    const int result = ph_blob_open(f->mail.blobs, id, &reader, &err);
    ph_blob_close(&reader);
    assert_true(result == PH_OK || result == PH_ENOTFOUND);
    return result == PH_OK;
}

static void a_copy_into_its_own_mailbox_outlives_the_original(void **state)
{
    struct ph_test_view *f = *state;
    static char large[300000];
    memset(large, 'x', sizeof large - 1);
    const char *const bodies[] = {"", "Earl Grey\r\n", large};
    for (size_t i = 0; i < sizeof bodies / sizeof bodies[0]; i++) {
        const struct ph_uuid id = deliver(f, bodies[i]);
        const struct ph_uuid copy = transfer_one(f, &f->inbox, id, &f->inbox, false);
        assert_false(ph_uuid_eq(&copy, &id));
        assert_int_equal(ph_test_mail_list(&f->mail, ANNA, "INBOX", NULL, 0), 2);
        const struct ph_message_row original = state_of(f, &f->inbox, &id).row;
        const struct ph_message_row row = state_of(f, &f->inbox, &copy).row;
        assert_int_equal(row.internal_date_ms, original.internal_date_ms);
        assert_int_equal(ph_blob_id_eq(&row.body_content, &original.body_content),
                         ph_db_traits(f->mail.store.db)->is_local);
        expunge(f, &f->inbox, &id);
        assert_body(f, "INBOX", &copy, bodies[i]);
        expunge(f, &f->inbox, &copy);
        if (!ph_test_mail_is_in_s3(&f->mail)) { /* objects are removed in the background */
            assert_false(has_content(f, &row.header_content));
            assert_false(has_content(f, &row.body_content));
        }
    }
}

static void a_move_into_its_own_mailbox_replaces_the_message(void **state)
{
    struct ph_test_view *f = *state;
    const struct ph_uuid id = deliver(f, "Assam\r\n");
    const struct ph_uuid copy = transfer_one(f, &f->inbox, id, &f->inbox, true);
    assert_false(state_of(f, &f->inbox, &id).exists);
    assert_int_equal(ph_test_mail_list(&f->mail, ANNA, "INBOX", NULL, 0), 1);
    assert_body(f, "INBOX", &copy, "Assam\r\n");
}

static void a_free_id_is_kept_also_on_the_way_back(void **state)
{
    struct ph_test_view *f = *state;
    const struct ph_mailbox work = create_work(f);
    const struct ph_uuid id = deliver(f, "Assam\r\n");
    for (int round = 0; round < 2; round++) {
        const struct ph_uuid there = transfer_one(f, &f->inbox, id, &work, true);
        const struct ph_uuid back = transfer_one(f, &work, there, &f->inbox, true);
        assert_true(ph_uuid_eq(&there, &id) && ph_uuid_eq(&back, &id));
    }
}

static void a_message_in_the_target_keeps_its_flags(void **state)
{
    struct ph_test_view *f = *state;
    struct ph_error err = {0};
    size_t count;
    const struct ph_mailbox work = create_work(f);
    const struct ph_uuid id = deliver(f, "Assam\r\n");
    (void)transfer_one(f, &f->inbox, id, &work, false);
    assert_int_equal(ph_message_set_flags(f->mail.mailboxes, &f->access, &f->inbox, &id, 1, PH_FLAGS_ADD,
                                          PH_FLAG_DELETED, PH_BYTES(""), &count, &err),
                     PH_OK);
    const struct ph_uuid back = transfer_one(f, &work, id, &f->inbox, true);
    assert_true((state_of(f, &f->inbox, &id).kept.flags & PH_FLAG_DELETED) != 0);
    assert_true((state_of(f, &f->inbox, &back).kept.flags & PH_FLAG_DELETED) == 0);
    expunge(f, &f->inbox, &id);
    assert_body(f, "INBOX", &back, "Assam\r\n");
}

static void free_and_taken_ids_keep_their_order(void **state)
{
    struct ph_test_view *f = *state;
    const struct ph_mailbox work = create_work(f);
    struct ph_uuid ids[BATCH_MAX];
    bool is_taken[BATCH_MAX];
    size_t taken_count = 0;
    for (size_t i = 0; i < BATCH_MAX; i++) {
        ids[i] = deliver(f, "Assam\r\n");
        is_taken[i] = i >= 20 || i % 3 == 1;
        if (is_taken[i]) {
            (void)transfer_one(f, &f->inbox, ids[i], &work, false);
            taken_count++;
        }
    }
    struct batch batch;
    prepare(f, &batch, &f->inbox, ids, BATCH_MAX, &work, true);
    run(&batch);
    assert_int_equal(batch.result, PH_OK);
    assert_int_equal(batch.transfer.done_count, BATCH_MAX);
    const bool has_order = ph_test_view_has_numbers(f);
    for (size_t i = 0; i < BATCH_MAX; i++) {
        assert_int_equal(!ph_uuid_eq(&batch.copy_ids[i], &ids[i]), is_taken[i]);
        assert_true(!has_order || i == 0 || batch.numbers[i].uid > batch.numbers[i - 1].uid);
    }
    assert_int_equal(ph_test_mail_list(&f->mail, ANNA, "Work", NULL, 0), BATCH_MAX + taken_count);
    assert_int_equal(ph_test_mail_list(&f->mail, ANNA, "INBOX", NULL, 0), 0);
}

static void an_old_key_does_not_name_a_message_that_came_back(void **state)
{
    struct ph_test_view *f = *state;
    struct ph_error err = {0};
    const struct ph_mailbox work = create_work(f);
    const struct ph_uuid id = deliver(f, "Assam\r\n");
    struct batch stale;
    prepare(f, &stale, &f->inbox, &id, 1, &work, true);
    (void)transfer_one(f, &f->inbox, id, &work, true);
    (void)transfer_one(f, &work, id, &f->inbox, true);
    run(&stale);
    assert_int_equal(stale.result, PH_OK);
    assert_int_equal(stale.transfer.done_count, 0);
    size_t found;
    size_t changed;
    assert_int_equal(ph_message_change_flags(f->mail.mailboxes, &f->access, &f->inbox, &id, stale.keys, 1,
                                             PH_FLAGS_ADD, PH_FLAG_DELETED, PH_BYTES(""), &found, &changed,
                                             &err),
                     PH_OK);
    assert_int_equal(found, 0);
    const struct ph_message_state now = state_of(f, &f->inbox, &id);
    assert_true(now.exists && (now.kept.flags & PH_FLAG_DELETED) == 0);
}

static void concurrent_copies_each_add_a_message(void **state)
{
    enum { COPIERS = 4, ROUNDS = 5 };
    struct ph_test_view *f = *state;
    const struct ph_mailbox work = create_work(f);
    for (size_t round = 1; round <= ROUNDS; round++) {
        const struct ph_uuid id = deliver(f, "Assam\r\n");
        struct batch batches[COPIERS];
        pthread_t threads[COPIERS];
        for (size_t i = 0; i < COPIERS; i++) {
            prepare(f, &batches[i], &f->inbox, &id, 1, &work, false);
        }
        for (size_t i = 0; i < COPIERS; i++) {
            assert_int_equal(pthread_create(&threads[i], NULL, run, &batches[i]), 0);
        }
        for (size_t i = 0; i < COPIERS; i++) {
            pthread_join(threads[i], NULL);
        }
        for (size_t i = 0; i < COPIERS; i++) {
            assert_int_equal(batches[i].result, PH_OK);
            assert_int_equal(state_of(f, &work, &batches[i].copy_ids[0]).row.uid, batches[i].numbers[0].uid);
        }
        assert_int_equal(ph_test_mail_list(&f->mail, ANNA, "Work", NULL, 0), round * COPIERS);
    }
}

static void a_claim_takes_the_id_in_its_mailbox_only(void **state)
{
    struct ph_test_view *f = *state;
    struct ph_error err = {0};
    struct ph_copy_claim claim;
    const struct ph_mailbox work = create_work(f);
    const struct ph_uuid id = deliver(f, "Assam\r\n");
    assert_int_equal(ph_copy_claim_take(&claim, f->mail.mailboxes, &work.id, &id, 1, &err), PH_OK);
    assert_false(claim.is_taken[0]);
    const struct ph_uuid contested = transfer_one(f, &f->inbox, id, &work, false);
    assert_false(ph_uuid_eq(&contested, &id));
    ph_copy_claim_end(&claim, PH_OK);

    assert_int_equal(ph_copy_claim_take(&claim, f->mail.mailboxes, &f->inbox.id, &id, 1, &err), PH_OK);
    assert_true(claim.is_taken[0]);
    const struct ph_uuid uncontested = transfer_one(f, &f->inbox, id, &work, false);
    assert_true(ph_uuid_eq(&uncontested, &id));
    ph_copy_claim_end(&claim, PH_OK);
}

int main(void)
{
    int failed = 0;
    for (unsigned i = 0; i < ph_test_imap_engine_count; i++) {
        const struct ph_test_engine *engine = &ph_test_engines[i];
#define TEST(name)                                                                              \
    cmocka_unit_test_prestate_setup_teardown(name, ph_test_view_set_up, ph_test_view_tear_down, \
                                             (void *)engine)
        const struct CMUnitTest tests[] = {
            TEST(a_copy_into_its_own_mailbox_outlives_the_original),
            TEST(a_move_into_its_own_mailbox_replaces_the_message),
            TEST(a_free_id_is_kept_also_on_the_way_back),
            TEST(a_message_in_the_target_keeps_its_flags),
            TEST(free_and_taken_ids_keep_their_order),
            TEST(an_old_key_does_not_name_a_message_that_came_back),
            TEST(concurrent_copies_each_add_a_message),
        };
        const struct CMUnitTest cluster_tests[] = {TEST(a_claim_takes_the_id_in_its_mailbox_only)};
#undef TEST
        failed += cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
        if (!ph_test_traits(engine).is_local) {
            failed += cmocka_run_group_tests_name(engine->name, cluster_tests, NULL, NULL);
        }
    }
    return failed;
}
