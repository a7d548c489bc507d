/* SPDX-License-Identifier: Apache-2.0 */
#include "upgrade/walk.h"

#include "base/local.h"
#include "db/statement_ids.h"
#include "mailbox/hidden.h"
#include "store/account/user.h"

enum { COLUMN_ID, COLUMN_USER, COLUMN_NAME, COLUMN_UID_VALIDITY, COLUMN_NAMESPACE };

int ph_upgrade_each_mailbox(struct ph_db *db, int (*each)(const struct ph_mailbox *mailbox, void *ctx),
                            void *ctx, struct ph_error *err)
{
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    PH_TRY(ph_db_query_values(db, PH_STMT_MIGRATE_MAILBOXES, NULL, 0, &rows, err));
    int result;
    while ((result = ph_rows_next(rows, err)) == 1) {
        struct ph_mailbox mailbox = {0};
        struct ph_bytes name_space = {0};
        if (ph_row_uuid(rows, COLUMN_ID, &mailbox.id) &&
            ph_row_bytes(rows, COLUMN_USER, &mailbox.user.text) &&
            ph_row_bytes(rows, COLUMN_NAME, &mailbox.name) &&
            ph_row_bytes(rows, COLUMN_NAMESPACE, &name_space) && ph_id_is_set(mailbox.user) &&
            ph_bytes_eq(name_space, PH_BYTES("#private"))) {
            PH_TRY(each(&mailbox, ctx));
        }
    }
    return result;
}

struct owners {
    int (*each)(struct ph_id user, void *ctx);
    void *ctx;
    struct ph_buf *last;
};

static int take_owner(const struct ph_mailbox *mailbox, void *ctx)
{
    const struct owners *owners = ctx;
    if (ph_bytes_eq(mailbox->user.text, ph_buf_view(owners->last))) {
        return PH_OK;
    }
    ph_buf_clear(owners->last);
    ph_buf_bytes(owners->last, mailbox->user.text);
    return owners->each(mailbox->user, owners->ctx);
}

int ph_upgrade_each_owner(struct ph_db *db, int (*each)(struct ph_id user, void *ctx), void *ctx,
                          struct ph_error *err)
{
    PH_LOCAL_BUF(last, SIZE_MAX);
    return ph_upgrade_each_mailbox(db, take_owner, &(struct owners){each, ctx, &last}, err);
}

struct users {
    struct ph_db *db;
    int (*each)(struct ph_id user, void *ctx);
    void *ctx;
    struct ph_error *err;
};

static int take_without_row(struct ph_id owner, void *ctx)
{
    const struct users *users = ctx;
    const int result = ph_hidden_is(owner) ? PH_OK : ph_store_user_check(users->db, owner, users->err);
    return result == PH_ENOTFOUND ? users->each(owner, users->ctx) : result;
}

int ph_upgrade_each_user(struct ph_db *db, int (*each)(struct ph_id user, void *ctx), void *ctx,
                         struct ph_error *err)
{
    PH_TRY(ph_store_user_each(db, PH_BYTES(""), PH_BYTES(""), each, ctx, err));
    return ph_upgrade_each_owner(db, take_without_row, &(struct users){db, each, ctx, err}, err);
}
