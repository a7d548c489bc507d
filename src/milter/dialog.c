/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The protocol has no specification other than Sendmail's libmilter. Where that leaves a choice, this file does what
 * Postfix does: it sends the same macros, also for events that the milter has declined, and an abort after every message.
 */
#include "milter/dialog.h"

#include "base/local.h"
#include "milter/packet.h"
#include "mime/header.h"

enum { PACKET_BYTES_MAX = 1 << 20, NO_MACROS = PH_MILTER_MACRO_LISTS };

/* The events before HEADER are the stages of the same number. */
enum { HEADER = PH_MILTER_MESSAGE, END_OF_HEADER, BODY, END_OF_MESSAGE };

static const struct {
    char code;
    uint32_t declined; /* the option with which a milter declines the event */
    uint32_t silent;   /* the option with which it does not reply */
    unsigned list;     /* the number of the macro list in the negotiation */
    const char *macros;
} events[] = {
    [PH_MILTER_CONNECT] = {'C', PH_MILTER_NO_CONNECT, PH_MILTER_SILENT_CONNECT, 0,
                           "j {daemon_name} {daemon_addr} v _"},
    [PH_MILTER_HELO] = {'H', PH_MILTER_NO_HELO, PH_MILTER_SILENT_HELO, 1,
                        "{tls_version} {cipher} {cipher_bits} {cert_subject} {cert_issuer}"},
    [PH_MILTER_MAIL] = {'M', PH_MILTER_NO_MAIL, PH_MILTER_SILENT_MAIL, 2,
                        "i {auth_type} {auth_authen} {auth_author} {mail_addr} {mail_host} {mail_mailer}"},
    [PH_MILTER_RCPT] = {'R', PH_MILTER_NO_RCPT, PH_MILTER_SILENT_RCPT, 3,
                        "i {rcpt_addr} {rcpt_host} {rcpt_mailer}"},
    [PH_MILTER_DATA] = {'T', PH_MILTER_NO_DATA, PH_MILTER_SILENT_DATA, 4, "i"},
    [PH_MILTER_UNKNOWN] = {'U', PH_MILTER_NO_UNKNOWN, PH_MILTER_SILENT_UNKNOWN, NO_MACROS, NULL},
    [HEADER] = {'L', PH_MILTER_NO_HEADER, PH_MILTER_SILENT_HEADER, NO_MACROS, NULL},
    [END_OF_HEADER] = {'N', PH_MILTER_NO_END_OF_HEADER, PH_MILTER_SILENT_END_OF_HEADER, 6, "i"},
    [BODY] = {'B', PH_MILTER_NO_BODY, PH_MILTER_SILENT_BODY, NO_MACROS, NULL},
    [END_OF_MESSAGE] = {'E', 0, 0, 5, "i"},
};

void ph_milter_dialog_init(struct ph_milter_dialog *dialog, struct ph_buf *out)
{
    *dialog = (struct ph_milter_dialog){.state = PH_MILTER_WAITING,
                                        .packet = PH_BUF(PH_MILTER_HEAD_BYTES + PACKET_BYTES_MAX)};
    const size_t start = ph_milter_packet_begin(out, 'O');
    ph_milter_put_u32(out, PH_MILTER_VERSION);
    ph_milter_put_u32(out, PH_MILTER_ALL_ACTIONS);
    ph_milter_put_u32(out, PH_MILTER_OFFERED_OPTIONS);
    ph_milter_packet_end(out, start);
}

void ph_milter_dialog_fini(struct ph_milter_dialog *dialog)
{
    for (size_t i = 0; i < PH_MILTER_MACRO_LISTS; i++) {
        free(dialog->macro_lists[i]);
    }
    ph_buf_fini(&dialog->packet);
}

void ph_milter_dialog_begin(struct ph_milter_dialog *dialog, struct ph_milter_request *request)
{
    dialog->state = PH_MILTER_SENDING;
    dialog->request = request;
    dialog->event = request->stage;
    dialog->fields_left = request->fields;
    dialog->body_offset = 0;
    dialog->new_body_ending = '\n';
}

void ph_milter_dialog_abort(struct ph_milter_dialog *dialog, struct ph_buf *out)
{
    if (dialog->is_in_message) {
        ph_milter_packet_end(out, ph_milter_packet_begin(out, 'A'));
    }
    dialog->is_in_message = false;
    dialog->skips_recipients = false;
}

