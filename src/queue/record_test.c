/* SPDX-License-Identifier: Apache-2.0 */
#include "queue/record.h"
#include "base/mem.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

/* Format 1 as it is stored, without the checksum. Stored records must stay readable. */
static const char stored[] = "\001"
                             "0123456789abcdef"
                             "\003"
                             "8f3b6a40-c3a1-11f1-8000-010203040506\0"
                             "a@example.org\0user\0ENV\0"
                             "\002\011\002\254\002\001\002\003"
                             "\002"
                             "b@example.net\0\0\000\001\000\001"
                             "4.2.1\0mx\0"
                             "450 Later\0"
                             "c@example.net\0rfc822;d@example.net\0\006\000";

static struct ph_buf sealed(size_t len)
{
    struct ph_buf record = PH_BUF(SIZE_MAX);
    ph_buf_append(&record, stored, len);
    ph_queue_record_seal(&record);
    return record;
}

static void format_1_is_read_and_written(void **state)
{
    (void)state;
    struct ph_buf record = sealed(sizeof stored - 1);
    struct ph_buf again = PH_BUF(SIZE_MAX);
    struct ph_queue_snapshot snapshot;
    const struct ph_queue_message *message = &snapshot.message;
    assert_int_equal(ph_queue_record_decode(ph_buf_view(&record), &snapshot, NULL), PH_OK);
    assert_true(snapshot.version == 3 && snapshot.content.has_uuid && message->ret == PH_RETURN_HEADERS);
    assert_true(message->is_8bit && !message->needs_utf8 && !message->is_held && message->has_delay_warning);
    assert_true(message->attempts == 2 && message->size == 300 && message->queued_us == 1);
    assert_true(message->not_before_us == 2 && message->next_attempt_us == 3 &&
                message->recipient_count == 2);
    assert_string_equal(message->user, "user");
    assert_int_equal(message->recipients[1].notify, PH_NOTIFY_SUCCESS | PH_NOTIFY_FAILURE);
    assert_string_equal(message->recipients[1].result.status, "4.2.1");
    assert_string_equal(message->recipients[1].result.reply, "450 Later");
    ph_queue_record_encode(&snapshot, &again);
    assert_true(ph_bytes_eq(ph_buf_view(&again), ph_buf_view(&record)));
    free(message->recipients);
    ph_buf_fini(&again);
    ph_buf_fini(&record);
}

static void a_message_with_the_most_recipients_keeps_its_origin(void **state)
{
    (void)state;
    struct ph_buf record = PH_BUF(SIZE_MAX);
    struct ph_queue_snapshot read;
    struct ph_queue_recipient *recipients = ph_alloc(PH_QUEUE_RECIPIENTS_MAX * sizeof *recipients);
    for (unsigned i = 0; i < PH_QUEUE_RECIPIENTS_MAX; i++) {
        recipients[i] = (struct ph_queue_recipient){.address = "a@b", .original = ""};
    }
    const struct ph_queue_message message = {.recipients = recipients,
                                             .recipient_count = PH_QUEUE_RECIPIENTS_MAX,
                                             .user = "",
                                             .marks = PH_QUEUE_UNEXPANDED,
                                             .origin.entry = 6};
    ph_queue_record_encode(&(struct ph_queue_snapshot){.message = message}, &record);
    assert_int_equal(ph_queue_record_decode(ph_buf_view(&record), &read, NULL), PH_OK);
    assert_int_equal(read.message.recipient_count, PH_QUEUE_RECIPIENTS_MAX);
    assert_true(read.message.origin.entry == 6 && read.message.marks == PH_QUEUE_UNEXPANDED);
    free(read.message.recipients);
    free(recipients);
    ph_buf_fini(&record);
}

