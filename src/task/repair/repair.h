/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Repairs of a store that several nodes write to, and the driver that runs them.
 *
 * Every repair works the same way. It scans tables and collects suspects: rows that look inconsistent. A write in
 * flight also looks inconsistent, so the driver waits before the repair verifies the suspects. The repair then fixes
 * and reports those that are still wrong. The driver owns the rate limit, the list of suspects, the delay,
 * checkpoints, retries, counts and progress reports.
 *
 * The embedded store needs none of these repairs; task/check/check.h checks it.
 *
 * Threads: any; the header of each repair states whether it may run on several nodes concurrently.
 * Blocking: until the scan ends or a callback fails.
 */
#ifndef PH_TASK_REPAIR_H
#define PH_TASK_REPAIR_H

#include "blob/blob.h"
#include "mailbox/mailbox.h"

enum { PH_REPAIR_TABLES = 2, PH_REPAIR_DETAILS_MAX = 5 };

/* The stores that a repair applies to. */
enum ph_repair_scope {
    PH_REPAIR_ANY_KEYSPACE,
    PH_REPAIR_JAMES_KEYSPACE, /* shared with Apache James */
    PH_REPAIR_OWN_CONTENT,    /* Posthouse alone refers to the content */
};

/* The members of a finding that a repair sets. */
enum {
    PH_REPAIR_HAS_NAME = 1, /* user and name */
    PH_REPAIR_HAS_MAILBOX = 2,
    PH_REPAIR_HAS_MESSAGE = 4,
    PH_REPAIR_HAS_BLOB = 8,
};

struct ph_repair_kind {
    const char *name;
    const char *problem;
    const char *action; /* what the repair does about it; NULL: not reported */
};
/* Expands one line of a repair's list of kinds to a struct ph_repair_kind. */
#define PH_REPAIR_KIND(constant, name, problem, action) {name, problem, action},

struct ph_repair_finding {
    unsigned kind; /* index into the repair's kinds */
    bool is_repaired;
    struct ph_id user; /* user and name are valid only during the callback */
    struct ph_bytes name;
    struct ph_uuid mailbox;
    struct ph_uuid message;
    struct ph_uuid blob;
    int64_t details[PH_REPAIR_DETAILS_MAX]; /* named by the repair's detail_names */
};

struct ph_repair_counts {
    uint64_t rows[PH_REPAIR_TABLES]; /* read in this run; named by the repair's row_names */
    uint64_t suspected;              /* looked wrong in the scan */
    uint64_t found;                  /* still wrong when verified */
    uint64_t repaired;
    double part; /* fraction done, from 0 to 1; 0: unknown */
    bool was_resumed;
};

struct ph_repair_options {
    struct ph_db *db;
    struct ph_blob_store *blobs;
    struct ph_mailboxes *mailboxes;
    const struct ph_clock *clock;
    bool is_dry_run;          /* write nothing, not even a checkpoint */
    bool restarts;            /* discard the checkpoint of an interrupted run */
    bool ignores_checkpoint;  /* scan everything, and neither read nor write the checkpoint */
    unsigned rows_per_second; /* 0: no limit */
    uint64_t within_ms;       /* a scrub exceeds the rate to finish in this time; 0: not a scrub */
    unsigned parts; /* splits the token ring into so many equal ranges; 0: none. Needs resumes_by_token */
    unsigned part;  /* the range to scan, from 1 */
    unsigned recheck_ms;     /* delay before suspects are verified; 0: the repair's default */
    unsigned checkpoint_ms;  /* interval between checkpoints; 0: 15,000 */
    size_t suspects_max;     /* verified together; 0: the repair's default */
    uint64_t content_age_ms; /* orphans: younger content is kept; 0: one day */
    size_t filter_bytes;     /* orphans: 0: 64 MiB, for 50 million blobs; with more, some orphans remain */
    /* Either may be NULL. A result other than PH_OK ends the run. on_progress is called about once a second. */
    int (*on_finding)(const struct ph_repair_finding *finding, void *ctx, struct ph_error *err);
    int (*on_progress)(const struct ph_repair_counts *counts, void *ctx, struct ph_error *err);
    void *ctx;
};

struct ph_repair_run;

struct ph_repair {
    const char *name; /* of its command, its task and its checkpoint */
    enum ph_repair_scope scope;

    /* How it reports. The names are JSON members, so they are public. */
    const struct ph_repair_kind *kinds;
    unsigned members; /* PH_REPAIR_HAS_* */
    const char *detail_names[PH_REPAIR_DETAILS_MAX];
    const char *row_names[PH_REPAIR_TABLES];
    const char *total_name;    /* the total of `check` that its last row count supplies, or NULL */
    const char *repaired_name; /* a second name for the repaired count in progress reports, or NULL */

    /* How the driver runs it. */
    const char *const *passes; /* NULL-terminated; checkpoints store these names */
    bool resumes_by_token;     /* the driver saves checkpoints and retries a pass after a transient failure */
    unsigned recheck_ms;
    bool has_fixed_recheck; /* an administrator cannot change recheck_ms */
    size_t suspects_max;
    size_t suspect_bytes;
    size_t state_bytes; /* of its state, which starts with a struct ph_repair_run and is zeroed */

    /* Set up and release the rest of the state. Either may be NULL. */
    void (*init)(struct ph_repair_run *run);
    void (*fini)(struct ph_repair_run *run);
    /* Reads the rows of the current pass and passes suspects to the driver. */
    int (*scan)(struct ph_repair_run *run, struct ph_error *err);
    /* Examines the rows that scan has batched but not yet examined. May be NULL. */
    int (*flush)(struct ph_repair_run *run, struct ph_error *err);
    /* Reads COUNT suspects again, fixes those that are still wrong unless this is a dry run, and reports them. */
    int (*verify)(struct ph_repair_run *run, void *suspects, size_t count, struct ph_error *err);
};

/* All repairs, NULL-terminated. Each relies on what the earlier ones fix. */
extern const struct ph_repair *const ph_repairs[];

/* Returns NULL if no repair has that name. */
const struct ph_repair *ph_repair_find(const char *name);
/* Returns PH_EINVALID, with the reason, if REPAIR does not apply to the store of OPTIONS. */
int ph_repair_applies(const struct ph_repair *repair, const struct ph_repair_options *options,
                      struct ph_error *err) PH_MUST_USE;
/* Runs REPAIR, or fails like ph_repair_applies. *OUT_COUNTS is also set after a failure. */
int ph_repair_run(const struct ph_repair *repair, const struct ph_repair_options *options,
                  struct ph_repair_counts *out_counts, struct ph_error *err) PH_MUST_USE;

#endif
