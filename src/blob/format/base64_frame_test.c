/* SPDX-License-Identifier: Apache-2.0 */
#include "blob/format/base64_frame.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/base64.h"
#include "base/buf.h"
#include "blob/blob.h"
#include "blob/format/codec.h"

enum { LINE_BYTES = 57, LINE = 78, FRAME_LINES = 840, CHUNK_LINES = 1312 };

static struct ph_codec *current;
static struct ph_codec *only_zstd; /* reads both */
static struct ph_buf text;
static uint32_t seed;

static uint32_t next_random(void)
{
    seed ^= seed << 13;
    seed ^= seed >> 17;
    seed ^= seed << 5;
    return seed >> 8;
}

static int set_up(void **state)
{
    (void)state;
    struct ph_codec_options options = {
        .compress_headers = true, .compress_bodies = true, .avoids_base64_frames = true};
    struct ph_error err = {0};
    int result = ph_codec_new(&options, &only_zstd, &err);
    options.avoids_base64_frames = false;
    text = PH_BUF(SIZE_MAX);
    seed = 1;
    return result == PH_OK ? ph_codec_new(&options, &current, &err) : result;
}

static int tear_down(void **state)
{
    (void)state;
    ph_codec_free(&current);
    ph_codec_free(&only_zstd);
    ph_buf_fini(&text);
    return 0;
}

static void add_encoded(const uint8_t *bytes, size_t width, size_t lines)
{
    ph_base64_encode_lines_plain(bytes, width, lines, ph_buf_reserve(&text, lines * (width + 2)));
    text.len += lines * (width + 2);
}

static void add_random_lines(size_t width, size_t lines, const char *line_end)
{
    uint8_t bytes[1024];
    for (size_t line = 0; line < lines; line++) {
        for (size_t i = 0; i < ph_base64_bytes(width); i++) {
            bytes[i] = (uint8_t)next_random();
        }
        add_encoded(bytes, width, 1);
        text.len -= 2;
        ph_buf_str(&text, line_end);
    }
}

static void add_prose(size_t bytes)
{
    static const char *const words[] = {"the ",        "Quarterly ", "report ", "is ",      "attached, ",
                                        "and ",        "we ",        "expect ", "figures ", "by ",
                                        "Monday.\r\n", "Please ",    "review ", "it; "};
    for (size_t end = text.len + bytes; text.len < end;) {
        ph_buf_str(&text, words[next_random() % (sizeof words / sizeof words[0])]);
    }
}

struct stored {
    size_t len;
    bool is_base64;
};

static struct stored round_trip(struct ph_codec *codec, uint8_t kind, struct ph_bytes raw)
{
    struct ph_workspace *workspace = ph_codec_take(codec, NULL, 0);
    uint8_t *out = malloc(raw.len);
    uint8_t *back = malloc(raw.len);
    struct stored stored = {.len = ph_codec_compress(codec, workspace, kind, raw, out)};
    assert_true(stored.len <= raw.len);
    if (stored.len < raw.len) {
        stored.is_base64 = out[0] == PH_BASE64_FRAME_TAG;
        assert_int_equal(ph_codec_decompress(only_zstd, workspace, ph_codec_dictionary(codec, kind),
                                             ph_bytes_of(out, stored.len), back, (uint32_t)raw.len),
                         PH_OK);
        assert_true(memcmp(back, raw.ptr, raw.len) == 0);
    }
    free(out);
    free(back);
    ph_codec_give(codec, workspace);
    return stored;
}

/* Stores the text in both ways, compares the sizes, and clears it. */
static struct stored store_text(uint8_t kind)
{
    const struct stored before = round_trip(only_zstd, kind, ph_buf_view(&text));
    const struct stored now = round_trip(current, kind, ph_buf_view(&text));
    assert_false(before.is_base64);
    assert_in_range(now.len, 1, before.len + before.len / 10);
    ph_buf_clear(&text);
    return now;
}

