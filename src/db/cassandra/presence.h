/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Who has a keyspace open: a row of `tasks` for each process, which dies by itself two minutes after it was last renewed. Whoever
 * gives the keyspace another profile goes by these rows.
 *
 * A process writes its row before it asks what the keyspace is; who changes the profile says so before he reads the rows. So one of them
 * sees the other. With each renewal a process asks again: one that stood still for so long that nobody knew of it finds that it is
 * outdated, and does no more.
 *
 * Threads: any may renew; beginning and ending are the opener's, and block.
 */
#ifndef PH_DB_CASSANDRA_PRESENCE_H
#define PH_DB_CASSANDRA_PRESENCE_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/log.h"
#include "base/thread.h"
#include "base/uuid.h"
#include "db/cassandra/keyspace.h"

enum { PH_CASSANDRA_PRESENCE_SECONDS = 120, PH_CASSANDRA_BRIEF_SECONDS = 2 };

struct ph_cassandra_presence {
    struct ph_cql_session *session; /* NULL: it was not begun */
    const struct ph_log *log;
    struct ph_cql_statement *put;
    struct ph_cql_statement *get_setting;
    struct ph_cql_statement *offer;
    struct ph_cql_statement *remove;
    struct ph_uuid id;
    enum ph_cassandra_profile profile;
    bool is_upgrading;
    char name[128];
    pthread_mutex_t lock;
    struct ph_cond is_answered;
    unsigned under_way;
    bool has_row;
    atomic_uint_fast64_t due_us; /* monotonic */
    atomic_bool is_outdated;
    atomic_bool writes_derived;
};

/* IS_BRIEF: a command, whose row is written only if it takes longer than most do. Where the keyspace has no such table yet nothing is begun. */
int ph_cassandra_presence_begin(struct ph_cassandra_presence *presence, struct ph_cql_session *session,
                                const struct ph_cassandra_keyspace *keyspace, bool is_brief,
                                const struct ph_log *log, struct ph_error *err) PH_MUST_USE;
/* Cheap to call with every request. False: the keyspace has another profile or format now, or another process has finished this upgrade. */
bool ph_cassandra_presence_renew(struct ph_cassandra_presence *presence);
/* Says for some seconds that this process would close the keyspace for its change to PROFILE. True: that has begun. Blocks; what fails is
 * false. */
bool ph_cassandra_presence_offer(struct ph_cassandra_presence *presence, enum ph_cassandra_profile profile);
/* What an outdated process says then: PH_EUNAVAILABLE. */
static inline int ph_cassandra_fail_outdated(struct ph_error *err)
{
    return ph_fail(err, PH_EUNAVAILABLE,
                   "the keyspace's profile was changed after this process started: reload or "
                   "restart it with the new profile");
}
/* Reports in this process's row whether it writes the derived tables (derived.h). Does not wait. */
void ph_cassandra_presence_set_writes_derived(struct ph_cassandra_presence *presence, bool writes_derived);
void ph_cassandra_presence_end(struct ph_cassandra_presence *presence);

/* Those that live, "mx1 (1234), mx2 (5678)" as far as there is room, and how many; without OWN (NULL: none), and those that offer to follow to
 * the profile named BUT_FOR (NULL: none). */
int ph_cassandra_presence_list(struct ph_cql_session *session, const char *keyspace,
                               const struct ph_uuid *own, const char *but_for, char *out_names, size_t size,
                               size_t *out_count, struct ph_error *err) PH_MUST_USE;

/* Returns PH_EBUSY if any process but OWN (NULL: none) has the keyspace open. Needs a quorum in every datacenter, as the next does. */
int ph_cassandra_presence_check_alone(struct ph_cql_session *session, const char *keyspace,
                                      const struct ph_uuid *own, struct ph_error *err) PH_MUST_USE;

/* Reads whether every live process writes the derived tables. */
int ph_cassandra_presence_all_write_derived(struct ph_cql_session *session, const char *keyspace,
                                            bool *out_do_all, struct ph_error *err) PH_MUST_USE;

#endif
