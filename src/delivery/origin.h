/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The origin of a message. An entry point only describes it; the pipeline decides from origins.def what may happen to the message.
 */
#ifndef PH_DELIVERY_ORIGIN_H
#define PH_DELIVERY_ORIGIN_H

#include "base/id.h"
#include "mailbox/mailbox.h"

enum {
#define PH_ORIGIN_RULE(id, ...) PH_ORIGIN_BIT_##id,
#define PH_ORIGIN(...)
#include "delivery/origins.def"
    PH_ORIGIN_RULE_COUNT
};

enum ph_origin_rule {
#define PH_ORIGIN_RULE(id, ...) PH_ORIGIN_##id = 1 << PH_ORIGIN_BIT_##id,
#define PH_ORIGIN(...)
#include "delivery/origins.def"
};

enum ph_entry {
    PH_ENTRY_UNKNOWN, /* of a queued message whose record is damaged */
#define PH_ORIGIN_RULE(...)
#define PH_ORIGIN(id, ...) PH_ENTRY_##id,
#include "delivery/origins.def"
    PH_ENTRY_COUNT
};

struct ph_entry_info {
    const char *name;
    const char *milter_protocol; /* NULL: no milter sees it */
    const char *source;
    unsigned rules; /* of enum ph_origin_rule */
};
/* Returns the row of PH_ENTRY_UNKNOWN for any other number. */
const struct ph_entry_info *ph_entry_info(unsigned entry);
/* Reports whether ENTRY is trusted with any sender, or has checked it against a login, which IS_VERIFIED says. */
bool ph_origin_proves_sender(unsigned entry, bool is_verified);
/* Appends the tables of origins and rules, as Markdown. */
void ph_origins_put_table(struct ph_buf *out);

struct ph_origin {
    enum ph_entry entry;
    struct ph_id account; /* who is responsible: a user, "uid:N" for a local program, or nobody */
    struct ph_by
        by; /* the client, if any. Its `trace` is that of the message which caused this one, or NULL */
    struct ph_id owner; /* delivery/outgoing/owner.h. Only a report sets it; otherwise it is the account */
    bool has_proven_recipient; /* a report for the postmaster or for a proven sender; posters do not apply */
};

/* Returns the owner that stands for the domain of ADDRESS, or nobody if that has none. Its text is "@domain". */
struct ph_id ph_owner_of_domain(struct ph_bytes address);

static inline bool ph_owner_is_domain(struct ph_id owner)
{
    return ph_bytes_starts(owner.text, PH_BYTES("@"));
}

#endif
