/* SPDX-License-Identifier: Apache-2.0 */
/* The accounts and settings in a baseline: the rows of the pass's tables, the mailboxes, and one row for each right of an ACL. */
#include "base/local.h"
#include "mailbox/acl/group_rights.h"
#include "mailbox/acl/rights.h"
#include "mailbox/hidden.h"
#include "migrate/store/baseline.h"
#include "migrate/store/migration-private.h"
#include "store/mailbox/acl.h"

#define SHARE_TYPES "uttiti"

const char *ph_baseline_row_types(struct ph_bytes table)
{
    const struct ph_table *found = ph_store_table_find(table);
    return found != NULL ? found->types : SHARE_TYPES;
}

struct listing {
    const struct ph_migration_store *store;
    struct ph_buf *out;
    struct ph_flat_row mailbox;
    struct ph_buf key;
    struct ph_buf name;
    struct ph_buf row;
};

static void listing_fini(struct listing *l)
{
    ph_buf_wipe(&l->key);
    ph_buf_wipe(&l->name);
    ph_buf_wipe(&l->row);
}

static struct ph_bytes spell(struct ph_buf *out, const char *table, const struct ph_value *values,
                             size_t count)
{
    ph_buf_clear(out);
    ph_buf_str(out, table);
    ph_flat_row_put_values(out, values, count);
    return ph_buf_view(out);
}

/* A token is known by its hash, which is its last field. An app password ends with two times, of which one changes with every use. */
static int list_table(struct listing *l, const struct ph_table *table, struct ph_error *err)
{
    PH_LOCAL(ph_buf_wipe) struct ph_buf list = PH_BUF(SIZE_MAX);
    const size_t first = strcmp(table->name, "admintoken") == 0 ? table->key_count - 1 : 0;
    const size_t named = strlen(table->types) - (strcmp(table->name, "appPassword") == 0 ? 2 : 0);
    PH_TRY(ph_table_read(table, &(struct ph_table_reading){.store = l->store, .out = &list, .err = err}));
    for (struct ph_bytes rest = ph_buf_view(&list); rest.len > 0;) {
        const struct ph_bytes bytes = ph_flat_row_take(&rest);
        struct ph_flat_row row;
        PH_TRY(ph_flat_row_decode(bytes, table->types, &row, err));
        ph_flat_row_put(
            l->out, ph_blob(spell(&l->key, table->name, row.at + first, table->key_count - first)),
            ph_blob(spell(&l->name, table->name, row.at, named)), ph_text_str(table->name), ph_blob(bytes));
    }
    return PH_OK;
}

