/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/duty.h"

#include "mailbox/mailbox-private.h"

static const uint64_t LOOK_US = 20ULL * 1000 * 1000;

static int take(struct ph_mailboxes *mailboxes, struct ph_duty *duty, const struct ph_uuid *id,
                struct ph_error *err)
{
    struct ph_arena arena;
    struct ph_plan plan;
    ph_arena_init(&arena, 512);
    ph_plan_init(&plan, &arena);
    ph_node_lock_take(&duty->lock, &mailboxes->node, id, &plan);
    int result = ph_db_apply(mailboxes->db, &plan, err);
    ph_arena_fini(&arena);
    result = result == PH_OK ? ph_node_lock_look_alone(&duty->lock, err) : result;
    return result == PH_OK ? ph_node_lock_settle(&duty->lock, err) : result;
}

bool ph_duty_is_ours(struct ph_mailboxes *mailboxes, struct ph_duty *duty)
{
    uint64_t now_us = ph_mono_us(mailboxes->clock);
    struct ph_error ignored = {0}; /* it is tried again */
    if (!mailboxes->caps.needs_node_locks) {
        return false;
    }
    if (duty->looked_us != 0 && now_us - duty->looked_us < LOOK_US) {
        return duty->lock.is_held;
    }
    duty->looked_us = now_us;
    if (duty->lock.is_held) {
        /* One that was not heard of for two minutes has lost it, perhaps. */
        ph_node_lock_renew(&duty->lock);
        if (ph_node_lock_look_alone(&duty->lock, &ignored) == PH_OK && duty->lock.has_other &&
            ph_uuid_compare(&duty->lock.other.session, &duty->lock.session) < 0) {
            ph_node_lock_release(&duty->lock);
        }
        return duty->lock.is_held;
    }
    const struct ph_uuid id = ph_uuid_from_name(PH_BYTES("#duty"), PH_BYTES(""), ph_bytes_str(duty->name));
    struct ph_node_lock seen = {.node = &mailboxes->node, .mailbox = id};
    if (ph_node_lock_look_alone(&seen, &ignored) == PH_OK && !seen.has_other &&
        take(mailboxes, duty, &id, &ignored) != PH_OK) {
        ph_node_lock_release(&duty->lock);
    }
    return duty->lock.is_held;
}

void ph_duty_end(struct ph_duty *duty)
{
    ph_node_lock_release(&duty->lock);
}
