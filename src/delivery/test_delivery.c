/* SPDX-License-Identifier: Apache-2.0 */
#include "delivery/test_delivery.h"

#include "auth/password/user_password.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

const struct ph_test_engine *ph_test_delivery_engine;

void ph_test_add_user(struct ph_test_delivery *f, const char *user)
{
    struct ph_error err = {0};
    if (ph_user_add(f->accounts, ph_bytes_str(user), PH_BYTES("secret"), &err) != PH_OK) {
        fail_msg("%s", err.text);
    }
}

struct ph_deliveries_options ph_test_delivery_options(struct ph_test_delivery *f)
{
    return (struct ph_deliveries_options){
        .mailboxes = f->mail.mailboxes,
        .blobs = f->mail.blobs,
        .accounts = f->accounts,
        .ids = &f->mail.store.ids,
        .clock = &ph_clock_system,
        .log = &f->mail.store.log,
        .hostname = "mx.example.org",
        .spool_directory = f->spool,
        .memory_max_bytes = MEMORY_MAX,
        .message_max_bytes = MESSAGE_MAX,
        .header_max_bytes = HEADER_MAX,
        .hops_max = HOPS_MAX,
        .subaddress_separator = '+',
    };
}

void ph_test_open_deliveries(struct ph_test_delivery *f, const char *postmaster)
{
    struct ph_error err = {0};
    struct ph_deliveries_options options = ph_test_delivery_options(f);
    options.postmaster = postmaster;
    assert_int_equal(ph_deliveries_new(&options, &f->deliveries, &err), PH_OK);
}

int ph_test_delivery_setup(void **state)
{
    struct ph_test_delivery *f = calloc(1, sizeof *f);
    struct ph_error err = {0};
    f->entry = PH_ENTRY_SMTP;
    ph_test_mail_init(&f->mail, ph_test_delivery_engine);
    snprintf(f->spool, sizeof f->spool, "%s/spool", f->mail.store.directory);
    const struct ph_accounts_options accounts = {
        .db = f->mail.store.db,
        .clock = &ph_clock_system,
        .rand = &ph_rand_system,
        .argon2_memory_kib = 64,
        .argon2_passes = 1,
    };
    assert_int_equal(ph_accounts_new(&accounts, &f->accounts, &err), PH_OK);
    assert_int_equal(ph_domain_add(f->accounts, PH_BYTES("example.org"), &err), PH_OK);
    ph_test_add_user(f, ALICE);
    ph_test_add_user(f, BOB);
    ph_test_add_user(f, CAROL);
    ph_test_open_deliveries(f, NULL);
    *state = f;
    return 0;
}

int ph_test_delivery_teardown(void **state)
{
    struct ph_test_delivery *f = *state;
    ph_deliveries_free(&f->deliveries);
    ph_accounts_free(&f->accounts);
    ph_test_mail_fini(&f->mail);
    free(f);
    return 0;
}

/* ---- One delivery, waited for ---- */

struct outcome {
    pthread_mutex_t lock;
    pthread_cond_t is_over;
    unsigned calls;
    int result;
};

static void note(void *ctx, int result)
{
    struct outcome *outcome = ctx;
    pthread_mutex_lock(&outcome->lock);
    outcome->calls++;
    outcome->result = result;
    pthread_cond_signal(&outcome->is_over);
    pthread_mutex_unlock(&outcome->lock);
}

const struct ph_trace ph_test_trace = {
    .protocol = "ESMTP", .helo = {(const uint8_t *)"client", 6}, .tls = ""};

int ph_test_submit(struct ph_delivery *delivery, const struct ph_trace *with)
{
    struct outcome outcome = {.lock = PTHREAD_MUTEX_INITIALIZER, .is_over = PTHREAD_COND_INITIALIZER};
    ph_delivery_submit(delivery, with, note, &outcome);
    pthread_mutex_lock(&outcome.lock);
    while (outcome.calls == 0) {
        pthread_cond_wait(&outcome.is_over, &outcome.lock);
    }
    pthread_mutex_unlock(&outcome.lock);
    assert_int_equal(outcome.calls, 1);
    return outcome.result;
}

struct ph_delivery *ph_test_begin(struct ph_test_delivery *f, const char *const *recipients)
{
    struct ph_delivery *delivery =
        ph_delivery_new(f->deliveries, &(struct ph_origin){f->entry}, PH_BYTES(SENDER));
    for (unsigned i = 0; recipients[i] != NULL; i++) {
        struct ph_error err = {0};
        unsigned index = 99;
        if (ph_delivery_add_recipient(delivery, ph_bytes_str(recipients[i]), &index, &err) != PH_OK) {
            fail_msg("%s: %s", recipients[i], err.text);
        }
        assert_int_equal(index, i);
    }
    return delivery;
}

int ph_test_deliver_to(struct ph_test_delivery *f, const char *const *recipients, struct ph_bytes message)
{
    struct ph_delivery *delivery = ph_test_begin(f, recipients);
    int result = ph_delivery_write(delivery, message, NULL);
    int end = ph_test_submit(delivery, &ph_test_trace);
    assert_true(result == PH_OK || result == end);
    ph_delivery_free(&delivery);
    return end;
}

/* The newest message of USER. */
void ph_test_read_newest(struct ph_test_delivery *f, const char *user, struct ph_buf *out)
{
    struct ph_uuid ids[64];
    size_t count = ph_test_mail_list(&f->mail, user, "INBOX", ids, 64);
    assert_in_range(count, 1, 64);
    assert_int_equal(ph_test_mail_read(&f->mail, user, "INBOX", &ids[count - 1], 100000, out), PH_OK);
}

/* Takes the trace fields off the front; they are as they should be for USER. */
struct ph_bytes ph_test_without_trace(struct ph_bytes message, const char *user)
{
    struct ph_buf start = PH_BUF(1024);
    ph_buf_printf(&start, "Return-Path: <" SENDER ">\r\nDelivered-To: %s\r\n", user);
    assert_true(ph_bytes_starts(message, ph_buf_view(&start)));
    message = ph_bytes_from(message, start.len);
    ph_buf_fini(&start);
    while (ph_bytes_starts(message, PH_BYTES("X-Original-To: "))) {
        message = ph_bytes_from(message, ph_bytes_find_crlf(message) + 2);
    }
    assert_true(ph_bytes_starts(
        message, PH_BYTES("Received: from client\r\n\tby mx.example.org with ESMTP\r\n\tid ")));
    message = ph_bytes_from(message, ph_bytes_find_crlf(message) + 2);
    size_t end = 0;
    while (end < message.len && message.ptr[end] == '\t') {
        end += ph_bytes_find_crlf(ph_bytes_from(message, end)) + 2;
    }
    return ph_bytes_from(message, end);
}

void ph_test_assert_newest(struct ph_test_delivery *f, const char *user, struct ph_bytes wanted)
{
    struct ph_buf message = PH_BUF(MESSAGE_MAX * 2);
    ph_test_read_newest(f, user, &message);
    struct ph_bytes content = ph_test_without_trace(ph_buf_view(&message), user);
    if (!ph_bytes_eq(content, wanted)) {
        fail_msg("stored: %.*s", (int)content.len, (const char *)content.ptr);
    }
    ph_buf_fini(&message);
}
