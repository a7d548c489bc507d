/* SPDX-License-Identifier: Apache-2.0 */
/*
 * For tests: a keyspace of a process's own, on the node that POSTHOUSE_TEST_CASSANDRA names.
 *
 * Making tables takes seconds, and each takes memory of the node, so a keyspace is made once, by the first test that wants it, and is the next
 * one's when that process has ended; a test begins with empty tables. Processes that run beside each other have their own.
 */
#ifndef PH_DB_CASSANDRA_TEST_KEYSPACE_H
#define PH_DB_CASSANDRA_TEST_KEYSPACE_H

#include "db/cassandra/cassandra.h"

struct ph_test_store;

/* Options for a keyspace of this variant, whose name is written to NAME. */
enum { PH_TEST_KEYSPACE_NAME_MAX = 49 };
void ph_test_keyspace_options(enum ph_cassandra_profile profile, bool is_shared,
                              char name[PH_TEST_KEYSPACE_NAME_MAX], struct ph_cassandra_options *out_options);
/* Makes it, or what it lacks, and empties its tables. */
int ph_test_keyspace_clear(const struct ph_cassandra_options *options, struct ph_error *err) PH_MUST_USE;

/* A struct ph_test_engine. */
#define PH_TEST_KEYSPACE_ENGINE(name, profile, is_shared)                                         \
    {                                                                                             \
        (name), ph_test_keyspace_open_store, ph_test_keyspace_clear_store, (profile), (is_shared) \
    }
int ph_test_keyspace_open_store(struct ph_test_store *store, struct ph_error *err) PH_MUST_USE;
int ph_test_keyspace_clear_store(struct ph_test_store *store, struct ph_error *err) PH_MUST_USE;

#endif
