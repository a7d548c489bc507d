/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/tree/uid_validity.h"

#include "base/hash.h"
#include "base/local.h"
#include "store/mailbox/counter.h"

static unsigned now_s(const struct ph_mailboxes *mailboxes)
{
    return (unsigned)(ph_real_us(mailboxes->clock) / 1000000);
}

int ph_uid_validity_start(struct ph_mailboxes *mailboxes, struct ph_error *err)
{
    uint32_t kept;
    int result = ph_store_uid_validity_get(mailboxes->db, &kept, err);
    /* This second's may have been given before the end of the last process. */
    unsigned now = now_s(mailboxes);
    atomic_store(&mailboxes->last_uid_validity, kept > now ? kept : now);
    return result;
}

uint32_t ph_uid_validity_look(const struct ph_mailboxes *mailboxes)
{
    unsigned now = now_s(mailboxes);
    unsigned last = atomic_load(&mailboxes->last_uid_validity);
    return now > last ? now : last + 1;
}

void ph_uid_validity_give(struct ph_mailboxes *mailboxes, struct ph_mailbox_row *row, struct ph_plan *plan)
{
    unsigned now = now_s(mailboxes);
    unsigned last = atomic_load(&mailboxes->last_uid_validity);
    do {
        row->uid_validity = now > last ? now : last + 1;
    } while (!atomic_compare_exchange_weak(&mailboxes->last_uid_validity, &last, row->uid_validity));
    if (row->uid_validity > now) {
        ph_store_uid_validity_raise(plan, row->uid_validity);
    }
}

void ph_uid_validity_adopt(struct ph_mailboxes *mailboxes, uint32_t value, struct ph_plan *plan)
{
    enum { AHEAD_MAX_S = 86400 };
    const unsigned now = now_s(mailboxes);
    if (value < now || value - now > AHEAD_MAX_S) {
        return;
    }
    unsigned last = atomic_load(&mailboxes->last_uid_validity);
    while (last < value && !atomic_compare_exchange_weak(&mailboxes->last_uid_validity, &last, value)) {
    }
    if (value > now) {
        ph_store_uid_validity_raise(plan, value);
    }
}

static atomic_uint *changes_of(struct ph_mailboxes *mailboxes, struct ph_id user)
{
    const size_t slots = sizeof mailboxes->uid_validity_changes / sizeof mailboxes->uid_validity_changes[0];
    return &mailboxes->uid_validity_changes[ph_hash_bytes(user.text) % slots];
}

void ph_uid_validity_note_change(struct ph_mailboxes *mailboxes, struct ph_id user)
{
    atomic_fetch_add(changes_of(mailboxes, user), 1);
}

unsigned ph_uid_validity_changes(struct ph_mailboxes *mailboxes, struct ph_id user)
{
    return atomic_load(changes_of(mailboxes, user));
}

bool ph_uid_validity_is_cached(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox)
{
    struct ph_mailbox_row row = {.user = mailbox->user, .name = mailbox->name};
    return ph_path_cache_guess(mailboxes->paths, &row) && ph_uuid_eq(&row.id, &mailbox->id) &&
           row.uid_validity == mailbox->uid_validity;
}

int ph_uid_validity_has_changed(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox,
                                bool *out_has_changed, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_mailbox_row row = {.user = mailbox->user, .name = mailbox->name};
    struct ph_error cause = {0};
    /* SELECT and imports use the row by name, and an interrupted plan may have written only that one. */
    int result = ph_store_mailbox_get(mailboxes->db, &row, &cause);
    if (result == PH_ENOTFOUND || (result == PH_OK && !ph_uuid_eq(&row.id, &mailbox->id))) {
        row.id = mailbox->id;
        result = ph_store_mailbox_get_by_id(mailboxes->db, &arena, &row, &cause);
    }
    *out_has_changed = result == PH_OK && row.uid_validity != mailbox->uid_validity;
    if (result != PH_OK && result != PH_ENOTFOUND) {
        *err = cause;
        return result;
    }
    return PH_OK;
}
