/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/email/compose.h"

#include <stdio.h>

#include "account/user_name.h"
#include "base/json.h"
#include "base/text/idna.h"
#include "base/utf8.h"
#include "jmap/blob/blobs.h"
#include "jmap/email/header.h"
#include "mime/date.h"
#include "mime/newline.h"
#include "mime/quoted_printable.h"

enum { HEADER_MAX = 1024 * 1024, LINE_BYTES = 57, DEPTH_MAX = 20, TEXT_LINE_MAX = 900 };

struct composing {
    struct ph_jmap_call *call;
    const struct ph_jmap_supply *supply;
    const json_t *record;
    struct ph_spool *out;
    struct ph_jmap_refusal *refusal;
    unsigned boundary_count;
};

static int refuse(struct composing *composing, const char *property, const char *text)
{
    return ph_jmap_refuse_property(composing->refusal, property, text);
}

static int defer(const struct composing *composing, int result)
{
    return ph_jmap_refusal_defer(composing->refusal, result);
}

static int put(struct composing *composing, const struct ph_buf *text)
{
    return text->has_overflowed ? refuse(composing, NULL, "the header is too large")
                                : ph_spool_write(composing->out, ph_buf_view(text), composing->call->err);
}

/* ---- Content ---- */

/* Seven bits, and lines as short as SMTP wants them. */
static bool is_simple(struct ph_bytes text)
{
    size_t column = 0;
    for (size_t i = 0; i < text.len; i++) {
        column = text.ptr[i] == '\n' ? 0 : column + 1;
        if (text.ptr[i] > '~' || text.ptr[i] == '\0' || text.ptr[i] == '\r' || column > TEXT_LINE_MAX) {
            return false;
        }
    }
    return true;
}

/* The lines of TEXT end with LF. */
static void put_quoted(struct ph_buf *out, struct ph_bytes text)
{
    struct ph_qp_encoder encoder = {0};
    while (text.len > 0) {
        const size_t len = ph_bytes_find(text, '\n');
        ph_qp_encode(&encoder, ph_bytes_first(text, len), out);
        ph_qp_encode(&encoder, len < text.len ? PH_BYTES("\r\n") : PH_BYTES(""), out);
        text = ph_bytes_from(text, len + 1);
    }
    ph_qp_encode_end(&encoder, out);
}

static int put_text(struct composing *composing, struct ph_bytes text)
{
    struct ph_buf out = PH_BUF(text.len * 4 + 256);
    if (is_simple(text)) {
        ph_buf_str(&out, "\r\n");
        for (size_t i = 0; i < text.len; i++) {
            ph_buf_str(&out, text.ptr[i] == '\n' ? "\r" : "");
            ph_buf_byte(&out, text.ptr[i]);
        }
    } else {
        ph_buf_str(&out, "Content-Transfer-Encoding: quoted-printable\r\n\r\n");
        put_quoted(&out, text);
    }
    int result = put(composing, &out);
    ph_buf_fini(&out);
    return result;
}

static int put_content(struct composing *composing, struct ph_spool *content, bool is_message)
{
    struct ph_buf out = PH_BUF(64 * 1024);
    struct ph_newline newline = {0};
    uint8_t piece[LINE_BYTES * 300];
    int result = PH_OK;
    /* A message inside of a message is never encoded (RFC 2046 section 5.2.1). */
    ph_buf_str(&out, is_message ? "\r\n" : "Content-Transfer-Encoding: base64\r\n\r\n");
    for (uint64_t at = 0; result == PH_OK && at < content->size;) {
        size_t len = content->size - at < sizeof piece ? (size_t)(content->size - at) : sizeof piece;
        result = ph_spool_read(content, at, piece, len, composing->call->err);
        for (size_t i = 0; !is_message && i < len; i += LINE_BYTES) {
            ph_base64_encode(ph_bytes_of(piece + i, len - i < LINE_BYTES ? len - i : LINE_BYTES), &out);
            ph_buf_str(&out, "\r\n");
        }
        if (is_message) {
            ph_newline_convert(&newline, ph_bytes_of(piece, len), &out);
        }
        if (result == PH_OK && is_message && ph_bytes_find(ph_bytes_of(piece, len), '\0') < len) {
            result = refuse(composing, "blobId", "an attached message contains a NUL byte");
        }
        result = result == PH_OK ? put(composing, &out) : result;
        ph_buf_clear(&out);
        at += len;
    }
    if (result == PH_OK && out.len > 0) {
        result = put(composing, &out);
    }
    ph_buf_fini(&out);
    return result;
}