/* The origin is a canceled recipient without an address. */
static void the_origin_survives_as_a_last_recipient(void **state)
{
    (void)state;
    struct ph_buf record = sealed(sizeof stored - 1);
    struct ph_buf again = PH_BUF(SIZE_MAX);
    struct ph_queue_snapshot written;
    struct ph_queue_snapshot read;
    assert_int_equal(ph_queue_record_decode(ph_buf_view(&record), &written, NULL), PH_OK);
    assert_int_equal(written.message.origin.entry, 0);
    written.message.origin = (struct ph_queue_origin){6, "8f3b6a40-c3a1-11f1-8000-010203040506", "",
                                                      "<a b@example.org>", "a virus"};
    written.message.marks = PH_QUEUE_UNEXPANDED | PH_QUEUE_SPAM;
    written.message.hold = PH_HOLD_QUARANTINE;
    written.message.origin.held_copy = written.message.id;
    written.message.origin.owner = "\"a b\"@example.org";
    written.message.origin.from = PH_BYTES("results@lab.example");
    for (int is_held = 0; is_held < 2; is_held++) {
        written.message.is_held = is_held != 0;
        written.message.origin.has_held_copy = is_held == 0;
        written.message.origin.epoch = is_held ? UINT64_C(1799542800000000) : 0;
        ph_buf_clear(&again);
        ph_queue_record_encode(&written, &again);
        assert_int_equal(ph_queue_record_decode(ph_buf_view(&again), &read, NULL), PH_OK);
        assert_true(read.message.recipient_count == 2 && read.message.marks == written.message.marks);
        assert_int_equal(read.message.hold, is_held ? PH_HOLD_QUARANTINE : PH_HOLD_NONE);
        assert_int_equal(read.message.origin.entry, 6);
        assert_int_equal(read.message.origin.epoch, written.message.origin.epoch);
        assert_string_equal(read.message.origin.trace, written.message.origin.trace);
        assert_string_equal(read.message.origin.client, "");
        assert_string_equal(read.message.origin.message_id, "<a b@example.org>");
        assert_string_equal(read.message.origin.hold_text, "a virus");
        assert_string_equal(ph_queue_owner(&read.message), written.message.origin.owner);
        assert_int_equal(read.message.origin.has_held_copy, is_held == 0);
        assert_true(
            ph_bytes_eq(read.message.origin.from, is_held ? written.message.origin.from : PH_BYTES("")));
        assert_true(is_held != 0 || ph_uuid_eq(&read.message.origin.held_copy, &written.message.id));
        free(read.message.recipients);
    }
    free(written.message.recipients);
    ph_buf_fini(&again);
    ph_buf_fini(&record);
}

static void ids_are_kept_beside_their_addresses(void **state)
{
    (void)state;
    const struct ph_id first = ph_id_stored(PH_BYTES("al@a.test"));
    const struct ph_id second = ph_id_stored(PH_BYTES("al@a.test#17"));
    struct ph_queue_recipient recipients[] = {
        {"x@c.test", ""}, {"al+x@a.test", "", .holder = second}, {"y@c.test", ""}};
    const struct ph_queue_message message = {.sender = "bo@b.test",
                                             .user = "bo@b.test",
                                             .recipients = recipients,
                                             .recipient_count = 3,
                                             .origin = {.entry = 6, .owner = "al@a.test", .owner_id = second},
                                             .user_id = first,
                                             .sender_holder = first};
    struct ph_buf record = PH_BUF(SIZE_MAX);
    struct ph_queue_snapshot read;
    ph_queue_record_encode(&(struct ph_queue_snapshot){.message = message}, &record);
    assert_int_equal(ph_queue_record_decode(ph_buf_view(&record), &read, NULL), PH_OK);
    assert_int_equal(read.message.recipient_count, 3);
    assert_string_equal(read.message.user, "bo@b.test");
    assert_string_equal(ph_queue_owner(&read.message), "al@a.test");
    assert_true(ph_id_eq(ph_queue_user_id(&read.message), first) &&
                ph_id_eq(read.message.sender_holder, first));
    assert_true(ph_id_eq(ph_queue_owner_id(&read.message), second));
    for (unsigned i = 0; i < 3; i++) {
        assert_true(ph_id_eq(read.message.recipients[i].holder, recipients[i].holder));
    }
    free(read.message.recipients);
    ph_buf_fini(&record);
}

static void assert_refused(struct ph_buf *record, const char *reason)
{
    struct ph_queue_snapshot snapshot;
    struct ph_error err = {0};
    assert_int_equal(ph_queue_record_decode(ph_buf_view(record), &snapshot, &err), PH_ECORRUPT);
    assert_non_null(strstr(err.text, reason));
    assert_null(snapshot.message.recipients);
    ph_buf_fini(record);
}

static void damaged_truncated_and_newer_records_are_refused(void **state)
{
    (void)state;
    for (size_t at = 0; at < sizeof stored - 1; at++) {
        struct ph_buf record = sealed(sizeof stored - 1);
        record.ptr[at] ^= 4;
        assert_refused(&record, "checksum");
        record = sealed(at);
        assert_refused(&record, at <= 1 + PH_UUID_BYTES ? "length" : "malformed");
    }
    struct ph_buf newer = PH_BUF(SIZE_MAX);
    ph_buf_append(&newer, stored, sizeof stored - 1);
    newer.ptr[0] = 2;
    ph_queue_record_seal(&newer);
    assert_refused(&newer, "format 2");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(format_1_is_read_and_written),
        cmocka_unit_test(a_message_with_the_most_recipients_keeps_its_origin),
        cmocka_unit_test(the_origin_survives_as_a_last_recipient),
        cmocka_unit_test(ids_are_kept_beside_their_addresses),
        cmocka_unit_test(damaged_truncated_and_newer_records_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
