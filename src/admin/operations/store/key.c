/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A rotation has two steps, so that servers can restart in any order: `key rotate` adds a key, and `key retire` removes one.
 * Each replaces one row. The data key stays the same, so running servers are not affected.
 */
#include "admin/operations/store/key.h"

#include "base/local.h"
#include "store/key/key_row.h"

static int read_row(struct ph_operation *op, struct ph_key_row *out_row)
{
    PH_TRY(ph_key_row_read(op->admin->db, out_row, op->err));
    return out_row->count == 0
               ? ph_fail(op->err, PH_EINVALID,
                         "the store is not encrypted: `posthouse store migrate` converts it (see "
                         "docs/tasks/encryption.md)")
               : PH_OK;
}

/* Also writes an unchanged row: an earlier attempt may have reached only some datacenters. */
static int replace_row(struct ph_operation *op, const struct ph_key_row *before,
                       const struct ph_key_row *after)
{
    struct ph_db_key_row texts[2];
    ph_key_row_format(before, &texts[0]);
    ph_key_row_format(after, &texts[1]);
    return ph_db_key_row_replace(op->admin->db, texts[0].text, texts[1].text, op->err);
}

int ph_op_key_list(struct ph_operation *op)
{
    struct ph_key_row row;
    PH_TRY(ph_key_row_read(op->admin->db, &row, op->err));
    for (unsigned i = 0; i < row.count; i++) {
        const char *fingerprint = row.slots[i].fingerprint;
        const bool is_used = strcmp(fingerprint, op->admin->master_key->fingerprint) == 0;
        PH_TRY(ph_op_item(op, json_pack("{s:s, s:s}", "fingerprint", fingerprint, "state",
                                        is_used ? "in use" : "accepted")));
    }
    return PH_OK;
}

static int add_key(struct ph_operation *op, const struct ph_master_key *added)
{
    const struct ph_master_key *current = op->admin->master_key;
    struct ph_key_row before = {0};
    PH_TRY(read_row(op, &before));
    struct ph_key_row after = before;
    PH_TRY(ph_key_row_add(&after, current, added, op->err));
    if (strcmp(added->fingerprint, current->fingerprint) == 0) {
        return ph_fail(op->err, PH_EINVALID, "%.120s holds the key that is already in use", added->path);
    }
    PH_TRY(replace_row(op, &before, &after));
    json_object_set_new(op->result, "fingerprint", json_string(added->fingerprint));
    ph_op_warn(op, ph_arena_printf(&op->arena,
                                   "the old key still opens the store. Set store.encryption_key_file to the "
                                   "new file, restart every server, and run `posthouse key retire %s`",
                                   current->fingerprint));
    return PH_OK;
}

int ph_op_key_rotate(struct ph_operation *op)
{
    struct ph_spool *content = op->request->content;
    const char *path = json_string_value(json_object_get(op->request->arguments, "file"));
    uint8_t text[PH_MASTER_KEY_TEXT_BYTES];
    const uint64_t size = content == NULL ? 0 : content->size;
    const size_t len = size < sizeof text ? (size_t)size : sizeof text;
    int result = len == 0 ? PH_OK : ph_spool_read(content, 0, text, len, op->err);
    if (result == PH_OK) {
        struct ph_master_key *added =
            ph_master_key_parse(path == NULL ? "the input" : path, ph_bytes_of(text, len));
        result = add_key(op, added);
        ph_master_key_free(&added);
    }
    explicit_bzero(text, sizeof text);
    return result;
}

int ph_op_key_retire(struct ph_operation *op)
{
    struct ph_bytes fingerprint = {0};
    struct ph_key_row before = {0};
    PH_TRY(ph_op_text(op, "fingerprint", &fingerprint));
    PH_TRY(read_row(op, &before));
    struct ph_key_row after = before;
    PH_TRY(
        ph_key_row_remove(&after, op->admin->master_key, ph_arena_strdup(&op->arena, fingerprint), op->err));
    PH_TRY(replace_row(op, &before, &after));
    ph_op_warn(op, "keep the retired key as long as its backups. If it has leaked, only `posthouse store "
                   "migrate` into a new store makes it useless");
    return PH_OK;
}
