/* SPDX-License-Identifier: Apache-2.0 */
/* The source's side of `posthouse store migrate`. The content is a request of migrate/store/migration.h. */
#include "admin/operations/store/store_read.h"

#include "admin/operations/functions.h"
#include "admin/recovery/recovery.h"

enum { REQUEST_BYTES_MAX = 128 * 1024 };

int ph_op_store_read(struct ph_operation *op)
{
    struct ph_spool *content = op->request->content;
    if (content == NULL || content->size > REQUEST_BYTES_MAX) {
        return ph_fail(op->err, PH_EINVALID, "store read: expected a request of `posthouse store migrate`");
    }
    struct ph_migration_store store = ph_admin_migration_store(op->admin, &op->arena);
    uint8_t *request = ph_arena_alloc(&op->arena, (size_t)content->size + 1);
    int result = ph_spool_read(content, 0, request, (size_t)content->size, op->err);
    store.reads_all_datacenters = ph_op_flag(op, "all-datacenters");
    if (result == PH_OK) {
        const bool was_bulk = ph_db_set_bulk(true);
        result = ph_migration_answer(&store, ph_bytes_of(request, (size_t)content->size), op->sink->octets,
                                     op->sink->ctx, op->err);
        (void)ph_db_set_bulk(was_bulk);
    }
    return result;
}
