/* SPDX-License-Identifier: Apache-2.0 */
/* addheader and deleteheader (RFC 5293). */
#include "mime/header.h"
#include "sieve/field.h"
#include "sieve/run-private.h"

enum { NAME_BYTES_MAX = 256, ADDED_BYTES_MAX = 64 * 1024 };

static bool begin_edit(struct ph_sieve_run *run)
{
    struct ph_sieve_message *message = &run->message;
    if (!ph_sieve_spend(run, message->header.count * 2)) {
        return false;
    }
    for (size_t i = 0; !run->has_saved_header && i < message->header.count; i++) {
        ph_array_push(&run->saved_header, message->header.items[i]);
    }
    run->has_saved_header = true;
    message->is_edited = true;
    message->edited = (struct ph_bytes){NULL, 0};
    return true;
}

static bool expand_name(struct ph_sieve_run *run, const struct ph_sieve_node *node, struct ph_bytes *out_name)
{
    *out_name = ph_sieve_expand(run, node->arguments[0]);
    return (out_name->len <= NAME_BYTES_MAX && ph_sieve_is_field_name(*out_name)) ||
           ph_sieve_fail(run, PH_EINVALID, "'%.*s' is not a valid header field name",
                         PH_SIEVE_QUOTE(*out_name));
}

void ph_sieve_add_header(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    struct ph_bytes name;
    struct ph_bytes value = ph_sieve_expand(run, node->arguments[1]);
    if (value.len > ADDED_BYTES_MAX) {
        ph_sieve_fail(run, PH_ELIMIT, "the header field is longer than %d bytes", ADDED_BYTES_MAX);
    }
    /* A redirect would carry a forged result to another user. RFC 5293 section 6 requires ignoring a forbidden change. */
    if (!expand_name(run, node, &name) ||
        ph_bytes_has_word(PH_BYTES("authentication-results x-journal-report"), name) ||
        !ph_sieve_spend(run, 8 * value.len)) {
        return;
    }
    ph_buf_clear(&run->text);
    ph_sieve_put_field(&run->text, name, value);
    struct ph_bytes whole = ph_sieve_keep_text(run, ph_sieve_view(run, &run->text));
    struct ph_header_field field;
    if (ph_header_next(&whole, &field) && ph_sieve_hold(run, sizeof(struct ph_sieve_field)) &&
        begin_edit(run)) {
        struct ph_sieve_header *header = &run->message.header;
        ph_array_insert(header, ph_sieve_has(node, PH_SIEVE_TAG(LAST)) ? header->count : 0,
                        (struct ph_sieve_field){field.name, field.value, field.whole});
    }
}

static bool is_selected(struct ph_sieve_match *match, struct ph_sieve_field *field)
{
    if (match->argument == NULL) {
        return true;
    }
    match->is_matched = false;
    match->count = 0;
    (void)ph_sieve_match_value(match, ph_sieve_field_text(match->run, field));
    return ph_sieve_match_end(match);
}

void ph_sieve_delete_header(struct ph_sieve_run *run, const struct ph_sieve_node *node)
{
    struct ph_bytes name;
    if (!expand_name(run, node, &name) || ph_bytes_has_word(PH_BYTES("received auto-submitted"), name)) {
        return;
    }
    struct ph_sieve_header *header = &run->message.header;
    struct ph_sieve_match match = ph_sieve_match_begin(run, node);
    struct ph_sieve_fields fields =
        ph_sieve_fields_begin(run, header, (struct ph_sieve_strings){&name, 1}, node);
    bool has_deleted = false;
    for (struct ph_sieve_field *field = ph_sieve_fields_next(run, &fields);
         field != NULL && run->code == PH_OK; field = ph_sieve_fields_next(run, &fields)) {
        if (is_selected(&match, field) && (has_deleted || begin_edit(run))) {
            has_deleted = true;
            field->whole.len = 0;
        }
    }
    size_t kept = 0;
    for (size_t i = 0; i < header->count; i++) {
        if (header->items[i].whole.len > 0) {
            header->items[kept++] = header->items[i];
        }
    }
    header->count = kept;
}

struct ph_bytes ph_sieve_edited_header(struct ph_sieve_run *run)
{
    struct ph_sieve_message *message = &run->message;
    if (message->is_edited && message->edited.ptr == NULL && run->code == PH_OK) {
        ph_buf_clear(&run->text);
        for (size_t i = 0; i < message->header.count; i++) {
            struct ph_bytes whole = message->header.items[i].whole;
            ph_buf_bytes(&run->text, whole);
            ph_buf_str(&run->text, whole.ptr[whole.len - 1] == '\n' ? "" : "\r\n");
        }
        ph_buf_str(&run->text, "\r\n");
        message->edited = ph_sieve_keep_text(run, ph_sieve_view(run, &run->text));
    }
    return message->edited;
}
