/* SPDX-License-Identifier: Apache-2.0 */
/*
 * annotation: mailboxId / key -> value. What people note about a mailbox, by the name of the entry. A value that is not UTF-8
 * is in a column of its own, for James's is a text.
 *
 * The ids that are no mailbox's hold the records of accounts. Use account/records.h for those.
 */
#ifndef PH_STORE_ANNOTATION_H
#define PH_STORE_ANNOTATION_H

#include "db/db.h"

struct ph_annotation {
    struct ph_bytes key;
    struct ph_bytes value;
};

/* The entries whose key begins with PREFIX, by key (octets). EACH's first result that is not 0 ends it and is returned. Views
 * live during the call. */
int ph_store_annotation_list(struct ph_db *db, const struct ph_uuid *id, struct ph_bytes prefix,
                             int (*each)(const struct ph_annotation *annotation, void *ctx), void *ctx,
                             struct ph_error *err) PH_MUST_USE;
/* The same of ROWS that ANNOTATION_LIST gave. */
int ph_store_annotation_take(struct ph_rows *rows, struct ph_bytes prefix,
                             int (*each)(const struct ph_annotation *annotation, void *ctx), void *ctx,
                             struct ph_error *err) PH_MUST_USE;
/* In the place of the one that is there. */
void ph_store_annotation_put(struct ph_plan *plan, const struct ph_uuid *id,
                             const struct ph_annotation *annotation);
/* The same for a value in UTF-8, which a store that is not local deletes after SECONDS. */
void ph_store_annotation_put_expiring(struct ph_db *db, struct ph_plan *plan, const struct ph_uuid *id,
                                      const struct ph_annotation *annotation, unsigned seconds);
void ph_store_annotation_remove(struct ph_plan *plan, const struct ph_uuid *id, struct ph_bytes key);
/* Puts VALUE in STAGE, or removes the entry if VALUE is NULL. */
void ph_store_annotation_change(struct ph_plan *plan, enum ph_plan_stage stage, const struct ph_uuid *id,
                                struct ph_bytes key, const struct ph_bytes *value);
void ph_store_annotation_remove_all(struct ph_plan *plan, const struct ph_uuid *id);

/* The annotations of ID whose keys start with PREFIX. */
struct ph_annotation_range {
    struct ph_uuid id;
    struct ph_bytes prefix;
};
/* Removes the annotations of RANGE. */
int ph_store_annotation_clear(struct ph_db *db, struct ph_annotation_range range,
                              struct ph_error *err) PH_MUST_USE;

/* A mark is an entry that expires. Its key starts with "#", and its value is the Unix time of its expiry in milliseconds.
 * Sets the mark for SECONDS, but for a year at most. Without transactions, it is written after the rest of PLAN. */
void ph_store_mark_set(struct ph_db *db, struct ph_plan *plan, const struct ph_uuid *id, struct ph_bytes key,
                       int64_t now_ms, uint64_t seconds);

#endif
