/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes names and mailboxes agree again, in a store that several nodes write to: mailboxPathV3, which leads from a name to a
 * mailbox, against mailbox, which says the name of an id. A creation, a renaming or a deletion that was cut in two leaves the
 * one without the other.
 *
 * All names are looked at, then all mailboxes. Traffic looks like inconsistency, so what seems wrong is read again some time
 * later, from every datacenter, and only what is wrong then is reported and mended; and it is read and mended until nothing is wrong with it.
 * No mail is deleted: a mailbox that has some and no name gets its name back, or one like it where another has that by now.
 *
 * Threads: any; it may run on several nodes at once. Blocking: for as long as it takes.
 */
#ifndef PH_TASK_FIX_MAILBOXES_H
#define PH_TASK_FIX_MAILBOXES_H

#include "store/mailbox/path.h"

/* X(NAME, "name", "what is wrong", "what is done about it") */
#define PH_FIX_MAILBOXES_KINDS(X)                                                                        \
    X(UNKNOWN, "mailbox-unknown", "a name leads to a mailbox that is not there by its id",               \
      "adds the mailbox")                                                                                \
    X(MISNAMED, "mailbox-misnamed", "a mailbox says another name than leads to it", "corrects the name") \
    X(TWO_NAMES, "mailbox-two-names", "two names lead to one mailbox", "removes the one it had before")  \
    X(NAMELESS, "mailbox-nameless", "no name leads to a mailbox that has messages", "gives it a name")   \
    X(GHOST, "mailbox-ghost", "a mailbox that was deleted is there by its id", "removes it")

enum ph_fix_mailboxes_kind {
    PH_FIX_MAILBOXES_NONE,
#define PH_FIX_MAILBOXES_ENUM(name, text, meaning, repair) PH_FIX_MAILBOXES_##name,
    PH_FIX_MAILBOXES_KINDS(PH_FIX_MAILBOXES_ENUM)
#undef PH_FIX_MAILBOXES_ENUM
};

const char *ph_fix_mailboxes_kind_name(enum ph_fix_mailboxes_kind kind);
const char *ph_fix_mailboxes_kind_repair(enum ph_fix_mailboxes_kind kind);

struct ph_fix_mailboxes_finding {
    enum ph_fix_mailboxes_kind kind;
    bool is_fixed;
    const struct ph_mailbox_row *mailbox;
};

struct ph_fix_mailboxes_counts {
    uint64_t names; /* read */
    uint64_t mailboxes;
    uint64_t doubted; /* seemed wrong at first sight */
    uint64_t found;   /* and at second */
    uint64_t fixed;
    double part; /* how much of all is behind it, from 0 to 1 */
};

struct ph_fix_mailboxes_options {
    struct ph_db *db;
    const struct ph_clock *clock;
    bool is_dry_run;
    unsigned rows_per_second; /* 0: as fast as it goes */
    uint64_t within_ms;       /* faster where it would take longer than that; 0: never */
    unsigned second_look_ms;  /* between the two looks; 0: 10,000 */
    /* Each may be NULL. What they return that is not PH_OK ends the task. */
    int (*found)(const struct ph_fix_mailboxes_finding *finding, void *ctx, struct ph_error *err);
    int (*went_on)(const struct ph_fix_mailboxes_counts *counts, void *ctx,
                   struct ph_error *err); /* every second or so */
    void *ctx;
};

/* PH_EINVALID: the store is not one that needs it. */
int ph_fix_mailboxes_check(const struct ph_fix_mailboxes_options *options, struct ph_error *err) PH_MUST_USE;
/* The same. */
int ph_fix_mailboxes_run(const struct ph_fix_mailboxes_options *options,
                         struct ph_fix_mailboxes_counts *out_counts, struct ph_error *err) PH_MUST_USE;

#endif
