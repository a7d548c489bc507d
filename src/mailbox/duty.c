/* SPDX-License-Identifier: Apache-2.0 */
#include "mailbox/duty.h"

#include "base/local.h"
#include "mailbox/mailbox-private.h"

static const uint64_t LOOK_US = 20ULL * 1000 * 1000;

static struct ph_uuid id_of(const char *name)
{
    return ph_uuid_from_name(PH_BYTES("#duty"), PH_BYTES(""), ph_bytes_str(name));
}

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
    const struct ph_uuid id = id_of(duty->name);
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

int ph_duty_claim(struct ph_mailboxes *mailboxes, const char *name, unsigned seconds, bool *out_is_ours,
                  struct ph_error *err)
{
    const struct ph_uuid id = id_of(name);
    struct ph_node_lock lock = {.node = &mailboxes->node, .mailbox = id};
    PH_TRY(mailboxes->caps.needs_node_locks ? ph_node_lock_look_alone(&lock, err) : PH_OK);
    *out_is_ours = !lock.has_other;
    if (!mailboxes->caps.needs_node_locks || lock.has_other) {
        return PH_OK;
    }
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_node_lock_take_for(&lock, &mailboxes->node, &id, seconds, &plan);
    return ph_db_apply(mailboxes->db, &plan, err);
}
