/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The ids that a checkpoint must list. A message joins before its first write is sent, and leaves only when its deletion is
 * durable, so that no stored content is ever missing from the log.
 */
#include "base/mem.h"
#include "queue/cassandra/journal-private.h"

static bool has_id(const void *item, const void *key)
{
    return ph_uuid_eq(&((const struct ph_lane_member *)item)->id, key);
}

struct ph_lane_member *ph_lane_member_find(struct ph_lane_journal *journal, const struct ph_uuid *id)
{
    return ph_map_find(&journal->members, ph_hash_uuid(id), has_id, id);
}

struct ph_lane_member *ph_lane_member_add(struct ph_lane_journal *journal, const struct ph_uuid *id)
{
    struct ph_lane_member *member = ph_lane_member_find(journal, id);
    if (member == NULL) {
        member = ph_zalloc(sizeof *member);
        member->id = *id;
        ph_map_add(&journal->members, &member->node, ph_hash_uuid(id));
    }
    return member;
}

void ph_lane_member_remove(struct ph_lane_journal *journal, const struct ph_uuid *id)
{
    struct ph_lane_member *member = ph_lane_member_find(journal, id);
    if (member != NULL) {
        ph_map_remove(&journal->members, &member->node);
        free(member);
    }
}
