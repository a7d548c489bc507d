/* SPDX-License-Identifier: Apache-2.0 */
#include "account/record_kinds.h"

enum {
    SHOW = PH_ACCOUNT_SHOW,
    REMOVE = PH_ACCOUNT_REMOVE,
    PURGE = PH_ACCOUNT_PURGE,
    LEAVE = PH_ACCOUNT_LEAVE,
    LOCKDOWN = PH_ACCOUNT_LOCKDOWN,
    SETTING = SHOW | PURGE,
    CREDENTIAL = REMOVE | PURGE | PH_ACCOUNT_REVOKE | LEAVE | LOCKDOWN,
    MAIL = REMOVE | PURGE,
};

const struct ph_record_kind ph_record_kinds[] = {
#define RECORD(id, name, owner, copy, life, ...) {id, name, PH_OWNER_##owner, PH_COPY_##copy, __VA_ARGS__},
#define STATE(id, letter, name, owner, copy, life, ...) \
    {id, name, PH_OWNER_##owner, PH_COPY_##copy, __VA_ARGS__},
#define RULE(id, letter, command, owner, what, ...) \
    {id, command, PH_OWNER_##owner, PH_COPY_WITH_OWNER, what, .is_rule = true},
#include "account/records.def"
};
const size_t ph_record_kind_count = sizeof ph_record_kinds / sizeof ph_record_kinds[0];

enum {
#define RECORD(id, ...) ROW_OF_##id,
#define STATE RECORD
#define RULE RECORD
#include "account/records.def"
};

/* The compiler refuses a letter that is used twice. */
static const struct ph_record_kind *const by_id[PH_RECORD_END] = {
#define RECORD(id, ...) [id] = &ph_record_kinds[ROW_OF_##id],
#define STATE RECORD
#define RULE RECORD
#include "account/records.def"
};

const struct ph_record_kind *ph_record_kind(int id)
{
    return id >= 0 && id < PH_RECORD_END ? by_id[id] : NULL;
}
