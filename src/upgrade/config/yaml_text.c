/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The nodes come from libyaml's events, because its document does not say where an alias is written. They are stored in the order of
 * the text, so a key is followed by its value. Aliases are never expanded.
 */
#include "upgrade/config/yaml_text.h"

#include <yaml.h>

#include "base/local.h"
#include "base/mem.h"

/* Each edit parses the text again, and libyaml's time is quadratic in the depth. */
enum { DEPTH_MAX = 16, ANCHORS_MAX = 1000, EDITS_MAX = 200 };

enum kind { NOTHING, SCALAR, ALIAS, LIST, MAPPING };

struct ph_yaml_node {
    enum kind kind;
    char *scalar;
    char *anchor;
    size_t target; /* of an alias */
    size_t parent;
    size_t key;   /* of a value in a mapping */
    size_t after; /* the number of the first node that is not inside this one */
    size_t start; /* in bytes, with the anchor and the tag */
    size_t end;
    size_t inside; /* the byte after the opening bracket */
    size_t column;
    bool is_flow;
    bool is_aliased;
};

static const char BYTE_ORDER_MARK[] = "\xEF\xBB\xBF";

/* ---- Lines ---- */

static size_t text_start(struct ph_bytes text)
{
    return ph_bytes_starts(text, ph_bytes_str(BYTE_ORDER_MARK)) ? strlen(BYTE_ORDER_MARK) : 0;
}

/* Returns the length of the line break at AT, or 0. */
static size_t break_at(struct ph_bytes text, size_t at)
{
    static const char *const breaks[] = {"\n", "\r\n", "\r", "\xC2\x85", "\xE2\x80\xA8", "\xE2\x80\xA9"};
    for (size_t i = 0; at < text.len && i < sizeof breaks / sizeof breaks[0]; i++) {
        if (text.ptr[at] == (uint8_t)breaks[i][0] &&
            ph_bytes_starts(ph_bytes_from(text, at), ph_bytes_str(breaks[i]))) {
            return strlen(breaks[i]);
        }
    }
    return 0;
}

static size_t line_end(struct ph_bytes text, size_t at)
{
    while (at < text.len && break_at(text, at) == 0) {
        at++;
    }
    return at;
}

static size_t next_line(struct ph_bytes text, size_t at)
{
    const size_t end = line_end(text, at);
    return end + break_at(text, end);
}

static const char *newline_of(struct ph_bytes text)
{
    return break_at(text, line_end(text, 0)) == 2 && text.ptr[line_end(text, 0)] == '\r' ? "\r\n" : "\n";
}

static bool is_one_of(struct ph_bytes text, size_t at, const char *set)
{
    return at < text.len && text.ptr[at] != '\0' && strchr(set, text.ptr[at]) != NULL;
}

static size_t skip(struct ph_bytes text, size_t at, const char *set)
{
    while (is_one_of(text, at, set)) {
        at++;
    }
    return at;
}

static size_t skip_back(struct ph_bytes text, size_t at, const char *set)
{
    while (at > 0 && is_one_of(text, at - 1, set)) {
        at--;
    }
    return at;
}

static bool starts_line(struct ph_bytes text, size_t at)
{
    return at <= text_start(text) || is_one_of(text, at - 1, "\r\n");
}

size_t ph_yaml_find_line(struct ph_bytes text, const char *start)
{
    size_t at = text_start(text);
    while (at < text.len && !ph_bytes_starts(ph_bytes_from(text, at), ph_bytes_str(start))) {
        at = next_line(text, at);
    }
    return at;
}

/* ---- Parsing ---- */

struct reader {
    struct ph_yaml_text *yaml;
    size_t at; /* the byte at LINE and COLUMN */
    size_t line;
    size_t column;
    size_t open; /* the innermost unfinished collection */
    size_t open_keys[DEPTH_MAX + 1];
    size_t depth;
    size_t anchors[ANCHORS_MAX];
    size_t anchor_count;
};

