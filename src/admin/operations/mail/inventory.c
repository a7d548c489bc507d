/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/operations/mail/inventory.h"

#include "admin/account/account_inventory.h"
#include "base/json.h"
#include "base/local.h"
#include "mailbox/hidden.h"

static int send_copies(struct ph_operation *op, const struct ph_copy *copies, size_t count)
{
    enum { PIECE_COPIES = 512 };
    for (size_t i = 0; i < count;) {
        struct ph_packed_copy piece[PIECE_COPIES];
        size_t size = 0;
        while (i < count && size < PIECE_COPIES) {
            piece[size++] = ph_copy_pack(&copies[i++]);
        }
        PH_TRY(op->sink->octets(op->sink->ctx, ph_bytes_of(piece, size * sizeof *piece), op->err));
    }
    return PH_OK;
}

int ph_op_import_inventory(struct ph_operation *op)
{
    struct ph_id user;
    PH_TRY(ph_op_user(op, &user));
    PH_LOCAL(ph_inventory_fini) struct ph_inventory inventory;
    ph_inventory_init(&inventory);
    inventory.options = (unsigned)ph_json_number(op->request->arguments, "options") &
                        (PH_INVENTORY_NO_UIDS | PH_INVENTORY_SHARES | PH_INVENTORY_DELETION_TIMES);
    PH_TRY(ph_inventory_read(op->admin->mailboxes, user, &inventory, op->err));
    for (size_t i = 0; i < inventory.mailboxes.count; i++) {
        const struct ph_inventory_mailbox *mailbox = &inventory.mailboxes.items[i];
        char id[PH_UUID_TEXT_LEN + 1];
        ph_uuid_format(&mailbox->id, id);
        PH_TRY(ph_op_item(op, json_pack("{s:s, s:o, s:I, s:b, s:b}", "id", id, "name",
                                        ph_op_string(ph_bytes_str(mailbox->name)), "uid_validity",
                                        (json_int_t)mailbox->uid_validity, "vault", mailbox->is_vault,
                                        "shared", mailbox->is_shared)));
    }
    PH_TRY(send_copies(op, inventory.copies.items, inventory.copies.count));
    PH_TRY(send_copies(op, inventory.deleted.items, inventory.deleted.count));
    return send_copies(op, inventory.gone.items, inventory.gone.count);
}

int ph_op_import_digests(struct ph_operation *op)
{
    static const struct ph_access administrator = {.is_administrator = true};
    struct ph_spool *content = op->request->content;
    struct ph_packed_copy packed;
    struct ph_id user;
    struct ph_bytes name = {0};
    struct ph_mailbox mailbox = {0};
    PH_TRY(ph_op_user(op, &user));
    PH_TRY(ph_op_text(op, "mailbox", &name));
    if (content == NULL || content->size == 0 || content->size % sizeof packed != 0 ||
        content->size / sizeof packed > PH_PACKED_DIGESTS_MAX) {
        return ph_fail(op->err, PH_EINVALID, "expected 1 to %d messages", PH_PACKED_DIGESTS_MAX);
    }
    const bool is_vault = ph_op_flag(op, "vault");
    const struct ph_id owner = is_vault ? ph_hidden_user(user, PH_HIDDEN_VAULT, &op->arena) : user;
    const int opened =
        ph_mailbox_open(op->admin->mailboxes, &administrator, owner, name, &op->arena, &mailbox, op->err);
    PH_TRY(opened == PH_ENOTFOUND ? PH_OK : opened);
    const size_t count = (size_t)content->size / sizeof packed;
    struct ph_copy *copies = ph_arena_zalloc(&op->arena, count * sizeof *copies);
    for (size_t i = 0; i < count; i++) {
        PH_TRY(ph_spool_read(content, i * sizeof packed, &packed, sizeof packed, op->err));
        copies[i] = (struct ph_copy){packed.arrival.message_id, packed.arrival.origin,
                                     .mailbox = opened == PH_OK ? 0 : PH_NO_MAILBOX};
    }
    struct ph_inventory_mailbox only = {mailbox.id, ph_arena_strdup(&op->arena, name), mailbox.uid_validity,
                                        is_vault};
    const struct ph_inventory inventory = {.mailboxes = {.items = &only, .count = 1}};
    PH_TRY(ph_inventory_add_digests(op->admin->mailboxes, user, &inventory, copies, count,
                                    !ph_op_flag(op, "dry_run"), op->err));
    struct ph_content_digest *digests = ph_arena_alloc(&op->arena, count * sizeof *digests);
    for (size_t i = 0; i < count; i++) {
        digests[i] = copies[i].digest;
    }
    return op->sink->octets(op->sink->ctx, ph_bytes_of(digests, count * sizeof *digests), op->err);
}
