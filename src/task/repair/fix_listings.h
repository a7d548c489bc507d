/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes mailboxes list the messages they have, in a store that several nodes write to: messageIdTable, by which a mailbox is
 * listed, against imapUidTable, the truth. A delivery, a deletion or a change of flags that was cut in two leaves a message listed that
 * is not there, one that is there and not listed, or flags that are behind.
 *
 * All mailboxes' lists are read, then all messages, both from the last place that was settled when the task ran before. Traffic looks like
 * inconsistency, so what seems wrong is read again some time later, from every datacenter, and only what is wrong then is reported and mended; and it is
 * read once more before it is called repaired. Maildrops are task/repair/fix_pop3.h's, names of mailboxes task/repair/fix_mailboxes.h's.
 *
 * Threads: any; it may run on several nodes at once. Blocking: for as long as it takes.
 */
#ifndef PH_TASK_FIX_LISTINGS_H
#define PH_TASK_FIX_LISTINGS_H

#include "mailbox/mailbox.h"

/* X(NAME, "name", "what is wrong", "what is done about it") */
#define PH_FIX_LISTINGS_KINDS(X)                                                                                     \
    X(STALE, "listing-stale", "a mailbox lists a message that is not there", "removes it from the list")             \
    X(DIFFERS, "listing-differs", "a mailbox lists other flags than a message has",                                  \
      "writes those that it has")                                                                                    \
    X(MISSING, "listing-missing", "a message is missing in the list of its mailbox",                                 \
      "adds it, unless another has its UID")                                                                         \
    X(HIDDEN, "listing-hidden", "a mailbox has a message below the floor from which it is listed",                   \
      "has it listed all the same")                                                                                  \
    X(RETURNED, "listing-returned",                                                                                  \
      "a message that was expunged longer than gc_grace_seconds ago is there: a replica missed it, or it broke off", \
      "nothing: its user may delete it again; have `nodetool repair` come round in time")

enum ph_fix_listings_kind {
    PH_FIX_LISTINGS_NONE,
#define PH_FIX_LISTINGS_ENUM(name, text, meaning, repair) PH_FIX_LISTINGS_##name,
    PH_FIX_LISTINGS_KINDS(PH_FIX_LISTINGS_ENUM)
#undef PH_FIX_LISTINGS_ENUM
};

const char *ph_fix_listings_kind_name(enum ph_fix_listings_kind kind);
const char *ph_fix_listings_kind_repair(enum ph_fix_listings_kind kind);

struct ph_fix_listings_finding {
    enum ph_fix_listings_kind kind;
    bool is_fixed;
    struct ph_uuid mailbox;
    struct ph_uuid message;
    uint64_t uid;
};

struct ph_fix_listings_counts {
    uint64_t listed; /* rows of lists that were read in this run */
    uint64_t messages;
    uint64_t doubted; /* seemed wrong at first sight */
    uint64_t found;   /* and at second */
    uint64_t fixed;
    double part; /* how much of all is behind it, from 0 to 1 */
    bool was_resumed;
};

struct ph_fix_listings_options {
    struct ph_mailboxes *mailboxes;
    const struct ph_clock *clock;
    bool is_dry_run;          /* nothing is written, not even how far it came */
    bool starts_anew;         /* not where the last run stopped */
    unsigned rows_per_second; /* 0: as fast as it goes */
    uint64_t within_ms;       /* faster where it would take longer than that; 0: never */
    unsigned second_look_ms;  /* between the two looks; 0: 10,000 */
    unsigned save_ms;         /* between two notes of how far it is; 0: 15,000 */
    /* Each may be NULL. What they return that is not PH_OK ends the task; the next run goes on from there. */
    int (*found)(const struct ph_fix_listings_finding *finding, void *ctx, struct ph_error *err);
    int (*went_on)(const struct ph_fix_listings_counts *counts, void *ctx,
                   struct ph_error *err); /* every second or so */
    void *ctx;
};

/* PH_EINVALID: the store is not one that needs it. */
int ph_fix_listings_check(const struct ph_fix_listings_options *options, struct ph_error *err) PH_MUST_USE;
/* The same. A failure of Cassandra is waited out for a minute. */
int ph_fix_listings_run(const struct ph_fix_listings_options *options,
                        struct ph_fix_listings_counts *out_counts, struct ph_error *err) PH_MUST_USE;

#endif