static int put_blob(struct composing *composing, const char *id, bool is_message)
{
    struct ph_jmap_call *call = composing->call;
    struct ph_spool content;
    if (composing->refusal->type != NULL) {
        return PH_EINVALID; /* the record is only being validated */
    }
    ph_jmap_spool_init(call->request->jmap, &content);
    int result = composing->supply->read_blob(call, id, &content);
    if (result == PH_ENOTFOUND) {
        result = ph_jmap_refusal_add(composing->refusal, "blobNotFound", NULL, "no such blob");
        composing->refusal->missing_blobs = json_pack("[s]", id);
    } else if (result == PH_OK) {
        result = put_content(composing, &content, is_message);
    }
    ph_spool_fini(&content);
    return result;
}

/* ---- Parts ---- */

static int put_part_header(struct composing *composing, struct ph_jmap_part_header *header)
{
    struct ph_buf out = PH_BUF(HEADER_MAX);
    header->arena = &composing->call->arena;
    header->refusal = composing->refusal;
    int result = ph_jmap_put_part_header(header, &out) ? put(composing, &out) : PH_EINVALID;
    ph_buf_fini(&out);
    return result;
}

static int put_part(struct composing *composing, const json_t *part, unsigned depth);

static int put_multipart(struct composing *composing, const json_t *part, const json_t *children,
                         unsigned depth)
{
    char boundary[64];
    struct ph_buf line = PH_BUF(256);
    struct ph_uuid id = ph_uuid_gen_next(composing->supply->ids);
    boundary[0] = '=';
    boundary[1] = '_';
    ph_jmap_uuid(&id, boundary + 2);
    struct ph_jmap_part_header header = {.part = part, .type = "multipart/mixed", .boundary = boundary};
    int result = defer(composing, put_part_header(composing, &header));
    size_t index;
    json_t *child;
    ph_buf_str(&line, "\r\n");
    json_array_foreach(children, index, child)
    {
        ph_buf_printf(&line, "--%s\r\n", boundary);
        result = result == PH_OK ? put(composing, &line) : result;
        ph_buf_clear(&line);
        ph_buf_str(&line, "\r\n");
        result = result == PH_OK ? defer(composing, put_part(composing, child, depth + 1)) : result;
    }
    if (json_array_size(children) == 0) {
        /* RFC 2046 requires a part. Without one, readers show the closing delimiter as text. */
        ph_buf_printf(&line, "--%s\r\nContent-Type: text/plain\r\n\r\n\r\n", boundary);
    }
    ph_buf_printf(&line, "--%s--\r\n", boundary);
    result = result == PH_OK ? put(composing, &line) : result;
    ph_buf_fini(&line);
    return result;
}

static int put_part(struct composing *composing, const json_t *part, unsigned depth)
{
    const json_t *children = json_object_get(part, "subParts");
    const char *part_id = ph_json_text(part, "partId");
    const char *blob_id = ph_json_text(part, "blobId");
    if (!json_is_object(part) || depth == DEPTH_MAX) {
        return refuse(composing, "bodyStructure", "a part is not an object, or parts are nested too deeply");
    }
    /* Some clients give every leaf an empty list of subParts. */
    if (json_array_size(children) > 0 || (json_is_array(children) && part_id == NULL && blob_id == NULL)) {
        return put_multipart(composing, part, children, depth);
    }
    if (part_id == NULL && blob_id == NULL) {
        return refuse(composing, "bodyStructure", "a part needs a partId or a blobId");
    }
    /* A part that was taken from another message has both ids. Its partId counts only if bodyValues has it. */
    const json_t *body = json_object_get(json_object_get(composing->record, "bodyValues"), part_id);
    bool is_attachment =
        ph_bytes_ieq(ph_bytes_str(ph_json_text(part, "disposition")), PH_BYTES("attachment"));
    bool is_blob = blob_id != NULL && (body == NULL || is_attachment);
    struct ph_jmap_part_header header = {.part = part,
                                         .type = is_blob ? "application/octet-stream" : "text/plain",
                                         .has_text_value = !is_blob};
    int result = put_part_header(composing, &header);
    if (result != PH_OK) {
        return result;
    }
    if (is_blob) {
        return put_blob(composing, blob_id, strncmp(header.type, "message/", 8) == 0);
    }
    const json_t *value = json_object_get(body, "value");
    if (!json_is_string(value) || json_is_true(json_object_get(body, "isTruncated")) ||
        json_is_true(json_object_get(body, "isEncodingProblem"))) {
        return refuse(composing, "bodyValues", "bodyValues has no complete text for a partId");
    }
    return put_text(composing, ph_bytes_of(json_string_value(value), json_string_length(value)));
}

