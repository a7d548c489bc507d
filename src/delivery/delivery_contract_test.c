/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What delivery.h promises, on every engine: what is stored, for whom, and at what cost.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "account/ids.h"
#include "base/local.h"
#include "db/statement_ids.h"
#include "delivery/expand/holders.h"
#include "delivery/test_delivery.h"
#include "mailbox/message/summary.h"
#include "mailbox/view/view.h"

/* ---- What is stored ---- */

static void trace_fields_and_then_exactly_what_came(void **state)
{
    struct ph_test_delivery *f = *state;
    static const struct ph_bytes messages[] = {
        PH_BYTES("Subject: one\r\n\r\nbody\r\n"),
        PH_BYTES("Subject: no body\r\n\r\n"),
        PH_BYTES("Subject: no blank line\r\n"),
        PH_BYTES("Subject: no end"),
        PH_BYTES(""),
        PH_BYTES("\r\n"),
        PH_BYTES("\r\nno header\r\n"),
        PH_BYTES("neither header\r\nnor blank line\r\n"),
        PH_BYTES("From a@b.example Thu Jan  1 00:00:00 1970\r\nSubject: mbox\r\n\r\nbody\r\n"),
        PH_BYTES(" a blank first\r\nSubject: x\r\n\r\nbody\r\n"),
        PH_BYTES("Subject: bare\n\nbody\r\r\n\r\nx\0y\r\n"),
    };
    for (size_t i = 0; i < sizeof messages / sizeof *messages; i++) {
        assert_int_equal(ph_test_deliver_to(f, TO(ALICE), messages[i]), PH_OK);
        ph_test_assert_newest(f, ALICE, messages[i]);
    }
}

static void it_does_not_matter_how_it_is_cut(void **state)
{
    struct ph_test_delivery *f = *state;
    struct ph_bytes message = PH_BYTES("A: b\r\nReturn-Path: <x>\r\n\r\nb\r\n");
    for (size_t cut = 0; cut <= message.len; cut++) {
        struct ph_delivery *delivery = ph_test_begin(f, TO(ALICE));
        assert_int_equal(ph_delivery_write(delivery, ph_bytes_first(message, cut), NULL), PH_OK);
        assert_int_equal(ph_delivery_write(delivery, ph_bytes_from(message, cut), NULL), PH_OK);
        assert_int_equal(ph_delivery_size(delivery), message.len);
        assert_int_equal(ph_test_submit(delivery, &ph_test_trace), PH_OK);
        ph_delivery_free(&delivery);
        ph_test_assert_newest(f, ALICE, PH_BYTES("A: b\r\n\r\nb\r\n"));
    }
}

static void return_paths_that_came_along_are_dropped(void **state)
{
    struct ph_test_delivery *f = *state;
    struct ph_bytes message = PH_BYTES("return-path: <a>\r\nA: 1\r\nReturn-Path :\r\n <b>\r\nB: 2\r\n"
                                       "RETURN-PATH:\r\nC: 3\r\n\r\nReturn-Path: <c>\r\n");
    assert_int_equal(ph_test_deliver_to(f, TO(ALICE, BOB), message), PH_OK);
    struct ph_bytes wanted = PH_BYTES("A: 1\r\nB: 2\r\nC: 3\r\n\r\nReturn-Path: <c>\r\n");
    ph_test_assert_newest(f, ALICE, wanted);
    ph_test_assert_newest(f, BOB, wanted);
    /* The last field of a header that has no end. */
    assert_int_equal(ph_test_deliver_to(f, TO(ALICE), PH_BYTES("A: 1\r\nReturn-Path: <a>\r\n")), PH_OK);
    ph_test_assert_newest(f, ALICE, PH_BYTES("A: 1\r\n"));
}