/* Converts a mark, which counts characters. Marks ascend, except that an empty node may be placed before the end of the last event. */
static size_t offset_of(struct reader *r, yaml_mark_t mark)
{
    const struct ph_bytes text = ph_buf_view(&r->yaml->text);
    for (; r->line < mark.line; r->line++) {
        r->at = next_line(text, r->at);
        r->column = 0;
    }
    for (; r->line == mark.line && r->column < mark.column && r->at < text.len; r->column++) {
        do {
            r->at++;
        } while (r->at < text.len && (text.ptr[r->at] & 0xC0) == 0x80);
    }
    return r->at;
}

static size_t find_anchor(const struct reader *r, const yaml_char_t *name)
{
    for (size_t i = 0; i < r->anchor_count; i++) {
        if (strcmp(r->yaml->nodes.items[r->anchors[i]].anchor, (const char *)name) == 0) {
            return r->anchors[i];
        }
    }
    return 0;
}

static bool add_node(struct reader *r, const yaml_event_t *event, const yaml_char_t *anchor,
                     struct ph_yaml_node node)
{
    const size_t number = r->yaml->nodes.count;
    node.parent = r->open;
    node.after = number + 1;
    node.column = event->start_mark.column;
    node.start = offset_of(r, event->start_mark);
    node.end = node.inside = offset_of(r, event->end_mark);
    node.anchor = anchor == NULL ? NULL : ph_strdup((const char *)anchor);
    if (r->yaml->nodes.items[r->open].kind == MAPPING) {
        node.key = r->open_keys[r->depth];
        r->open_keys[r->depth] = node.key == 0 ? number : 0;
    }
    ph_array_push(&r->yaml->nodes, node);
    r->yaml->is_too_complex = r->depth == DEPTH_MAX || r->anchor_count == ANCHORS_MAX;
    if (r->yaml->is_too_complex || (number == PH_YAML_ROOT) != (r->open == 0) ||
        (anchor != NULL && find_anchor(r, anchor) != 0)) {
        return false;
    }
    if (anchor != NULL) {
        r->anchors[r->anchor_count++] = number;
    }
    if (node.kind == LIST || node.kind == MAPPING) {
        r->open = number;
        r->open_keys[++r->depth] = 0;
    }
    return true;
}

static bool add_scalar(struct reader *r, const yaml_event_t *event)
{
    const struct ph_bytes value = ph_bytes_of(event->data.scalar.value, event->data.scalar.length);
    const bool is_null = event->data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
                         (value.len == 0 || ph_bytes_has_word(PH_BYTES("~ null"), value));
    return add_node(r, event, event->data.scalar.anchor,
                    (struct ph_yaml_node){.kind = is_null ? NOTHING : SCALAR, .scalar = ph_bytes_dup(value)});
}

static bool add_alias(struct reader *r, const yaml_event_t *event)
{
    const size_t target = find_anchor(r, event->data.alias.anchor);
    r->yaml->nodes.items[target].is_aliased = true;
    return target != 0 && add_node(r, event, NULL, (struct ph_yaml_node){.kind = ALIAS, .target = target});
}

static bool take_event(struct reader *r, const yaml_event_t *event)
{
    switch (event->type) {
    case YAML_SCALAR_EVENT: return add_scalar(r, event);
    case YAML_ALIAS_EVENT: return add_alias(r, event);
    case YAML_SEQUENCE_START_EVENT:
        return add_node(r, event, event->data.sequence_start.anchor, (struct ph_yaml_node){.kind = LIST});
    case YAML_MAPPING_START_EVENT: {
        const bool is_flow = event->data.mapping_start.style == YAML_FLOW_MAPPING_STYLE;
        return add_node(r, event, event->data.mapping_start.anchor,
                        (struct ph_yaml_node){.kind = MAPPING, .is_flow = is_flow});
    }
    case YAML_SEQUENCE_END_EVENT:
    case YAML_MAPPING_END_EVENT: {
        struct ph_yaml_node *node = &r->yaml->nodes.items[r->open];
        node->after = r->yaml->nodes.count;
        node->end = offset_of(r, event->end_mark);
        r->open = node->parent;
        r->depth--;
        return true;
    }
    default: return true;
    }
}

