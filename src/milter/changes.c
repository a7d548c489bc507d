/* SPDX-License-Identifier: Apache-2.0 */
#include "milter/changes.h"

#include "base/local.h"
#include "milter/packet.h"

enum { CHANGES_MAX = 10000, CHANGES_BYTES_MAX = 4 << 20 };

/* ---- Parsing ---- */

static bool is_field_name(struct ph_bytes name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] <= ' ' || name.ptr[i] >= 0x7F || name.ptr[i] == ':') {
            return false;
        }
    }
    return name.len > 0;
}

/* Any run of line breaks in VALUE becomes one fold, so a value can neither start another field nor end the header. */
static struct ph_bytes format_field(struct ph_bytes name, struct ph_bytes value, bool has_leading_space,
                                    struct ph_arena *arena)
{
    PH_LOCAL_BUF(out, name.len + 2 * value.len + 8);
    bool is_after_break = false;
    ph_buf_bytes(&out, name);
    ph_buf_str(&out, has_leading_space ? ":" : ": ");
    for (size_t i = 0; i < value.len; i++) {
        const uint8_t c = value.ptr[i];
        const bool is_break = c == '\r' || c == '\n';
        if (!is_break && is_after_break) {
            ph_buf_str(&out, c == ' ' || c == '\t' ? "\r\n" : "\r\n\t");
        }
        if (!is_break) {
            ph_buf_byte(&out, c);
        }
        is_after_break = is_break;
    }
    ph_buf_str(&out, "\r\n");
    return ph_arena_bytes(arena, ph_buf_view(&out));
}

static bool parse_field(struct ph_milter_change *change, struct ph_bytes rest, bool has_leading_space,
                        struct ph_arena *arena)
{
    struct ph_bytes name;
    struct ph_bytes value;
    if ((change->kind != PH_MILTER_ADD_FIELD && !ph_milter_take_u32(&rest, &change->index)) ||
        !ph_milter_take_text(&rest, &name) || !ph_milter_take_text(&rest, &value) || !is_field_name(name)) {
        return false;
    }
    change->name = ph_arena_bytes(arena, name);
    if (change->kind == PH_MILTER_CHANGE_FIELD && value.len == 0) {
        change->kind = PH_MILTER_DELETE_FIELD;
    } else {
        change->text = format_field(name, value, has_leading_space, arena);
    }
    return true;
}

/* ESMTP parameters after an address are ignored. */
static bool parse_text(struct ph_milter_change *change, struct ph_bytes rest, struct ph_arena *arena)
{
    struct ph_bytes text;
    if (!ph_milter_take_text(&rest, &text)) {
        return false;
    }
    text = ph_bytes_trim(text);
    if (text.len >= 2 && text.ptr[0] == '<' && text.ptr[text.len - 1] == '>') {
        text = ph_bytes_of(text.ptr + 1, text.len - 2);
    }
    change->text = ph_arena_bytes(arena, text);
    return true;
}

static bool is_for_header(const struct ph_milter_change *change)
{
    return change->kind <= PH_MILTER_DELETE_FIELD;
}

int ph_milter_changes_parse(struct ph_milter_changes *changes, char code, struct ph_bytes arguments,
                            bool has_leading_space, struct ph_arena *arena, struct ph_error *err)
{
    struct ph_milter_change change = {0};
    switch (code) {
    case 'h': change.kind = PH_MILTER_ADD_FIELD; break;
    case 'i': change.kind = PH_MILTER_INSERT_FIELD; break;
    case 'm': change.kind = PH_MILTER_CHANGE_FIELD; break;
    case 'e': change.kind = PH_MILTER_CHANGE_SENDER; break;
    case '+':
    case '2': change.kind = PH_MILTER_ADD_RECIPIENT; break;
    case '-': change.kind = PH_MILTER_DELETE_RECIPIENT; break;
    case 'q': change.kind = PH_MILTER_QUARANTINE; break;
    default: return ph_fail(err, PH_EINVALID, "unknown reply 0x%02x", (unsigned)(uint8_t)code);
    }
    changes->bytes += arguments.len;
    if (changes->list.count == CHANGES_MAX || changes->bytes > CHANGES_BYTES_MAX) {
        return ph_fail(err, PH_ELIMIT, "too many changes to one message");
    }
    if (is_for_header(&change) ? !parse_field(&change, arguments, has_leading_space, arena)
                               : !parse_text(&change, arguments, arena)) {
        return ph_fail(err, PH_EINVALID, "malformed change '%c'", code);
    }
    ph_array_push(&changes->list, change);
    return PH_OK;
}

