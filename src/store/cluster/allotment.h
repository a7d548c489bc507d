/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the partition of a mailbox in messageIdTable has beside its messages, in profile `deferred`. There the column uid is no
 * UID but the key of the row, which says when the row was made:
 *
 *     uid             the row is
 *     the lowest      the mailbox's own: HIGHESTMODSEQ (modSeq), UIDNEXT (imapUid), since when it is not known that all that
 *                     came has a UID (internalDate), and when the last batch was made (save_date)
 *     -MODSEQ         a batch: whatever got that MODSEQ (changes). It lives for PH_ALLOTMENT_DAYS
 *     above 0         a message, whose UID is imapUid, null until it has one; or, without a messageId, a mark: messages whose
 *                     flags are being changed or that are being deleted (changes), whether that is over (modSeq 0), and
 *                     the MODSEQ with which it was counted (above 0)
 *
 * All rows of a partition that are written by one statement are seen together on each replica: so a batch, the numbers that it gave and
 * the mailbox's own row are there all or not at all. Who gives them, and why nobody gets one twice: mailbox/deferred/allot.h.
 *
 * A row with a key that IMAP could have for a UID is one of profile lwt, and has it. From where on rows are read, so that nobody reads over what
 * was deleted long ago: store/cluster/list_floor.h.
 */
#ifndef PH_STORE_ALLOTMENT_H
#define PH_STORE_ALLOTMENT_H

#include "store/message/view.h"

enum { PH_ALLOTMENT_DAYS = 30, PH_ALLOTMENT_BATCHES = 99 /* that are read at once */ };

/* The lowest key of a row that is made at that time; no key is one that IMAP could have for a UID. Four thousand rows may be made
 * in a microsecond. */
#define PH_ALLOTMENT_FROM_US (1577836800ULL * 1000 * 1000) /* 2020-01-01 */
enum { PH_ALLOTMENT_KEY_BITS = 12 };
static inline uint64_t ph_allotment_key(uint64_t real_us)
{
    uint64_t key =
        real_us <= PH_ALLOTMENT_FROM_US ? 0 : (real_us - PH_ALLOTMENT_FROM_US) << PH_ALLOTMENT_KEY_BITS;
    return key < 1ULL << 32 ? 1ULL << 32 : key;
}
static inline uint64_t ph_allotment_key_us(uint64_t key)
{
    return PH_ALLOTMENT_FROM_US + (key >> PH_ALLOTMENT_KEY_BITS);
}

/* Of two keys, for qsort and bsearch. */
static inline int ph_allotment_key_compare(const void *a, const void *b)
{
    uint64_t left = *(const uint64_t *)a;
    uint64_t right = *(const uint64_t *)b;
    return left < right ? -1 : left > right;
}

/* One message of a batch or a mark. */
struct ph_allotted {
    uint64_t key;
    uint32_t uid; /* 0: not known */
    bool is_new;  /* the batch gave it its UID */
    bool is_gone; /* of a mark: it is being deleted */
};

/* Encodes COUNT of them in ARENA; and the other way, where what is no such list is an empty one. */
struct ph_bytes ph_allotted_encode(struct ph_arena *arena, const struct ph_allotted *list, size_t count);
size_t ph_allotted_decode(struct ph_bytes changes, struct ph_arena *arena, struct ph_allotted **out_list);

/* In a list that is in the order of keys; NULL: it is not there. */
const struct ph_allotted *ph_allotted_find(const struct ph_allotted *list, size_t count, uint64_t key);

struct ph_allotment_batch {
    uint64_t modseq;
    struct ph_allotted *list;
    size_t count;
};

struct ph_allotment {
    uint64_t modseq; /* HIGHESTMODSEQ; 0: nobody has looked yet */
    uint64_t uid_next;
    uint64_t since_ms;
    uint64_t made_ms;
    struct ph_allotment_batch batches[PH_ALLOTMENT_BATCHES]; /* the latest first */
    size_t batch_count;
};

