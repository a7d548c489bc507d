/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The readers of the front process, in every mode and with the input in pieces. Whatever a client sends, the request must fit a frame and
 * be accepted by the core: a refusal would report an attack on a front that is honest.
 */
#include <assert.h>
#include <stdlib.h>

#include "app/server/front.h"
#include "base/mem.h"
#include "net/front/frame.h"
#include "net/reader.h"
#include "smtp/session.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { READERS = 4, PREFIX_BYTES = 4 };

/* Two bits of CHOICES select a mode at each pause. SMTP enters a message as a session does: only after the command for it. */
static unsigned next_mode(const struct ph_reader *reader, const void *request, unsigned protocol,
                          unsigned *choices)
{
    const unsigned choice = *choices & 3U;
    *choices = *choices >> 2U | choice << 14U;
    if (reader != &ph_smtp_reader) {
        return choice == 3 && reader->release == NULL; /* the front never runs ManageSieve after a login */
    }
    const struct ph_smtp_request *last = request;
    const struct ph_smtp_row *row = ph_smtp_row_at(last->row);
    struct ph_smtp_session session = {.protocol = protocol,
                                      .mode = choice == 3 ? PH_SMTP_IN_LOGIN : PH_SMTP_IN_COMMANDS};
    if (last->line == PH_SMTP_LINE_TOO_LONG) {
        session.mode = PH_SMTP_IN_LONG_LINE;
    } else if (row != NULL && (row->run == ph_smtp_data || (row->run == ph_smtp_bdat && last->size > 0))) {
        session.mode = row->run == ph_smtp_data ? PH_SMTP_IN_DATA : PH_SMTP_IN_CHUNK;
    }
    return ph_smtp_read_mode(&session);
}

static void check_passes(const struct ph_form *form, const void *request, struct ph_arena *arena)
{
    struct ph_buf packed = PH_BUF(PH_FRAME_PAYLOAD_MAX);
    struct ph_buf again = PH_BUF(PH_FRAME_PAYLOAD_MAX);
    void *copy = ph_arena_alloc(arena, form->bytes);
    ph_form_pack(form, request, &packed);
    assert(!packed.has_overflowed);
    assert(ph_form_unpack(form, ph_buf_view(&packed), copy));
    ph_form_pack(form, copy, &again);
    assert(ph_bytes_eq(ph_buf_view(&packed), ph_buf_view(&again)));
    ph_buf_fini(&packed);
    ph_buf_fini(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < PREFIX_BYTES) {
        return 0;
    }
    const struct ph_reader *reader = ph_front_readers[data[0] % READERS];
    const unsigned protocol = 1U << (data[0] / READERS % 3U);
    const size_t piece = data[1] < 128 ? PH_READER_INPUT_MAX : (size_t)data[1] - 127;
    unsigned choices = data[2] | (unsigned)data[3] << 8U;
    struct ph_bytes rest = ph_bytes_of(data + PREFIX_BYTES, size - PREFIX_BYTES);
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    void *state = ph_zalloc(reader->state_bytes + 1);
    unsigned mode =
        next_mode(reader, ph_arena_zalloc(&arena, reader->request.bytes), protocol, &(unsigned){0});
    for (size_t arrived = piece; rest.len > 0;) {
        const struct ph_bytes input =
            ph_bytes_first(rest, arrived < PH_READER_INPUT_MAX ? arrived : PH_READER_INPUT_MAX);
        void *request = ph_arena_zalloc(&arena, reader->request.bytes);
        size_t consumed = 0;
        const enum ph_reading reading = reader->read(state, mode, input, &arena, request, &consumed);
        assert(consumed <= input.len);
        assert(reading != PH_READING_PAUSES || consumed > 0);
        assert(reading != PH_READING_WAITS || input.len - consumed < PH_READER_INPUT_MAX);
        check_passes(&reader->request, request, &arena);
        if (reading == PH_READING_WAITS && input.len == rest.len) {
            break;
        }
        mode = reading == PH_READING_PAUSES ? next_mode(reader, request, protocol, &choices) : mode;
        rest = ph_bytes_from(rest, consumed);
        arrived = input.len - consumed + (reading == PH_READING_WAITS || consumed == input.len ? piece : 0);
        ph_arena_reset(&arena);
    }
    if (reader->release != NULL) {
        reader->release(state);
    }
    free(state);
    ph_arena_fini(&arena);
    return 0;
}
