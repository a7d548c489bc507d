/* SPDX-License-Identifier: Apache-2.0 */
/* A device is stored as its text. Unless the account's epoch is 0, that follows a line with "@" and the epoch. */
#include "mailbox/user/devices.h"

#include "account/epoch.h"
#include "account/records.h"
#include "base/local.h"
#include "mailbox/mailbox-private.h"
#include "store/cluster/node_list.h"

static struct ph_bytes key_of(struct ph_bytes name, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "/%.*s", (int)name.len, (const char *)name.ptr));
}

static struct ph_bytes told_key(struct ph_bytes id, struct ph_arena *arena)
{
    return ph_bytes_str(ph_arena_printf(arena, "#%.*s", (int)id.len, (const char *)id.ptr));
}

bool ph_device_unwrap(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes *stored)
{
    uint64_t epoch = 0;
    if (ph_bytes_starts(*stored, PH_BYTES("@"))) {
        const size_t end = ph_bytes_find(*stored, '\n');
        (void)ph_bytes_to_u64(ph_bytes_from(ph_bytes_first(*stored, end), 1), &epoch);
        *stored = ph_bytes_from(*stored, end + 1);
    }
    return epoch >= ph_epoch_of(ph_mailboxes_account_states(mailboxes), user);
}

struct listing {
    struct ph_mailboxes *mailboxes;
    struct ph_id user;
    int (*each_device)(const struct ph_device_entry *device, void *ctx);
    int (*each_user)(struct ph_id user, void *ctx);
    void *ctx;
};

static int give_device(const struct ph_record_entry *entry, void *ctx)
{
    const struct listing *listing = ctx;
    struct ph_device_entry device = {ph_bytes_from(entry->key, 1), entry->value};
    return ph_device_unwrap(listing->mailboxes, listing->user, &device.text)
               ? listing->each_device(&device, listing->ctx)
               : PH_OK;
}

int ph_devices_list(struct ph_mailboxes *mailboxes, struct ph_id user,
                    int (*each)(const struct ph_device_entry *device, void *ctx), void *ctx,
                    struct ph_error *err)
{
    struct listing listing = {mailboxes, user, .each_device = each, .ctx = ctx};
    return ph_records_list(mailboxes->db, PH_RECORD_PUSH, user, PH_BYTES("/"), give_device, &listing, err);
}

static int give_user(const struct ph_record_entry *entry, void *ctx)
{
    const struct listing *listing = ctx;
    return listing->each_user(ph_id_stored(entry->key), listing->ctx);
}

int ph_devices_list_users(struct ph_mailboxes *mailboxes, int (*each)(struct ph_id user, void *ctx),
                          void *ctx, struct ph_error *err)
{
    struct listing listing = {.each_user = each, .ctx = ctx};
    return ph_records_list(mailboxes->db, PH_RECORD_PUSH_INDEX, PH_NO_ID, PH_BYTES(""), give_user, &listing,
                           err);
}

int ph_devices_list_changed(struct ph_mailboxes *mailboxes, int (*each)(struct ph_id user, void *ctx),
                            void *ctx, struct ph_error *err)
{
    return !mailboxes->caps.sees_all_changes
               ? ph_store_push_notice_list(mailboxes->db, each, ctx, err)
               : ph_fail(err, PH_ENOTFOUND, "changes of push subscriptions are not recorded");
}

/* Precedes the change, so that a failure leaves nothing unrecorded. Servers act on a record repeatedly until it expires. */
static int record_change(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_error *err)
{
    if (mailboxes->caps.sees_all_changes) {
        return PH_OK;
    }
    const struct ph_uuid id = ph_uuid_gen_next(mailboxes->ids);
    return ph_store_push_notice_put(mailboxes->db, &id, user, err);
}

static int change(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes id,
                  const struct ph_bytes *text, struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    if (text != NULL) {
        ph_record_put(&plan, PH_RECORD_PUSH, user, key_of(id, &arena), *text);
        ph_record_put(&plan, PH_RECORD_PUSH_INDEX, user, user.text, PH_BYTES("1"));
    } else {
        ph_record_remove(&plan, PH_RECORD_PUSH, user, key_of(id, &arena));
        ph_record_remove(&plan, PH_RECORD_PUSH, user, told_key(id, &arena));
    }
    int result = record_change(mailboxes, user, err);
    result = result == PH_OK ? ph_db_apply(mailboxes->db, &plan, err) : result;
    ph_arena_fini(&arena);
    return result;
}

int ph_device_put(struct ph_mailboxes *mailboxes, struct ph_id user, const struct ph_device_entry *device,
                  struct ph_error *err)
{
    const uint64_t epoch = ph_epoch_of(ph_mailboxes_account_states(mailboxes), user);
    PH_LOCAL_ARENA(arena);
    const struct ph_bytes stored =
        epoch == 0 ? device->text
                   : ph_bytes_str(ph_arena_printf(&arena, "@%llu\n%s", (unsigned long long)epoch,
                                                  ph_arena_strdup(&arena, device->text)));
    return change(mailboxes, user, device->id, &stored, err);
}

int ph_device_remove(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes id,
                     struct ph_error *err)
{
    return change(mailboxes, user, id, NULL, err);
}

/* ---- What they were told ---- */

int ph_device_get_told(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes id,
                       uint64_t *out_told, struct ph_error *err)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    int result =
        ph_record_get_number(mailboxes->db, PH_RECORD_PUSH, user, told_key(id, &arena), out_told, err);
    ph_arena_fini(&arena);
    return result;
}

int ph_device_put_told(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_bytes id, uint64_t told,
                       struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 0);
    ph_plan_init(&plan, &arena);
    ph_record_put(&plan, PH_RECORD_PUSH, user, told_key(id, &arena),
                  ph_bytes_str(ph_arena_printf(&arena, "%llu", (unsigned long long)told)));
    int result = ph_db_apply(mailboxes->db, &plan, err);
    ph_arena_fini(&arena);
    return result;
}

/* ---- Of a user who goes ---- */

int ph_devices_forget_user(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_plan *plan,
                           struct ph_error *err)
{
    const int result = ph_record_unlist(mailboxes->db, plan, PH_RECORD_PUSH_INDEX, user, err);
    if (result == 1) {
        ph_records_remove(plan, PH_RECORD_PUSH, user);
    }
    return result < 0 ? result : PH_OK;
}
