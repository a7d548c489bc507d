/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/store/source_info.h"

#include <stdio.h>

#include <openssl/sha.h>

#include "base/local.h"
#include "db/restored.h"
#include "db/statement_ids.h"
#include "migrate/store/migration-private.h"
#include "store/account/secret.h"
#include "store/task_progress.h"

int ph_source_info_ask(const struct ph_migration_options *options, struct ph_source_info *out_info,
                       struct ph_error *err)
{
    struct ph_migration m = {.options = options, .err = err};
    PH_LOCAL_BUF(answer, SIZE_MAX);
    struct ph_flat_row row = {0};
    *out_info = (struct ph_source_info){0};
    PH_TRY(ph_migration_ask(&m, PH_REQUEST_DESCRIPTION, 0, PH_BYTES(""), ph_migration_write_buf, &answer));
    PH_TRY(ph_flat_row_decode(ph_buf_view(&answer), PH_DESCRIPTION_TYPES, &row, err));
    const struct ph_bytes identity = row.at[PH_IS_IDENTITY].bytes;
    for (size_t i = 0; i < identity.len && i < PH_DIGEST_BYTES; i++) {
        (void)snprintf(out_info->identity + 2 * i, 3, "%02x", identity.ptr[i]);
    }
    out_info->separator = row.at[PH_IS_SEPARATOR].i64 == '/' ? '/' : '.';
    return PH_OK;
}

int ph_source_set_identity(struct ph_db *db, const char *name, struct ph_error *err)
{
    uint8_t secret[PH_STORE_FIRST_SECRET_BYTES];
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    _Static_assert(sizeof secret == SHA256_DIGEST_LENGTH, "the secret is a digest");
    SHA256((const uint8_t *)name, strlen(name), secret);
    ph_plan_init(&plan, &arena);
    ph_plan_add(&plan, PH_STAGE_TRUTH, PH_STMT_MIGRATE_SECRET_PUT, ph_text_str(PH_STORE_FIRST_SECRET),
                ph_blob(ph_bytes_of(secret, sizeof secret)));
    ph_store_task_progress_remove(&plan, PH_BYTES(PH_RESTORED_MARKER));
    return ph_db_apply(db, &plan, err);
}
