/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/core/subject.h"

#include "account/address.h"
#include "account/identity.h"
#include "base/local.h"

/* Besides addresses there are labels such as a Unix user, and names of James without a domain. */
static struct ph_bytes canonical(struct ph_bytes text, struct ph_arena *arena)
{
    struct ph_bytes name;
    if (ph_bytes_find(text, '@') < text.len && ph_address_canonical(text, arena, &name, NULL) == PH_OK) {
        return name;
    }
    char *lower = ph_arena_strdup(arena, text);
    for (char *at = lower; *at != '\0'; at++) {
        *at = ph_ascii_lower(*at);
    }
    return ph_bytes_str(lower);
}

struct ph_op_subject ph_op_subject_of(const struct ph_admin *admin, struct ph_bytes text,
                                      struct ph_arena *arena)
{
    struct ph_op_subject subject = {.states = ph_accounts_states(admin->accounts),
                                    .name = canonical(text, arena)};
    struct ph_bytes present;
    if (ph_uuid_parse(text, &subject.id) != PH_OK) {
        const struct ph_bytes key = ph_identity_latest(subject.states, subject.name, arena);
        subject.id = ph_identity_id(key);
        subject.name = ph_identity_find(subject.states, key, arena, &present) ? present : subject.name;
    }
    return subject;
}

bool ph_op_subject_had(const struct ph_op_subject *subject, struct ph_bytes name, uint64_t at_us,
                       bool is_addition)
{
    PH_LOCAL_ARENA(arena);
    name = canonical(name, &arena);
    const struct ph_holder holder = ph_identity_at(subject->states, name, at_us, &arena);
    const struct ph_uuid id = ph_identity_id(holder.is_vacant && is_addition ? holder.next_key : holder.key);
    return ph_uuid_eq(&id, &subject->id);
}
