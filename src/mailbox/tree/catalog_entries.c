/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the entries of a catalog. */
#include "mailbox/tree/catalog-private.h"

#include <xxhash.h>

#include "account/unclaimed.h"
#include "base/local.h"
#include "mailbox/name.h"

enum { KEY_BYTES = 1 + PH_UUID_TEXT_LEN, SUFFIX_DIGITS = 8 };

uint64_t ph_catalog_hash(struct ph_bytes name)
{
    return (uint32_t)XXH3_64bits(name.ptr, name.len);
}

struct ph_bytes ph_catalog_spare_name(struct ph_bytes name, const struct ph_uuid *id, struct ph_arena *arena)
{
    char text[PH_UUID_TEXT_LEN + 1];
    size_t len = name.len;
    while (len > PH_MAILBOX_NAME_MAX - 1 - SUFFIX_DIGITS ||
           (len < name.len && (name.ptr[len] & 0xc0U) == 0x80)) {
        len--;
    }
    ph_uuid_format(id, text);
    return ph_bytes_str(
        ph_arena_printf(arena, "%.*s-%.*s", (int)len, (const char *)name.ptr, SUFFIX_DIGITS, text));
}

static struct ph_bytes key_of(const struct ph_uuid *id, const char *mark, struct ph_arena *arena)
{
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(id, text);
    return ph_bytes_str(ph_arena_printf(arena, PH_RECORD_CATALOG_MARK "%s%s", text, mark));
}

static uint64_t take_number(struct ph_bytes *rest)
{
    const size_t end = ph_bytes_find(*rest, ' ');
    uint64_t number = 0;
    (void)ph_bytes_to_u64(ph_bytes_first(*rest, end), &number);
    *rest = ph_bytes_from(*rest, end + 1);
    return number;
}

bool ph_catalog_parse(const struct ph_record_entry *record, struct ph_arena *arena,
                      struct ph_catalog_entry *entry)
{
    struct ph_bytes rest = record->value;
    if (rest.len == 0 ||
        ph_uuid_parse(ph_bytes_from(ph_bytes_first(record->key, KEY_BYTES), 1), &entry->id) != PH_OK) {
        return false;
    }
    if (record->key.len == KEY_BYTES) {
        entry->is_listed = true;
        entry->listed_s = take_number(&rest);
        entry->name_hash = take_number(&rest);
    } else {
        entry->is_closed = true;
        entry->closed_s = take_number(&rest);
        entry->closed_uid_validity = (uint32_t)take_number(&rest);
        entry->closed_name = ph_arena_bytes(arena, rest);
    }
    return true;
}

int ph_catalog_get(struct ph_db *db, struct ph_id user, const struct ph_uuid *id, struct ph_arena *arena,
                   struct ph_catalog_entry *out_entry, struct ph_error *err)
{
    const struct ph_id owners[] = {user, user};
    const struct ph_bytes keys[] = {key_of(id, "", arena), key_of(id, "-", arena)};
    struct ph_bytes values[2] = {0};
    *out_entry = (struct ph_catalog_entry){.id = *id};
    PH_TRY(ph_records_get(db, PH_RECORD_CATALOG, owners, keys, 2, arena, values, err));
    for (size_t i = 0; i < 2; i++) {
        (void)ph_catalog_parse(&(struct ph_record_entry){keys[i], values[i]}, arena, out_entry);
    }
    return PH_OK;
}

int ph_catalog_check_replicated(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                                struct ph_error *err)
{
    struct ph_account_states *states = ph_mailboxes_account_states(mailboxes);
    /* An INBOX never has another name, and no other datacenter has the mailbox ids of an unclaimed user. */
    if (states == NULL || !ph_db_may_lag(mailboxes->db) || ph_mailbox_name_is_inbox(row->name) ||
        (!mailboxes->caps.has_james_names &&
         ph_unclaimed_list(states, ph_owner_address(mailboxes, row->user), NULL, NULL) > 0) ||
        ph_account_states_confirm(states, &(struct ph_error){0}) == PH_OK) {
        return PH_OK;
    }
    struct ph_catalog_entry entry = {0};
    PH_LOCAL_ARENA(arena);
    PH_TRY(ph_catalog_get(mailboxes->db, row->user, &row->id, &arena, &entry, err));
    if (entry.listed_s + 1 >= ph_account_states_confirmed_us(states) / 1000000) {
        return ph_fail(err, PH_EUNAVAILABLE,
                       "a new or renamed mailbox cannot be shared until every datacenter responds");
    }
    return PH_OK;
}

/* The entry precedes the mailbox's other rows, so none of them is ever without an owner. */
void ph_catalog_add(const struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                    struct ph_plan *plan)
{
    if (mailboxes->caps.has_catalog && !mailboxes->caps.has_james_names) {
        const struct ph_bytes value = ph_bytes_str(
            ph_arena_printf(plan->arena, "%lld %llu", (long long)ph_real_seconds(mailboxes->clock),
                            (unsigned long long)ph_catalog_hash(row->name)));
        ph_record_write(plan, PH_STAGE_CONTENT, PH_RECORD_CATALOG, row->user,
                        key_of(&row->id, "", plan->arena), &value);
    }
}

void ph_catalog_put_closed(const struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                           struct ph_plan *plan)
{
    const char *value =
        ph_arena_printf(plan->arena, "%lld %lu %s", (long long)ph_real_seconds(mailboxes->clock),
                        (unsigned long)row->uid_validity, ph_arena_strdup(plan->arena, row->name));
    ph_record_put(plan, PH_RECORD_CATALOG, row->user, key_of(&row->id, "-", plan->arena),
                  ph_bytes_str(value));
}

void ph_catalog_remove_closed(struct ph_id user, const struct ph_uuid *id, struct ph_plan *plan)
{
    ph_record_remove(plan, PH_RECORD_CATALOG, user, key_of(id, "-", plan->arena));
}

void ph_catalog_remove(struct ph_id user, const struct ph_catalog_entry *entry, struct ph_plan *plan)
{
    if (entry->is_listed) {
        ph_record_remove(plan, PH_RECORD_CATALOG, user, key_of(&entry->id, "", plan->arena));
    }
    if (entry->is_closed) {
        ph_catalog_remove_closed(user, &entry->id, plan);
    }
}

int ph_catalog_find_owner(struct ph_mailboxes *mailboxes, const struct ph_mailbox_row *row,
                          struct ph_catalog_owner *out_owner, struct ph_error *err)
{
    PH_LOCAL_ARENA(arena);
    struct ph_catalog_entry entry;
    const int result = ph_catalog_get(mailboxes->db, row->user, &row->id, &arena, &entry, err);
    *out_owner =
        (struct ph_catalog_owner){ph_owner_has_ended(mailboxes, row->user), entry.is_listed, entry.is_closed};
    return result;
}