static void a_large_message_goes_through_a_file(void **state)
{
    struct ph_test_delivery *f = *state;
    struct ph_buf message = PH_BUF(MESSAGE_MAX);
    ph_buf_str(&message, "Subject: large\r\nReturn-Path: <x>\r\n\r\n");
    size_t dropped = strlen("Return-Path: <x>\r\n");
    while (message.len < 200000) {
        ph_buf_printf(&message, "line at octet %zu\r\n", message.len);
    }
    struct ph_delivery *delivery = ph_test_begin(f, TO(ALICE, BOB));
    for (size_t at = 0; at < message.len; at += 1000) {
        struct ph_bytes piece = ph_bytes_first(ph_bytes_from(ph_buf_view(&message), at), 1000);
        assert_int_equal(ph_delivery_write(delivery, piece, NULL), PH_OK);
    }
    assert_int_equal(ph_test_submit(delivery, &ph_test_trace), PH_OK);
    ph_delivery_free(&delivery);
    size_t subject = strlen("Subject: large\r\n");
    memmove(message.ptr + subject, message.ptr + subject + dropped, message.len - subject - dropped);
    message.len -= dropped;
    ph_test_assert_newest(f, ALICE, ph_buf_view(&message));
    ph_test_assert_newest(f, BOB, ph_buf_view(&message));
    ph_buf_fini(&message);
}

static void a_submission_gets_date_and_message_id(void **state)
{
    struct ph_test_delivery *f = *state;
    f->entry = PH_ENTRY_SENDMAIL;
    struct ph_delivery *delivery = ph_test_begin(f, TO(ALICE));
    char wanted[128];
    snprintf(wanted, sizeof wanted, "Message-ID: <%s@mx.example.org>\r\nDate: ", ph_delivery_id(delivery));
    assert_int_equal(ph_delivery_write(delivery, PH_BYTES("Subject: x\r\n\r\nDate: no\r\n"), NULL), PH_OK);
    assert_int_equal(ph_test_submit(delivery, &ph_test_trace), PH_OK);
    ph_delivery_free(&delivery);
    struct ph_buf message = PH_BUF(4096);
    ph_test_read_newest(f, ALICE, &message);
    struct ph_bytes content = ph_test_without_trace(ph_buf_view(&message), ALICE);
    assert_true(ph_bytes_starts(content, ph_bytes_str(wanted)));
    content = ph_bytes_from(content, strlen(wanted));
    content = ph_bytes_from(content, ph_bytes_find_crlf(content) + 2);
    assert_true(ph_bytes_eq(content, PH_BYTES("Subject: x\r\n\r\nDate: no\r\n")));
    ph_buf_fini(&message);

    struct ph_bytes complete = PH_BYTES("DATE: today\r\nmessage-id: <a@b>\r\n\r\n");
    delivery = ph_test_begin(f, TO(ALICE));
    assert_int_equal(ph_delivery_write(delivery, complete, NULL), PH_OK);
    assert_int_equal(ph_test_submit(delivery, &ph_test_trace), PH_OK);
    ph_delivery_free(&delivery);
    ph_test_assert_newest(f, ALICE, complete);
}

/* ---- For whom ---- */

static void each_mailbox_gets_one_copy(void **state)
{
    struct ph_test_delivery *f = *state;
    struct ph_error err = {0};
    struct ph_mapping alias = {PH_BYTES("team@example.org"), PH_BYTES(ALICE), PH_MAPPING_GROUP};
    assert_int_equal(ph_mapping_add(f->accounts, &alias, &err), PH_OK);
    alias.target = PH_BYTES(BOB);
    assert_int_equal(ph_mapping_add(f->accounts, &alias, &err), PH_OK);
    struct ph_bytes message = PH_BYTES("Subject: x\r\n\r\nbody\r\n");
    assert_int_equal(
        ph_test_deliver_to(
            f, TO("team@example.org", "ALICE@Example.ORG", "alice+tag@example.org", BOB, CAROL), message),
        PH_OK);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "INBOX", NULL, 0), 1);
    assert_int_equal(ph_test_mail_list(&f->mail, BOB, "INBOX", NULL, 0), 1);
    assert_int_equal(ph_test_mail_list(&f->mail, CAROL, "INBOX", NULL, 0), 1);
    ph_test_assert_newest(f, ALICE, message);
    ph_test_assert_newest(f, BOB, message);
    ph_test_assert_newest(f, CAROL, message);
}