bool ph_yaml_text_init(struct ph_yaml_text *yaml, struct ph_bytes text)
{
    *yaml = (struct ph_yaml_text){.text = PH_BUF(SIZE_MAX)};
    ph_buf_bytes(&yaml->text, text);
    ph_array_push(&yaml->nodes, (struct ph_yaml_node){0});
    struct reader r = {.yaml = yaml, .at = text_start(text)};
    PH_LOCAL(yaml_parser_delete) yaml_parser_t parser;
    if (yaml_parser_initialize(&parser) == 0) {
        ph_out_of_memory();
    }
    yaml_parser_set_encoding(&parser, YAML_UTF8_ENCODING);
    yaml_parser_set_input_string(&parser, (const unsigned char *)ph_buf_cstr(&yaml->text) + r.at,
                                 text.len - r.at);
    for (bool is_end = false; !is_end;) {
        PH_LOCAL(yaml_event_delete) yaml_event_t event = {0};
        if (yaml_parser_parse(&parser, &event) == 0 || !take_event(&r, &event)) {
            return false;
        }
        is_end = event.type == YAML_STREAM_END_EVENT;
    }
    if (yaml->nodes.count == PH_YAML_ROOT) {
        const struct ph_yaml_node empty = {
            .kind = MAPPING, .after = PH_YAML_ROOT + 1, .start = text.len, .end = text.len};
        ph_array_push(&yaml->nodes, empty);
    }
    return yaml->nodes.items[PH_YAML_ROOT].kind == MAPPING;
}

void ph_yaml_text_fini(struct ph_yaml_text *yaml)
{
    for (size_t i = 0; i < yaml->nodes.count; i++) {
        free(yaml->nodes.items[i].scalar);
        free(yaml->nodes.items[i].anchor);
    }
    ph_array_fini(&yaml->nodes);
    ph_buf_fini(&yaml->text);
}

/* ---- Reading ---- */

static size_t resolve(const struct ph_yaml_text *yaml, size_t node)
{
    return yaml->nodes.items[node].kind == ALIAS ? yaml->nodes.items[node].target : node;
}

const char *ph_yaml_scalar(const struct ph_yaml_text *yaml, size_t node)
{
    const struct ph_yaml_node *found = &yaml->nodes.items[resolve(yaml, node)];
    return found->kind == SCALAR ? found->scalar : "";
}

size_t ph_yaml_get(const struct ph_yaml_text *yaml, size_t mapping, const char *key)
{
    const struct ph_yaml_node *nodes = yaml->nodes.items;
    mapping = resolve(yaml, mapping);
    for (size_t at = mapping + 1; nodes[mapping].kind == MAPPING && at < nodes[mapping].after;
         at = nodes[at].after) {
        if (nodes[at].key != 0 && strcmp(ph_yaml_scalar(yaml, nodes[at].key), key) == 0) {
            return at;
        }
    }
    return 0;
}

size_t ph_yaml_next_item(const struct ph_yaml_text *yaml, size_t list, size_t previous)
{
    const struct ph_yaml_node *nodes = yaml->nodes.items;
    list = resolve(yaml, list);
    const size_t next = previous == 0 ? list + 1 : nodes[previous].after;
    return nodes[list].kind == LIST && next < nodes[list].after ? next : 0;
}

/* ---- Checking an edit ---- */

/* Writes NODE in a form that is equal for equal content. The pair of the value OMITTED is left out, and so is an empty section. */
static void describe(const struct ph_yaml_text *yaml, size_t node, size_t omitted, struct ph_buf *out)
{
    const struct ph_yaml_node *nodes = yaml->nodes.items;
    if (nodes[node].kind == SCALAR || nodes[node].kind == ALIAS) {
        const char *text = nodes[node].kind == SCALAR ? nodes[node].scalar : nodes[nodes[node].target].anchor;
        ph_buf_printf(out, "%c%zu:%s", nodes[node].kind == SCALAR ? '=' : '*', strlen(text), text);
    }
    ph_buf_str(out, nodes[node].kind == LIST ? "[" : "");
    for (size_t at = node + 1; at < nodes[node].after; at = nodes[at].after) {
        if (at == omitted || (nodes[node].kind == MAPPING && nodes[at].key == 0)) {
            continue;
        }
        const size_t before = out->len;
        ph_buf_byte(out, '(');
        describe(yaml, nodes[at].key, 0, out);
        const size_t before_value = out->len;
        describe(yaml, at, omitted, out);
        if (node == PH_YAML_ROOT && out->len == before_value) {
            out->len = before;
        } else {
            ph_buf_byte(out, ')');
        }
    }
}

