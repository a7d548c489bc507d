/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Releases up to 0.3.0 did not list the mailboxes of others on which a user has private METADATA (mailbox/tree/metadata.c). The
 * key of such an entry has only a hash of the user's name, so each batch of entries is compared with the hashes of all users.
 */
#include <stdlib.h>

#include "account/record_rows.h"
#include "admin/core/operations.h"
#include "base/array.h"
#include "base/local.h"
#include "db/statement_ids.h"
#include "mailbox/caps.h"
#include "mailbox/tree/metadata.h"
#include "upgrade/upgrade.h"
#include "upgrade/walk.h"

#define READER_PREFIX PH_BYTES("/of/")

enum { BATCH_ENTRIES = 1 << 18 };

struct entry {
    struct ph_uuid reader; /* first, for ph_compare_ids */
    struct ph_uuid mailbox;
};

struct batch {
    struct ph_db *db;
    PH_ARRAY(struct entry) entries;
    struct ph_error *err;
};

static void batch_fini(struct batch *batch)
{
    ph_array_fini(&batch->entries);
}

static int list_mailboxes(struct ph_id user, void *ctx)
{
    const struct batch *batch = ctx;
    const struct ph_uuid reader = ph_record_reader_id(user);
    const struct entry *first = batch->entries.items;
    const struct entry *entry = bsearch(&reader, first, batch->entries.count, sizeof *first, ph_compare_ids);
    if (entry == NULL) {
        return PH_OK;
    }
    while (entry > first && ph_uuid_eq(&entry[-1].reader, &reader)) {
        entry--;
    }
    for (; entry < first + batch->entries.count && ph_uuid_eq(&entry->reader, &reader); entry++) {
        PH_LOCAL_ARENA(arena);
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        ph_metadata_list_for_reader(user, &entry->mailbox, &plan);
        PH_TRY(ph_db_apply(batch->db, &plan, batch->err));
    }
    return PH_OK;
}

static int flush(struct batch *batch)
{
    if (batch->entries.count > 0) {
        qsort(batch->entries.items, batch->entries.count, sizeof(struct entry), ph_compare_ids);
        PH_TRY(ph_upgrade_each_user(batch->db, list_mailboxes, batch, batch->err));
        batch->entries.count = 0;
    }
    return PH_OK;
}

static int add(struct batch *batch, const struct ph_uuid *mailbox, struct ph_bytes key)
{
    struct entry entry = {.mailbox = *mailbox};
    const struct ph_bytes reader = ph_bytes_first(ph_bytes_from(key, READER_PREFIX.len), PH_UUID_TEXT_LEN);
    if (!ph_bytes_starts(key, READER_PREFIX) || ph_uuid_parse(reader, &entry.reader) != PH_OK) {
        return PH_OK;
    }
    const size_t count = batch->entries.count;
    if (count == 0 || memcmp(&batch->entries.items[count - 1], &entry, sizeof entry) != 0) {
        ph_array_push(&batch->entries, entry);
    }
    return batch->entries.count < BATCH_ENTRIES ? PH_OK : flush(batch);
}

int ph_upgrade_private_metadata(const struct ph_upgrade *upgrade, struct ph_error *err)
{
    if (ph_mailboxes_caps(upgrade->admin->mailboxes)->private_metadata_is_owner_only) {
        return PH_OK;
    }
    PH_LOCAL(batch_fini) struct batch batch = {.db = upgrade->admin->db, .err = err};
    PH_LOCAL(ph_rows_end) struct ph_rows *rows = NULL;
    PH_TRY(ph_db_query_values(batch.db, PH_STMT_MIGRATE_ANNOTATIONS, NULL, 0, &rows, err));
    for (int result; (result = ph_rows_next(rows, err)) != 0;) {
        struct ph_uuid mailbox;
        struct ph_bytes key = {0};
        /* A row whose value cannot be decrypted still has its key. */
        if ((result == 1 || result == PH_ECORRUPT) && ph_row_uuid(rows, 0, &mailbox) &&
            ph_row_bytes(rows, 1, &key)) {
            PH_TRY(add(&batch, &mailbox, key));
        } else if (result < 0) {
            return result;
        }
    }
    return flush(&batch);
}