static void finish(struct ph_milter_dialog *dialog, enum ph_milter_verdict verdict)
{
    dialog->request->verdict = verdict;
    dialog->request = NULL;
    dialog->state = PH_MILTER_IDLE;
}

/* Continues after an event. WANTS_MORE: further events of the same kind may follow. */
static void advance(struct ph_milter_dialog *dialog, bool wants_more)
{
    if (dialog->event < HEADER || dialog->event == END_OF_MESSAGE) {
        finish(dialog, PH_MILTER_CONTINUE);
        return;
    }
    dialog->event += wants_more && dialog->event != END_OF_HEADER ? 0 : 1;
    dialog->state = PH_MILTER_SENDING;
}

/* ---- Sending ---- */

static const char *find_macro(const struct ph_milter_request *request, struct ph_bytes name)
{
    if (name.len >= 2 && name.ptr[0] == '{' && name.ptr[name.len - 1] == '}') {
        name = ph_bytes_of(name.ptr + 1, name.len - 2);
    }
    for (size_t i = 0; i < request->macros.count; i++) {
        if (ph_bytes_eq(name, ph_bytes_str(request->macros.items[i].name))) {
            return request->macros.items[i].value;
        }
    }
    return NULL;
}

static void send_macros(const struct ph_milter_dialog *dialog, struct ph_buf *out)
{
    const unsigned list = events[dialog->event].list;
    if (list == NO_MACROS) {
        return;
    }
    const char *chosen = dialog->macro_lists[list];
    struct ph_bytes names = ph_bytes_str(chosen != NULL ? chosen : events[dialog->event].macros);
    const size_t start = ph_milter_packet_begin(out, 'D');
    ph_buf_byte(out, (uint8_t)events[dialog->event].code);
    while (names.len > 0 && out->len - start < PH_MILTER_CHUNK_BYTES / 2) {
        const struct ph_bytes name = ph_bytes_next_word(&names);
        const char *value = find_macro(dialog->request, name);
        if (value != NULL) {
            ph_milter_put_text(out, name);
            ph_milter_put_text(out, ph_bytes_str(value));
        }
    }
    ph_milter_packet_end(out, start);
}

/* Milters expect LF in a folded field, and a NUL would end the value. */
static void put_field(const struct ph_milter_dialog *dialog, const struct ph_header_field *field,
                      struct ph_buf *out)
{
    const struct ph_bytes value = ph_milter_shown_value(field);
    const bool skips_space =
        (dialog->options & PH_MILTER_LEADING_SPACE) == 0 && ph_bytes_starts(value, PH_BYTES(" "));
    ph_milter_put_text(out, ph_bytes_first(field->name, PH_MILTER_FIELD_BYTES));
    for (size_t i = skips_space ? 1 : 0; i < value.len; i++) {
        if (value.ptr[i] != '\r' || i + 1 == value.len || value.ptr[i + 1] != '\n') {
            ph_buf_byte(out, value.ptr[i] == '\0' ? ' ' : value.ptr[i]);
        }
    }
    ph_buf_byte(out, '\0');
}

static bool next_field(struct ph_milter_dialog *dialog, struct ph_header_field *out_field)
{
    while (ph_header_next(&dialog->fields_left, out_field)) {
        if (out_field->name.len > 0) {
            return true;
        }
    }
    return false;
}

static int put_chunk(struct ph_milter_dialog *dialog, struct ph_buf *out, struct ph_error *err)
{
    const struct ph_milter_request *request = dialog->request;
    const uint64_t left = request->body_bytes - dialog->body_offset;
    const size_t len = left < PH_MILTER_CHUNK_BYTES ? (size_t)left : PH_MILTER_CHUNK_BYTES;
    uint8_t *space = ph_buf_reserve(out, len);
    if (space == NULL) {
        return ph_fail(err, PH_EBUSY, "the output buffer is full");
    }
    if (request->read_body(request->body_ctx, dialog->body_offset, space, len, err) != PH_OK) {
        return ph_fail(err, PH_EBUSY, "cannot read the message: %s", err->text);
    }
    out->len += len;
    dialog->body_offset += len;
    return PH_OK;
}

