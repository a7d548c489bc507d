/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/email/body.h"

#include <stdio.h>

#include "base/utf8.h"
#include "jmap/blob/blobs.h"
#include "jmap/core/budget.h"
#include "jmap/email/header.h"
#include "mime/encoded_word.h"
#include "mime/preview.h"

enum { PIECE_BYTES = 64 * 1024, VALUE_MAX = 32 * 1024 * 1024, NAME_MAX = 64 * 1024, TAIL_BYTES = 16 };

static const char *const usual[] = {"partId",  "blobId",      "size", "name",     "type",
                                    "charset", "disposition", "cid",  "language", "location"};

void ph_jmap_put_way(const struct ph_part *part, char separator, struct ph_buf *out)
{
    if (part->parent == NULL) {
        if (part->kind != PH_PART_MULTIPART) {
            ph_buf_byte(out, '1');
        }
        return;
    }
    if (part->parent->parent != NULL) {
        ph_jmap_put_way(part->parent, separator, out);
        ph_buf_byte(out, (uint8_t)separator);
    }
    ph_buf_u64(out, part->index + 1);
}

int ph_jmap_take_body_request(struct ph_jmap_call *call, struct ph_jmap_body_request *out_request)
{
    json_t *properties;
    json_int_t max = 0;
    *out_request = (struct ph_jmap_body_request){0};
    int result = ph_jmap_array(call, "bodyProperties", &properties);
    if (result == PH_OK) {
        result = ph_jmap_bool(call, "fetchTextBodyValues", &out_request->wants_text_values);
    }
    if (result == PH_OK) {
        result = ph_jmap_bool(call, "fetchHTMLBodyValues", &out_request->wants_html_values);
    }
    if (result == PH_OK) {
        result = ph_jmap_bool(call, "fetchAllBodyValues", &out_request->wants_all_values);
    }
    if (result == PH_OK) {
        result = ph_jmap_int(call, "maxBodyValueBytes", 0, 0, &max);
    }
    if (result == PH_OK && json_array_size(properties) > PH_JMAP_PROPERTIES_MAX) {
        result =
            ph_jmap_refuse(call, "requestTooLarge", "more than %d bodyProperties", PH_JMAP_PROPERTIES_MAX);
    }
    out_request->properties = properties;
    out_request->value_max = max < VALUE_MAX ? (size_t)max : 0;
    size_t index;
    json_t *name;
    json_array_foreach(properties, index, name)
    {
        struct ph_jmap_header_property header;
        const char *text = json_string_value(name);
        bool is_known = text != NULL && (strcmp(text, "headers") == 0 || strcmp(text, "subParts") == 0);
        for (size_t i = 0; text != NULL && i < sizeof usual / sizeof usual[0]; i++) {
            is_known |= strcmp(text, usual[i]) == 0;
        }
        if (result == PH_OK && !is_known &&
            (text == NULL || strncmp(text, "header:", 7) != 0 ||
             ph_jmap_header_parse(text, &header) != PH_OK)) {
            result = ph_jmap_refuse(call, "invalidArguments", "bodyProperties: unknown property");
        }
    }
    return result;
}

/* ---- Parts ---- */

/* The octets behind the transfer encoding. Of base64 they follow from how many letters there are, and whether it ends in "=". */
static int decoded_size(struct ph_jmap_message *message, const struct ph_part *part, uint64_t *out_size)
{
    struct ph_transfer transfer;
    uint64_t letters = part->octets - 2 * part->lines;
    int result = PH_OK;
    *out_size = part->octets;
    if (!ph_transfer_init(&transfer, ph_part_encoding(part)) || transfer.kind == PH_TRANSFER_IDENTITY ||
        part->octets == 0) {
        return PH_OK;
    }
    struct ph_buf piece = PH_BUF((size_t)4 * PIECE_BYTES);
    struct ph_buf decoded = PH_BUF((size_t)4 * PIECE_BYTES);
    if (transfer.kind == PH_TRANSFER_BASE64 && part->octets >= 2 * part->lines && letters % 4 == 0 &&
        part->octets > TAIL_BYTES) {
        result = ph_jmap_message_read(message, ph_part_offset(part) + part->octets - TAIL_BYTES, TAIL_BYTES,
                                      &piece);
        *out_size = letters / 4 * 3;
        for (size_t i = 0; i<piece.len && * out_size> 0; i++) {
            *out_size -= piece.ptr[i] == '=' ? 1 : 0;
        }
    } else {
        *out_size = 0;
        for (uint64_t at = 0; result == PH_OK && at < part->octets; at += piece.len) {
            uint64_t left = part->octets - at;
            ph_buf_clear(&piece);
            result = ph_jmap_message_read(message, ph_part_offset(part) + at,
                                          left < PIECE_BYTES ? left : PIECE_BYTES, &piece);
            ph_transfer_feed(&transfer, ph_buf_view(&piece), &decoded);
            *out_size += decoded.len;
            ph_buf_clear(&decoded);
        }
        ph_transfer_finish(&transfer, &decoded);
        *out_size += decoded.len;
    }
    ph_buf_fini(&piece);
    ph_buf_fini(&decoded);
    return result;
}

