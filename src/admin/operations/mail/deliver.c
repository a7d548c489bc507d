/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A message from standard input into local mailboxes. All recipients get it, or none, so that whoever failed may
 * simply try again.
 */
#include "account/unicode.h"
#include "admin/operations/functions.h"
#include "smtp/path.h"

/* Says of every recipient that cannot be, in one text; the class is the last one's, with the temporary ones first. */
static int add_recipients(struct ph_operation *op, struct ph_delivery *delivery)
{
    const json_t *list = json_object_get(op->request->arguments, "rcpt");
    size_t count = json_array_size(list);
    if (count == 0) {
        return ph_fail(op->err, PH_EINVALID, "expected recipients, found none");
    }
    struct ph_buf text = PH_BUF(1024);
    int worst = PH_OK;
    for (size_t i = 0; i < count; i++) {
        const json_t *value = json_array_get(list, i);
        struct ph_bytes address = ph_bytes_of(json_string_value(value), json_string_length(value));
        unsigned index = 0;
        struct ph_error err = {0};
        int result = ph_delivery_add_recipient(delivery, address, &index, &err);
        if (result == PH_EUNAVAILABLE || result == PH_EUNKNOWN_OUTCOME) {
            ph_buf_fini(&text);
            return ph_fail(op->err, result, "%s", err.text);
        }
        if (result != PH_OK) {
            worst = result;
            ph_buf_printf(&text, "%s%.*s: %s", text.len == 0 ? "" : "; ", (int)address.len,
                          (const char *)address.ptr, err.text);
        }
    }
    if (worst != PH_OK) {
        (void)ph_fail(op->err, worst, "%s; nothing was delivered", ph_buf_cstr(&text));
    }
    ph_buf_fini(&text);
    return worst;
}

struct message_file {
    ph_message_writer *write;
    void *ctx;
    bool is_in_line;
};

static int pass_lines(void *ctx, struct ph_bytes lines, struct ph_error *err)
{
    struct message_file *file = ctx;
    file->is_in_line = lines.len > 0 ? lines.ptr[lines.len - 1] != '\n' : file->is_in_line;
    return file->write(file->ctx, lines, err);
}

int ph_op_read_message(struct ph_operation *op, uint64_t offset, ph_message_writer *write, void *ctx)
{
    struct ph_spool *content = op->request->content;
    struct message_file file = {write, ctx, false};
    const int result = content == NULL ? PH_OK
                                       : ph_message_open_spool(content, offset, PH_OPEN_TO_STORE, pass_lines,
                                                               &file, op->err);
    return result == PH_OK && file.is_in_line ? write(ctx, PH_BYTES("\r\n"), op->err) : result;
}

static int write_to_delivery(void *ctx, struct ph_bytes lines, struct ph_error *err)
{
    return ph_delivery_write(ctx, lines, err);
}

static void log_message(const struct ph_operation *op, const struct ph_delivery *delivery,
                        struct ph_bytes sender, int result)
{
    struct ph_log_line line;
    ph_log_begin(&line, op->admin->log, PH_LOG_INFO, "message");
    ph_log_str(&line, "protocol", "admin");
    ph_log_str(&line, "id", ph_delivery_id(delivery));
    ph_log_bytes(&line, "sender", sender);
    ph_log_u64(&line, "recipients", ph_delivery_recipient_count(delivery));
    ph_log_u64(&line, "size", ph_delivery_size(delivery));
    ph_log_str(&line, "result", result == PH_OK ? "stored" : ph_error_name(result));
    ph_delivery_describe(delivery, &line);
    ph_log_end(&line);
}

static int submit(struct ph_operation *op, struct ph_delivery *delivery)
{
    const struct ph_trace trace = {.protocol = "local", .tls = "", .helo = PH_BYTES("localhost")};
    int result = ph_delivery_finish(delivery, &trace);
    if (result != PH_OK) {
        return ph_fail(op->err, result, "%s", ph_delivery_error(delivery)->text);
    }
    json_object_set_new(op->result, "id", json_string(ph_delivery_id(delivery)));
    for (unsigned i = 0; i < ph_delivery_recipient_count(delivery); i++) {
        const char *reason = ph_delivery_rejection(delivery, i);
        if (reason != NULL) {
            return ph_fail(op->err, PH_EDENIED, "the filter of recipient %u rejected the message: %.*s",
                           i + 1, (int)strcspn(reason, "\r\n"), reason);
        }
        if (ph_delivery_recipient_result(delivery, i) != PH_OK) {
            return ph_fail(
                op->err, PH_ECONFLICT,
                "recipient %u was skipped: this message was already delivered to that mailbox (mail loop)",
                i + 1);
        }
    }
    return PH_OK;
}

/* An address, the name of a user of this machine, or nothing: it will stand in a Return-Path field. */
static int take_sender(struct ph_operation *op, struct ph_bytes *out_sender)
{
    int result = ph_op_text_or(op, "sender", PH_BYTES(""), out_sender);
    if (result != PH_OK || out_sender->len == 0) {
        return result;
    }
    struct ph_bytes rest = *out_sender;
    if (rest.ptr[0] != '<') {
        rest = ph_bytes_str(ph_arena_printf(&op->arena, "<%.*s>", (int)rest.len, (const char *)rest.ptr));
    }
    struct ph_smtp_path path;
    if (ph_smtp_parse_reverse_path(&rest, &path) != PH_OK || rest.len > 0 ||
        ph_unicode_has_unsafe(*out_sender)) {
        return ph_fail(
            op->err, PH_EINVALID,
            "sender: expected one address or user name of at most %d bytes, without control characters",
            PH_ENVELOPE_ADDRESS_MAX);
    }
    *out_sender = ph_arena_bytes(&op->arena, ph_smtp_path_address(&path));
    return PH_OK;
}

int ph_op_deliver(struct ph_operation *op)
{
    struct ph_bytes sender;
    int result = take_sender(op, &sender);
    if (result != PH_OK) {
        return result;
    }
    struct ph_delivery *delivery =
        ph_delivery_new(op->admin->deliveries, &(struct ph_origin){.entry = PH_ENTRY_DELIVER}, sender);
    result = add_recipients(op, delivery);
    if (result == PH_OK) {
        result = ph_op_read_message(op, 0, write_to_delivery, delivery);
    }
    if (result == PH_OK) {
        result = submit(op, delivery);
        log_message(op, delivery, sender, result);
    }
    ph_delivery_free(&delivery);
    return result;
}