/* ---- Applying ---- */

struct ph_bytes ph_milter_shown_value(const struct ph_header_field *field)
{
    const struct ph_bytes value = field->value;
    const size_t max = field->name.len < PH_MILTER_FIELD_BYTES ? PH_MILTER_FIELD_BYTES - field->name.len : 0;
    if (value.len <= max) {
        return value;
    }
    /* A cut before a nearby fold splits no address, and leaves no line break at the end. */
    const uint8_t *fold = memrchr(value.ptr + max / 2, '\n', max - max / 2 + 1);
    if (fold == NULL) {
        return ph_bytes_first(value, max);
    }
    return ph_bytes_first(value, (size_t)(fold - value.ptr) - (fold > value.ptr && fold[-1] == '\r' ? 1 : 0));
}

struct field {
    struct ph_bytes name;
    struct ph_bytes whole;
    struct ph_bytes unshown; /* the end of the original value, if the milter did not get it */
    bool is_changed;         /* whole is the milter's, and lacks that end */
};

struct header {
    PH_ARRAY(struct field) fields;
};

/* Returns the position of the field that CHANGE names, or the number of fields. */
static size_t find_field(const struct header *header, const struct ph_milter_change *change)
{
    uint32_t seen = 0;
    for (size_t i = 0; i < header->fields.count; i++) {
        if (ph_bytes_ieq(header->fields.items[i].name, change->name) && ++seen >= change->index) {
            return i;
        }
    }
    return header->fields.count;
}

static void apply_change(struct header *header, const struct ph_milter_change *change)
{
    struct field field = {.name = change->name, .whole = change->text, .is_changed = true};
    size_t at = header->fields.count;
    if (change->kind == PH_MILTER_INSERT_FIELD) {
        at = change->index < at ? change->index : at;
    } else if (change->kind != PH_MILTER_ADD_FIELD) {
        at = find_field(header, change);
        if (at < header->fields.count) {
            field.unshown = header->fields.items[at].unshown;
            ph_array_remove(&header->fields, at, at + 1);
        }
    }
    if (change->kind != PH_MILTER_DELETE_FIELD) {
        ph_array_insert(&header->fields, at, field);
    }
}

static void put_field(const struct field *field, struct ph_buf *out)
{
    struct ph_bytes last = field->whole;
    if (field->is_changed && field->unshown.len > 0) {
        ph_buf_bytes(out, ph_bytes_first(field->whole, field->whole.len - 2));
        last = field->unshown;
    }
    ph_buf_bytes(out, last);
    if (last.len > 0 && last.ptr[last.len - 1] != '\n') {
        ph_buf_str(out, "\r\n");
    }
}

bool ph_milter_changes_affect_header(const struct ph_milter_changes *changes)
{
    for (size_t i = 0; i < changes->list.count; i++) {
        if (is_for_header(&changes->list.items[i])) {
            return true;
        }
    }
    return false;
}

void ph_milter_changes_apply(const struct ph_milter_changes *changes, struct ph_bytes fields,
                             struct ph_buf *out)
{
    /* As in Postfix, positions count the server's own Received field. An empty field takes its place. */
    struct header header = {0};
    struct ph_header_field field = {0};
    do {
        const struct ph_bytes unshown = ph_bytes_from(field.value, ph_milter_shown_value(&field).len);
        ph_array_push(&header.fields, (struct field){field.name, field.whole, unshown, false});
    } while (ph_header_next(&fields, &field));
    for (size_t i = 0; i < changes->list.count; i++) {
        if (is_for_header(&changes->list.items[i])) {
            apply_change(&header, &changes->list.items[i]);
        }
    }
    for (size_t i = 0; i < header.fields.count; i++) {
        put_field(&header.fields.items[i], out);
    }
    ph_array_fini(&header.fields);
}
