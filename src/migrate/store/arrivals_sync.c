/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Copies the table arrivals, which can have a row for every message of the site. So it is compared one account at a time, and only for
 * the accounts whose mailboxes a round lists or deletes. An arrival makes the source report one of its account's mailboxes.
 */
#include <stdlib.h>

#include <openssl/sha.h>

#include "base/local.h"
#include "mailbox/hidden.h"
#include "migrate/store/selection.h"

static int read_account(const struct ph_migration_store *store, const struct ph_flat_row *key,
                        struct ph_buf *list, uint8_t out_digest[SHA256_DIGEST_LENGTH], struct ph_error *err)
{
    PH_TRY(ph_table_read(&ph_arrivals_table, &(struct ph_table_reading){store, 0, NULL, list, err, key}));
    SHA256(list->ptr, list->len, out_digest);
    return PH_OK;
}

int ph_arrivals_answer(const struct ph_migration_store *store, struct ph_bytes request, struct ph_buf *out,
                       struct ph_error *err)
{
    PH_LOCAL_BUF(list, SIZE_MAX);
    struct ph_flat_row key;
    uint8_t digest[SHA256_DIGEST_LENGTH];
    PH_TRY(ph_flat_row_decode(request, "tb", &key, err));
    PH_TRY(read_account(store, &key, &list, digest, err));
    const bool is_equal = ph_bytes_eq(key.at[1].bytes, ph_bytes_of(digest, sizeof digest));
    ph_flat_row_put(out, ph_i64(is_equal));
    ph_buf_bytes(out, is_equal ? PH_BYTES("") : ph_buf_view(&list));
    return PH_OK;
}

static int sync_account(struct ph_migration *m, struct ph_id account)
{
    PH_LOCAL_BUF(list, SIZE_MAX);
    PH_LOCAL_BUF(request, SIZE_MAX);
    const struct ph_flat_row key = {.at = {ph_text(account.text)}};
    struct ph_flat_row verdict;
    uint8_t digest[SHA256_DIGEST_LENGTH];
    if (!ph_selection_has_owner(m, account)) {
        return ph_table_sync_key(m, &ph_arrivals_table, &key, PH_BYTES(""));
    }
    PH_TRY(read_account(m->target, &key, &list, digest, m->err));
    ph_flat_row_put(&request, key.at[0], ph_blob(ph_bytes_of(digest, sizeof digest)));
    ph_buf_clear(&list);
    PH_TRY(ph_migration_ask(m, PH_REQUEST_ARRIVALS, 0, ph_buf_view(&request), ph_migration_write_buf, &list));
    struct ph_bytes rest = ph_buf_view(&list);
    PH_TRY(ph_flat_row_decode(ph_flat_row_take(&rest), "i", &verdict, m->err));
    return verdict.at[0].i64 != 0 ? PH_OK : ph_table_sync_key(m, &ph_arrivals_table, &key, rest);
}

static int compare_accounts(const void *one, const void *other)
{
    return ph_bytes_compare(((const struct ph_id *)one)->text, ((const struct ph_id *)other)->text);
}

int ph_arrivals_sync(struct ph_migration *m, const struct ph_mailbox_row *mailboxes, size_t count)
{
    PH_LOCAL_ARENA(arena);
    struct ph_id *accounts = ph_arena_zalloc(&arena, (count + 1) * sizeof *accounts);
    for (size_t i = 0; i < count; i++) {
        accounts[i] = ph_hidden_account(mailboxes[i].user);
    }
    qsort(accounts, count, sizeof *accounts, compare_accounts);
    for (size_t i = 0; i < count; i++) {
        PH_TRY(i > 0 && ph_id_eq(accounts[i], accounts[i - 1]) ? PH_OK : sync_account(m, accounts[i]));
    }
    return PH_OK;
}