static void a_recipient_is_the_account_that_had_the_address_at_rcpt(void **state)
{
    struct ph_test_delivery *f = *state;
    const struct ph_bytes message = PH_BYTES("Subject: x\r\n\r\nbody\r\n");
    struct ph_delivery *renamed = ph_test_begin(f, TO(ALICE));
    struct ph_delivery *removed = ph_test_begin(f, TO(BOB));
    assert_int_equal(
        ph_id_rename(f->accounts, ph_id_stored(PH_BYTES(ALICE)), PH_BYTES("ann@example.org"), PH_NO_ID, NULL),
        PH_OK);
    assert_int_equal(ph_id_retire(f->accounts, ph_id_stored(PH_BYTES(BOB)), NULL), PH_OK);
    ph_test_add_user(f, ALICE);
    assert_int_equal(ph_delivery_write(renamed, message, NULL), PH_OK);
    assert_int_equal(ph_delivery_write(removed, message, NULL), PH_OK);
    assert_int_equal(ph_test_submit(renamed, &ph_test_trace), PH_OK);
    assert_int_equal(ph_test_submit(removed, &ph_test_trace), PH_EUNAVAILABLE);
    ph_delivery_free(&renamed);
    ph_delivery_free(&removed);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "INBOX", NULL, 0), 1); /* the first holder's id */
    assert_int_equal(ph_test_mail_list(&f->mail, BOB, "INBOX", NULL, 0), 0);
}

static void a_kept_holder_follows_a_rename_and_ends_with_a_removal(void **state)
{
    struct ph_test_delivery *f = *state;
    const struct ph_bytes tagged = PH_BYTES("Alice+tag@example.org");
    const struct ph_bytes ann = PH_BYTES("ann@example.org");
    PH_LOCAL_ARENA(arena);
    assert_false(ph_id_is_set(ph_holder_of(f->accounts, '+', tagged, &arena)));
    assert_int_equal(ph_id_rename(f->accounts, ph_id_stored(PH_BYTES(ALICE)), ann, PH_NO_ID, NULL), PH_OK);
    ph_test_add_user(f, ALICE);
    const struct ph_holder_path path = ph_holder_path(f->accounts, '+', tagged, &arena);
    const struct ph_id first = ph_holder_first(f->accounts, &path);
    const struct ph_id second = ph_holder_of(f->accounts, '+', tagged, &arena);
    struct ph_bytes address = tagged;
    assert_true(ph_holder_follow(f->accounts, &path, second, 0, &address) && ph_bytes_eq(address, tagged));
    assert_true(ph_holder_follow(f->accounts, &path, first, 0, &address) && ph_bytes_eq(address, ann));
    assert_int_equal(ph_id_retire(f->accounts, second, NULL), PH_OK);
    assert_false(ph_holder_follow(f->accounts, &path, second, 0, &address));
}

static void who_is_no_recipient(void **state)
{
    struct ph_test_delivery *f = *state;
    struct ph_delivery *delivery =
        ph_delivery_new(f->deliveries, &(struct ph_origin){PH_ENTRY_SMTP}, PH_BYTES(""));
    struct ph_error err = {0};
    unsigned index = 99;
    assert_int_equal(ph_delivery_add_recipient(delivery, PH_BYTES("nobody@example.org"), &index, &err),
                     PH_ENOTFOUND);
    assert_int_equal(ph_delivery_add_recipient(delivery, PH_BYTES("alice@elsewhere.example"), &index, &err),
                     PH_EDENIED);
    assert_int_equal(ph_delivery_add_recipient(delivery, PH_BYTES("alice"), &index, &err), PH_EINVALID);
    assert_int_equal(ph_delivery_add_recipient(delivery, PH_BYTES("postmaster"), &index, &err), PH_ENOTFOUND);
    assert_int_equal(ph_delivery_recipient_count(delivery), 0);
    assert_int_equal(index, 99);
    assert_int_equal(ph_test_submit(delivery, &ph_test_trace), PH_EBUG);
    ph_delivery_free(&delivery);
}

