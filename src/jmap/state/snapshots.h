/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What an account had in a state that a client was told, where the store writes down nothing of what goes (profile lwt-free, and keyspaces that
 * Apache James has too): by it this server tells whatever changed since, for as long as there is room. Others, and who comes with an older one, have
 * the state alone (jmap/state/sketch.h).
 * Threads: any. Memory: PH_JMAP_SNAPSHOT_BYTES in all; what was not asked for longest goes.
 */
#ifndef PH_JMAP_SNAPSHOTS_H
#define PH_JMAP_SNAPSHOTS_H

#include "base/arena.h"
#include "base/uuid.h"

enum { PH_JMAP_SNAPSHOT_BYTES = 64 * 1024 * 1024 };

/* A message, and a hash of all that changes of it: its mailboxes, flags and keywords. */
struct ph_jmap_seen {
    struct ph_uuid id;
    uint64_t what;
};

struct ph_jmap_snapshots;
struct ph_jmap_snapshots *ph_jmap_snapshots_new(void);
void ph_jmap_snapshots_free(struct ph_jmap_snapshots **snapshots);

/* Whether STATE of USER is there; it is used, then. */
bool ph_jmap_snapshots_have(struct ph_jmap_snapshots *snapshots, struct ph_bytes viewer, const char *state);
/* LIST, by id, is copied; one that is too long for all of them is not kept. */
void ph_jmap_snapshots_put(struct ph_jmap_snapshots *snapshots, struct ph_bytes viewer, const char *state,
                           const struct ph_jmap_seen *list, size_t count);
/* Into ARENA; false: it is not there. */
bool ph_jmap_snapshots_get(struct ph_jmap_snapshots *snapshots, struct ph_bytes viewer, const char *state,
                           struct ph_arena *arena, struct ph_jmap_seen **out_list, size_t *out_count);

#endif
