/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mail brought to an account at another IMAP server: APPEND, with flags, keywords and internal dates. UIDs are the other
 * server's.
 *
 * Messages that are there already are skipped (export_present.h), so an interrupted export can be repeated.
 *
 * Life: begin; for each mailbox: mailbox; head, for every message; compare; message, octets..., message_end for those that it needs;
 * mailbox_end; end. Threads: one. Errors: PH_EUNAVAILABLE, PH_EDENIED (the login).
 */
#ifndef PH_TASK_EXPORT_REMOTE_H
#define PH_TASK_EXPORT_REMOTE_H

#include "migrate/export.h"
#include "migrate/imap/remote.h"

struct ph_remote_export;

struct ph_remote_export_options {
    const struct ph_remote_options *remote; /* stays */
    const char *spool_directory;
    uint64_t message_max_bytes;
    bool is_dry; /* nothing is changed there */
    void (*problem)(void *ctx, const char *where, const char *text);
    void *ctx;
};

struct ph_remote_export_counts {
    uint64_t brought;
    uint64_t present;
    uint64_t flagged; /* of these, given flags that they had not */
    uint64_t failed;
};

int ph_remote_export_begin(const struct ph_remote_export_options *options,
                           struct ph_remote_export **out_export, struct ph_error *err) PH_MUST_USE;
void ph_remote_export_end(struct ph_remote_export **export);

/* Makes it where it is not there. PH_EINVALID: the server takes no such mailbox; it is then left out. */
int ph_remote_export_mailbox(struct ph_remote_export *export, struct ph_bytes name, bool is_subscribed,
                             struct ph_error *err) PH_MUST_USE;
/* Registers each message once, by UID. MESSAGE_ID is its field's value. */
void ph_remote_export_head(struct ph_remote_export *export, const struct ph_export_message *message,
                           struct ph_bytes message_id);
/* Calls NEEDS, with the context of the options, for each message to upload or to compare by content. One that is there gets the flags
 * that it lacks. */
int ph_remote_export_compare(struct ph_remote_export *export, void (*needs)(void *ctx, uint64_t uid),
                             struct ph_error *err) PH_MUST_USE;
int ph_remote_export_message(struct ph_remote_export *export, const struct ph_export_message *message,
                             struct ph_error *err) PH_MUST_USE;
int ph_remote_export_octets(struct ph_remote_export *export, struct ph_bytes octets,
                            struct ph_error *err) PH_MUST_USE;
int ph_remote_export_message_end(struct ph_remote_export *export, bool is_whole,
                                 struct ph_error *err) PH_MUST_USE;
int ph_remote_export_mailbox_end(struct ph_remote_export *export, struct ph_remote_export_counts *out_counts,
                                 struct ph_error *err) PH_MUST_USE;

#endif