static json_t *type_of(const struct ph_part *part)
{
    char text[256];
    snprintf(text, sizeof text, "%.*s/%.*s", (int)(part->type.len < 100 ? part->type.len : 100),
             (const char *)part->type.ptr, (int)(part->subtype.len < 100 ? part->subtype.len : 100),
             (const char *)part->subtype.ptr);
    for (char *c = text; *c != '\0'; c++) {
        *c = ph_ascii_lower(*c);
    }
    return ph_jmap_text(ph_bytes_str(text));
}

static json_t *charset_of(const struct ph_part *part)
{
    struct ph_bytes charset;
    if (!ph_bytes_ieq(part->type, PH_BYTES("text"))) {
        return json_null();
    }
    return ph_mime_param_get(&part->params, PH_BYTES("charset"), &charset) ? ph_jmap_text(charset)
                                                                           : json_string("us-ascii");
}

static json_t *text_or_null(struct ph_bytes text)
{
    return text.ptr == NULL ? json_null() : ph_jmap_text(text);
}

static json_t *name_of(const struct ph_part *part)
{
    struct ph_buf name = PH_BUF(NAME_MAX);
    json_t *value = ph_part_filename(part, &name) ? ph_jmap_text(ph_buf_view(&name)) : json_null();
    ph_buf_fini(&name);
    return value;
}

static json_t *cid_of(const struct ph_part *part)
{
    struct ph_bytes id = part->id;
    if (id.len >= 2 && id.ptr[0] == '<' && id.ptr[id.len - 1] == '>') {
        id = ph_bytes_of(id.ptr + 1, id.len - 2);
    }
    return text_or_null(id);
}

static json_t *languages_of(const struct ph_part *part)
{
    struct ph_bytes rest = part->language;
    json_t *list = rest.ptr == NULL ? json_null() : json_array();
    while (rest.len > 0) {
        struct ph_bytes tag = ph_bytes_first(rest, ph_bytes_find(rest, ','));
        rest = ph_bytes_from(rest, tag.len + 1);
        json_array_append_new(list, ph_jmap_text(ph_bytes_trim(tag)));
    }
    return list;
}

static json_t *id_of(const struct ph_part *part, const char *blob)
{
    struct ph_buf id = PH_BUF(1024);
    if (part->kind == PH_PART_MULTIPART) {
        return json_null();
    }
    if (blob != NULL) {
        ph_buf_str(&id, blob);
        ph_buf_byte(&id, '_');
    }
    ph_jmap_put_way(part, blob == NULL ? '.' : '-', &id);
    json_t *value = ph_jmap_text(ph_buf_view(&id));
    ph_buf_fini(&id);
    return value;
}

/* The part's own header; the root's is the message's. */
static int read_fields(struct ph_jmap_message *message, const struct ph_part *part, struct ph_buf *out)
{
    struct ph_bytes fields;
    if (part->parent == NULL) {
        int result = ph_jmap_message_fields(message, PH_BYTES(""), &fields);
        ph_buf_bytes(out, result == PH_OK ? fields : PH_BYTES(""));
        return result;
    }
    return ph_jmap_message_read(message, part->header_offset, part->header_bytes, out);
}

static int header_property(struct ph_jmap_message *message, const struct ph_part *part, const char *name,
                           json_t **out_value)
{
    struct ph_jmap_header_property header;
    struct ph_buf fields = PH_BUF(VALUE_MAX);
    int result = read_fields(message, part, &fields);
    if (result == PH_OK && strcmp(name, "headers") == 0) {
        *out_value = ph_jmap_headers(ph_buf_view(&fields));
    } else if (result == PH_OK && ph_jmap_header_parse(name, &header) == PH_OK) {
        *out_value = ph_jmap_header_value(ph_buf_view(&fields), &header);
    }
    ph_buf_fini(&fields);
    return result;
}

