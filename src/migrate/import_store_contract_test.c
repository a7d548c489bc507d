/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What an import that comes to nothing leaves behind in the process that has the store.
 */
#include "migrate/import_store.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/resource.h>

#include <cmocka.h>

#include "mailbox/test_mail.h"
#include "mailbox/user/quota.h"
#include "migrate/import_wire.h"

#define ALICE "alice@example.org"

/* FILE_BYTES leaves room for the write-ahead log of a new store, which holds the schema. */
enum { LARGE = 2048 * 1024, FILE_BYTES = 512 * 1024 };

static const struct ph_test_engine *engine;

static void add(struct ph_spool *batch, uint8_t key, size_t size)
{
    struct ph_error err = {0};
    struct ph_buf line = PH_BUF(PH_IMPORT_LINE_MAX);
    struct ph_source_message message = {.internal_date_ms = 1};
    uint8_t *octets = malloc(size);
    uint64_t state = key;
    message.key[0] = key;
    for (size_t i = 0; i < size; i++) {
        state = state * UINT64_C(6364136223846793005) + 1;
        octets[i] = (uint8_t)((state >> 57) | 1); /* nothing that shrinks */
    }
    memcpy(octets, "a: b\r\n\r\n", 8);
    ph_import_record_put(&line, &message, size);
    assert_int_equal(ph_spool_write(batch, ph_buf_view(&line), &err), PH_OK);
    assert_int_equal(ph_spool_write(batch, ph_bytes_of(octets, size), &err), PH_OK);
    ph_buf_fini(&line);
    free(octets);
}

static void note(void *ctx, unsigned index, const struct ph_import_outcome *outcome)
{
    assert_int_equal(outcome->fate, index == 0 ? PH_IMPORT_NEW : PH_IMPORT_FAILED);
    ++*(unsigned *)ctx;
}

static void what_did_not_fit_on_the_disk_takes_no_room_of_the_account(void **state)
{
    (void)state;
    struct ph_test_mail mail;
    struct ph_error err = {0};
    struct ph_spool batch;
    struct ph_quota quota;
    unsigned count = 0;
    const uint64_t max = 10;
    ph_test_mail_init(&mail, engine);
    assert_true(ph_db_traits(mail.store.db)->is_local);
    assert_int_equal(ph_quota_set(mail.mailboxes, &ph_test_mail_administrator, PH_QUOTA_USER, PH_BYTES(ALICE),
                                  PH_QUOTA_MESSAGES, &max, &err),
                     PH_OK);
    ph_spool_init(&batch, "/tmp", (size_t)2 * LARGE, (uint64_t)4 * LARGE);
    add(&batch, 1, 100);
    add(&batch, 2, LARGE);
    const struct ph_import_store store = {mail.mailboxes, mail.blobs};
    const struct ph_import_into into = {.user = ph_id_stored(PH_BYTES(ALICE)), .mailbox = PH_BYTES("INBOX")};
    struct rlimit before;
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
    const struct rlimit full = {FILE_BYTES, before.rlim_max};
    void (*handler)(int) = signal(SIGXFSZ, SIG_IGN);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &full), 0);
    int result = ph_import_put(&store, &into, &batch, &mail.arena, note, &count, &err);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
    signal(SIGXFSZ, handler);
    assert_int_equal(result, PH_OK);
    assert_int_equal(count, 2);
    assert_int_equal(ph_quota_get(mail.mailboxes, &ph_test_mail_administrator, ph_id_stored(PH_BYTES(ALICE)),
                                  &quota, &err),
                     PH_OK);
    assert_int_equal(quota.usage.messages, 1);
    ph_spool_fini(&batch);
    ph_test_mail_fini(&mail);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_did_not_fit_on_the_disk_takes_no_room_of_the_account)};
    engine = &ph_test_engines[0]; /* the embedded store, whose disk is ours to fill */
    return cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
}
