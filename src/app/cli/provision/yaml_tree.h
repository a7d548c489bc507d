/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads and writes the YAML of `apply` and `dump`. Pure.
 *
 * The reader makes the tree that admin/operations/provision/provision.h describes. Every scalar but a null stays a text, so "no" and
 * "007" keep their spelling. Aliases and merge keys are resolved, and count toward the budgets with their whole size.
 */
#ifndef PH_APP_CLI_PROVISION_YAML_TREE_H
#define PH_APP_CLI_PROVISION_YAML_TREE_H

#include <jansson.h>

#include "base/buf.h"

enum {
    PH_YAML_BYTES_MAX = 16 * 1024 * 1024,
    PH_YAML_NODES_MAX = 1000000, /* keys count too */
    PH_YAML_DEPTH_MAX = 8,
};

/* Reads TEXT, which is UTF-8 with LF line ends. PH_EINVALID, PH_ELIMIT: *OUT_LINE has the line, or 0 for the whole file. */
int ph_yaml_tree_read(struct ph_bytes text, json_t **out_root, unsigned *out_line,
                      struct ph_error *err) PH_MUST_USE;
/* Appends VALUE, which consists of objects, arrays, strings and booleans. An object in a list takes one line. */
int ph_yaml_write(json_t *value, struct ph_buf *out, struct ph_error *err) PH_MUST_USE;

#endif
