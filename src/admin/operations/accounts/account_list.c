/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/accounts/account_list-private.h"

#include "base/mem.h"

enum { BATCH_BYTES_MAX = 16 * 1024 * 1024 };

int ph_op_read_batch(struct ph_operation *op, size_t entries_max, json_t **out_entries)
{
    struct ph_spool *content = op->request->content;
    *out_entries = NULL;
    if (content == NULL || content->size == 0 || content->size > BATCH_BYTES_MAX) {
        return ph_fail(op->err, PH_EINVALID, "expected a batch of up to %d bytes", BATCH_BYTES_MAX);
    }
    const size_t len = (size_t)content->size;
    char *text = ph_arena_alloc(&op->arena, len);
    int result = ph_spool_read(content, 0, text, len, op->err);
    if (result == PH_OK) {
        *out_entries = json_loadb(text, len, 0, NULL);
    }
    ph_wipe(text, len);
    if (result == PH_OK && !json_is_array(*out_entries)) {
        return ph_fail(op->err, PH_EINVALID, "expected a JSON array");
    }
    if (result == PH_OK && json_array_size(*out_entries) > entries_max) {
        return ph_fail(op->err, PH_EINVALID, "expected a JSON array of up to %zu entries", entries_max);
    }
    return result;
}

bool ph_op_is_entry_error(int result)
{
    return result == PH_EINVALID || result == PH_ENOTFOUND || result == PH_ECONFLICT || result == PH_ELIMIT ||
           result == PH_EDENIED;
}

json_t *ph_op_outcome(const json_t *entry, const char *outcome, const char *message)
{
    return json_pack("{s:I, s:s, s:o*}", "line", json_integer_value(json_object_get(entry, "line")),
                     "outcome", outcome, "message",
                     message == NULL ? NULL : ph_op_string(ph_bytes_str(message)));
}
