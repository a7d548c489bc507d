/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Is the store what it says it is? Looks at all of it, while it serves, and says what is wrong; repairs what follows
 * from something that is still right.
 *
 * What is looked at: the database's own structure; mailboxes against their names; the listings (messageIdTable,
 * pop3metadata) against imapUidTable, which is the truth, both ways; messageV3 and the rows of content against it; how
 * often content is referred to, and how much of each segment lives; each record of content in its segment: its header,
 * or with is_full every octet of it. Records whose commits the database has lost are reported too (check_segments.c).
 *
 * Nothing stands still for it: a page of rows is one read, of one moment, that ends before the page is looked at. What
 * seems wrong is read again before it is reported. A repair is a plan like any other, with its own condition, and
 * what it repaired is read once more before it is called repaired.
 *
 * What a repair never does: delete a message that somebody has. One whose content is damaged or gone stays listed (POP3 says
 * [SYS/PERM] for it), since whoever expects it must learn of it, and since a backup may still have it. A message that only a
 * listing still knows of is put back. One that no mailbox and no listing knows, and content that no row refers to, nobody can
 * reach any more: they go where an administrator asks for it (is_removing), unless the database is damaged or a list had what was
 * nowhere else, for then it may be the rows that are lost. A delivery under way is neither: its rows are seen all at once.
 *
 * Threads: any, one check at a time. Blocking: for as long as it takes. The result is PH_OK also where much is
 * wrong; it fails only where it cannot go on.
 */
#ifndef PH_TASK_CHECK_H
#define PH_TASK_CHECK_H

#include "base/id.h"
#include "blob/segment/store.h"

/* X(NAME, "name", "what is wrong", "what --repair does about it") */
#define PH_CHECK_KINDS(X)                                                                                    \
    X(DATABASE, "database", "a database page is damaged",                                                    \
      "none: restore a backup, or use SQLite's .recover command")                                            \
    X(MAILBOX_ROW, "mailbox-row", "a mailbox's row by id is missing or does not match its row by name",      \
      "rewrites it from the row by name")                                                                    \
    X(MAILBOX_NAME, "mailbox-name", "a mailbox has no name, or its name refers to another mailbox",          \
      "restores its name, or removes the mailbox if it is empty")                                            \
    X(MAILBOX_UNKNOWN, "mailbox-unknown", "messages belong to an unknown mailbox",                           \
      "none: the owner is unknown")                                                                          \
    X(UID_COUNTER, "uid-counter", "a UID in use is higher than the mailbox's UID counter",                   \
      "raises the counter")                                                                                  \
    X(MESSAGE_LOST, "message-lost", "a listed message has no primary row",                                   \
      "restores the row from the listing and the message's own row or content")                              \
    X(LISTING_STALE, "listing-stale", "the UID listing contains a message that does not exist",              \
      "removes it from the listing")                                                                         \
    X(LISTING_MISSING, "listing-missing", "a message is missing from the UID listing",                       \
      "adds the missing entry")                                                                              \
    X(LISTING_DIFFERS, "listing-differs", "the UID listing does not match a message's primary row",          \
      "rewrites the listing entry")                                                                          \
    X(SUMMARY_STALE, "summary-stale",                                                                        \
      "a stored envelope and structure belong to no entry of the UID listing", "removes them")               \
    X(UID_TWICE, "uid-twice", "two messages in a mailbox have the same UID", "none: POP3 does not use UIDs") \
    X(MAILDROP_STALE, "maildrop-stale", "the maildrop lists a message that does not exist",                  \
      "removes it from the maildrop")                                                                        \
    X(MAILDROP_MISSING, "maildrop-missing", "a message is missing from the maildrop",                        \
      "adds the missing entry")                                                                              \
    X(MAILDROP_SIZE, "maildrop-size", "the maildrop lists the wrong size for a message",                     \
      "writes the correct size")                                                                             \
    X(MESSAGE_ROW, "message-row",                                                                            \
      "a message's mailbox row is incomplete, and the message has no row of its own",                        \
      "completes the row from the UID listing")                                                              \
    X(MESSAGE_DIFFERS, "message-differs", "a message's own row does not match its mailbox row",              \
      "writes the actual lengths if both rows refer to the same content")                                    \
    X(MESSAGE_NOWHERE, "message-nowhere", "a message is not in any mailbox",                                 \
      "removes it and its content, if removal is requested and the database is intact")                      \
    X(LENGTH, "length", "a message's recorded lengths do not match its content",                             \
      "writes the actual lengths")                                                                           \
    X(CONTENT_GONE, "content-gone", "a message's content has no row",                                        \
      "rebuilds the row from the segment record, if there is one; the message stays listed")                 \
    X(CONTENT_DAMAGED, "content-damaged", "a message's content cannot be read from its segment",             \
      "replaces it with --from BACKUP_DIRECTORY; the message stays listed")                                  \
    X(CONTENT_AWAY, "content-away", "the segment that holds a message's content is missing or truncated",    \
      "replaces it with --from BACKUP_DIRECTORY; or restore the complete file")                              \
    X(CONTENT_UNUSED, "content-unused", "content is not referenced by any message",                          \
      "removes it, if removal is requested and the database is intact")                                      \
    X(CONTENT_COUNT, "content-count", "the reference count of content is wrong", "corrects the count")       \
    X(SEGMENT_AWAY, "segment-away", "a segment that holds content is missing or truncated",                  \
      "replaces its content with --from BACKUP_DIRECTORY; until then POP3 replies [SYS/TEMP]")               \
    X(SEGMENT_COUNT, "segment-count", "a segment's count of live bytes is wrong", "corrects the count")      \
    X(COMMITS_LOST, "commits-lost", "a segment has records that have no row and were never deleted",         \
      "saves them under lost/ in the data directory; deliver them again, then remove the saved files")       \
    X(TEXT_INDEX, "text-index", "full-text index blocks are damaged: searches scan those messages instead",  \
      "resets the index, which the server then rebuilds")                                                    \
    X(QUEUE_RECORD, "queue-record", "the envelope of a message in the outbound queue is damaged",            \
      "none: the message is not sent; remove it with `posthouse queue delete`")