static void random_bytes_are_stored_decoded(void **state)
{
    (void)state;
    static const size_t widths[] = {32, 60, 64, 72, 76, 996};
    for (size_t i = 0; i < sizeof widths / sizeof widths[0]; i++) {
        const size_t lines = CHUNK_LINES * LINE / (widths[i] + 2);
        add_random_lines(widths[i], lines, "\r\n");
        assert_int_equal(store_text(PH_BLOB_BODY).len, 16 + lines * ph_base64_bytes(widths[i]));
    }
}

static void a_frame_may_start_and_end_anywhere(void **state)
{
    (void)state;
    add_random_lines(76, 40, "\r\n");
    for (size_t start = 0; start <= LINE; start++) {
        for (size_t cut = 0; cut <= LINE; cut++) {
            assert_true(
                round_trip(current, PH_BLOB_BODY, ph_bytes_of(text.ptr + start, text.len - start - cut))
                    .is_base64);
        }
    }
}

static void irregular_lines_stay_exact(void **state)
{
    (void)state;
    static const char *const line_ends[] = {"\n",       " \r\n",    "\r",       "\r\r\n", "A\r\n", "QR==\r\n",
                                            "QUJ=\r\n", "\r\n\r\n", "AB-_\r\n", "A\n",    ""};
    for (size_t i = 0; i < sizeof line_ends / sizeof line_ends[0]; i++) {
        add_random_lines(72, 60, line_ends[i]);
        assert_false(store_text(PH_BLOB_BODY).is_base64);
        add_random_lines(76, 20, "\r\n");
        add_random_lines(72, 2, line_ends[i]);
        add_random_lines(64, 20, "\r\n");
        add_random_lines(76, 20, "\r\n");
        assert_true(store_text(PH_BLOB_BODY).is_base64);
    }
    add_random_lines(76, 40, "\r\n");
    for (unsigned c = 0; c <= UINT8_MAX; c++) {
        uint8_t *changed = text.ptr + (size_t)20 * LINE + c % LINE;
        const uint8_t original = *changed;
        *changed = (uint8_t)c;
        assert_true(round_trip(current, PH_BLOB_BODY, ph_buf_view(&text)).is_base64);
        *changed = original;
    }
}

static void the_shortest_runs_fit_their_table(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 120; i++) {
        add_random_lines(256, 1, "\r\n");
        add_random_lines(260, 1, "\r\n");
    }
    assert_true(store_text(PH_BLOB_BODY).is_base64);
}

static void compressible_attachments_do_not_grow(void **state)
{
    (void)state;
    static uint8_t bytes[FRAME_LINES * LINE_BYTES];
    add_prose(sizeof bytes);
    memcpy(bytes, text.ptr, sizeof bytes);
    ph_buf_clear(&text);
    add_encoded(bytes, 76, FRAME_LINES);
    assert_true(store_text(PH_BLOB_BODY).len < sizeof bytes / 2);
    for (size_t values = 1; values <= 256; values += 15) {
        for (size_t i = 0; i < sizeof bytes; i++) {
            bytes[i] = (uint8_t)(next_random() % values);
        }
        add_encoded(bytes, 76, FRAME_LINES);
        (void)store_text(PH_BLOB_BODY);
    }
    for (size_t i = 1000; i < sizeof bytes; i++) {
        bytes[i] = bytes[i - 1000];
    }
    add_encoded(bytes, 76, FRAME_LINES);
    assert_true(store_text(PH_BLOB_BODY).len < sizeof bytes / 10);
}

static void lines_of_a_small_alphabet_stay_text(void **state)
{
    (void)state;
    static const char *const alphabets[] = {"x", "ACGT", "0123456789abcdef", "abcdefghijklmnopqrstuvwxyz"};
    for (size_t i = 0; i < sizeof alphabets / sizeof alphabets[0]; i++) {
        for (size_t at = 1; at <= (size_t)64 * 200; at++) {
            ph_buf_byte(&text, (uint8_t)alphabets[i][next_random() % strlen(alphabets[i])]);
            ph_buf_str(&text, at % 64 == 0 ? "\r\n" : "");
        }
        assert_false(store_text(PH_BLOB_BODY).is_base64);
    }
}

