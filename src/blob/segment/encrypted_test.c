/* SPDX-License-Identifier: Apache-2.0 */
/* Encrypted segments: what works without the key, and what a forger with correct checksums cannot do. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/spool_encryption.h"
#include "blob/format/record.h"
#include "blob/segment/fixture.h"
#include "db/statement_ids.h"

/* Content of an odd seed does not compress, so all its frames have one length. */
enum {
    SEGMENT_BYTES = 1000000,
    FRAMES = 3,
    BODY_BYTES = FRAMES * PH_FRAME_BYTES,
    STORED_FRAME_BYTES = PH_FRAME_BYTES + PH_CIPHER_OVERHEAD,
};

static struct ph_cipher *cipher;

static void reopen_with(struct ph_test_segments *s, const struct ph_cipher *with)
{
    s->cipher = with;
    ph_test_segments_reopen(s);
}

static int set_up(void **state)
{
    struct ph_test_segments *s = ph_alloc(sizeof *s);
    ph_test_segments_init(s, SEGMENT_BYTES);
    reopen_with(s, cipher);
    *state = s;
    return 0;
}

static int tear_down(void **state)
{
    ph_test_segments_fini(*state);
    free(*state);
    return 0;
}

static struct ph_test_message deliver(struct ph_test_segments *s, uint64_t seed, size_t body_len)
{
    struct ph_error err = {0};
    if (ph_test_deliver(s, seed, 100, body_len, &err) != PH_OK) {
        fail_msg("%s", err.text);
    }
    return s->messages[s->message_count - 1];
}

static struct ph_blob_place place_of(struct ph_test_segments *s, const struct ph_test_message *message)
{
    struct ph_blob_place place;
    assert_int_equal(ph_blob_place_get(s->store.db, &message->body_blob.uuid, &place, NULL), PH_OK);
    return place;
}

static int open_segment(const struct ph_test_segments *s, const struct ph_blob_place *place)
{
    char path[128];
    ph_test_segment_path(s, place->segment, path);
    const int fd = open(path, O_RDWR | O_CLOEXEC);
    assert_true(fd >= 0);
    return fd;
}

static int verify(struct ph_test_segments *s, const struct ph_uuid *id)
{
    struct ph_segment_look look;
    struct ph_error err = {0};
    return ph_segment_store_verify(s->blobs, id, true, &look, &err);
}

static void content_is_compressed_before_it_is_encrypted(void **state)
{
    struct ph_test_segments *s = *state;
    const struct ph_test_message text = deliver(s, 2, BODY_BYTES);
    const struct ph_test_message noise = deliver(s, 1, BODY_BYTES);
    assert_true(place_of(s, &text).length < BODY_BYTES / 3);
    assert_int_equal(place_of(s, &noise).length,
                     ph_record_span((uint64_t)FRAMES * (PH_FRAME_ENTRY_BYTES + STORED_FRAME_BYTES)));
    deliver(s, 3, 3000000); /* it is packed in temporary files */
    ph_test_check_all(s);
    ph_test_check_live(s);
}

static void equal_content_has_different_checksums(void **state)
{
    struct ph_test_segments *s = *state;
    static const size_t lengths[] = {50, BODY_BYTES};
    for (size_t i = 0; i < sizeof lengths / sizeof lengths[0]; i++) {
        const struct ph_test_message one = deliver(s, 1, lengths[i]);
        const struct ph_test_message other = deliver(s, 1, lengths[i]);
        assert_int_not_equal(place_of(s, &one).check, place_of(s, &other).check);
    }
}

static void recovery_compaction_and_verification_need_no_key(void **state)
{
    struct ph_test_segments *s = *state;
    struct ph_error err = {0};
    ph_test_deliver_some(s, 40, 150000);
    for (size_t i = 0; i < s->message_count; i += 2) {
        assert_int_equal(ph_test_delete(s, &s->messages[i], &err), PH_OK);
    }
    const struct ph_test_message last = deliver(s, 1, BODY_BYTES);
    const struct ph_blob_place place = place_of(s, &last);
    ph_segment_store_close(&s->blobs);
    /* As after a crash, nothing in the last segment is known to be durable. */
    assert_int_equal(ph_segment_apply_one(s->store.db, &err, PH_STMT_SEGMENT_MARK, ph_i64(place.segment),
                                          ph_i64(PH_SEGMENT_HEADER_BYTES), ph_i64(PH_SEGMENT_HEADER_BYTES)),
                     PH_OK);

    reopen_with(s, NULL);
    assert_int_equal(ph_test_stats(s).removed_lost, 0);
    assert_int_equal(ph_segment_store_compact_now(s->blobs, 100, &err), PH_OK);
    assert_true(ph_test_stats(s).compacted > 0);
    assert_int_equal(verify(s, &last.body_blob.uuid), PH_OK);
    assert_int_equal(ph_test_check(s, &last, &err), PH_EUNAVAILABLE);
    assert_non_null(strstr(err.text, "key is not loaded"));

    reopen_with(s, cipher);
    ph_test_check_all(s);
}

static void damage_is_found_without_the_key(void **state)
{
    struct ph_test_segments *s = *state;
    const struct ph_test_message message = deliver(s, 1, BODY_BYTES);
    const struct ph_blob_place place = place_of(s, &message);
    static const uint8_t zeros[PH_CIPHER_TAG_BYTES];
    reopen_with(s, NULL);
    const int fd = open_segment(s, &place);
    const uint64_t end = place.offset + PH_RECORD_HEADER_BYTES +
                         ((uint64_t)FRAMES * (PH_FRAME_ENTRY_BYTES + STORED_FRAME_BYTES));
    assert_int_equal(pwrite(fd, zeros, sizeof zeros, (off_t)(end - sizeof zeros)), sizeof zeros);
    close(fd);
    assert_int_equal(verify(s, &message.body_blob.uuid), PH_ECORRUPT);
}