static int part_property(struct ph_jmap_message *message, const struct ph_part *part, const char *blob,
                         const char *name, json_t **out_value)
{
    int result = PH_OK;
    uint64_t size;
    if (strcmp(name, "partId") == 0) {
        *out_value = id_of(part, NULL);
    } else if (strcmp(name, "blobId") == 0) {
        *out_value = id_of(part, blob);
    } else if (strcmp(name, "size") == 0) {
        result = decoded_size(message, part, &size);
        *out_value = json_integer((json_int_t)size);
    } else if (strcmp(name, "name") == 0) {
        *out_value = name_of(part);
    } else if (strcmp(name, "type") == 0) {
        *out_value = type_of(part);
    } else if (strcmp(name, "charset") == 0) {
        *out_value = charset_of(part);
    } else if (strcmp(name, "disposition") == 0) {
        *out_value = text_or_null(part->disposition);
    } else if (strcmp(name, "cid") == 0) {
        *out_value = cid_of(part);
    } else if (strcmp(name, "language") == 0) {
        *out_value = languages_of(part);
    } else if (strcmp(name, "location") == 0) {
        *out_value = text_or_null(part->location);
    } else if (strcmp(name, "subParts") == 0) {
        *out_value = json_null();
    } else {
        result = header_property(message, part, name, out_value);
    }
    return result;
}

static int put_properties(struct ph_jmap_message *message, const struct ph_part *part, const char *blob,
                          const struct ph_jmap_body_request *request, json_t *object)
{
    size_t count =
        request->properties == NULL ? sizeof usual / sizeof usual[0] : json_array_size(request->properties);
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        const char *name = request->properties == NULL
                               ? usual[i]
                               : json_string_value(json_array_get(request->properties, i));
        json_t *value = NULL;
        result = part_property(message, part, blob, name, &value);
        result = result == PH_OK ? ph_jmap_expect(message->call, value) : result;
        if (value != NULL) {
            json_object_set_new(object, name, value);
        }
    }
    return result;
}

int ph_jmap_part_object(struct ph_jmap_message *message, const struct ph_part *part, const char *blob,
                        const struct ph_jmap_body_request *request, bool with_children, json_t **out_object)
{
    json_t *object = json_object();
    int result = put_properties(message, part, blob, request, object);
    if (with_children && part->kind == PH_PART_MULTIPART) {
        json_t *children = json_array();
        json_object_set_new(object, "subParts", children);
        for (const struct ph_part *child = part->children; result == PH_OK && child != NULL;
             child = child->next) {
            json_t *one = NULL;
            result = ph_jmap_part_object(message, child, blob, request, true, &one);
            json_array_append_new(children, one);
        }
    }
    *out_object = object;
    return result;
}

int ph_jmap_part_objects(struct ph_jmap_message *message, const struct ph_jmap_parts *parts, const char *blob,
                         const struct ph_jmap_body_request *request, json_t **out_list)
{
    int result = PH_OK;
    *out_list = json_array();
    for (size_t i = 0; result == PH_OK && i < parts->count; i++) {
        json_t *object = NULL;
        result = ph_jmap_part_object(message, parts->list[i], blob, request, false, &object);
        json_array_append_new(*out_list, object);
    }
    return result;
}

/* ---- Texts ---- */

/* Cut before a character that would not fit, and before a tag of HTML that would not be whole. */
static size_t fitting(struct ph_bytes text, size_t max, bool is_html)
{
    size_t len = max;
    while (len > 0 && (text.ptr[len] & 0xC0) == 0x80) {
        len--;
    }
    for (size_t at = len; is_html && at > 0 && text.ptr[at - 1] != '>'; at--) {
        if (text.ptr[at - 1] == '<') {
            return at - 1;
        }
    }
    return len;
}

/* CRLF becomes LF, and nothing that JSON cannot have stays. */
static void tidy(struct ph_buf *text)
{
    size_t len = 0;
    for (size_t i = 0; i < text->len; i++) {
        uint8_t c = text->ptr[i];
        if (c != '\0' && !(c == '\r' && i + 1 < text->len && text->ptr[i + 1] == '\n')) {
            text->ptr[len++] = c;
        }
    }
    text->len = len;
}

