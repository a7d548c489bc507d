/* SPDX-License-Identifier: Apache-2.0 */
/* The value of the setting "profile": NAME/format-NUMBER (db/format.h), followed by /encrypted in an encrypted keyspace (db/key_row.h). */
#ifndef PH_DB_CASSANDRA_PROFILE_TEXT_H
#define PH_DB_CASSANDRA_PROFILE_TEXT_H

#include <stdint.h>

#include "base/bytes.h"

enum { PH_CASSANDRA_PROFILE_TEXT_MAX = 64 };

struct ph_cassandra_profile_text {
    struct ph_bytes name;
    uint64_t format; /* 0: it has none */
    bool is_encrypted;
};
/* Skips the parts that it does not know. The result borrows from VALUE. */
struct ph_cassandra_profile_text ph_cassandra_profile_parse(struct ph_bytes value);
/* Writes the value for PH_DB_FORMAT. */
void ph_cassandra_profile_format(const char *name, bool is_encrypted,
                                 char out[PH_CASSANDRA_PROFILE_TEXT_MAX]);

#endif