int ph_milter_dialog_send(struct ph_milter_dialog *dialog, struct ph_buf *out, struct ph_error *err)
{
    const unsigned event = dialog->event;
    struct ph_header_field field = {0};
    if (event == PH_MILTER_MAIL) {
        ph_milter_dialog_abort(dialog, out);
        dialog->is_in_message = true;
    }
    send_macros(dialog, out);
    if ((dialog->options & events[event].declined) != 0 ||
        (event == PH_MILTER_RCPT && dialog->skips_recipients) ||
        (event == HEADER && !next_field(dialog, &field)) ||
        (event == BODY && dialog->body_offset == dialog->request->body_bytes)) {
        advance(dialog, false);
        return PH_OK;
    }
    int result = PH_OK;
    const size_t start = ph_milter_packet_begin(out, events[event].code);
    if (event == HEADER) {
        put_field(dialog, &field, out);
    } else if (event == BODY) {
        result = put_chunk(dialog, out, err);
    } else if (event < HEADER) {
        ph_buf_bytes(out, dialog->request->arguments);
    }
    ph_milter_packet_end(out, start);
    dialog->state = PH_MILTER_WAITING;
    if (result == PH_OK && (dialog->options & events[event].silent) != 0) {
        advance(dialog, true);
    }
    return result;
}

/* ---- Receiving ---- */

static int take_macro_lists(struct ph_milter_dialog *dialog, struct ph_bytes rest, struct ph_error *err)
{
    while (rest.len > 0) {
        uint32_t list = 0;
        struct ph_bytes names;
        if (!ph_milter_take_u32(&rest, &list) || !ph_milter_take_text(&rest, &names)) {
            return ph_fail(err, PH_EINVALID, "malformed macro list");
        }
        if (list < PH_MILTER_MACRO_LISTS) {
            char *copy = ph_bytes_dup(names);
            for (char *at = strpbrk(copy, ",\t"); at != NULL; at = strpbrk(at, ",\t")) {
                *at = ' ';
            }
            free(dialog->macro_lists[list]);
            dialog->macro_lists[list] = copy;
        }
    }
    return PH_OK;
}

static int negotiate(struct ph_milter_dialog *dialog, char code, struct ph_bytes rest, struct ph_error *err)
{
    uint32_t version = 0;
    uint32_t actions = 0;
    if (code != 'O' || !ph_milter_take_u32(&rest, &version) || !ph_milter_take_u32(&rest, &actions) ||
        !ph_milter_take_u32(&rest, &dialog->options)) {
        return ph_fail(err, PH_EINVALID, "malformed option negotiation");
    }
    if (version < 2 || version > PH_MILTER_VERSION) {
        return ph_fail(err, PH_EINVALID, "unsupported protocol version %u", (unsigned)version);
    }
    dialog->options |= version < 3 ? (uint32_t)PH_MILTER_NO_UNKNOWN : 0;
    dialog->options |= version < 4 ? (uint32_t)PH_MILTER_NO_DATA : 0;
    dialog->is_negotiated = true;
    dialog->state = PH_MILTER_IDLE;
    return take_macro_lists(dialog, rest, err);
}

static int write_new_body(struct ph_milter_dialog *dialog, struct ph_bytes bytes, struct ph_error *err)
{
    PH_LOCAL_BUF(lines, 2 * bytes.len + 2);
    for (size_t i = 0; i < bytes.len; i++) {
        if (bytes.ptr[i] == '\n' && dialog->new_body_ending != '\r') {
            ph_buf_byte(&lines, '\r');
        }
        ph_buf_byte(&lines, bytes.ptr[i]);
        dialog->new_body_ending = bytes.ptr[i];
    }
    const int result = ph_spool_write(dialog->request->new_body, ph_buf_view(&lines), err);
    return result == PH_OK ? PH_OK
                           : ph_fail(err, result == PH_ELIMIT ? PH_ELIMIT : PH_EBUSY,
                                     "cannot store the replacement body: %s", err->text);
}

static int take_reply(struct ph_milter_dialog *dialog, struct ph_bytes arguments, struct ph_error *err)
{
    struct ph_milter_request *request = dialog->request;
    request->reply =
        ph_milter_parse_reply(ph_bytes_first(arguments, ph_bytes_find(arguments, '\0')), request->arena);
    if (request->reply == NULL) {
        return ph_fail(err, PH_EINVALID, "the milter's SMTP reply has no 4xx or 5xx code");
    }
    finish(dialog, request->reply[0] == '4' ? PH_MILTER_TEMPFAIL : PH_MILTER_REJECT);
    return PH_OK;
}

