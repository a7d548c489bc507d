/* SPDX-License-Identifier: Apache-2.0 */
#include "smtp/local_submission.h"

#include <errno.h>
#include <unistd.h>

#include "base/local.h"
#include "base/utf8.h"

enum { PIECE_BYTES = 32768, FIELD_NAME_BYTES_MAX = 1024 };

void ph_local_submission_init(struct ph_local_submission *submission, const char *directory,
                              size_t memory_max, uint64_t size_max)
{
    /* The header grows when its addresses get a domain. */
    *submission = (struct ph_local_submission){.header = PH_BUF((size_t)8 * PH_LOCAL_HEADER_BYTES_MAX)};
    ph_arena_init(&submission->arena, 0);
    ph_spool_init(&submission->input, directory, memory_max, size_max);
}

void ph_local_submission_fini(struct ph_local_submission *submission)
{
    ph_array_fini(&submission->envelope.recipients.list);
    ph_buf_fini(&submission->header);
    ph_spool_fini(&submission->input);
    ph_arena_fini(&submission->arena);
}

/* Carriage returns can vanish, so the bytes read are limited too. */
static int read_input(struct ph_local_submission *submission, int fd, bool stops_at_dot, struct ph_error *err)
{
    struct ph_local_lines lines = {.stops_at_dot = stops_at_dot};
    PH_LOCAL_BUF(text, ((size_t)2 * PIECE_BYTES) + 2);
    uint8_t *piece = ph_arena_alloc(&submission->arena, PIECE_BYTES);
    uint64_t total = 0;
    int result = PH_OK;
    for (ssize_t len = 1; result == PH_OK && len != 0 && !lines.has_ended;) {
        len = read(fd, piece, PIECE_BYTES);
        ph_buf_clear(&text);
        if (len > 0) {
            total += (uint64_t)len;
            ph_local_lines_feed(&lines, ph_bytes_of(piece, (size_t)len), &text);
        } else if (len == 0) {
            ph_local_lines_finish(&lines, &text);
        } else if (errno != EINTR) {
            result = ph_fail_errno(err, PH_EUNAVAILABLE, errno, "cannot read the message");
        }
        if (total > submission->input.size_max) {
            return ph_fail(err, PH_ELIMIT, "the message is too large");
        }
        result = result == PH_OK ? ph_spool_write(&submission->input, ph_buf_view(&text), err) : result;
    }
    return result;
}

static int find_header(struct ph_local_submission *submission, struct ph_error *err)
{
    const uint64_t size = submission->input.size;
    const size_t len = size < PH_LOCAL_HEADER_BYTES_MAX ? (size_t)size : PH_LOCAL_HEADER_BYTES_MAX;
    uint8_t *start = ph_arena_alloc(&submission->arena, len + 1);
    PH_TRY(len == 0 ? PH_OK : ph_spool_read(&submission->input, 0, start, len, err));
    submission->found = ph_local_header_find(ph_bytes_of(start, len));
    /* The margin covers a field whose name is cut off. */
    if (submission->found.body_at > PH_LOCAL_HEADER_BYTES_MAX - FIELD_NAME_BYTES_MAX) {
        submission->found.fields.len = 0;
        return ph_fail(err, PH_ELIMIT, "the message header is too large");
    }
    return PH_OK;
}

int ph_local_submission_read(struct ph_local_submission *submission, int fd, bool stops_at_dot,
                             struct ph_error *err)
{
    const int result = read_input(submission, fd, stops_at_dot, err);
    const int found = result == PH_OK || result == PH_ELIMIT ? find_header(submission, err) : result;
    return found == PH_OK ? result : found;
}

struct ph_local_address ph_local_submission_recipient(struct ph_local_submission *submission, size_t index)
{
    return ph_local_address_complete(submission->envelope.recipients.list.items[index], &submission->names,
                                     &submission->arena);
}

int ph_local_submission_complete(struct ph_local_submission *submission, const struct ph_local_names *names,
                                 struct ph_error *err)
{
    const struct ph_local_envelope *envelope = &submission->envelope;
    struct ph_arena *arena = &submission->arena;
    submission->names = *names;
    submission->sender =
        ph_local_address_complete((struct ph_local_address){.text = envelope->sender}, names, arena).text;
    submission->needs_utf8 = !ph_utf8_is_ascii(ph_bytes_str(submission->sender));
    for (size_t i = 0; !submission->needs_utf8 && i < envelope->recipients.list.count; i++) {
        submission->needs_utf8 = !ph_utf8_is_ascii(ph_bytes_str(envelope->recipients.list.items[i].text));
    }
    const char *author = submission->sender[0] != '\0'
                             ? submission->sender
                             : ph_arena_printf(arena, "MAILER-DAEMON@%s", names->domain);
    ph_local_header_write(submission->found.fields, names, envelope->full_name, author, arena,
                          &submission->header);
    submission->size = submission->header.len + submission->input.size - submission->found.body_at;
    if (submission->header.has_overflowed) {
        ph_buf_clear(&submission->header);
        return ph_fail(err, PH_ELIMIT, "the message header is too large");
    }
    return PH_OK;
}

int ph_local_submission_copy_input(struct ph_local_submission *submission, uint64_t at, ph_local_sink *sink,
                                   void *ctx, struct ph_error *err)
{
    uint8_t *piece = ph_arena_alloc(&submission->arena, PIECE_BYTES);
    for (; at < submission->input.size; at += PIECE_BYTES) {
        const uint64_t left = submission->input.size - at;
        const size_t len = left < PIECE_BYTES ? (size_t)left : PIECE_BYTES;
        PH_TRY(ph_spool_read(&submission->input, at, piece, len, err));
        PH_TRY(sink(ctx, ph_bytes_of(piece, len), err));
    }
    return PH_OK;
}

int ph_local_submission_copy(struct ph_local_submission *submission, ph_local_sink *sink, void *ctx,
                             struct ph_error *err)
{
    PH_TRY(sink(ctx, ph_buf_view(&submission->header), err));
    return ph_local_submission_copy_input(submission, submission->found.body_at, sink, ctx, err);
}
