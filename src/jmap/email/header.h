/* SPDX-License-Identifier: Apache-2.0 */
/* Header fields as properties: RFC 8621 sections 4.1.2 and 4.1.3. Pure functions. */
#ifndef PH_JMAP_HEADER_H
#define PH_JMAP_HEADER_H

#include <jansson.h>

#include "base/bytes.h"
#include "base/error.h"

enum ph_jmap_form { /* by | where several are allowed */
                    PH_JMAP_RAW = 1,
                    PH_JMAP_TEXT = 2,
                    PH_JMAP_ADDRESSES = 4,
                    PH_JMAP_GROUPED_ADDRESSES = 8,
                    PH_JMAP_MESSAGE_IDS = 16,
                    PH_JMAP_DATE = 32,
                    PH_JMAP_URLS = 64,
};

struct ph_jmap_header_property {
    struct ph_bytes name; /* of the field */
    enum ph_jmap_form form;
    bool is_all; /* every field of the name */
};

/* "header:List-Post:asURLs", or a name of its own such as "from". PH_ENOTFOUND: it means no field; PH_EINVALID: a form that the field
 * cannot have. Views are PROPERTY's. */
int ph_jmap_header_parse(const char *property, struct ph_jmap_header_property *out_property) PH_MUST_USE;

/* The value among FIELDS, a new reference: null where there is none. Lists end behind 20,000 items in all. */
json_t *ph_jmap_header_value(struct ph_bytes fields, const struct ph_jmap_header_property *property);
/* [{name, value}], raw. */
json_t *ph_jmap_headers(struct ph_bytes fields);

#endif
