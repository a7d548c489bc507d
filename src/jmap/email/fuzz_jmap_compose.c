/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Email/set of any record (RFC 8621 section 4.6): there is a reason, or a message with lines as RFC 5322 wants them, in which a reader finds the parts
 * that were given, each with its content. A blob's octets are its id.
 */
#include <stdlib.h>

#include "base/utf8.h"
#include "jmap/core/budget.h"
#include "jmap/email/compose.h"
#include "mime/summary.h"
#include "mime/transfer.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { CONTENT_MAX = 1 << 24, LINE_MAX = 998 };

static const struct ph_jmap jmap = {.clock = &ph_clock_system, .url = "", .spool_directory = "/"};

static void check(bool holds)
{
    if (!holds) {
        abort();
    }
}

static int read_blob(struct ph_jmap_call *call, const char *id, struct ph_spool *content)
{
    return id[0] == '?' ? ph_fail(call->err, PH_ENOTFOUND, "there is no such blob")
                        : ph_spool_write(content, ph_bytes_str(id), call->err);
}

static struct ph_bytes text_of(const json_t *object, const char *name)
{
    return ph_bytes_str(json_string_value(json_object_get(object, name)));
}

static void check_lines(struct ph_bytes text)
{
    while (text.len > 0) {
        struct ph_bytes line = ph_bytes_first(text, ph_bytes_find_crlf(text));
        check(line.len <= LINE_MAX && ph_bytes_find(line, '\0') == line.len);
        check(ph_bytes_find(line, '\r') == line.len && ph_bytes_find(line, '\n') == line.len);
        text = ph_bytes_from(text, line.len + 2);
    }
}

static void check_content(const json_t *record, const json_t *given, const struct ph_part *part,
                          struct ph_bytes body)
{
    const char *part_id = json_string_value(json_object_get(given, "partId"));
    if (json_is_string(json_object_get(given, "blobId")) &&
        (json_object_get(json_object_get(record, "bodyValues"), part_id) == NULL ||
         ph_bytes_ieq(text_of(given, "disposition"), PH_BYTES("attachment")))) {
        part_id = NULL;
    }
    struct ph_bytes text =
        part_id == NULL ? text_of(given, "blobId")
                        : text_of(json_object_get(json_object_get(record, "bodyValues"), part_id), "value");
    struct ph_buf wanted = PH_BUF(SIZE_MAX);
    struct ph_buf found = PH_BUF(SIZE_MAX);
    struct ph_transfer transfer;
    for (size_t i = 0; i < text.len; i++) {
        ph_buf_str(&wanted,
                   part_id != NULL && text.ptr[i] == '\n' && (i == 0 || text.ptr[i - 1] != '\r') ? "\r" : "");
        ph_buf_byte(&wanted, text.ptr[i]);
    }
    check(ph_transfer_init(&transfer, part->encoding));
    ph_transfer_feed(&transfer, ph_bytes_first(ph_bytes_from(body, ph_part_offset(part)), part->octets),
                     &found);
    ph_transfer_finish(&transfer, &found);
    check(!transfer.has_faults && ph_bytes_eq(ph_buf_view(&wanted), ph_buf_view(&found)));
    ph_buf_fini(&wanted);
    ph_buf_fini(&found);
}

/* Not where the client's type says something else than it gave: a reader goes by the type. */
static void check_part(const json_t *record, const json_t *given, const struct ph_part *part,
                       struct ph_bytes body)
{
    const json_t *children = json_object_get(given, "subParts");
    struct ph_bytes type = text_of(given, "type");
    check(part != NULL);
    bool has_content =
        json_is_string(json_object_get(given, "partId")) || json_is_string(json_object_get(given, "blobId"));
    if (!json_is_array(children) || (json_array_size(children) == 0 && has_content)) {
        if (part->kind == PH_PART_LEAF && !ph_bytes_istarts(type, PH_BYTES("multipart/")) &&
            !ph_bytes_istarts(type, PH_BYTES("message/")) && !ph_bytes_ieq(part->type, PH_BYTES("message"))) {
            check_content(record, given, part, body);
        }
        return;
    }
    check(part->kind == PH_PART_MULTIPART || type.len > 0);
    if (part->kind == PH_PART_MULTIPART) {
        const struct ph_part *child = part->children;
        for (size_t i = 0; i < json_array_size(children); i++, child = child->next) {
            check_part(record, json_array_get(children, i), child, body);
        }
        if (json_array_size(children) == 0) { /* a multipart must have a part, so it gets an empty one */
            check(child != NULL && child->kind == PH_PART_LEAF && child->octets == 0);
            child = child->next;
        }
        check(child == NULL);
    }
}

static void check_message(const json_t *record, struct ph_bytes message)
{
    const json_t *structure = json_object_get(record, "bodyStructure");
    struct ph_bytes body = message;
    struct ph_header_field field;
    struct ph_summary summary;
    unsigned types = 0;
    while (ph_header_next(&body, &field)) {
        check(field.name.len > 0);
        types += ph_header_is(&field, PH_BYTES("Content-Type")) ? 1 : 0;
    }
    check(types <= 1 && ph_bytes_starts(body, PH_BYTES("\r\n")));
    /* A message that is attached stays as it is. */
    bool has_message = memmem(message.ptr, message.len, "Content-Type: message/", 22) != NULL;
    check_lines(has_message ? ph_bytes_first(message, message.len - body.len) : message);
    if (structure != NULL) {
        ph_summary_init_large(&summary);
        ph_summary_feed(&summary, message);
        check_part(record, structure, ph_summary_finish_tree(&summary), ph_bytes_from(body, 2));
        ph_summary_fini(&summary);
    }
}

static void compose(const json_t *record)
{
    struct ph_error err = {0};
    struct ph_uuid_gen ids;
    const struct ph_jmap_supply supply = {&ids, read_blob};
    struct ph_jmap_request request = {.jmap = &jmap};
    struct ph_jmap_call call = {.request = &request, .err = &err};
    struct ph_jmap_refusal refusal = {0};
    struct ph_spool out;
    ph_uuid_gen_init(&ids, &ph_clock_system, &ph_rand_system);
    ph_arena_init(&call.arena, 0);
    ph_spool_init(&out, "/", CONTENT_MAX, CONTENT_MAX);
    int result = ph_jmap_compose(&call, &supply, record, &out, &refusal);
    if (result == PH_OK) {
        check_message(record, ph_spool_view(&out));
    } else if (result != PH_ELIMIT) {
        check(result == PH_EINVALID && refusal.type != NULL && refusal.text != NULL);
        for (unsigned i = 0; i < refusal.property_count; i++) {
            check(ph_utf8_is_valid(ph_bytes_str(refusal.properties[i])));
        }
    }
    json_decref(refusal.missing_blobs);
    ph_spool_fini(&out);
    ph_arena_fini(&call.arena);
    ph_uuid_gen_fini(&ids);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    json_t *record = ph_jmap_is_parsable(ph_bytes_of(data, size))
                         ? json_loadb((const char *)data, size, JSON_REJECT_DUPLICATES, NULL)
                         : NULL;
    if (json_is_object(record)) {
        compose(record);
    }
    json_decref(record);
    return 0;
}
