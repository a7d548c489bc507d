/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/account/account_inventory.h"

#include "base/json.h"
#include "base/local.h"

struct answer {
    struct ph_inventory *inventory;
    struct ph_buf *content;
};

static int fail_invalid(struct ph_error *err)
{
    return ph_fail(err, PH_EINVALID, "the server sent an invalid list of messages");
}

static int take_mailbox(void *ctx, json_t *item, struct ph_error *err)
{
    struct ph_inventory *inventory = ((struct answer *)ctx)->inventory;
    struct ph_inventory_mailbox mailbox = {
        .uid_validity = (uint32_t)ph_json_number(item, "uid_validity"),
        .is_vault = json_is_true(json_object_get(item, "vault")),
        .is_shared = json_is_true(json_object_get(item, "shared")),
    };
    const char *id = NULL;
    if (json_unpack(item, "{s:s, s:s}", "id", &id, "name", &mailbox.name) != 0 ||
        ph_uuid_parse(ph_bytes_str(id), &mailbox.id) != PH_OK) {
        return fail_invalid(err);
    }
    mailbox.name = ph_arena_printf(&inventory->arena, "%s", mailbox.name);
    ph_array_push(&inventory->mailboxes, mailbox);
    return PH_OK;
}

static int take_content(void *ctx, struct ph_bytes bytes, struct ph_error *err)
{
    (void)err;
    ph_buf_bytes(((struct answer *)ctx)->content, bytes);
    return PH_OK;
}

int ph_account_inventory_read(const struct ph_admin_peer *store, const char *user,
                              struct ph_inventory *inventory, struct ph_error *err)
{
    PH_LOCAL_BUF(content, SIZE_MAX);
    json_auto_t *result = NULL;
    const struct ph_admin_sink sink = {&(struct answer){inventory, &content}, take_mailbox, take_content};
    json_t *arguments = json_pack("{s:s, s:i}", "user", user, "options", (int)inventory->options);
    PH_TRY(store->ask(store->ctx, "import inventory", arguments, NULL, &sink, &result, err));
    struct ph_packed_copy packed;
    for (size_t at = 0; at + sizeof packed <= content.len; at += sizeof packed) {
        memcpy(&packed, content.ptr + at, sizeof packed);
        const struct ph_copy copy = {packed.arrival.message_id,
                                     packed.arrival.origin,
                                     packed.arrival.digest,
                                     (uint32_t)packed.mailbox,
                                     packed.uid,
                                     .saved_ms = packed.saved_ms};
        if (packed.mailbox == PH_NO_MAILBOX) {
            ph_array_push(&inventory->gone, copy);
        } else if (packed.mailbox >= inventory->mailboxes.count) {
            return fail_invalid(err);
        } else if (inventory->mailboxes.items[copy.mailbox].is_vault) {
            ph_array_push(&inventory->deleted, copy);
        } else {
            ph_array_push(&inventory->copies, copy);
        }
    }
    return PH_OK;
}

/* COPIES are in MAILBOX. */
static int ask_digests(const struct ph_admin_peer *store, const char *user,
                       const struct ph_inventory_mailbox *mailbox, struct ph_copy *const *copies,
                       size_t count, bool stores, struct ph_error *err)
{
    enum { BYTES_MAX = PH_PACKED_DIGESTS_MAX * sizeof(struct ph_packed_copy) };
    PH_LOCAL_BUF(content, SIZE_MAX);
    PH_LOCAL(ph_spool_fini) struct ph_spool request;
    ph_spool_init(&request, "", BYTES_MAX + 1, BYTES_MAX + 1);
    for (size_t i = 0; i < count; i++) {
        const struct ph_packed_copy packed = ph_copy_pack(copies[i]);
        PH_TRY(ph_spool_write(&request, ph_bytes_of(&packed, sizeof packed), err));
    }
    json_auto_t *result = NULL;
    const struct ph_admin_sink sink = {&(struct answer){NULL, &content}, NULL, take_content};
    json_t *arguments = json_pack("{s:s, s:s, s:b, s:b}", "user", user, "mailbox", mailbox->name, "vault",
                                  mailbox->is_vault, "dry_run", !stores);
    PH_TRY(store->ask(store->ctx, "import digests", arguments, &request, &sink, &result, err));
    if (content.len != count * sizeof(struct ph_content_digest)) {
        return fail_invalid(err);
    }
    for (size_t i = 0; i < count; i++) {
        memcpy(&copies[i]->digest, content.ptr + (i * sizeof copies[i]->digest), sizeof copies[i]->digest);
    }
    return PH_OK;
}

int ph_account_inventory_add_digests(const struct ph_admin_peer *store, const char *user,
                                     const struct ph_inventory *inventory, struct ph_copy *copies,
                                     size_t count, bool stores, struct ph_error *err)
{
    for (size_t i = 0; i < count;) {
        struct ph_copy *batch[PH_PACKED_DIGESTS_MAX];
        size_t size = 0;
        const uint32_t mailbox = copies[i].mailbox;
        for (; i < count && copies[i].mailbox == mailbox && size < PH_PACKED_DIGESTS_MAX; i++) {
            if (mailbox != PH_NO_MAILBOX && ph_copy_needs_digest(&copies[i])) {
                batch[size++] = &copies[i];
            }
        }
        PH_TRY(size > 0
                   ? ask_digests(store, user, &inventory->mailboxes.items[mailbox], batch, size, stores, err)
                   : PH_OK);
    }
    return PH_OK;
}