static void the_postmaster_of_the_configuration_has_the_rest(void **state)
{
    struct ph_test_delivery *f = *state;
    struct ph_error err = {0};
    ph_deliveries_free(&f->deliveries);
    ph_test_open_deliveries(f, CAROL);
    struct ph_bytes message = PH_BYTES("Subject: x\r\n\r\n");
    assert_int_equal(ph_test_deliver_to(f, TO("PostMaster", "Postmaster@example.org"), message), PH_OK);
    assert_int_equal(ph_test_mail_list(&f->mail, CAROL, "INBOX", NULL, 0), 1);
    struct ph_mapping alias = {PH_BYTES("postmaster@example.org"), PH_BYTES(BOB), PH_MAPPING_ALIAS};
    assert_int_equal(ph_mapping_add(f->accounts, &alias, &err), PH_OK);
    assert_int_equal(ph_test_deliver_to(f, TO("postmaster@example.org"), message), PH_OK);
    assert_int_equal(ph_test_mail_list(&f->mail, BOB, "INBOX", NULL, 0), 1);
    assert_int_equal(ph_test_mail_list(&f->mail, CAROL, "INBOX", NULL, 0), 1);
}

/* ---- What it costs ---- */

/* Without what a commit costs by itself, however many plans it takes: the mark of how far a segment is synced. */
static struct ph_test_cost cost(struct ph_test_delivery *f)
{
    struct ph_test_cost all = ph_test_cost(f->mail.store.db);
    all.writes -= ph_test_count(f->mail.store.db, PH_STMT_SEGMENT_MARK);
    return all;
}

static void one_recipient_costs_five_inserts_and_no_read(void **state)
{
    struct ph_test_delivery *f = *state;
    struct ph_bytes message = PH_BYTES("Subject: x\r\n\r\nbody\r\n");
    /* The first makes the mailbox, the second finds it and remembers. */
    assert_int_equal(ph_test_deliver_to(f, TO(ALICE), message), PH_OK);
    assert_int_equal(ph_test_deliver_to(f, TO(ALICE), message), PH_OK);
    struct ph_test_cost before = cost(f);
    uint64_t blobs = ph_test_count(f->mail.store.db, PH_STMT_BLOB_INSERT);
    uint64_t chunks = ph_test_count(f->mail.store.db, PH_STMT_CONTENT_INSERT);
    uint64_t rounds = ph_db_rounds(f->mail.store.db);
    assert_int_equal(ph_test_deliver_to(f, TO(ALICE), message), PH_OK);
    struct ph_test_cost after = cost(f);
    if (ph_db_traits(f->mail.store.db)->has_conditions && !ph_db_traits(f->mail.store.db)->is_local) {
        /* Two numbers, read and advanced, and the truth: what James pays. */
        assert_in_range(after.conditional - before.conditional, 5, 7);
        return;
    }
    assert_int_equal(after.reads - before.reads, 0);
    assert_int_equal(after.conditional - before.conditional, 0);
    if (ph_db_traits(f->mail.store.db)->is_local) {
        assert_int_equal(after.writes - before.writes, 6); /* and what is live in the segment */
        assert_int_equal(ph_test_count(f->mail.store.db, PH_STMT_BLOB_INSERT) - blobs, 1);
    } else if (!ph_db_traits(f->mail.store.db)->is_shared) { /* that: tests/cassandra/test_budgets.py */
        /* The content, the truth, the listing, the maildrop, two entries of the email index: content first. */
        assert_int_equal(after.writes - before.writes, 6);
        assert_int_equal(ph_test_count(f->mail.store.db, PH_STMT_CONTENT_INSERT) - chunks, 1);
        assert_int_equal(ph_db_rounds(f->mail.store.db) - rounds, 2);
    }
}

