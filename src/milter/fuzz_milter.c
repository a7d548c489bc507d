/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as a milter's replies to a whole session: its changes leave a header of named fields. Also as an address. */
#include "milter/address.h"
#include "milter/dialog.h"
#include "mime/header.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { BYTES_MAX = 64 << 20 };

static int read_body(void *ctx, uint64_t offset, void *out, size_t len, struct ph_error *err)
{
    (void)ctx;
    (void)offset;
    (void)err;
    memset(out, 'x', len);
    return PH_OK;
}

/* Returns false after an error, and if the input ends early. */
static bool run_until_idle(struct ph_milter_dialog *dialog, struct ph_bytes *input, struct ph_buf *out)
{
    struct ph_error err = {0};
    int result = PH_OK;
    while (result == PH_OK && dialog->state != PH_MILTER_IDLE) {
        if (dialog->state == PH_MILTER_SENDING) {
            result = ph_milter_dialog_send(dialog, out, &err);
        } else if (input->len == 0) {
            return false;
        } else {
            struct ph_bytes piece = ph_bytes_first(*input, input->len < 7 ? input->len : 7);
            const size_t offered = piece.len;
            result = ph_milter_dialog_receive(dialog, &piece, &err);
            *input = ph_bytes_from(*input, offered - piece.len);
        }
    }
    return result == PH_OK;
}

static void check_answer(const struct ph_milter_request *request)
{
    struct ph_buf changed = PH_BUF(BYTES_MAX);
    ph_milter_changes_apply(&request->changes, request->fields, &changed);
    struct ph_bytes rest = ph_buf_view(&changed);
    struct ph_header_field field;
    while (rest.len > 0) {
        if (!ph_header_next(&rest, &field) || field.name.len == 0) {
            abort();
        }
    }
    ph_buf_fini(&changed);
    if (request->reply != NULL && request->reply[0] != '4' && request->reply[0] != '5') {
        abort();
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct ph_bytes input = ph_bytes_of(data, size);
    struct ph_milter_address address;
    (void)ph_milter_address_parse(input, &address);

    struct ph_buf out = PH_BUF(BYTES_MAX);
    struct ph_milter_dialog dialog;
    struct ph_arena arena;
    struct ph_spool new_body;
    ph_arena_init(&arena, 0);
    ph_spool_init(&new_body, "/nonexistent", BYTES_MAX, BYTES_MAX);
    ph_milter_dialog_init(&dialog, &out);
    bool is_usable = run_until_idle(&dialog, &input, &out);
    for (unsigned stage = PH_MILTER_CONNECT; is_usable && stage <= PH_MILTER_MESSAGE; stage++) {
        struct ph_milter_request request = {
            .stage = (enum ph_milter_stage)stage,
            .arena = &arena,
            .fields = PH_BYTES("Subject: a\r\n b\r\nTo: c\r\nTo: d\r\n"),
            .body_bytes = 70000,
            .read_body = read_body,
            .new_body = &new_body,
        };
        ph_array_push(&request.macros, (struct ph_milter_macro){"i", "1"});
        ph_milter_dialog_begin(&dialog, &request);
        is_usable = run_until_idle(&dialog, &input, &out);
        check_answer(&request);
        ph_array_fini(&request.macros);
        ph_array_fini(&request.changes.list);
    }
    ph_milter_dialog_fini(&dialog);
    ph_spool_fini(&new_body);
    ph_arena_fini(&arena);
    ph_buf_fini(&out);
    return 0;
}