/* ---- The whole ---- */

/* Tests for a part that HTML shows by its Content-ID. */
static bool is_embedded(const json_t *attachment)
{
    return ph_json_text(attachment, "cid") != NULL &&
           ph_bytes_ieq(ph_bytes_str(ph_json_text(attachment, "disposition")), PH_BYTES("inline"));
}

/* Takes over PARTS. Returns a single part as itself, and NULL for none. */
static json_t *multipart_of(const char *type, json_t *parts)
{
    if (json_array_size(parts) > 1) {
        return json_pack("{s:s, s:o}", "type", type, "subParts", parts);
    }
    json_t *only = json_incref(json_array_get(parts, 0));
    json_decref(parts);
    return only;
}

/* Alternatives, with what is attached around them. The images of the HTML are in a multipart/related with it (RFC 2557). */
static json_t *structure_of(json_t *text, json_t *html, const json_t *attachments)
{
    json_t *related = json_pack("[O*]", html);
    json_t *parts = json_array();
    size_t index;
    json_t *attachment;
    json_array_foreach(attachments, index, attachment)
    {
        json_t *one = json_copy(attachment);
        if (ph_json_text(one, "blobId") != NULL) {
            json_object_del(one, "partId"); /* it refers to the message that the attachment was taken from */
        }
        if (json_object_get(one, "disposition") == NULL &&
            ph_jmap_part_field(one, PH_BYTES("Content-Disposition")) == NULL) {
            json_object_set_new(one, "disposition", json_string("attachment"));
        }
        json_array_append_new(html != NULL && is_embedded(one) ? related : parts, one);
    }
    json_t *body = multipart_of("multipart/alternative",
                                json_pack("[O*, o*]", text, multipart_of("multipart/related", related)));
    if (json_array_size(parts) == 0) {
        json_decref(parts);
        return body;
    }
    if (body != NULL) {
        json_array_insert_new(parts, 0, body);
    }
    return json_pack("{s:s, s:o}", "type", "multipart/mixed", "subParts", parts);
}

/* One part of that type. */
static int take_single(struct composing *composing, const char *name, const char *type, json_t **out_part)
{
    const json_t *list = json_object_get(composing->record, name);
    json_t *part = json_array_get(list, 0);
    const char *given = ph_json_text(part, "type");
    *out_part = NULL;
    if (list == NULL || json_is_null(list)) {
        return PH_OK;
    }
    if (json_array_size(list) != 1 || !json_is_object(part) || (given != NULL && strcmp(given, type) != 0)) {
        return refuse(composing, name, "expected exactly one part of the matching text type");
    }
    *out_part = json_copy(part);
    json_object_set_new(*out_part, "type", json_string(type));
    return PH_OK;
}

/* Returns the outermost part as a new reference; NULL if the message has no body. */
static int take_body(struct composing *composing, json_t **out_root)
{
    json_t *structure = json_object_get(composing->record, "bodyStructure");
    json_t *text = NULL;
    json_t *html = NULL;
    const json_t *attachments = json_object_get(composing->record, "attachments");
    int result = defer(composing, take_single(composing, "textBody", "text/plain", &text));
    if (result == PH_OK) {
        result = defer(composing, take_single(composing, "htmlBody", "text/html", &html));
    }
    if (result == PH_OK && structure != NULL && (text != NULL || html != NULL || attachments != NULL)) {
        result = refuse(composing, "bodyStructure",
                        "bodyStructure cannot be combined with textBody, htmlBody or attachments");
    }
    *out_root = structure != NULL ? json_incref(structure) : structure_of(text, html, attachments);
    json_decref(text);
    json_decref(html);
    return result;
}