static int list_rights(const struct ph_acl_row *entry, void *ctx)
{
    struct listing *l = ctx;
    const struct ph_value *at = l->mailbox.at;
    const bool is_negative = ph_bytes_starts(entry->identifier, PH_BYTES("-"));
    const struct ph_bytes whom = ph_bytes_from(entry->identifier, is_negative ? 1 : 0);
    const bool is_user =
        !ph_acl_is_group(whom, &(struct ph_bytes){0}) && !ph_bytes_eq(whom, PH_BYTES("anyone"));
    const unsigned rights = ph_rights_of_row(entry->rights);
    char id[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(&at[0].uuid, id);
    for (unsigned right = 1; right <= rights; right <<= 1) {
        if ((rights & right) == 0) {
            continue;
        }
        const struct ph_value row[] = {at[0], at[1], at[2], at[3], ph_text(entry->identifier), ph_i64(right)};
        ph_buf_clear(&l->name);
        ph_buf_printf(&l->name, "shares u:%.*s\t%s\t%d%s%.*s\t%u", (int)at[1].bytes.len,
                      (const char *)at[1].bytes.ptr, id, is_negative, is_user ? "u:" : "", (int)whom.len,
                      (const char *)whom.ptr, right);
        const struct ph_value name = ph_blob(ph_buf_view(&l->name));
        ph_flat_row_put(l->out, name, name, ph_text_str(PH_BASELINE_SHARES),
                        ph_blob(spell(&l->row, "", row, strlen(SHARE_TYPES))));
    }
    return PH_OK;
}

int ph_baseline_list_rows(const struct ph_migration_store *store, bool has_audit, struct ph_buf *out,
                          struct ph_error *err)
{
    PH_LOCAL(listing_fini)
    struct listing l = {store, out, .key = PH_BUF(SIZE_MAX), .name = PH_BUF(SIZE_MAX),
                        .row = PH_BUF(SIZE_MAX)};
    PH_LOCAL_BUF(mailboxes, SIZE_MAX);
    for (size_t i = 0; i < ph_store_table_count; i++) {
        const struct ph_table *table = &ph_store_tables[i];
        /* Each store renews its own certificates. */
        const bool is_listed = ph_table_is_audit(table) ? has_audit : strcmp(table->name, "acmeState") != 0;
        PH_TRY(is_listed ? list_table(&l, table, err) : PH_OK);
    }
    PH_TRY(ph_mailboxes_read(store, false, &mailboxes, err));
    for (struct ph_bytes rest = ph_buf_view(&mailboxes); rest.len > 0;) {
        const struct ph_bytes bytes = ph_flat_row_take(&rest);
        PH_TRY(ph_flat_row_decode(bytes, PH_MAILBOX_TYPES, &l.mailbox, err));
        const struct ph_value *at = l.mailbox.at;
        if (!ph_hidden_is(ph_id_stored(at[1].bytes))) {
            const struct ph_value key = ph_blob(spell(&l.key, PH_BASELINE_MAILBOXES, &at[0], 1));
            ph_flat_row_put(out, key, key, ph_text_str(PH_BASELINE_MAILBOXES), ph_blob(bytes));
            PH_TRY(ph_store_acl_list(store->db, &at[0].uuid, list_rights, &l, err));
        }
    }
    return PH_OK;
}

int ph_baseline_put_rows(const struct ph_migration_store *store, struct ph_buf *keys, struct ph_error *err)
{
    PH_LOCAL(ph_buf_wipe) struct ph_buf list = PH_BUF(SIZE_MAX);
    PH_TRY(ph_baseline_list_rows(store, false, &list, err));
    ph_baseline_put(keys, PH_BASELINE_KEY, PH_BYTES(""));
    for (struct ph_bytes rest = ph_buf_view(&list); rest.len > 0;) {
        struct ph_flat_row row;
        PH_TRY(ph_flat_row_decode(ph_flat_row_take(&rest), PH_BASELINE_ROW_TYPES, &row, err));
        ph_baseline_put(keys, PH_BASELINE_KEY, row.at[PH_ROW_KEY].bytes);
        ph_baseline_put(keys, PH_BASELINE_ROW, row.at[PH_ROW_NAME].bytes);
        if (ph_bytes_eq(row.at[PH_ROW_TABLE].bytes, PH_BYTES("user"))) {
            PH_TRY(ph_flat_row_decode(row.at[PH_ROW_FIELDS].bytes, "t", &row, err));
            ph_baseline_put(keys, PH_BASELINE_ACCOUNT, row.at[0].bytes);
        }
    }
    return PH_OK;
}

static void ignore_warning(void *ctx, const char *text)
{
    (void)ctx;
    (void)text;
}

int ph_baseline_plan_row(const struct ph_migration_store *store, struct ph_bytes name,
                         const struct ph_flat_row *row, bool is_put, unsigned audit_days,
                         struct ph_plan *plan, struct ph_error *err)
{
    const struct ph_table *table = ph_store_table_find(name);
    const struct ph_migration_options options = {.warning = ignore_warning, .audit_days = audit_days};
    struct ph_value params[PH_FLAT_ROW_FIELDS_MAX];
    unsigned count = 0;
    if (table == NULL || (!is_put && table->only_adds)) {
        return ph_fail(err, PH_EINVALID, "the row is of no table that a recovery changes");
    }
    if (is_put && table->put != NULL) {
        return table->put(&(struct ph_migration){.options = &options, .target = store, .err = err}, NULL,
                          row->at, plan);
    }
    if (!is_put && table->remove != NULL) {
        table->remove(NULL, row->at, plan);
        return PH_OK;
    }
    for (const char *field = is_put ? table->put_fields : table->remove_fields; *field != '\0'; field++) {
        params[count++] = row->at[*field - '0'];
    }
    ph_plan_add_values(plan, PH_STAGE_TRUTH, is_put ? table->put_stmt : table->remove_stmt, 0, params, count);
    return PH_OK;
}