static void add_small_message(void)
{
    ph_buf_str(&text, "MIME-Version: 1.0\r\nContent-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\n");
    add_prose(3000);
    ph_buf_str(&text, "\r\n--b\r\nContent-Transfer-Encoding: base64\r\n\r\n");
    add_random_lines(76, 20, "\r\n");
    ph_buf_str(&text, "QQ==\r\n--b--\r\n");
}

static void the_text_of_a_small_message_is_compressed(void **state)
{
    (void)state;
    add_small_message();
    const struct stored stored = store_text(PH_BLOB_MESSAGE);
    assert_true(stored.is_base64 && stored.len < 20 * LINE_BYTES + 1500);
}

static void nothing_is_decoded_without_compression(void **state)
{
    (void)state;
    const struct ph_codec_options options = {.compress_headers = true};
    struct ph_codec *codec = NULL;
    struct ph_error err = {0};
    assert_int_equal(ph_codec_new(&options, &codec, &err), PH_OK);
    add_small_message();
    assert_int_equal(round_trip(codec, PH_BLOB_MESSAGE, ph_buf_view(&text)).len, text.len);
    ph_codec_free(&codec);
}

static void damaged_frames_are_corrupt(void **state)
{
    (void)state;
    add_small_message();
    struct ph_workspace *workspace = ph_codec_take(current, NULL, 0);
    uint8_t *stored = workspace->stored;
    uint8_t *out = workspace->frame;
    const uint32_t raw_length = (uint32_t)text.len;
    const size_t len = ph_codec_compress(current, workspace, PH_BLOB_BODY, ph_buf_view(&text), stored);
    const struct ph_bytes whole = ph_bytes_of(stored, len);
    for (size_t cut = 0; cut <= len + 1; cut++) {
        assert_int_equal(
            ph_codec_decompress(current, workspace, 0, ph_bytes_of(stored, cut), out, raw_length),
            cut == len ? PH_OK : PH_ECORRUPT);
    }
    assert_int_equal(ph_codec_decompress(current, workspace, 0, whole, out, raw_length - 1), PH_ECORRUPT);
    assert_int_equal(ph_codec_decompress(current, workspace, 0, whole, out, raw_length + 1), PH_ECORRUPT);
    assert_int_equal(ph_codec_decompress(current, workspace, 0, whole, out, 0), PH_ECORRUPT);
    for (size_t at = 0; at < 16; at++) {
        stored[at] ^= 0xFF;
        /* The lowest byte of a run's position only moves the run. The record's checksum detects that. */
        assert_true(ph_codec_decompress(current, workspace, 0, whole, out, raw_length) == PH_ECORRUPT ||
                    at == 8);
        stored[at] ^= 0xFF;
    }
    ph_codec_give(current, workspace);
}

static void the_stored_format_does_not_change(void **state)
{
    (void)state;
    const struct ph_bytes stored = PH_BYTES("\xB6\0\1\0\3\0\0\0"
                                            "\2\0\0\0\2\0\4\0"
                                            "<<>"
                                            "foobar");
    const struct ph_bytes raw = PH_BYTES("<<Zm9v\r\nYmFy\r\n>");
    struct ph_workspace *workspace = ph_codec_take(current, NULL, 0);
    assert_int_equal(ph_codec_decompress(current, workspace, 0, stored, workspace->frame, (uint32_t)raw.len),
                     PH_OK);
    assert_memory_equal(workspace->frame, raw.ptr, raw.len);
    ph_codec_give(current, workspace);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(random_bytes_are_stored_decoded),
        TEST(a_frame_may_start_and_end_anywhere),
        TEST(irregular_lines_stay_exact),
        TEST(the_shortest_runs_fit_their_table),
        TEST(compressible_attachments_do_not_grow),
        TEST(lines_of_a_small_alphabet_stay_text),
        TEST(the_text_of_a_small_message_is_compressed),
        TEST(nothing_is_decoded_without_compression),
        TEST(damaged_frames_are_corrupt),
        TEST(the_stored_format_does_not_change),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