static bool is_body_property(const char *name)
{
    static const char *const names[] = {"bodyStructure", "bodyValues", "textBody", "htmlBody",
                                        "attachments",   "mailboxIds", "keywords", "receivedAt"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(names[i], name) == 0) {
            return true;
        }
    }
    return false;
}

/* The fields of ROOT, the outermost part, are fields of the message too. */
static bool is_missing(const json_t *seen, const json_t *root, const char *field)
{
    return json_object_get(seen, field) == NULL && ph_jmap_part_field(root, ph_bytes_str(field)) == NULL;
}

static int put_header(struct composing *composing, const json_t *root)
{
    const struct ph_jmap *jmap = composing->call->request->jmap;
    struct ph_buf out = PH_BUF(HEADER_MAX);
    json_t *seen = json_object();
    const char *name;
    json_t *value;
    int result = PH_OK;
    json_object_foreach((json_t *)(uintptr_t)composing->record, name, value)
    {
        struct ph_jmap_header_property header;
        char field[128];
        if (is_body_property(name) || result != PH_OK) {
            continue;
        }
        if (ph_jmap_header_parse(name, &header) != PH_OK || header.name.len >= sizeof field ||
            ph_bytes_istarts(header.name, PH_BYTES("Content-")) || !ph_jmap_put_field(&out, name, value)) {
            result = defer(composing, refuse(composing, name, "invalid property or value for an Email"));
            continue;
        }
        size_t len = 0;
        for (; len < header.name.len && len < sizeof field - 1; len++) {
            field[len] = ph_ascii_lower((char)header.name.ptr[len]);
        }
        field[len] = '\0';
        if (!is_missing(seen, root, field)) {
            result = defer(composing, refuse(composing, name, "a header field is given twice"));
        }
        json_object_set_new(seen, field, json_true());
    }
    if (is_missing(seen, root, "date")) {
        ph_buf_str(&out, "Date: ");
        ph_date_put(&out, ph_real_us(jmap->clock));
        ph_buf_str(&out, "\r\n");
    }
    if (is_missing(seen, root, "message-id")) {
        struct ph_uuid id = ph_uuid_gen_next(composing->supply->ids);
        const struct ph_jmap_request *request = composing->call->request;
        struct ph_arena *arena = &composing->call->arena;
        struct ph_bytes user = ph_user_address(request->jmap->accounts, request->access.user, arena);
        char text[PH_UUID_TEXT_LEN + 1];
        ph_jmap_uuid(&id, text);
        struct ph_bytes domain = ph_idna_address(ph_bytes_from(user, ph_bytes_find(user, '@')), arena);
        domain = domain.len > 0 ? domain : PH_BYTES("@localhost");
        ph_buf_printf(&out, "Message-ID: <%s%.*s>\r\n", text, (int)domain.len, (const char *)domain.ptr);
    }
    ph_buf_str(&out, is_missing(seen, root, "mime-version") ? "MIME-Version: 1.0\r\n" : "");
    result = result == PH_OK ? put(composing, &out) : result;
    ph_buf_fini(&out);
    json_decref(seen);
    return result;
}

int ph_jmap_compose(struct ph_jmap_call *call, const struct ph_jmap_supply *supply, const json_t *record,
                    struct ph_spool *out, struct ph_jmap_refusal *out_refusal)
{
    struct composing composing = {
        .call = call, .supply = supply, .record = record, .out = out, .refusal = out_refusal};
    json_t *root = NULL;
    int result = defer(&composing, take_body(&composing, &root));
    result = result == PH_OK ? put_header(&composing, root) : result;
    if (result == PH_OK) {
        result =
            root != NULL ? put_part(&composing, root, 0) : ph_spool_write(out, PH_BYTES("\r\n"), call->err);
    }
    json_decref(root);
    return ph_jmap_refusal_check(out_refusal, result);
}
