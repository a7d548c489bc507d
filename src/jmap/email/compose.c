/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The request first becomes a tree in which each part has its final type, header and encoding. Only a valid tree is written.
 * The encoding of an attached message depends on its content, so such a blob is read twice.
 */
#include "jmap/email/compose.h"

#include <stdio.h>

#include "account/user_name.h"
#include "base/json.h"
#include "base/local.h"
#include "base/text/idna.h"
#include "base/utf8.h"
#include "http/uri.h"
#include "jmap/blob/blobs.h"
#include "jmap/email/header.h"
#include "mime/date.h"
#include "mime/newline.h"
#include "mime/quoted_printable.h"

enum { LINE_BYTES = 57, DEPTH_MAX = 20, MISSING_BLOBS_MAX = 1000 };

struct composing {
    struct ph_jmap_call *call;
    const struct ph_jmap_supply *supply;
    const json_t *record;
    struct ph_spool *out;
    struct ph_jmap_refusal *refusal;
    uint64_t examined_bytes; /* of blobs */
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

/* ---- Building the tree ---- */

static int build_part(struct composing *composing, const json_t *given, unsigned depth,
                      struct ph_jmap_new_part *part);

static int build_children(struct composing *composing, const json_t *list, unsigned depth,
                          struct ph_jmap_new_part *part)
{
    struct ph_arena *arena = &composing->call->arena;
    const struct ph_uuid id = ph_uuid_gen_next(composing->supply->ids);
    char text[PH_UUID_TEXT_LEN + 1];
    ph_jmap_uuid(&id, text);
    part->boundary = ph_arena_printf(arena, "=_%s", text);
    /* RFC 2046 requires a part, so an empty multipart gets an empty text. */
    const size_t count = json_array_size(list) == 0 ? 1 : json_array_size(list);
    part->children = ph_arena_alloc(arena, count * sizeof *part->children);
    for (size_t i = 0; i < count; i++) {
        struct ph_jmap_new_part *child = &part->children[i];
        *child = (struct ph_jmap_new_part){.type = "text/plain",
                                           .fields = PH_BYTES("Content-Type: text/plain\r\n"),
                                           .next = i + 1 < count ? child + 1 : NULL};
        if (i < json_array_size(list)) {
            PH_TRY(defer(composing, build_part(composing, json_array_get(list, i), depth + 1, child)));
        }
    }
    return PH_OK;
}

static int build_part(struct composing *composing, const json_t *given, unsigned depth,
                      struct ph_jmap_new_part *part)
{
    const json_t *children = json_object_get(given, "subParts");
    const char *part_id = ph_json_text(given, "partId");
    const char *blob_id = ph_json_text(given, "blobId");
    /* A part that was taken from another message has both ids. Its partId counts only if bodyValues has it. */
    const json_t *body = json_object_get(json_object_get(composing->record, "bodyValues"), part_id);
    const bool is_attachment = ph_bytes_ieq(ph_json_bytes(given, "disposition"), PH_BYTES("attachment"));
    if (!json_is_object(given) || depth == DEPTH_MAX) {
        return refuse(composing, "bodyStructure", "a part is not an object, or parts are nested too deeply");
    }
    part->given = given;
    /* Some clients give every leaf an empty list of subParts. */
    if (json_array_size(children) > 0 || (json_is_array(children) && part_id == NULL && blob_id == NULL)) {
        PH_TRY(build_children(composing, children, depth, part));
    } else if (part_id == NULL && blob_id == NULL) {
        return refuse(composing, "bodyStructure", "a part needs a partId or a blobId");
    } else if (blob_id != NULL && (body == NULL || is_attachment)) {
        part->blob_id = blob_id;
    } else {
        part->text = ph_json_bytes(body, "value");
    }
    if (!ph_jmap_describe_part(part, &composing->call->arena, composing->refusal)) {
        return PH_EINVALID;
    }
    const bool is_complete = part->text.ptr != NULL && !ph_json_flag(body, "isTruncated") &&
                             !ph_json_flag(body, "isEncodingProblem");
    return part->boundary != NULL || part->blob_id != NULL || is_complete
               ? PH_OK
               : refuse(composing, "bodyValues", "bodyValues has no complete text for a partId");
}

/* ---- Content ---- */

/* Fills CONTENT with the blob of PART, if it has one. A missing blob is added to the refusal and stays empty, so that all are listed. */
static int read_blob(struct composing *composing, const struct ph_jmap_new_part *part,
                     struct ph_spool *content)
{
    struct ph_jmap_call *call = composing->call;
    ph_jmap_spool_init(call->request->jmap, content);
    if (part->blob_id == NULL) {
        return PH_OK;
    }
    if (json_array_size(composing->refusal->missing_blobs) == MISSING_BLOBS_MAX) {
        return PH_EINVALID;
    }
    const int result = composing->supply->read_blob(call, part->blob_id, content);
    if (result == PH_ENOTFOUND) {
        ph_jmap_refuse_blob(composing->refusal, part->blob_id);
        *call->err = (struct ph_error){0};
        return PH_OK;
    }
    composing->examined_bytes += content->size;
    return result == PH_OK && composing->examined_bytes / 2 > composing->out->size_max
               ? ph_fail(call->err, PH_ELIMIT, "the message is too large")
               : result;
}

static int finish_quoted(struct composing *composing, struct ph_qp_encoder *encoder)
{
    PH_LOCAL_BUF(rest, ph_qp_encoded_max(0));
    ph_qp_encode_end(encoder, &rest);
    return put(composing, &rest);
}

/* What an unencoded part contains. */
struct survey {
    struct ph_line_scan lines;
    bool has_nul;
};

/* Writes the content of PART in its encoding. With SURVEY it only examines it. Lines get CRLF, except in base64. */
static int pass_content(struct composing *composing, const struct ph_jmap_new_part *part,
                        struct survey *survey)
{
    PH_LOCAL(ph_spool_fini) struct ph_spool content;
    PH_TRY(read_blob(composing, part, &content));
    uint8_t piece[LINE_BYTES * 300];
    PH_LOCAL_BUF(lines, 2 * sizeof piece);
    PH_LOCAL_BUF(encoded, ph_qp_encoded_max(2 * sizeof piece));
    struct ph_newline newline = {0};
    struct ph_qp_encoder encoder = {0};
    const uint64_t size = content.size + part->text.len;
    for (uint64_t at = 0; at < size && composing->refusal->type == NULL; at += sizeof piece) {
        struct ph_bytes text = {piece, size - at < sizeof piece ? (size_t)(size - at) : sizeof piece};
        if (part->blob_id == NULL) {
            text.ptr = part->text.ptr + at;
        } else {
            PH_TRY(ph_spool_read(&content, at, piece, text.len, composing->call->err));
        }
        text = part->encoding == PH_JMAP_BASE64 ? text : ph_newline_view(&newline, text, &lines);
        if (survey != NULL) {
            ph_line_scan_feed(&survey->lines, text);
            survey->has_nul |= ph_bytes_find(text, '\0') < text.len;
            continue;
        }
        ph_buf_clear(&encoded);
        if (part->encoding == PH_JMAP_QUOTED_PRINTABLE) {
            ph_qp_encode(&encoder, text, &encoded);
        }
        for (; part->encoding == PH_JMAP_BASE64 && text.len > 0; text = ph_bytes_from(text, LINE_BYTES)) {
            ph_base64_encode(ph_bytes_first(text, LINE_BYTES), &encoded);
            ph_buf_str(&encoded, "\r\n");
        }
        PH_TRY(ph_spool_write(composing->out, part->encoding > PH_JMAP_BINARY ? ph_buf_view(&encoded) : text,
                              composing->call->err));
    }
    return finish_quoted(composing, &encoder);
}

static int choose_encoding(struct composing *composing, struct ph_jmap_new_part *part)
{
    for (struct ph_jmap_new_part *child = part->children; child != NULL; child = child->next) {
        PH_TRY(choose_encoding(composing, child));
        const enum ph_jmap_encoding of_header = ph_utf8_is_ascii(child->fields) ? PH_JMAP_7BIT : PH_JMAP_8BIT;
        const enum ph_jmap_encoding needed =
            child->encoding <= PH_JMAP_BINARY && child->encoding > of_header ? child->encoding : of_header;
        part->encoding = needed > part->encoding ? needed : part->encoding;
    }
    /* A message in a message is never encoded (RFC 2046 section 5.2.1). */
    const bool is_message = strncmp(part->type, "message/", 8) == 0;
    if (part->boundary != NULL || (part->blob_id != NULL && !is_message)) {
        part->encoding = part->boundary != NULL ? part->encoding : PH_JMAP_BASE64;
        return PH_OK;
    }
    struct survey survey = {0};
    PH_TRY(pass_content(composing, part, &survey));
    const bool is_binary = survey.has_nul || survey.lines.has_long_line || survey.lines.has_bare_newline ||
                           survey.lines.last == '\r';
    part->encoding = is_binary ? PH_JMAP_BINARY : survey.lines.is_8bit ? PH_JMAP_8BIT : PH_JMAP_7BIT;
    if (!is_message && part->encoding != PH_JMAP_7BIT) {
        part->encoding = PH_JMAP_QUOTED_PRINTABLE;
    }
    return is_message && survey.has_nul ? refuse(composing, part->blob_id == NULL ? "bodyValues" : "blobId",
                                                 "an attached message contains a NUL byte")
                                        : PH_OK;
}

/* ---- Writing the tree ---- */

static int put_line(struct composing *composing, const char *before, const char *text, const char *after)
{
    PH_LOCAL_BUF(line, 256);
    ph_buf_printf(&line, "%s%s%s\r\n", before, text, after);
    return put(composing, &line);
}

static int put_part(struct composing *composing, const struct ph_jmap_new_part *part)
{
    static const char *const encodings[] = {"7bit", "8bit", "binary", "quoted-printable", "base64"};
    PH_TRY(ph_spool_write(composing->out, part->fields, composing->call->err));
    if (part->encoding != PH_JMAP_7BIT) {
        PH_TRY(put_line(composing, "Content-Transfer-Encoding: ", encodings[part->encoding], ""));
    }
    PH_TRY(put_line(composing, "", "", ""));
    for (const struct ph_jmap_new_part *child = part->children; child != NULL; child = child->next) {
        PH_TRY(put_line(composing, child == part->children ? "--" : "\r\n--", part->boundary, ""));
        PH_TRY(put_part(composing, child));
    }
    return part->boundary == NULL ? pass_content(composing, part, NULL)
                                  : put_line(composing, "\r\n--", part->boundary, "--");
}

/* ---- The whole ---- */

/* Returns the set of Content-IDs that HTML refers to (RFC 2392). */
static json_t *referenced_ids(struct ph_bytes html)
{
    json_t *ids = json_object();
    for (size_t colon = 0; (colon = ph_bytes_find(html, ':')) < html.len;) {
        const bool is_cid = colon >= 3 && ph_bytes_istarts(ph_bytes_from(html, colon - 3), PH_BYTES("cid"));
        html = ph_bytes_from(html, colon + 1);
        size_t len = 0;
        while (is_cid && len < html.len && html.ptr[len] > ' ' && strchr("\"'<>)", html.ptr[len]) == NULL) {
            len++;
        }
        PH_LOCAL_ARENA(arena);
        struct ph_bytes id;
        if (len > 0 &&
            ph_uri_decode(ph_bytes_first(html, len), false, &arena, &id, &(struct ph_error){0}) == PH_OK) {
            json_object_set_new(ids, ph_arena_strdup(&arena, id), json_true());
        }
        html = ph_bytes_from(html, len);
    }
    return ids;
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
static json_t *structure_of(struct composing *composing, json_t *text, json_t *html,
                            const json_t *attachments)
{
    struct ph_arena *arena = &composing->call->arena;
    const json_t *value =
        json_object_get(json_object_get(composing->record, "bodyValues"), ph_json_text(html, "partId"));
    json_auto_t *referenced = referenced_ids(ph_json_bytes(value, "value"));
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
        const struct ph_bytes cid = ph_jmap_part_cid(one);
        const struct ph_bytes disposition = ph_jmap_part_disposition(one, arena);
        const bool is_inline = disposition.len == 0
                                   ? json_object_get(referenced, ph_arena_strdup(arena, cid)) != NULL
                                   : ph_bytes_ieq(disposition, PH_BYTES("inline"));
        if (disposition.len == 0) {
            json_object_set_new(one, "disposition", json_string(is_inline ? "inline" : "attachment"));
        }
        json_array_append_new(html != NULL && cid.len > 0 && is_inline ? related : parts, one);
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
    *out_root = structure != NULL ? json_incref(structure) : structure_of(composing, text, html, attachments);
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
    struct ph_buf out = PH_BUF(PH_JMAP_HEADER_BYTES_MAX);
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
        struct ph_bytes user = ph_id_is_set(request->access.user)
                                   ? ph_user_address(request->jmap->accounts, request->access.user, arena)
                                   : PH_BYTES("");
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

static int put_body(struct composing *composing, const json_t *root)
{
    struct ph_jmap_new_part tree = {0};
    PH_TRY(ph_jmap_refusal_check(composing->refusal, build_part(composing, root, 0, &tree)));
    PH_TRY(choose_encoding(composing, &tree));
    return put_part(composing, &tree);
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
        result = root != NULL ? put_body(&composing, root) : ph_spool_write(out, PH_BYTES("\r\n"), call->err);
    }
    json_decref(root);
    return ph_jmap_refusal_check(out_refusal, result);
}
