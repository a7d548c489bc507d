/* SPDX-License-Identifier: Apache-2.0 */
#include "store/mailbox/acl.h"

#include "db/statement_ids.h"

struct ph_db_read ph_store_acl_read(const struct ph_uuid *mailbox, struct ph_value params[1])
{
    params[0] = ph_uuid_value(mailbox);
    return (struct ph_db_read){PH_STMT_ACL_LIST, 1, params};
}

int ph_store_acl_take(struct ph_rows *rows, int (*each)(const struct ph_acl_row *row, void *ctx), void *ctx,
                      struct ph_error *err)
{
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_acl_row row = {.rights = {NULL, 0}};
        if (!ph_row_bytes(rows, 0, &row.identifier)) {
            return ph_fail(err, PH_ECORRUPT, "aclv2: a row has no key");
        }
        (void)ph_row_bytes(rows, 1, &row.rights); /* an empty set is null */
        result = each(&row, ctx);
        if (result != 0) {
            break;
        }
    }
    return result;
}

int ph_store_acl_list(struct ph_db *db, const struct ph_uuid *mailbox,
                      int (*each)(const struct ph_acl_row *row, void *ctx), void *ctx, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_ACL_LIST, ph_uuid_value(mailbox));
    if (result == PH_OK) {
        result = ph_store_acl_take(rows, each, ctx, err);
        ph_rows_end(&rows);
    }
    return result;
}

struct ph_db_read ph_store_acl_mailboxes_read(struct ph_bytes identifier, struct ph_value params[1])
{
    params[0] = ph_text(identifier);
    return (struct ph_db_read){PH_STMT_ACL_MAILBOXES, 1, params};
}

int ph_store_acl_mailboxes_take(struct ph_rows *rows, int (*each)(const struct ph_uuid *mailbox, void *ctx),
                                void *ctx, struct ph_error *err)
{
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_uuid mailbox;
        if (!ph_row_uuid(rows, 0, &mailbox)) {
            return ph_fail(err, PH_ECORRUPT, "UserMailboxACL: a row has no mailboxid");
        }
        result = each(&mailbox, ctx);
        if (result != 0) {
            break;
        }
    }
    return result;
}

static bool has(struct ph_bytes rights, char letter)
{
    return ph_bytes_find(rights, (uint8_t)letter) < rights.len;
}

/* Of RFC 4314 section 2.1. Each leaves a tombstone: so the two obsolete ones, which nobody writes, only where they were seen. */
static struct ph_bytes all_but(struct ph_bytes rights, struct ph_bytes was, struct ph_arena *arena)
{
    static const char all[] = "lrswipkxteacd";
    uint8_t *words = ph_arena_alloc(arena, 2 * sizeof all);
    size_t len = 0;
    for (const char *letter = all; *letter != '\0'; letter++) {
        if (!has(rights, *letter) && (has(was, *letter) || !has(PH_BYTES("cd"), *letter))) {
            words[len++] = (uint8_t)*letter;
            words[len++] = ' ';
        }
    }
    return ph_bytes_of(words, len);
}

void ph_store_acl_put(struct ph_plan *plan, const struct ph_uuid *mailbox, const struct ph_acl_row *row,
                      struct ph_bytes was)
{
    ph_plan_require(plan, PH_ECONFLICT, PH_STAGE_TRUTH, PH_STMT_ACL_PUT, ph_uuid_value(mailbox),
                    ph_text(row->identifier), ph_text(row->rights),
                    was.ptr == NULL ? ph_null() : ph_text(was),
                    ph_text(all_but(row->rights, was, plan->arena)));
    ph_plan_add(plan, PH_STAGE_PROJECTION, PH_STMT_ACL_MAILBOX_PUT, ph_text(row->identifier),
                ph_uuid_value(mailbox), ph_text(row->rights));
}

void ph_store_acl_remove(struct ph_plan *plan, const struct ph_uuid *mailbox, struct ph_bytes identifier)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_ACL_MAILBOX_DELETE, ph_text(identifier),
                ph_uuid_value(mailbox));
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_ACL_DELETE, ph_uuid_value(mailbox), ph_text(identifier));
}

void ph_store_acl_remove_mailbox(struct ph_plan *plan, const struct ph_uuid *mailbox)
{
    ph_plan_add(plan, PH_STAGE_REMOVE_PROJECTION, PH_STMT_ACL_MAILBOX_DELETE_ALL, ph_uuid_value(mailbox));
    ph_plan_add(plan, PH_STAGE_REMOVE_TRUTH, PH_STMT_ACL_DELETE_ALL, ph_uuid_value(mailbox));
}