static int take_packet(struct ph_milter_dialog *dialog, char code, struct ph_bytes arguments,
                       struct ph_error *err)
{
    struct ph_milter_request *request = dialog->request;
    if (!dialog->is_negotiated) {
        return negotiate(dialog, code, arguments, err);
    }
    if (code == 'p') {
        return PH_OK; /* progress: the caller restarts its timeout */
    }
    if (dialog->state != PH_MILTER_WAITING) {
        return ph_fail(err, PH_EINVALID, "unsolicited reply 0x%02x", (unsigned)(uint8_t)code);
    }
    if ((code == 'c' || code == 'a' || code == 's') && dialog->new_body_ending != '\n') {
        PH_TRY(write_new_body(dialog, PH_BYTES("\n"), err));
    }
    switch (code) {
    case 'c': advance(dialog, true); return PH_OK;
    case 'a': finish(dialog, PH_MILTER_ACCEPT); return PH_OK;
    case 'r': finish(dialog, PH_MILTER_REJECT); return PH_OK;
    case 't': finish(dialog, PH_MILTER_TEMPFAIL); return PH_OK;
    case 'd': finish(dialog, PH_MILTER_DISCARD); return PH_OK;
    case 'y': return take_reply(dialog, arguments, err);
    case 'f':
    case '4': return take_reply(dialog, PH_BYTES("421 4.7.0 Server closing connection"), err);
    case 's':
        dialog->skips_recipients |= dialog->event == PH_MILTER_RCPT;
        advance(dialog, false);
        return PH_OK;
    default: break;
    }
    if (dialog->event != END_OF_MESSAGE && code != 'q') {
        return ph_fail(err, PH_EINVALID, "unexpected reply 0x%02x to command '%c'", (unsigned)(uint8_t)code,
                       events[dialog->event].code);
    }
    return ph_milter_changes_parse(&request->changes, code, arguments,
                                   (dialog->options & PH_MILTER_LEADING_SPACE) != 0, request->arena, err);
}

static struct ph_bytes take_input(struct ph_bytes *input, size_t max)
{
    const struct ph_bytes taken = ph_bytes_first(*input, max < input->len ? max : input->len);
    *input = ph_bytes_from(*input, taken.len);
    return taken;
}

/* Reports whether PACKET has LEN bytes, after taking what is missing from *INPUT. */
static bool fill(struct ph_buf *packet, struct ph_bytes *input, size_t len)
{
    if (packet->len < len) {
        ph_buf_bytes(packet, take_input(input, len - packet->len));
    }
    return packet->len >= len;
}

int ph_milter_dialog_receive(struct ph_milter_dialog *dialog, struct ph_bytes *input, struct ph_error *err)
{
    struct ph_buf *packet = &dialog->packet;
    if (dialog->new_body_left > 0) {
        const struct ph_bytes bytes = take_input(input, dialog->new_body_left);
        dialog->new_body_left -= (uint32_t)bytes.len;
        return write_new_body(dialog, bytes, err);
    }
    if (!fill(packet, input, PH_MILTER_HEAD_BYTES)) {
        return PH_OK;
    }
    struct ph_bytes head = ph_buf_view(packet);
    uint32_t len = 0;
    (void)ph_milter_take_u32(&head, &len);
    const char code = (char)head.ptr[0];
    if (len > 0 && code == 'b' && dialog->state == PH_MILTER_WAITING && dialog->event == END_OF_MESSAGE) {
        dialog->request->has_new_body = true;
        dialog->new_body_left = len - 1;
        ph_buf_clear(packet);
        return PH_OK;
    }
    if (len == 0 || len > PACKET_BYTES_MAX) {
        return ph_fail(err, PH_EINVALID, "invalid packet length %u: is this a milter?", (unsigned)len);
    }
    if (!fill(packet, input, PH_MILTER_HEAD_BYTES + (size_t)len - 1)) {
        return PH_OK;
    }
    const int result =
        take_packet(dialog, code, ph_bytes_from(ph_buf_view(packet), PH_MILTER_HEAD_BYTES), err);
    ph_buf_clear(packet);
    return result;
}
