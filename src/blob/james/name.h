/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Blob ids in a keyspace shared with Apache James: FAMILY_GENERATION_REST, or FAMILY/GENERATION/R/E/ST in James's MinIO
 * compatibility mode, or only REST in old data. REST is a content hash with deduplication, a random UUID without it, and a
 * TimeUUID if Posthouse wrote the blob.
 *
 * James's garbage collector first lists the references, then deletes every other blob, unless the blob is of the configured
 * family and of the previous generation or a later one. Only that exception protects a blob written during a collection.
 *
 * Pure functions.
 */
#ifndef PH_BLOB_JAMES_NAME_H
#define PH_BLOB_JAMES_NAME_H

#include "blob/blob_id.h"

enum ph_james_origin {
    PH_JAMES_HASHED, /* or of an unknown form: any number of messages may share the blob */
    PH_JAMES_RANDOM, /* James wrote it for one message */
    PH_JAMES_OURS,   /* Posthouse wrote it for one message */
};

struct ph_james_blob_name {
    enum ph_james_origin origin;
    uint32_t family; /* 0: the id has no generation */
    uint32_t generation;
    bool has_folders;
};

struct ph_james_blob_name ph_james_blob_name_parse(const struct ph_blob_id *id);

/* James parses generations as 32-bit integers. The highest one never expires. */
enum { PH_JAMES_GENERATION_MAX = INT32_MAX };

/* What is known of James's generation settings. Starts zeroed. */
struct ph_james_scheme {
    uint32_t family; /* 0: unknown */
    bool has_folders;
    bool is_from_james; /* else from an id that Posthouse wrote */
    uint64_t seen_s;    /* Unix time of the message that it was taken from */
    /* A generation lasts at least span_s / span_generations seconds. Both are 0 if that is unknown. */
    uint64_t span_s;
    uint64_t span_generations;
};

/* Learns from a blob of a message created at UNIX_S. The newest message wins, and James's win over Posthouse's. */
void ph_james_scheme_learn(struct ph_james_scheme *scheme, const struct ph_james_blob_name *name,
                           uint64_t unix_s);
/* Returns a generation that is not lower than James's at UNIX_S. */
uint32_t ph_james_scheme_generation(const struct ph_james_scheme *scheme, uint64_t unix_s);
/* Returns the id for a new blob. UUID is a new TimeUUID. */
struct ph_blob_id ph_james_scheme_id(const struct ph_james_scheme *scheme, const struct ph_uuid *uuid);

#endif
