/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The message that warns a user of a full account. An administrator's subject and text may have the placeholders {percent}, {used},
 * {limit} and {user}; "{{" is a brace. Pure functions.
 */
#ifndef PH_DELIVERY_QUOTA_TEXT_H
#define PH_DELIVERY_QUOTA_TEXT_H

#include "base/buf.h"
#include "delivery/language/catalog.h"

struct ph_quota;

enum { PH_QUOTA_FIELD_BYTES_MAX = 500, PH_QUOTA_TEXT_BYTES_MAX = 16384 };

/* UTF-8 that passed the checks below. An empty member selects the built-in one. */
struct ph_quota_template {
    struct ph_bytes from;
    struct ph_bytes subject;
    struct ph_bytes text;
};

/* These return PH_EINVALID with the cause. */
int ph_quota_template_check_from(struct ph_bytes from, struct ph_error *err) PH_MUST_USE;
int ph_quota_template_check_subject(struct ph_bytes subject, struct ph_error *err) PH_MUST_USE;
int ph_quota_template_check_text(struct ph_bytes text, struct ph_error *err) PH_MUST_USE;

struct ph_quota_letter {
    const char *hostname;
    uint64_t now_us;
    struct ph_bytes address; /* of the user */
    const struct ph_quota *quota;
    struct ph_wording wording;
};
/* Appends the whole message. */
void ph_quota_letter_put(struct ph_buf *out, const struct ph_quota_template *template,
                         const struct ph_quota_letter *letter);

#endif