static void a_body_is_stored_once_for_all(void **state)
{
    struct ph_test_delivery *f = *state;
    struct ph_bytes message = PH_BYTES("Subject: x\r\n\r\nbody\r\n");
    assert_int_equal(ph_test_deliver_to(f, TO(ALICE, BOB, CAROL), message), PH_OK);
    struct ph_test_cost before = cost(f);
    bool is_local = ph_db_traits(f->mail.store.db)->is_local;
    ph_stmt_id insert = is_local ? PH_STMT_BLOB_INSERT : PH_STMT_CONTENT_INSERT;
    uint64_t blobs = ph_test_count(f->mail.store.db, insert);
    assert_int_equal(ph_test_deliver_to(f, TO(ALICE, BOB, CAROL), message), PH_OK);
    struct ph_test_cost after = cost(f);
    if (ph_db_traits(f->mail.store.db)->is_shared) {
        /* James knows no content that several messages share. */
        assert_int_equal(ph_test_count(f->mail.store.db, insert) - blobs, 6);
        return;
    }
    assert_int_equal(ph_test_count(f->mail.store.db, insert) - blobs, 4);
    const unsigned numbers = is_local ? 1 : ph_db_traits(f->mail.store.db)->has_conditions ? 3 * 2 : 0;
    assert_int_equal(after.writes - before.writes, 1 + 3 * (is_local ? 5U : 6U) + numbers);
}

/* ---- Life ---- */

static void deliveries_are_used_again_and_know_nothing_of_before(void **state)
{
    struct ph_test_delivery *f = *state;
    enum { AT_ONCE = 100 };
    struct ph_delivery *many[AT_ONCE];
    for (unsigned round = 0; round < 2; round++) {
        for (unsigned i = 0; i < AT_ONCE; i++) {
            many[i] = ph_test_begin(f, TO(ALICE, BOB));
            (void)!ph_delivery_write(many[i], PH_BYTES("half a mess"), NULL);
        }
        for (unsigned i = 0; i < AT_ONCE; i++) {
            ph_delivery_free(&many[i]);
            assert_null(many[i]);
        }
    }
    struct ph_bytes message = PH_BYTES("Subject: x\r\n\r\nbody\r\n");
    assert_int_equal(ph_test_deliver_to(f, TO(CAROL), message), PH_OK);
    ph_test_assert_newest(f, CAROL, message);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "INBOX", NULL, 0), 0);
}

static void the_first_copy_has_the_id_of_the_delivery(void **state)
{
    struct ph_test_delivery *f = *state;
    struct ph_delivery *delivery = ph_test_begin(f, TO(ALICE, BOB));
    char id[PH_UUID_TEXT_LEN + 1];
    snprintf(id, sizeof id, "%s", ph_delivery_id(delivery));
    assert_int_equal(ph_delivery_write(delivery, PH_BYTES("\r\n"), NULL), PH_OK);
    assert_int_equal(ph_test_submit(delivery, &ph_test_trace), PH_OK);
    assert_string_equal(ph_delivery_id(delivery), id);
    ph_delivery_free(&delivery);
    struct ph_uuid first;
    struct ph_uuid second;
    char text[PH_UUID_TEXT_LEN + 1];
    ph_test_mail_list(&f->mail, ALICE, "INBOX", &first, 1);
    ph_test_mail_list(&f->mail, BOB, "INBOX", &second, 1);
    ph_uuid_format(&first, text);
    assert_string_equal(text, id);
    assert_false(ph_uuid_eq(&first, &second));
}

