/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The rows and the content of a mailbox that IMAP has open, on every engine that has numbers for it.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "mailbox/test_view.h"
#include "mime/summary.h"

/* The subjects of all messages that SESSION knows, one a line, those that are gone as "-"; with their structures if WANTS says so. */
static const char *list_subjects(struct ph_test_view *f, struct ph_view_session *session, unsigned wants)
{
    const struct ph_uid_range all = {1, UINT32_MAX};
    struct ph_view_rows *rows;
    struct ph_view_row row;
    struct ph_error err = {0};
    struct ph_buf text = PH_BUF(64U << 10);
    uint32_t number = 0;
    int more;
    assert_int_equal(ph_view_rows_begin(session, &all, 1, wants, &rows, &err), PH_OK);
    while ((more = ph_view_rows_next(rows, &row, &err)) == 1) {
        struct ph_bytes fields;
        assert_int_equal(row.number, ++number);
        if (row.is_gone) {
            ph_buf_str(&text, "-\r\n");
            continue;
        }
        assert_true(row.has_envelope && ph_summary_fields(row.envelope, &fields));
        assert_true(row.has_structure == ((wants & PH_VIEW_WANT_STRUCTURE) != 0));
        assert_true(ph_uuid_eq(&row.message.id, &ph_view_at(session, number)->id));
        assert_int_equal(row.message.size, ph_view_at(session, number)->size);
        ph_buf_bytes(&text, fields);
    }
    assert_int_equal(more, 0);
    ph_view_rows_end(&rows);
    const char *list = ph_arena_strdup(&f->arena, ph_buf_view(&text));
    ph_buf_fini(&text);
    return list;
}

static void what_is_listed_again_is_as_it_was(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    ph_test_view_deliver(f, 70); /* more than a page */
    struct ph_view_session *one = ph_test_view_open(f, &f->inbox, false);
    struct ph_view_session *two = ph_test_view_open(f, &f->inbox, false);
    const char *first = list_subjects(f, one, PH_VIEW_WANT_ENVELOPE);
    for (unsigned i = 0; i < 3; i++) {
        assert_string_equal(list_subjects(f, one, PH_VIEW_WANT_ENVELOPE), first);
        assert_string_equal(list_subjects(f, one, PH_VIEW_WANT_ENVELOPE | PH_VIEW_WANT_STRUCTURE), first);
    }
    uint32_t second = ph_view_at(one, 2)->uid;
    assert_int_equal(ph_test_view_expunge(f, two, &(struct ph_uid_range){second, second}, false), 1);
    ph_test_view_deliver(f, 1);
    const char *gone = list_subjects(f, one, PH_VIEW_WANT_ENVELOPE);
    assert_ptr_equal(strstr(gone, "Subject: 0\r\n-\r\nSubject: 2\r\n"), gone);
    assert_string_equal(strstr(gone, "Subject: 2"), strstr(first, "Subject: 2"));
    ph_test_view_sync(f, one, true);
    const char *now = list_subjects(f, one, PH_VIEW_WANT_ENVELOPE);
    assert_ptr_equal(strstr(now, "Subject: 0\r\nSubject: 2\r\n"), now);
    ph_view_close(&one);
    ph_view_close(&two);
}

static void read_whole(struct ph_test_view *f, struct ph_message_reader *reader, struct ph_buf *out)
{
    struct ph_error err = {0};
    size_t before;
    ph_buf_clear(out);
    do {
        before = out->len;
        assert_int_equal(ph_message_read(f->mail.mailboxes, reader, 7, out, &err), PH_OK);
    } while (out->len > before);
    ph_message_close(reader);
}

/* Several come in a round; one that is gone meanwhile takes no other along. */
static void messages_that_are_read_one_after_the_other_are_fetched_together(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    enum { COUNT = 20, GONE = 5 };
    struct ph_error err = {0};
    struct ph_buf text = PH_BUF(4096);
    ph_test_view_deliver(f, COUNT);
    struct ph_view_session *session = ph_test_view_open(f, &f->inbox, true);
    struct ph_view_session *other = ph_test_view_open(f, &f->inbox, false);
    const struct ph_uid_range gone = {ph_view_at(other, GONE)->uid, ph_view_at(other, GONE)->uid};
    const struct ph_uid_range all = {1, UINT32_MAX};
    struct ph_view_rows *rows = NULL;
    struct ph_view_row row;
    assert_int_equal(ph_view_rows_begin(session, &all, 1, PH_VIEW_WANT_PLACES, &rows, &err), PH_OK);
    assert_int_equal(ph_view_rows_next(rows, &row, &err), 1);
    assert_int_equal(ph_test_view_expunge(f, other, &gone, false), 1);
    uint64_t rounds = ph_db_rounds(f->mail.store.db);
    unsigned seen = 0;
    do {
        struct ph_message_reader reader;
        char wanted[64];
        int result = ph_view_rows_open(rows, &row, PH_MESSAGE_WHOLE, &reader, &err);
        snprintf(wanted, sizeof wanted, "Subject: %u\r\n\r\nHello.\r\n", row.number - 1);
        if (result == PH_OK) {
            read_whole(f, &reader, &text);
            assert_string_equal(ph_buf_cstr(&text), wanted);
        } else {
            assert_int_equal(result, PH_ENOTFOUND);
            assert_int_equal(row.number, GONE);
        }
        seen++;
    } while (ph_view_rows_next(rows, &row, &err) == 1);
    assert_int_equal(seen, COUNT);
    assert_in_range(ph_db_rounds(f->mail.store.db) - rounds, 3, COUNT - 1);
    ph_view_rows_end(&rows);
    ph_view_close(&other);
    ph_view_close(&session);
    ph_buf_fini(&text);
}

