/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mailbox, a mailbox's own row by its id, and mailboxPathV3, the index by name: (namespace, user) / mailboxName -> mailboxId,
 * uidvalidity. The namespace is always #private. mailbox/tree/catalog.h keeps them in agreement.
 */
#ifndef PH_STORE_MAILBOX_PATH_H
#define PH_STORE_MAILBOX_PATH_H

#include "base/id.h"
#include "db/db.h"

struct ph_mailbox_row {
    struct ph_uuid id;
    struct ph_id user;
    struct ph_bytes name;
    uint32_t uid_validity;
};

/* Fills id and uid_validity of *ROW by its user and name. PH_ENOTFOUND. */
int ph_store_mailbox_get(struct ph_db *db, struct ph_mailbox_row *row, struct ph_error *err) PH_MUST_USE;

/* The same in two steps, for ph_db_query_each; PARAMS lives as long as the read. */
struct ph_db_read ph_store_mailbox_read(const struct ph_mailbox_row *row, struct ph_value params[2]);
int ph_store_mailbox_take(struct ph_rows *rows, struct ph_mailbox_row *row, struct ph_error *err) PH_MUST_USE;

/* Every mailbox of USER by name; EACH's first result that is not 0 ends it and is returned. The row's views live
 * during the call. */
int ph_store_mailbox_list(struct ph_db *db, struct ph_id user,
                          int (*each)(const struct ph_mailbox_row *row, void *ctx), void *ctx,
                          struct ph_error *err) PH_MUST_USE;
/* The same of ROWS that MAILBOX_PATH_LIST gave for USER. */
int ph_store_mailbox_list_take(struct ph_rows *rows, struct ph_id user,
                               int (*each)(const struct ph_mailbox_row *row, void *ctx), void *ctx,
                               struct ph_error *err) PH_MUST_USE;

/* By the id that ROW has, also in two steps; the texts are ARENA's. PH_ENOTFOUND. */
int ph_store_mailbox_get_by_id(struct ph_db *db, struct ph_arena *arena, struct ph_mailbox_row *row,
                               struct ph_error *err) PH_MUST_USE;
/* The same on Cassandra, with the timestamp of its name. */
int ph_store_mailbox_get_dated(struct ph_db *db, struct ph_arena *arena, struct ph_mailbox_row *row,
                               uint64_t *out_written_us, struct ph_error *err) PH_MUST_USE;
struct ph_db_read ph_store_mailbox_by_id_read(const struct ph_uuid *id, struct ph_value params[1]);
int ph_store_mailbox_by_id_take(struct ph_rows *rows, struct ph_arena *arena, struct ph_mailbox_row *row,
                                struct ph_error *err) PH_MUST_USE;

/* IF_EXISTS: 0, or the class with which the plan fails where the name is taken; with 0 the row that is there stays. */
void ph_store_mailbox_add(struct ph_plan *plan, const struct ph_mailbox_row *row, int if_exists);
/* The same with two options for Cassandra: no check of the name, and a timestamp other than 0 for the own row. */
void ph_store_mailbox_create(struct ph_plan *plan, const struct ph_mailbox_row *row, int if_exists,
                             bool is_unconditional, uint64_t written_us);
/* Each writes one of the two rows, on Cassandra. The plan of the first fails with PH_ECONFLICT if the name is taken. */
void ph_store_mailbox_add_name(struct ph_plan *plan, const struct ph_mailbox_row *row);
void ph_store_mailbox_set_by_id_at(struct ph_plan *plan, const struct ph_mailbox_row *row,
                                   uint64_t written_us);
/* ROW as it was read, or is made: the mailbox has a name when the plan is done, even if it was deleted or renamed since; the
 * plan fails with PH_EBUSY where another mailbox has the name by now. Only of a store that is local. */
void ph_store_mailbox_keep(struct ph_plan *plan, const struct ph_mailbox_row *row);
/* A UIDVALIDITY for a mailbox without messages; the plan fails with PH_ECONFLICT where it has some, or where the name is
 * another mailbox's. */
void ph_store_mailbox_set_uid_validity(struct ph_plan *plan, const struct ph_mailbox_row *row);
/* NEW has the id and uid_validity of OLD; the plan fails with PH_ECONFLICT where the new name is taken. */
void ph_store_mailbox_rename(struct ph_plan *plan, const struct ph_mailbox_row *old,
                             const struct ph_mailbox_row *new, bool is_own_row_first);
/* Gives the mailbox with ROW's id to ROW's user. With ADDS_PATH, the plan fails with PH_ECONFLICT if that user has the name. */
void ph_store_mailbox_set_owner(struct ph_plan *plan, const struct ph_mailbox_row *row, bool adds_path);
/* Whether ROW's id is that of a mailbox with another name. */
int ph_store_mailbox_id_is_of_another(struct ph_db *db, const struct ph_mailbox_row *row, bool *out_is,
                                      struct ph_error *err) PH_MUST_USE;
/* One of the two alone, where it lacks or is too much (task/repair/fix_mailboxes.h): ROW by its id, its name. */
void ph_store_mailbox_set_by_id(struct ph_plan *plan, const struct ph_mailbox_row *row);
void ph_store_mailbox_remove_by_id(struct ph_plan *plan, const struct ph_uuid *id);
void ph_store_mailbox_remove_name(struct ph_plan *plan, const struct ph_mailbox_row *row);
/* Every name, and every mailbox by its id that is behind the token AFTER, in the order of their tokens (store/cluster/walk.h). Of Cassandra. */
typedef int ph_mailbox_walk_each(const struct ph_mailbox_row *row, int64_t token, void *ctx,
                                 struct ph_error *err);
int ph_store_mailbox_walk_names(struct ph_db *db, ph_mailbox_walk_each *each, void *ctx,
                                struct ph_error *err) PH_MUST_USE;
int ph_store_mailbox_walk(struct ph_db *db, int64_t after, ph_mailbox_walk_each *each, void *ctx,
                          struct ph_error *err) PH_MUST_USE;
void ph_store_mailbox_remove(struct ph_plan *plan, const struct ph_mailbox_row *row);
/* The plan fails with PH_EBUSY where the mailbox has lost this name. Only of a store that is local. */
void ph_store_mailbox_require(struct ph_plan *plan, const struct ph_mailbox_row *row);
/* The plan fails with PH_ECONFLICT where the mailbox has messages when it is done, or no name any more. Only of a store that is
 * local; before what takes its lists away. */
void ph_store_mailbox_require_empty(struct ph_plan *plan, const struct ph_mailbox_row *row);

#endif