/* The mailbox's own row and its batches behind MODSEQ. IS_EVERYWHERE: from a quorum of every datacenter, which has it then. */
struct ph_db_read ph_store_allotment_read(const struct ph_uuid *mailbox, uint64_t modseq, bool is_everywhere,
                                          struct ph_value out_params[2]);
/* The mailbox's own row and its last batch. Never read the row alone: a read repair would copy it to a replica without that batch. */
struct ph_db_read ph_store_allotment_read_last(const struct ph_uuid *mailbox, bool is_everywhere,
                                               struct ph_value out_params[2]);
int ph_store_allotment_take(struct ph_rows *rows, struct ph_arena *arena, struct ph_allotment *out_allotment,
                            struct ph_error *err) PH_MUST_USE;

/* All batches behind MODSEQ that are kept, the latest first: EACH returns false to end it. *OUT_MODSEQ: the latest there is. */
int ph_store_allotment_history(struct ph_db *db, const struct ph_uuid *mailbox, uint64_t modseq,
                               bool (*each)(const struct ph_allotment_batch *batch, void *ctx), void *ctx,
                               uint64_t *out_modseq, struct ph_error *err) PH_MUST_USE;

/* The mailbox's own row, from a quorum of every datacenter. */
int ph_store_allotment_get(struct ph_db *db, const struct ph_uuid *mailbox, struct ph_arena *arena,
                           struct ph_allotment *out_allotment, struct ph_error *err) PH_MUST_USE;

/* A message, or a mark. */
struct ph_allotment_row {
    struct ph_message_viewed message; /* its uid is the key; of a mark nothing else stands */
    bool is_mark;
    bool is_over;
    bool is_counted;         /* a mark of the past; message.modseq says by which batch */
    bool is_dropped;         /* the reader's: a row too many */
    uint32_t uid;            /* 0: none yet */
    struct ph_bytes changes; /* of a mark; lives during the call */
};

/* Rows from key FIRST to LAST. */
struct ph_db_read ph_store_allotment_list(const struct ph_uuid *mailbox, uint64_t first, uint64_t last,
                                          bool is_everywhere, struct ph_value out_params[3]);
/* Those of COUNT keys; the parameters are ARENA's. */
struct ph_db_read ph_store_allotment_list_of(const struct ph_uuid *mailbox, const uint64_t *keys,
                                             size_t count, bool is_everywhere, struct ph_arena *arena);
/* EACH's first result that is not PH_OK ends it and is returned. */
int ph_store_allotment_list_take(struct ph_rows *rows,
                                 int (*each)(const struct ph_allotment_row *row, void *ctx,
                                             struct ph_error *err),
                                 void *ctx, struct ph_error *err) PH_MUST_USE;

/* ---- A keyspace that had another profile ---- */

/* In `settings`: a time behind all that was done under it, in milliseconds. */
#define PH_ALLOTMENT_BEGUN "deferred_since"

/* 0: it never had. */
int ph_store_allotment_begun(struct ph_db *db, uint64_t *out_ms, struct ph_error *err) PH_MUST_USE;

/* ---- A batch: for ph_db_apply_whole, in this order ---- */

/* The mailbox's own row from BEFORE to AFTER; the plan fails with PH_ECONFLICT where another batch came between. */
void ph_store_allotment_advance(struct ph_plan *plan, const struct ph_uuid *mailbox,
                                const struct ph_allotment *before, const struct ph_allotment *after);
void ph_store_allotment_add_batch(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t modseq,
                                  const struct ph_allotted *list, size_t count);
/* UID 0: it has one. */
void ph_store_allotment_number(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t key,
                               uint32_t uid, uint64_t modseq);
void ph_store_allotment_count_mark(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t key,
                                   uint64_t modseq);

/* ---- A mark ---- */

/* Before anything else of PLAN is written, and when all is. */
void ph_store_allotment_mark(struct ph_plan *plan, const struct ph_uuid *mailbox, uint64_t key,
                             const struct ph_allotted *list, size_t count);

#endif
