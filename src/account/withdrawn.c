/* SPDX-License-Identifier: Apache-2.0 */
/* Each entry is a partition of its own, so that none grows on Cassandra. */
#include "account/withdrawn.h"

#include "account/account_state.h"
#include "account/records.h"
#include "base/local.h"

#include <inttypes.h>
#include <xxhash.h>

#define KEY PH_BYTES("/time")

static struct ph_id owner_of(const struct ph_granted *granted, struct ph_arena *arena)
{
    const char *text =
        ph_arena_printf(arena, "%s\n%s\n%s", ph_record_kind(granted->kind)->name,
                        ph_arena_strdup(arena, granted->subject), ph_arena_strdup(arena, granted->key));
    return ph_id_stored(
        ph_bytes_str(ph_arena_printf(arena, "%016" PRIx64, (uint64_t)XXH3_64bits(text, strlen(text)))));
}

int ph_withdrawn_note(struct ph_accounts *accounts, const struct ph_granted *granted, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    const uint64_t at_us = granted->withdrawn_us != 0
                               ? granted->withdrawn_us
                               : ph_account_states_now_us(ph_accounts_states(accounts));
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_record_put(&plan, PH_RECORD_WITHDRAWN, owner_of(granted, &arena), KEY,
                  ph_bytes_str(ph_arena_printf(&arena, "%" PRIu64, at_us)));
    return ph_db_apply(ph_accounts_db(accounts), &plan, err);
}

int ph_withdrawn_get(struct ph_accounts *accounts, const struct ph_granted *granted, uint64_t *out_us,
                     struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    *out_us = 0;
    return ph_record_get_number(ph_accounts_db(accounts), PH_RECORD_WITHDRAWN, owner_of(granted, &arena), KEY,
                                out_us, err);
}

int ph_kind_of_mapping(enum ph_mapping_type type)
{
    static const int kinds[] = {[PH_MAPPING_ALIAS] = PH_RECORD_ALIASES,
                                [PH_MAPPING_GROUP] = PH_RECORD_GROUPS,
                                [PH_MAPPING_FORWARD] = PH_RECORD_FORWARDS};
    return kinds[type];
}