static void the_id_of_a_message_that_took_long_is_young(void **state)
{
    struct ph_test_delivery *f = *state;
    static const char *const alice[] = {ALICE, NULL};
    struct ph_clock_manual manual = {.real_us = ph_real_us(&ph_clock_system)};
    struct ph_clock clock = ph_clock_from_manual(&manual);
    struct ph_uuid_gen ids;
    struct ph_error err = {0};
    ph_uuid_gen_init(&ids, &clock, &ph_rand_system);
    ph_deliveries_free(&f->deliveries);
    struct ph_deliveries_options options = ph_test_delivery_options(f);
    options.ids = &ids;
    options.clock = &clock;
    assert_int_equal(ph_deliveries_new(&options, &f->deliveries, &err), PH_OK);

    struct ph_delivery *delivery = ph_test_begin(f, alice);
    assert_int_equal(ph_delivery_write(delivery, PH_BYTES("Subject: slow\r\n\r\n"), &err), PH_OK);
    manual.real_us += 300 * 1000000;
    assert_int_equal(ph_test_submit(delivery, &ph_test_trace), PH_OK);
    struct ph_uuid shown;
    struct ph_uuid stored;
    assert_int_equal(ph_uuid_parse(ph_bytes_str(ph_delivery_id(delivery)), &shown), PH_OK);
    assert_int_equal(ph_uuid_unix_us(&shown), manual.real_us);
    assert_int_equal(ph_test_mail_list(&f->mail, ALICE, "INBOX", &stored, 1), 1);
    assert_true(ph_uuid_eq(&stored, &shown));
    ph_delivery_free(&delivery);
    ph_deliveries_free(&f->deliveries);
    ph_uuid_gen_fini(&ids);
}

static uint64_t content_reads(struct ph_test_delivery *f)
{
    struct ph_db *db = f->mail.store.db;
    return ph_test_count(db, PH_STMT_BLOB_GET) + ph_test_count(db, PH_STMT_BLOB_GET_TWO) +
           ph_test_count(db, PH_STMT_CONTENT_GET) + ph_test_count(db, PH_STMT_CONTENT_GET_SURE);
}

/* The rows of a mailbox's messages say the same as their content does when it is parsed. */
static unsigned assert_summaries(struct ph_test_delivery *f, const char *user)
{
    struct ph_error err = {0};
    struct ph_mailbox box;
    struct ph_view_session *session = NULL;
    struct ph_view_rows *rows = NULL;
    struct ph_view_row row;
    const struct ph_access access = ph_test_mail_access(user);
    const struct ph_uid_range all = {1, UINT32_MAX};
    unsigned found = 0;
    ph_test_mail_open(&f->mail, user, "INBOX", &box);
    if (ph_view_check_store(f->mail.mailboxes, &err) != PH_OK) {
        return 0; /* a store for POP3 alone */
    }
    assert_int_equal(ph_view_open(f->mail.mailboxes, &access, &box, true, &session, &err), PH_OK);
    uint64_t content = content_reads(f);
    assert_int_equal(
        ph_view_rows_begin(session, &all, 1, PH_VIEW_WANT_ENVELOPE | PH_VIEW_WANT_STRUCTURE, &rows, &err),
        PH_OK);
    while (ph_view_rows_next(rows, &row, &err) == 1) {
        struct ph_summary summary;
        struct ph_bytes envelope = {NULL, 0};
        struct ph_bytes structure = {NULL, 0};
        struct ph_message_row whole = {
            .message_id = row.message.id,
            .mailbox_id = box.id,
            .header_content = row.message.header_blob,
            .body_content = row.message.body_blob,
            .body_start_octet = row.message.header_bytes,
            .full_content_octets = row.message.size,
        };
        assert_int_equal(content_reads(f), content); /* nothing was parsed */
        ph_summary_init(&summary);
        assert_int_equal(
            ph_message_summary(f->mail.mailboxes, &whole, true, &summary, &envelope, &structure, &err),
            PH_OK);
        content = content_reads(f);
        assert_true(row.has_envelope);
        assert_true(ph_bytes_eq(row.envelope, envelope));
        assert_true(row.has_structure);
        assert_true(ph_bytes_eq(row.structure, structure));
        ph_summary_fini(&summary);
        found++;
    }
    ph_view_rows_end(&rows);
    ph_view_close(&session);
    return found;
}