static bool is_equal(const struct ph_yaml_text *a, size_t a_node, size_t a_omitted,
                     const struct ph_yaml_text *b, size_t b_node, size_t b_omitted)
{
    PH_LOCAL_BUF(first, SIZE_MAX);
    PH_LOCAL_BUF(second, SIZE_MAX);
    describe(a, a_node, a_omitted, &first);
    describe(b, b_node, b_omitted, &second);
    return ph_bytes_eq(ph_buf_view(&first), ph_buf_view(&second));
}

/* Replaces the bytes from START to END with TEXT. */
struct edit {
    size_t start;
    size_t end;
    struct ph_bytes text;
    size_t old_value; /* of the pair that goes or is renamed, or 0 */
    /* The pair that comes, if KEY is not NULL. Its mapping is SECTION, or else that of OLD_VALUE. */
    const char *section;
    const char *key;
    const struct ph_yaml_text *value_in;
    size_t value;
};

static bool apply(struct ph_yaml_text *yaml, const struct edit *edit)
{
    PH_LOCAL_BUF(text, SIZE_MAX);
    ph_buf_bytes(&text, ph_bytes_first(ph_buf_view(&yaml->text), edit->start));
    ph_buf_bytes(&text, edit->text);
    ph_buf_bytes(&text, ph_bytes_from(ph_buf_view(&yaml->text), edit->end));
    PH_LOCAL(ph_yaml_text_fini) struct ph_yaml_text next = {0};
    if (yaml->edits == EDITS_MAX || !ph_yaml_text_init(&next, ph_buf_view(&text))) {
        return false;
    }
    size_t new_value = 0;
    if (edit->key != NULL) {
        const size_t mapping = edit->section != NULL ? ph_yaml_get(&next, PH_YAML_ROOT, edit->section)
                                                     : yaml->nodes.items[edit->old_value].parent;
        new_value = mapping < next.nodes.count ? ph_yaml_get(&next, mapping, edit->key) : 0;
        if (new_value == 0 || !is_equal(edit->value_in, edit->value, 0, &next, new_value, 0)) {
            return false;
        }
    }
    if (!is_equal(yaml, PH_YAML_ROOT, edit->old_value, &next, PH_YAML_ROOT, new_value)) {
        return false;
    }
    const struct ph_yaml_text former = *yaml;
    *yaml = next;
    yaml->edits = former.edits + 1;
    next = former;
    return true;
}

static int apply_or_fail(struct ph_yaml_text *yaml, const struct edit *edit, struct ph_error *err)
{
    return apply(yaml, edit) ? PH_OK
                             : ph_fail(err, PH_EINVALID, "%s",
                                       yaml->edits == EDITS_MAX ? "the file needs too many edits"
                                                                : "the edit would change other values");
}

/* ---- Removing and renaming ---- */

static size_t skip_comments(struct ph_bytes text, size_t at)
{
    at = skip(text, at, " \t\r\n");
    while (is_one_of(text, at, "#")) {
        at = skip(text, line_end(text, at), " \t\r\n");
    }
    return at;
}

