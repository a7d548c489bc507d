/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds the messages of an export that a mailbox on another IMAP server already has. Each message there stands for one message here.
 *
 * A Message-ID and an internal date identify a message if each side has exactly one with both. Otherwise the content decides among the
 * messages with that Message-ID, or among those without one. Some servers rewrite what they store, so a message with a Message-ID also
 * counts as present if the server has at least as many with that Message-ID and date.
 *
 * Life: zero; add for each message, by UID; compare; by_content for each undecided message; fini. Threads: one. Blocking: yes.
 */
#ifndef PH_MIGRATE_EXPORT_PRESENT_H
#define PH_MIGRATE_EXPORT_PRESENT_H

#include "base/array.h"
#include "migrate/export.h"
#include "migrate/imap/remote_listing.h"

enum ph_export_fate { PH_EXPORT_MISSING, PH_EXPORT_PRESENT, PH_EXPORT_UNDECIDED };

struct ph_export_key {
    uint64_t name;   /* ph_remote_message_name */
    uint64_t digest; /* ph_export_digest; 0: not known */
    int64_t date_s;
    size_t index;
    bool is_taken;
};

struct ph_export_head {
    uint64_t uid;
    struct ph_message_kept kept; /* borrowed */
    struct ph_export_key key;
    enum ph_export_fate fate;
    bool is_counted;                      /* present even if no content is equal */
    const struct ph_remote_listed *there; /* its copy, if that is known */
};

struct ph_export_present {
    PH_ARRAY(struct ph_export_head) heads;
    PH_ARRAY(struct ph_export_key) theirs;
    const struct ph_remote_listing *listing;
};

void ph_export_present_add(struct ph_export_present *present, const struct ph_export_message *message,
                           struct ph_bytes message_id);
/* Sets the fates, and downloads what the undecided messages may equal. LISTING is the selected mailbox, and is borrowed.
 * PH_EDENIED: the server did not send all of that, and the fates are valid anyway. */
int ph_export_present_compare(struct ph_export_present *present, struct ph_remote *remote,
                              const struct ph_remote_listing *listing, struct ph_error *err) PH_MUST_USE;
/* Returns the message with UID after deciding its fate, or NULL. */
const struct ph_export_head *ph_export_present_by_content(struct ph_export_present *present, uint64_t uid,
                                                          uint64_t digest);
void ph_export_present_fini(struct ph_export_present *present);

#define PH_EXPORT_DIGEST_EMPTY UINT64_C(14695981039346656037)

/* Adds BYTES to DIGEST. It ignores what Dovecot changes: carriage returns, and a NUL that becomes 0x80. */
uint64_t ph_export_digest(uint64_t digest, struct ph_bytes bytes);

#endif