static void rows_say_what_the_content_says(void **state)
{
    static const char *const messages[] = {
        "From: a@example.net\r\nSubject: =?utf-8?q?plain?=\r\n\r\nHello.\r\n",
        "Return-Path: <x@y>\r\nX-One: 1\r\nReturn-Path: <z@y>\r\nTo: b@example.org\r\n\r\n",
        "Date: Mon, 23 Nov 2026 01:02:03 +0000\r\nMessage-ID: <1@x>\r\nContent-Type: multipart/mixed; "
        "boundary=b\r\n\r\npre\r\n--b\r\nContent-Type: text/html\r\n\r\n<p>\r\n--b\r\nContent-Type: "
        "message/rfc822\r\n\r\nSubject: in\r\n\r\ninside\r\n--b--\r\nepilogue\r\n",
        "no header at all",
        "",
    };
    static const char *const recipients[] = {ALICE, BOB, NULL};
    struct ph_test_delivery *f = *state;
    unsigned count = sizeof messages / sizeof messages[0];
    for (unsigned i = 0; i < 2 * count; i++) {
        struct ph_error err = {0};
        f->entry = i < count ? PH_ENTRY_SMTP : PH_ENTRY_SENDMAIL;
        struct ph_delivery *delivery = ph_test_begin(f, recipients);
        struct ph_bytes message = ph_bytes_str(messages[i % count]);
        for (size_t at = 0; at < message.len; at += 7) {
            assert_int_equal(ph_delivery_write(delivery, ph_bytes_first(ph_bytes_from(message, at), 7), &err),
                             PH_OK);
        }
        assert_int_equal(ph_test_submit(delivery, &ph_test_trace), PH_OK);
        ph_delivery_free(&delivery);
    }
    unsigned found = assert_summaries(f, ALICE);
    assert_true(found == 2 * count || found == 0);
    assert_int_equal(assert_summaries(f, BOB), found);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, ph_test_delivery_setup, ph_test_delivery_teardown)
        TEST(trace_fields_and_then_exactly_what_came),
        TEST(it_does_not_matter_how_it_is_cut),
        TEST(return_paths_that_came_along_are_dropped),
        TEST(a_large_message_goes_through_a_file),
        TEST(a_submission_gets_date_and_message_id),
        TEST(each_mailbox_gets_one_copy),
        TEST(a_recipient_is_the_account_that_had_the_address_at_rcpt),
        TEST(a_kept_holder_follows_a_rename_and_ends_with_a_removal),
        TEST(who_is_no_recipient),
        TEST(the_postmaster_of_the_configuration_has_the_rest),
        TEST(one_recipient_costs_five_inserts_and_no_read),
        TEST(a_body_is_stored_once_for_all),
        TEST(deliveries_are_used_again_and_know_nothing_of_before),
        TEST(the_first_copy_has_the_id_of_the_delivery),
        TEST(the_id_of_a_message_that_took_long_is_young),
        TEST(rows_say_what_the_content_says),
#undef TEST
    };
    int failed = 0;
    for (unsigned i = 0; i < ph_test_engine_count; i++) {
        ph_test_delivery_engine = &ph_test_engines[i];
        failed += cmocka_run_group_tests_name(ph_test_delivery_engine->name, tests, NULL, NULL);
    }
    return failed;
}
