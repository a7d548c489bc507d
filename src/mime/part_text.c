/* SPDX-License-Identifier: Apache-2.0 */
#include "mime/part_text.h"

bool ph_part_is_html(const struct ph_part *part)
{
    return ph_part_is(part, PH_BYTES("text"), PH_BYTES("html")) ||
           ph_part_is(part, PH_BYTES("application"), PH_BYTES("xhtml+xml"));
}

bool ph_part_is_text(const struct ph_part *part)
{
    return ph_bytes_ieq(part->type, PH_BYTES("text")) || ph_part_is_html(part);
}

static bool has_param(const struct ph_part *part, struct ph_bytes name, struct ph_bytes wanted)
{
    struct ph_bytes value;
    return ph_mime_param_get(&part->params, name, &value) && ph_bytes_ieq(value, wanted);
}

void ph_part_text_open(struct ph_part_text *text, const struct ph_part *part, enum ph_part_form form)
{
    struct ph_bytes charset = {NULL, 0};
    *text = (struct ph_part_text){.converts = form == PH_PART_VISIBLE ||
                                              (form == PH_PART_SOURCE && ph_part_is_text(part)),
                                  .bytes = PH_BUF(SIZE_MAX),
                                  .source = PH_BUF(SIZE_MAX)};
    text->is_known = ph_transfer_init(&text->transfer, ph_part_encoding(part));
    if (text->converts) {
        (void)ph_mime_param_get(&part->params, PH_BYTES("charset"), &charset);
        text->is_known &= ph_charset_open(&text->charset, charset) || charset.len == 0;
        text->looks_for_charset = charset.len == 0 && ph_part_is_html(part);
    }
    if (form == PH_PART_VISIBLE && ph_part_is_html(part)) {
        text->layout = PH_PART_HTML;
    } else if (form == PH_PART_VISIBLE && has_param(part, PH_BYTES("format"), PH_BYTES("flowed"))) {
        text->layout = PH_PART_FLOWED;
        text->flowed.deletes_space = has_param(part, PH_BYTES("delsp"), PH_BYTES("yes"));
    }
}

/* Opens the charset that a meta element at the START of HTML names. */
static void find_charset(struct ph_part_text *text, struct ph_bytes start)
{
    enum { PRESCAN_BYTES = 1024 }; /* WHATWG HTML, section 13.2.3.2 */
    const struct ph_bytes key = PH_BYTES("charset=");
    bool is_in_meta = false;
    text->looks_for_charset = false;
    for (start = ph_bytes_first(start, PRESCAN_BYTES); start.len > 0; start = ph_bytes_from(start, 1)) {
        is_in_meta = ph_bytes_istarts(start, PH_BYTES("<meta")) || (is_in_meta && start.ptr[0] != '>');
        if (!is_in_meta || !ph_bytes_istarts(start, key)) {
            continue;
        }
        struct ph_bytes name = ph_bytes_from(start, key.len);
        name = ph_bytes_from(name, name.len > 0 && strchr("\"'", name.ptr[0]) != NULL ? 1 : 0);
        size_t len = 0;
        while (len < name.len && strchr("\"' ;/>", name.ptr[len]) == NULL) {
            len++;
        }
        /* The guess reads UTF-8 and Latin-1 better than a label does, which is often wrong. UTF-16 has no such bytes. */
        name = ph_bytes_first(name, len);
        if (!ph_bytes_istarts(name, PH_BYTES("utf")) &&
            !ph_bytes_has_word(PH_BYTES("us-ascii iso-8859-1 windows-1252"), name)) {
            ph_charset_close(&text->charset);
            (void)ph_charset_open(&text->charset, name);
        }
        return;
    }
}

static void lay_out(struct ph_part_text *text, struct ph_bytes source, bool is_last, struct ph_buf *out)
{
    if (text->layout == PH_PART_HTML) {
        ph_html_text_feed(&text->html, source, out);
    } else {
        ph_flowed_feed(&text->flowed, source, out);
    }
    if (is_last && text->layout == PH_PART_HTML) {
        ph_html_text_finish(&text->html, out);
    } else if (is_last) {
        ph_flowed_finish(&text->flowed, out);
    }
}

void ph_part_text_feed(struct ph_part_text *text, struct ph_bytes content, bool is_last, struct ph_buf *out)
{
    struct ph_buf *source = text->layout == PH_PART_AS_IS ? out : &text->source;
    struct ph_buf *bytes = text->converts ? &text->bytes : source;
    ph_buf_clear(&text->bytes);
    ph_buf_clear(&text->source);
    if (text->transfer.kind != PH_TRANSFER_IDENTITY || !text->converts) {
        ph_transfer_feed(&text->transfer, content, bytes);
        if (is_last) {
            ph_transfer_finish(&text->transfer, bytes);
        }
        content = ph_buf_view(bytes);
    }
    if (text->looks_for_charset) {
        find_charset(text, content);
    }
    if (text->converts) {
        ph_charset_convert(&text->charset, content, source);
    }
    if (text->converts && is_last) {
        ph_charset_finish(&text->charset, source);
    }
    if (text->layout != PH_PART_AS_IS) {
        lay_out(text, ph_buf_view(source), is_last, out);
    }
}

void ph_part_text_close(struct ph_part_text *text)
{
    ph_charset_close(&text->charset);
    ph_buf_fini(&text->bytes);
    ph_buf_fini(&text->source);
}

static int read_memory(void *ctx, uint64_t offset, size_t max, struct ph_buf *out, struct ph_error *err)
{
    const struct ph_bytes *body = ctx;
    if (offset >= body->len) {
        return ph_fail(err, PH_ECORRUPT, "the message content is shorter than its MIME structure");
    }
    ph_buf_bytes(out, ph_bytes_first(ph_bytes_from(*body, (size_t)offset), max));
    return PH_OK;
}

struct ph_body_source ph_body_source_of(struct ph_bytes *body)
{
    return (struct ph_body_source){read_memory, body};
}