enum ph_check_kind {
#define PH_CHECK_ENUM(name, text, meaning, repair) PH_CHECK_##name,
    PH_CHECK_KINDS(PH_CHECK_ENUM)
#undef PH_CHECK_ENUM
        PH_CHECK_KIND_COUNT
};

const char *ph_check_kind_name(enum ph_check_kind kind);
const char *ph_check_kind_meaning(enum ph_check_kind kind);
const char *ph_check_kind_repair(enum ph_check_kind kind);

struct ph_check_counts {
    uint64_t mailboxes;
    uint64_t messages; /* in mailboxes */
    uint64_t contents;
    uint64_t rows_all; /* messages and contents there were when it began */
    uint64_t octets;   /* of content that was read */
    uint64_t found;
    uint64_t repaired;
};

/* One thing that is wrong, or was. Views live during the call. */
struct ph_check_finding {
    enum ph_check_kind kind;
    bool is_repaired;
    const struct ph_uuid *mailbox; /* NULL: says nothing of one; so for the others */
    const struct ph_uuid *message;
    const struct ph_uuid *content;
    uint32_t segment;  /* 0: none */
    struct ph_id user; /* whose mailbox it is, and its name; empty where unknown */
    struct ph_bytes name;
    const char *text; /* more about it; may be empty */
};

struct ph_check_options {
    struct ph_db *db;
    struct ph_blob_store *blobs;
    bool is_full; /* read all content */
    bool is_repairing;
    bool is_removing;          /* with that: also what belongs to nobody */
    uint64_t bytes_per_second; /* of content; 0: as fast as it goes */
    unsigned rest;             /* how much longer than it works it rests; 0: not at all */
    /* A failure ends the check with that result. */
    int (*found)(const struct ph_check_finding *finding, void *ctx, struct ph_error *err);
    /* The same, many times a second, but not while the database looks at its own structure, which also knows no rest. */
    int (*went_on)(const struct ph_check_counts *counts, void *ctx, struct ph_error *err);
    void *ctx;
};

int ph_check_run(const struct ph_check_options *options, struct ph_check_counts *out_counts,
                 struct ph_error *err) PH_MUST_USE;

#endif