int ph_yaml_remove(struct ph_yaml_text *yaml, size_t value, struct ph_error *err)
{
    const struct ph_bytes text = ph_buf_view(&yaml->text);
    const struct ph_yaml_node *node = &yaml->nodes.items[value];
    if (node->is_aliased || yaml->nodes.items[node->key].is_aliased) {
        return ph_fail(err, PH_EINVALID, "an alias refers to its anchor");
    }
    struct edit edit = {.start = yaml->nodes.items[node->key].start, .old_value = value};
    edit.end = skip_back(text, node->end, " \t\r\n");
    if (yaml->nodes.items[node->parent].is_flow) {
        const size_t after = skip_comments(text, edit.end);
        const size_t before = skip_back(text, edit.start, " \t\r\n");
        if (is_one_of(text, after, ",")) {
            edit.end = after + 1;
        } else if (is_one_of(text, before - 1, ",") &&
                   !starts_line(text, skip_back(text, edit.start, " \t"))) {
            edit.start = before - 1;
            return apply_or_fail(yaml, &edit, err);
        }
    }
    edit.end = skip(text, edit.end, " \t");
    const size_t indent = skip_back(text, edit.start, " \t");
    if (edit.end == line_end(text, edit.end) && starts_line(text, indent)) {
        edit.start = indent;
        edit.end = next_line(text, edit.end);
    } else if (node->after < yaml->nodes.items[node->parent].after && !starts_line(text, indent) &&
               skip(text, edit.end, " \t\r\n") == yaml->nodes.items[node->after].start) {
        edit.end = yaml->nodes.items[node->after].start; /* the next key moves up to the dash */
    }
    return apply_or_fail(yaml, &edit, err);
}

int ph_yaml_rename(struct ph_yaml_text *yaml, size_t value, const char *key, struct ph_error *err)
{
    const struct ph_yaml_node *node = &yaml->nodes.items[value];
    const struct ph_yaml_node *name = &yaml->nodes.items[node->key];
    if (ph_yaml_get(yaml, node->parent, key) != 0) {
        return ph_fail(err, PH_EINVALID, "%s is set too", key);
    }
    /* Quotes stay, because a quoted key needs no space after its colon. */
    const size_t quotes = is_one_of(ph_buf_view(&yaml->text), name->start, "\"'") ? 1 : 0;
    const struct edit edit = {.start = name->start + quotes,
                              .end = name->end - quotes,
                              .text = ph_bytes_str(key),
                              .old_value = value,
                              .key = key,
                              .value_in = yaml,
                              .value = value};
    return apply_or_fail(yaml, &edit, err);
}

/* ---- Adding ---- */

struct addition {
    struct ph_yaml_text *yaml;
    struct edit edit;
    const char *pair;
    const char *comment;
    struct ph_buf *text; /* of EDIT */
};

static void put_line(const struct addition *a, size_t indent)
{
    ph_buf_printf(a->text, "%s%*s%s  # %s", newline_of(ph_buf_view(&a->yaml->text)), (int)indent, "", a->pair,
                  a->comment);
}

static void add_to_flow(struct addition *a, size_t mapping, bool has_section)
{
    const struct ph_yaml_node *node = &a->yaml->nodes.items[mapping];
    a->edit.start = a->edit.end = node->inside;
    if (has_section) {
        ph_buf_str(a->text, a->pair);
    } else {
        ph_buf_printf(a->text, "%s: {%s}", a->edit.section, a->pair);
    }
    ph_buf_str(a->text, node->after > mapping + 1 ? ", " : "");
}

/* The new pair becomes the first, so that no comment is separated from its key. */
static void add_to_section(struct addition *a, size_t section)
{
    const struct ph_bytes text = ph_buf_view(&a->yaml->text);
    const struct ph_yaml_node *nodes = a->yaml->nodes.items;
    const struct ph_yaml_node *node = &nodes[section];
    const struct ph_yaml_node *key = &nodes[node->key];
    if (node->is_flow) {
        add_to_flow(a, section, true);
    } else if (node->kind == MAPPING) {
        a->edit.start = a->edit.end = line_end(text, node->inside > node->start ? node->inside : key->end);
        put_line(a, nodes[section + 1].column);
    } else if (nodes[PH_YAML_ROOT].is_flow) {
        a->edit.start = key->end;
        a->edit.end = node->end > node->start ? node->end : skip(text, key->end, " \t:");
        ph_buf_printf(a->text, ": {%s}", a->pair);
    } else {
        a->edit.start = skip_back(text, node->start, " \t");
        a->edit.end = line_end(text, node->end);
        ph_buf_append(a->text, text.ptr + node->end, a->edit.end - node->end);
        put_line(a, key->column + 2);
    }
}

