/* SPDX-License-Identifier: Apache-2.0 */
/* The algorithm that RFC 8621 section 4.1.4 suggests: which parts are shown, and which are attachments. */
#include "jmap/email/body.h"
#include "mime/encoded_word.h"

enum { NAME_MAX = 64 * 1024 };

struct dividing {
    struct ph_arena *arena;
    struct ph_jmap_parts *attachments;
};

static void add(struct ph_arena *arena, struct ph_jmap_parts *parts, const struct ph_part *part)
{
    size_t count = parts->count;
    if ((count & (count - 1)) == 0) {
        const struct ph_part **more = ph_arena_alloc(arena, (count == 0 ? 1 : count * 2) * sizeof *more);
        if (count > 0) {
            memcpy(more, parts->list, count * sizeof *more);
        }
        parts->list = more;
    }
    parts->list[parts->count++] = part;
}

static bool is_media(const struct ph_part *part)
{
    return ph_bytes_ieq(part->type, PH_BYTES("image")) || ph_bytes_ieq(part->type, PH_BYTES("audio")) ||
           ph_bytes_ieq(part->type, PH_BYTES("video"));
}

static bool has_name(const struct ph_part *part)
{
    struct ph_buf name = PH_BUF(NAME_MAX);
    bool has = ph_part_filename(part, &name) && name.len > 0;
    ph_buf_fini(&name);
    return has;
}

static bool is_plain(const struct ph_part *part)
{
    return ph_part_is(part, PH_BYTES("text"), PH_BYTES("plain"));
}

static bool is_html(const struct ph_part *part)
{
    return ph_part_is(part, PH_BYTES("text"), PH_BYTES("html"));
}

/* Part of the body, and no attachment. */
static bool is_inline(const struct ph_part *part, bool is_first, bool is_related)
{
    return !ph_bytes_ieq(part->disposition, PH_BYTES("attachment")) &&
           (is_plain(part) || is_html(part) || is_media(part)) &&
           (is_first || (!is_related && (is_media(part) || !has_name(part))));
}

/* What one form lacks is taken from the other. */
static void fill(struct ph_arena *arena, struct ph_jmap_parts *lacking, const struct ph_jmap_parts *from,
                 size_t at)
{
    for (; at < from->count; at++) {
        add(arena, lacking, from->list[at]);
    }
}

/* HTML or TEXT NULL: what is found is an alternative to something of the other kind. */
static void divide(struct dividing *dividing, const struct ph_part *first, struct ph_bytes multipart,
                   bool in_alternative, struct ph_jmap_parts *html, struct ph_jmap_parts *text)
{
    bool is_alternative = ph_bytes_ieq(multipart, PH_BYTES("alternative"));
    bool is_related = ph_bytes_ieq(multipart, PH_BYTES("related"));
    size_t text_before = text == NULL ? 0 : text->count;
    size_t html_before = html == NULL ? 0 : html->count;
    const struct ph_part *start =
        first != NULL && first->parent != NULL ? ph_part_related_root(first->parent) : NULL;
    for (const struct ph_part *part = first; part != NULL; part = part->next) {
        if (part->kind == PH_PART_MULTIPART) {
            divide(dividing, part->children, part->subtype,
                   in_alternative || ph_bytes_ieq(part->subtype, PH_BYTES("alternative")), html, text);
            continue;
        }
        if (!is_inline(part, part == (start != NULL ? start : first), is_related)) {
            add(dividing->arena, dividing->attachments, part);
            continue;
        }
        if (is_alternative) {
            struct ph_jmap_parts *to = is_plain(part) ? text : is_html(part) ? html : dividing->attachments;
            if (to != NULL) {
                add(dividing->arena, to, part);
            }
            continue;
        }
        if (in_alternative) {
            html = is_plain(part) ? NULL : html;
            text = is_html(part) ? NULL : text;
        }
        if (text != NULL) {
            add(dividing->arena, text, part);
        }
        if (html != NULL) {
            add(dividing->arena, html, part);
        }
        if ((text == NULL || html == NULL) && is_media(part)) {
            add(dividing->arena, dividing->attachments, part);
        }
    }
    if (is_alternative && text != NULL && html != NULL) {
        bool has_text = text->count > text_before;
        bool has_html = html->count > html_before;
        if (!has_text && has_html) {
            fill(dividing->arena, text, html, html_before);
        } else if (!has_html && has_text) {
            fill(dividing->arena, html, text, text_before);
        }
    }
}

void ph_jmap_divide_body(const struct ph_part *root, struct ph_arena *arena, struct ph_jmap_body *out_body)
{
    struct dividing dividing = {arena, &out_body->attachments};
    /* The root has no siblings. */
    *out_body = (struct ph_jmap_body){0};
    divide(&dividing, root, PH_BYTES("mixed"), false, &out_body->html, &out_body->text);
}

bool ph_jmap_has_attachment(const struct ph_jmap_body *body)
{
    for (size_t i = 0; i < body->attachments.count; i++) {
        const struct ph_part *part = body->attachments.list[i];
        /* Apple Mail sends documents as inline parts, which no body shows. */
        const bool is_document =
            !is_media(part) && has_name(part) &&
            !(part->parent != NULL && ph_bytes_ieq(part->parent->subtype, PH_BYTES("related")));
        if (!ph_bytes_ieq(part->disposition, PH_BYTES("inline")) || is_document) {
            return true;
        }
    }
    return false;
}
