/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What people note about a mailbox, or about their account, by names: METADATA (RFC 5464).
 *
 * "/shared/..." is one value for all who may see the mailbox; "/private/..." is each user's own, nobody else sees it, and it goes with
 * the mailbox. "/private/specialuse" is computed: what the mailbox is for (mailbox/tree/uses.h); setting it gives uses.
 * Of the server "/shared/..." is the operator's word, and "/private/..." each user's own.
 *
 * Names are ASCII, in lower case here, and begin with one of the two words. Values are any octets; UTF-8 where Apache James has the
 * tables too.
 * Threads: any. Blocking: yes.
 */
#ifndef PH_MAILBOX_METADATA_H
#define PH_MAILBOX_METADATA_H

#include "mailbox/mailbox.h"

/* The folder of the server's private entries in which JMAP stores each identity as a JSON object. */
#define PH_METADATA_IDENTITIES "/private/vendor/posthouse/identities"

/* What the operator says. */
struct ph_metadata_rules {
    unsigned entries_max; /* of a mailbox: shared ones, and each user's own */
    unsigned value_max_bytes;
    const char *server_comment; /* "/shared/comment" of the server; NULL or "": none */
    const char *server_admin;   /* a URI */
};

struct ph_metadata_entry {
    struct ph_bytes name;
    struct ph_bytes value;
    bool has_value;
};

struct ph_metadata_names {
    const struct ph_bytes *names;
    size_t count;
    unsigned depth; /* levels below them that are asked for too; UINT_MAX: all */
};

/* Every entry that NAMES mean, once; with depth 0 those too that have no value. MAILBOX NULL: the server's. All in ARENA.
 * PH_EDENIED. */
int ph_metadata_get(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                    const struct ph_mailbox *mailbox, const struct ph_metadata_names *names,
                    const struct ph_metadata_rules *rules, struct ph_arena *arena,
                    struct ph_metadata_entry **out_entries, size_t *out_count,
                    struct ph_error *err) PH_MUST_USE;

enum ph_metadata_refusal {
    PH_METADATA_TAKEN,
    PH_METADATA_TOO_LONG,
    PH_METADATA_TOO_MANY,
    PH_METADATA_NO_PRIVATE, /* a mailbox of somebody else, in tables that Apache James has too */
    PH_METADATA_NO_USE,     /* "/private/specialuse": not one that this mailbox can have */
};

/* All of ENTRIES, or none; of several with one name the last. What has no value is removed. PH_EDENIED; *OUT_REFUSAL says what
 * else is wrong with them (PH_ELIMIT or PH_EINVALID). */
int ph_metadata_set(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                    const struct ph_mailbox *mailbox, const struct ph_metadata_entry *entries, size_t count,
                    const struct ph_metadata_rules *rules, enum ph_metadata_refusal *out_refusal,
                    struct ph_error *err) PH_MUST_USE;

/* Removes USER's private entries from the mailboxes of others. Call it before USER's record and rights are removed. */
int ph_metadata_forget_reader(struct ph_mailboxes *mailboxes, struct ph_id user,
                              struct ph_error *err) PH_MUST_USE;

/* How a feed (mailbox/feed.h) names an entry that was set: the mailbox (empty: the server), a NUL, the entry. */
struct ph_bytes ph_metadata_feed_name(struct ph_arena *arena, struct ph_bytes mailbox, struct ph_bytes entry);

/* Adds to PLAN that USER has private entries on another user's MAILBOX, so that a removal of USER finds them. */
void ph_metadata_list_for_reader(struct ph_id user, const struct ph_uuid *mailbox, struct ph_plan *plan);

#endif