/* Adds the section at AT, which is the start of a line or the end of the text. */
static void add_section(struct addition *a, size_t at)
{
    const struct ph_bytes text = ph_buf_view(&a->yaml->text);
    const char *newline = newline_of(text);
    const size_t indent = a->yaml->nodes.count > PH_YAML_ROOT + 1 ? a->yaml->nodes.items[2].column : 0;
    a->edit.start = a->edit.end = at;
    ph_buf_printf(a->text, "%s%s%*s%s:", starts_line(text, at) ? "" : newline, newline, (int)indent, "",
                  a->edit.section);
    put_line(a, indent + 2);
    ph_buf_str(a->text, newline);
}

int ph_yaml_add(struct ph_yaml_text *yaml, const char *section, const char *key, const char *value,
                const char *comment, struct ph_error *err)
{
    PH_LOCAL_BUF(pair, SIZE_MAX);
    PH_LOCAL_BUF(text, SIZE_MAX);
    PH_LOCAL(ph_yaml_text_fini) struct ph_yaml_text expected = {0};
    ph_buf_printf(&pair, "%s: %s", key, value);
    if (!ph_yaml_text_init(&expected, ph_buf_view(&pair))) {
        return ph_fail(err, PH_EBUG, "invalid YAML: %s", ph_buf_cstr(&pair));
    }
    const struct edit edit = {.section = section,
                              .key = key,
                              .value_in = &expected,
                              .value = ph_yaml_get(&expected, PH_YAML_ROOT, key)};
    struct addition a = {yaml, edit, ph_buf_cstr(&pair), comment, &text};
    const size_t present = ph_yaml_get(yaml, PH_YAML_ROOT, section);
    const struct ph_yaml_node *node = &yaml->nodes.items[present];
    const struct ph_yaml_node *root = &yaml->nodes.items[PH_YAML_ROOT];
    if (node->kind == ALIAS || node->is_aliased) {
        return ph_fail(err, PH_EINVALID, "an alias shares its section with another");
    }
    if (node->kind == SCALAR || node->kind == LIST) {
        return ph_fail(err, PH_EINVALID, "%s is not a section with keys", section);
    }
    if (present != 0) {
        add_to_section(&a, present);
    } else if (root->is_flow) {
        add_to_flow(&a, PH_YAML_ROOT, false);
    } else {
        add_section(&a, root->end);
        a.edit.text = ph_buf_view(&text);
        if (apply(yaml, &a.edit)) {
            return PH_OK;
        }
        /* A block scalar at the end of the file would have gained a line break. */
        ph_buf_clear(&text);
        add_section(&a, skip_back(ph_buf_view(&yaml->text), root->inside, " "));
    }
    a.edit.text = ph_buf_view(&text);
    return apply_or_fail(yaml, &a.edit, err);
}

/* ---- Comments ---- */

int ph_yaml_add_comment(struct ph_yaml_text *yaml, const char *line, struct ph_error *err)
{
    const size_t at = text_start(ph_buf_view(&yaml->text));
    PH_LOCAL_BUF(text, SIZE_MAX);
    ph_buf_printf(&text, "%s%s", line, newline_of(ph_buf_view(&yaml->text)));
    return apply_or_fail(yaml, &(struct edit){.start = at, .end = at, .text = ph_buf_view(&text)}, err);
}

int ph_yaml_remove_comment(struct ph_yaml_text *yaml, const char *line, struct ph_error *err)
{
    const struct ph_bytes text = ph_buf_view(&yaml->text);
    const size_t at = ph_yaml_find_line(text, line);
    if (line_end(text, at) != at + strlen(line)) {
        return PH_OK;
    }
    size_t end = next_line(text, at);
    /* A paragraph that has become empty leaves one blank line, not two. */
    const size_t blank = break_at(text, end);
    end += blank > 0 && at - skip_back(text, at, "\r\n") > blank ? blank : 0;
    return apply_or_fail(yaml, &(struct edit){.start = at, .end = end}, err);
}