static void an_unencrypted_record_is_refused(void **state)
{
    struct ph_test_segments *s = *state;
    struct ph_error err = {0};
    reopen_with(s, NULL);
    const struct ph_test_message message = deliver(s, 1, 100);
    reopen_with(s, cipher);
    assert_int_equal(ph_test_check(s, &message, &err), PH_ECORRUPT);
    assert_non_null(strstr(err.text, "not encrypted"));
}

/* ---- Forgery ---- */

struct source {
    const struct ph_test_message *message;
    size_t frame;
};

/* Stores the frames SOURCES as the body of TARGET, with correct checksums and a matching row. Returns the result of reading it. */
static int forge(struct ph_test_segments *s, const struct ph_test_message *target,
                 const struct source *sources, size_t count)
{
    const size_t table_bytes = count * PH_FRAME_ENTRY_BYTES;
    const size_t stored_bytes = table_bytes + (count * STORED_FRAME_BYTES);
    uint8_t *header = ph_alloc(PH_RECORD_HEADER_BYTES + stored_bytes);
    uint8_t *table = header + PH_RECORD_HEADER_BYTES;
    struct ph_blob_place place = place_of(s, target);
    const int fd = open_segment(s, &place);
    for (size_t i = 0; i < count; i++) {
        uint8_t *frame = table + table_bytes + (i * STORED_FRAME_BYTES);
        const uint64_t from = place_of(s, sources[i].message).offset + PH_RECORD_HEADER_BYTES +
                              ph_frame_table_bytes(BODY_BYTES) + (sources[i].frame * STORED_FRAME_BYTES);
        assert_int_equal(pread(fd, frame, STORED_FRAME_BYTES, (off_t)from), STORED_FRAME_BYTES);
        ph_frame_entry_encode((uint32_t)((i + 1) * STORED_FRAME_BYTES),
                              ph_check(ph_bytes_of(frame, STORED_FRAME_BYTES)),
                              table + (i * PH_FRAME_ENTRY_BYTES));
    }
    const struct ph_record record = {
        .id = target->body_blob.uuid,
        .kind = PH_BLOB_BODY,
        .is_encrypted = true,
        .raw_length = (uint32_t)(count * PH_FRAME_BYTES),
        .stored_length = (uint32_t)stored_bytes,
        .check = ph_check(ph_bytes_of(table, table_bytes)),
    };
    ph_record_encode(&record, header);
    assert_int_equal(pwrite(fd, header, PH_RECORD_HEADER_BYTES + stored_bytes, (off_t)place.offset),
                     PH_RECORD_HEADER_BYTES + stored_bytes);
    close(fd);
    free(header);

    struct ph_arena arena;
    struct ph_plan plan;
    struct ph_error err = {0};
    place.length = ph_record_span(record.stored_length);
    place.size = record.raw_length;
    place.check = record.check;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    ph_plan_add(&plan, PH_STAGE_CONTENT, PH_STMT_BLOB_DELETE, ph_uuid_value(&record.id));
    ph_blob_row_add(&plan, &record.id, &place, 1);
    assert_int_equal(ph_db_apply(s->store.db, &plan, &err), PH_OK);
    ph_arena_fini(&arena);
    assert_int_equal(verify(s, &record.id), PH_OK);

    struct ph_blob_reader reader;
    struct ph_buf out = PH_BUF(BODY_BYTES);
    assert_int_equal(ph_blob_open(s->blobs, &target->body_blob, &reader, &err), PH_OK);
    const int result = ph_blob_read(s->blobs, &reader, BODY_BYTES, &out, &err);
    assert_true(result == PH_OK || strstr(err.text, "fails authentication") != NULL);
    ph_blob_close(&reader);
    ph_buf_fini(&out);
    return result;
}

static void frames_cannot_be_swapped_replaced_or_cut(void **state)
{
    struct ph_test_segments *s = *state;
    struct ph_test_message m[4];
    for (size_t i = 0; i < sizeof m / sizeof m[0]; i++) {
        m[i] = deliver(s, 1, BODY_BYTES);
    }
    const struct source same[] = {{&m[0], 0}, {&m[0], 1}, {&m[0], 2}};
    const struct source swapped[] = {{&m[1], 1}, {&m[1], 0}, {&m[1], 2}};
    const struct source replaced[] = {{&m[2], 0}, {&m[0], 1}, {&m[2], 2}};
    const struct source cut[] = {{&m[3], 0}, {&m[3], 1}};
    assert_int_equal(forge(s, &m[0], same, FRAMES), PH_OK);
    assert_int_equal(forge(s, &m[1], swapped, FRAMES), PH_ECORRUPT);
    assert_int_equal(forge(s, &m[2], replaced, FRAMES), PH_ECORRUPT);
    assert_int_equal(forge(s, &m[3], cut, FRAMES - 1), PH_ECORRUPT);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(content_is_compressed_before_it_is_encrypted),
        TEST(equal_content_has_different_checksums),
        TEST(recovery_compaction_and_verification_need_no_key),
        TEST(damage_is_found_without_the_key),
        TEST(an_unencrypted_record_is_refused),
        TEST(frames_cannot_be_swapped_replaced_or_cut),
    };
#undef TEST
    cipher = ph_test_cipher_new();
    ph_spool_encrypt_files();
    const int failed = cmocka_run_group_tests(tests, NULL, NULL);
    ph_cipher_free(&cipher);
    return failed;
}
