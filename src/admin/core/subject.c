/* SPDX-License-Identifier: Apache-2.0 */
#include "admin/core/subject.h"

#include "account/address.h"
#include "account/ids.h"
#include "base/local.h"
#include "store/account/user.h"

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

static bool is_vacant(const struct ph_admin *admin, const struct ph_address_row *row)
{
    return ph_id_is_set(row->previous) && ph_store_user_check(admin->db, row->id, NULL) == PH_ENOTFOUND;
}

struct ph_id ph_op_latest_holder(const struct ph_admin *admin, struct ph_bytes address)
{
    const struct ph_address_row row = ph_address_row(ph_accounts_states(admin->accounts), address);
    return is_vacant(admin, &row) ? row.previous : row.id;
}

struct ph_op_subject ph_op_subject_of(const struct ph_admin *admin, struct ph_bytes text,
                                      struct ph_arena *arena)
{
    struct ph_op_subject subject = {.name = canonical(text, arena)};
    if (ph_uuid_parse(text, &subject.id) == PH_OK) {
        return subject;
    }
    const struct ph_address_row row = ph_address_row(ph_accounts_states(admin->accounts), subject.name);
    const bool is_held = !is_vacant(admin, &row);
    subject.user = is_held ? row.id : row.previous;
    subject.id = ph_id_uuid(subject.user);
    subject.since_us = is_held && ph_id_eq(row.previous, row.id) ? row.since_us : 0;
    if (ph_user_is_current(admin->accounts, subject.user)) {
        subject.name = ph_user_name(admin->accounts, subject.user);
    }
    return subject;
}

bool ph_op_subject_had(const struct ph_op_subject *subject, struct ph_bytes name, struct ph_id user,
                       uint64_t at_us)
{
    PH_LOCAL_ARENA(arena);
    user = ph_id_is_set(user) ? user : ph_id_stored(canonical(name, &arena));
    if (ph_id_is_set(subject->user)) {
        return ph_id_eq(user, subject->user) && at_us >= subject->since_us;
    }
    const struct ph_uuid id = ph_id_uuid(user);
    return ph_uuid_eq(&id, &subject->id);
}