static void a_message_expunged_after_its_place_was_looked_up_is_gone(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    const bool is_local = ph_db_traits(f->mail.store.db)->is_local; /* otherwise its content is in memory */
    const struct ph_uid_range all = {1, UINT32_MAX};
    struct ph_error err = {0};
    struct ph_view_rows *rows = NULL;
    struct ph_view_row row;
    ph_test_view_deliver(f, 3);
    struct ph_view_session *session = ph_test_view_open(f, &f->inbox, true);
    struct ph_view_session *other = ph_test_view_open(f, &f->inbox, false);
    const struct ph_uid_range second = {ph_view_at(other, 2)->uid, ph_view_at(other, 2)->uid};
    assert_int_equal(ph_view_rows_begin(session, &all, 1, PH_VIEW_WANT_PLACES, &rows, &err), PH_OK);
    for (unsigned number = 1; number <= 3; number++) {
        struct ph_message_reader reader;
        assert_int_equal(ph_view_rows_next(rows, &row, &err), 1);
        assert_int_equal(ph_view_rows_open(rows, &row, PH_MESSAGE_WHOLE, &reader, &err),
                         number == 2 && is_local ? PH_ENOTFOUND : PH_OK);
        ph_message_close(&reader);
        if (number == 1) {
            assert_int_equal(ph_test_view_expunge(f, other, &second, false), 1);
        }
    }
    ph_view_rows_end(&rows);
    ph_view_close(&other);
    ph_view_close(&session);
}

static void content_is_found_by_rows_from_memory(void **state)
{
    struct ph_test_view *f = *state;
    if (!ph_test_view_has_numbers(f)) {
        return;
    }
    enum { COUNT = 16 };
    const struct ph_db_traits *traits = ph_db_traits(f->mail.store.db);
    const struct ph_uid_range all = {1, UINT32_MAX};
    struct ph_error err = {0};
    struct ph_buf text = PH_BUF(4096);
    struct ph_view_rows *rows = NULL;
    struct ph_view_row row;
    ph_test_view_deliver(f, COUNT);
    struct ph_view_session *session = ph_test_view_open(f, &f->inbox, true);
    for (unsigned i = 0; i < 2; i++) {
        (void)list_subjects(f, session, PH_VIEW_WANT_ENVELOPE);
    }
    const uint64_t rounds = ph_db_rounds(f->mail.store.db);
    assert_int_equal(ph_view_rows_begin(session, &all, 1, PH_VIEW_WANT_ENVELOPE, &rows, &err), PH_OK);
    for (unsigned i = 0; i < COUNT; i++) {
        struct ph_message_reader reader;
        assert_int_equal(ph_view_rows_next(rows, &row, &err), 1);
        assert_int_equal(row.envelope_fields, traits->is_shared ? 0 : 1); /* kept rows have an index */
        assert_int_equal(ph_view_rows_open(rows, &row, PH_MESSAGE_WHOLE, &reader, &err), PH_OK);
        read_whole(f, &reader, &text);
        assert_string_equal(ph_buf_cstr(&text),
                            ph_arena_printf(&f->arena, "Subject: %u\r\n\r\nHello.\r\n", i));
    }
    /* Where the store is shared no rows are kept, and reading them takes two more. */
    assert_int_equal(ph_db_rounds(f->mail.store.db) - rounds, COUNT / 8 + (traits->is_shared ? 2 : 0));
    ph_view_rows_end(&rows);
    ph_view_close(&session);
    ph_buf_fini(&text);
}

static int run_suite(const struct ph_test_engine *engine)
{
    const struct CMUnitTest tests[] = {
#define VIEW_TEST(name) {#name, name, ph_test_view_set_up, ph_test_view_tear_down, (void *)(uintptr_t)engine}
        VIEW_TEST(what_is_listed_again_is_as_it_was),
        VIEW_TEST(messages_that_are_read_one_after_the_other_are_fetched_together),
        VIEW_TEST(a_message_expunged_after_its_place_was_looked_up_is_gone),
        VIEW_TEST(content_is_found_by_rows_from_memory),
#undef VIEW_TEST
    };
    return cmocka_run_group_tests_name(engine->name, tests, NULL, NULL);
}

int main(void)
{
    int failed = 0;
    for (unsigned i = 0; i < ph_test_imap_engine_count; i++) {
        failed += run_suite(&ph_test_engines[i]);
    }
    return failed;
}
