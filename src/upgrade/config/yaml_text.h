/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A YAML document that is edited as text, so that its comments and layout stay.
 *
 * Each edit is parsed again and compared with the document before it. If anything else has changed, the edit fails with PH_EINVALID
 * and the text stays. A node is named by its number, which is valid until the next edit; 0 is no node. Threads: one at a time.
 */
#ifndef PH_UPGRADE_CONFIG_YAML_TEXT_H
#define PH_UPGRADE_CONFIG_YAML_TEXT_H

#include "base/array.h"
#include "base/buf.h"

enum { PH_YAML_ROOT = 1 };

struct ph_yaml_node;

struct ph_yaml_text {
    struct ph_buf text;
    PH_ARRAY(struct ph_yaml_node) nodes;
    unsigned edits;
    bool is_too_complex; /* why init has failed: the depth, or the number of anchors */
};

/* Copies TEXT, which is UTF-8. Returns false unless it is empty or one mapping of limited depth. Call fini in both cases. */
bool ph_yaml_text_init(struct ph_yaml_text *yaml, struct ph_bytes text) PH_MUST_USE;
void ph_yaml_text_fini(struct ph_yaml_text *yaml);

/* Returns the value of KEY in MAPPING, or 0, also if MAPPING is something else. These three follow an alias. */
size_t ph_yaml_get(const struct ph_yaml_text *yaml, size_t mapping, const char *key);
/* Returns the item of LIST after PREVIOUS, or the first if that is 0. */
size_t ph_yaml_next_item(const struct ph_yaml_text *yaml, size_t list, size_t previous);
/* Returns "" for anything but a scalar. */
const char *ph_yaml_scalar(const struct ph_yaml_text *yaml, size_t node);

/* Both take a result of ph_yaml_get. Removing keeps the comments around the pair. */
int ph_yaml_remove(struct ph_yaml_text *yaml, size_t value, struct ph_error *err) PH_MUST_USE;
int ph_yaml_rename(struct ph_yaml_text *yaml, size_t value, const char *key,
                   struct ph_error *err) PH_MUST_USE;

/* Adds KEY to a top-level SECTION, which may be missing or empty. VALUE is YAML in flow style. Flow mappings get no COMMENT. */
int ph_yaml_add(struct ph_yaml_text *yaml, const char *section, const char *key, const char *value,
                const char *comment, struct ph_error *err) PH_MUST_USE;

/* Returns the offset of the first line of TEXT that starts with START, or the length of TEXT. */
size_t ph_yaml_find_line(struct ph_bytes text, const char *start);
/* Adds LINE at the top. */
int ph_yaml_add_comment(struct ph_yaml_text *yaml, const char *line, struct ph_error *err) PH_MUST_USE;
/* Removes the first line that equals LINE, if there is one. */
int ph_yaml_remove_comment(struct ph_yaml_text *yaml, const char *line, struct ph_error *err) PH_MUST_USE;

#endif
