/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The parts of a message as JMAP tells them (RFC 8621 section 4.1.4): objects, the three lists that programs show, and texts.
 *
 * A part is named by the way to it, as IMAP has it: "1.2". Its blob is that of its message with the way behind it (blobs.h).
 */
#ifndef PH_JMAP_BODY_H
#define PH_JMAP_BODY_H

#include "jmap/email/message.h"

struct ph_jmap_parts {
    const struct ph_part **list; /* the call's arena */
    size_t count;
};

/* What to show as text, what as HTML, and the rest. */
struct ph_jmap_body {
    struct ph_jmap_parts text;
    struct ph_jmap_parts html;
    struct ph_jmap_parts attachments;
};
void ph_jmap_divide_body(const struct ph_part *root, struct ph_arena *arena, struct ph_jmap_body *out_body);
bool ph_jmap_has_attachment(const struct ph_jmap_body *body);

/* What is asked for of parts and texts. */
struct ph_jmap_body_request {
    const json_t *properties; /* of parts; NULL: the usual ones */
    bool wants_text_values;
    bool wants_html_values;
    bool wants_all_values;
    size_t value_max; /* octets; 0: no limit */
};
/* Reads them from the call's arguments. */
int ph_jmap_take_body_request(struct ph_jmap_call *call,
                              struct ph_jmap_body_request *out_request) PH_MUST_USE;

/* PART with WITH_CHILDREN those in it; a new reference in *OUT_OBJECT. BLOB: the id of the whole message's. */
int ph_jmap_part_object(struct ph_jmap_message *message, const struct ph_part *part, const char *blob,
                        const struct ph_jmap_body_request *request, bool with_children,
                        json_t **out_object) PH_MUST_USE;
int ph_jmap_part_objects(struct ph_jmap_message *message, const struct ph_jmap_parts *parts, const char *blob,
                         const struct ph_jmap_body_request *request, json_t **out_list) PH_MUST_USE;
/* {partId: {value, isEncodingProblem, isTruncated}} */
int ph_jmap_body_values(struct ph_jmap_message *message, const struct ph_part *root,
                        const struct ph_jmap_body *body, const struct ph_jmap_body_request *request,
                        json_t **out_values) PH_MUST_USE;
int ph_jmap_preview(struct ph_jmap_message *message, const struct ph_part *root,
                    json_t **out_preview) PH_MUST_USE;

/* The way to PART, its numbers with SEPARATOR between. */
void ph_jmap_put_way(const struct ph_part *part, char separator, struct ph_buf *out);

#endif