static int value_of(struct ph_jmap_message *message, const struct ph_part *part, size_t max,
                    json_t **out_value)
{
    struct ph_part_text content;
    struct ph_buf piece = PH_BUF((size_t)4 * PIECE_BYTES);
    struct ph_buf text = PH_BUF(VALUE_MAX);
    ph_part_text_open(&content, part, PH_PART_SOURCE);
    size_t enough = max == 0 ? VALUE_MAX - 4 * PIECE_BYTES : max;
    int result = PH_OK;
    uint64_t at = 0;
    for (; result == PH_OK && at < part->octets && text.len <= enough; at += piece.len) {
        uint64_t left = part->octets - at;
        ph_buf_clear(&piece);
        result = ph_jmap_message_read(message, ph_part_offset(part) + at,
                                      left < PIECE_BYTES ? left : PIECE_BYTES, &piece);
        ph_part_text_feed(&content, ph_buf_view(&piece), piece.len == left, &text);
    }
    bool is_cut = at < part->octets;
    bool has_problem = !content.is_known || content.charset.has_faults;
    ph_part_text_close(&content);
    tidy(&text);
    if (max > 0 && text.len > max) {
        text.len = fitting(ph_buf_view(&text), max, ph_part_is(part, PH_BYTES("text"), PH_BYTES("html")));
        is_cut = true;
    }
    *out_value = json_pack("{s:o, s:b, s:b}", "value", ph_jmap_text(ph_buf_view(&text)), "isEncodingProblem",
                           has_problem, "isTruncated", is_cut);
    ph_buf_fini(&piece);
    ph_buf_fini(&text);
    return result;
}

static int put_value(struct ph_jmap_message *message, const struct ph_part *part, size_t max, json_t *values)
{
    struct ph_buf way = PH_BUF(1024);
    json_t *value = NULL;
    int result = PH_OK;
    ph_jmap_put_way(part, '.', &way);
    const char *id = ph_buf_cstr(&way);
    if (ph_bytes_ieq(part->type, PH_BYTES("text")) && json_object_get(values, id) == NULL) {
        result = value_of(message, part, max, &value);
        result = result == PH_OK ? ph_jmap_expect(message->call, value) : result;
        json_object_set_new(values, id, value);
    }
    ph_buf_fini(&way);
    return result;
}

static int put_all(struct ph_jmap_message *message, const struct ph_part *part, size_t max, json_t *values)
{
    int result = part->kind == PH_PART_LEAF ? put_value(message, part, max, values) : PH_OK;
    for (const struct ph_part *child = part->children;
         result == PH_OK && part->kind == PH_PART_MULTIPART && child != NULL; child = child->next) {
        result = put_all(message, child, max, values);
    }
    return result;
}

int ph_jmap_body_values(struct ph_jmap_message *message, const struct ph_part *root,
                        const struct ph_jmap_body *body, const struct ph_jmap_body_request *request,
                        json_t **out_values)
{
    json_t *values = json_object();
    int result = request->wants_all_values ? put_all(message, root, request->value_max, values) : PH_OK;
    for (size_t i = 0; request->wants_text_values && result == PH_OK && i < body->text.count; i++) {
        result = put_value(message, body->text.list[i], request->value_max, values);
    }
    for (size_t i = 0; request->wants_html_values && result == PH_OK && i < body->html.count; i++) {
        result = put_value(message, body->html.list[i], request->value_max, values);
    }
    *out_values = values;
    return result;
}

static int read_body(void *ctx, uint64_t offset, size_t max, struct ph_buf *out, struct ph_error *err)
{
    (void)err; /* the call's */
    return ph_jmap_message_read(ctx, offset, max, out);
}

int ph_jmap_preview(struct ph_jmap_message *message, const struct ph_part *root, json_t **out_preview)
{
    if (message->email != NULL && message->email->row.preview.ptr != NULL) {
        *out_preview = ph_jmap_text(message->email->row.preview);
        return PH_OK;
    }
    struct ph_buf preview = PH_BUF(PH_PREVIEW_OCTETS);
    const int result =
        ph_preview_make(root, (struct ph_body_source){read_body, message}, &preview, message->call->err);
    *out_preview = ph_jmap_text(ph_buf_view(&preview));
    ph_buf_fini(&preview);
    return result;
}
