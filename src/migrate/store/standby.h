/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The role of a store in a pair of primary and mirror, and the changes between the roles.
 *
 * The checkpoint of the migration alone decides whether a server may start. In a planned switch the primary becomes a copy
 * (ph_standby_retire) before the mirror stops being one (ph_standby_complete), so at no time can both serve.
 *
 * Times are Unix time on the clock of the machine that has the store. Threads: any. Blocking: the store.
 */
#ifndef PH_MIGRATE_STORE_STANDBY_H
#define PH_MIGRATE_STORE_STANDBY_H

#include "migrate/store/migration.h"

enum { PH_STANDBY_IDENTITY_BYTES = 32 };

enum ph_standby_role {
    PH_STANDBY_NONE,
    PH_STANDBY_MIRROR,
    PH_STANDBY_RETIRED,  /* it has handed over, and has not completed a pass since */
    PH_STANDBY_PROMOTED, /* it was a copy, and is none now */
};

struct ph_standby {
    enum ph_standby_role role;
    bool has_copy; /* a pass has completed */
    int64_t
        current_ms; /* the copy has all changes up to this time; before the first pass, when it began; 0: never */
    uint8_t primary[PH_STANDBY_IDENTITY_BYTES]; /* the store that it is a copy of */
};

int ph_standby_get(struct ph_db *db, struct ph_standby *out_standby, struct ph_error *err) PH_MUST_USE;
/* Stores all but `primary`. The role takes effect only while the store is a copy. */
int ph_standby_set(struct ph_db *db, const struct ph_standby *standby, struct ph_error *err) PH_MUST_USE;

static inline bool ph_standby_is_copy(const struct ph_standby *standby)
{
    return standby->role == PH_STANDBY_MIRROR || standby->role == PH_STANDBY_RETIRED;
}

/* PH_EINVALID: the store is a mirror's copy. */
int ph_standby_admit_server(const struct ph_standby *standby, struct ph_error *err) PH_MUST_USE;

/* Why a copy has stopped following its source. Only a pass that accepts the source again removes it. */
struct ph_standby_stop {
    struct ph_error reason; /* its code is PH_OK if the copy has not stopped */
    bool went_back;         /* the source must prove that it has the copy's last state again */
};
int ph_standby_stop_get(struct ph_db *db, struct ph_standby_stop *out_stop, struct ph_error *err) PH_MUST_USE;
void ph_standby_stop_put(struct ph_plan *plan, const struct ph_standby_stop *stop);

/* Returns the identity by which a copy knows DB. */
int ph_standby_identity(struct ph_db *db, uint8_t out_identity[PH_STANDBY_IDENTITY_BYTES],
                        struct ph_error *err) PH_MUST_USE;

/* Appends the PH_RESTORED_MARKER of DB, which is empty if it was never restored or released. */
int ph_standby_marker(struct ph_db *db, struct ph_buf *out, struct ph_error *err) PH_MUST_USE;
/* Returns a number that stands for MARKER, and is never 0. */
int64_t ph_standby_marker_digest(struct ph_bytes marker);

/* A SQLite source counts the positions that it has given to each whole copy, which remembers the highest. Both are 0 before the
 * first pass. COPY is an identity. */
int ph_standby_serial_given(struct ph_db *source, struct ph_bytes copy, int64_t *out_serial,
                            struct ph_error *err) PH_MUST_USE;
int ph_standby_serial_had(struct ph_db *copy, int64_t *out_serial, struct ph_error *err) PH_MUST_USE;

/* PH_EBUSY: another process has the keyspace open. */
int ph_standby_check_alone(struct ph_db *db, struct ph_error *err) PH_MUST_USE;

/* Makes DB a copy of the store SUCCESSOR, whose marker is MARKER. It can be repeated. PH_EBUSY as above;
 * PH_ECONFLICT: it is a copy of another. */
int ph_standby_retire(struct ph_db *db, const uint8_t successor[PH_STANDBY_IDENTITY_BYTES],
                      struct ph_bytes marker, int64_t now_ms, struct ph_error *err) PH_MUST_USE;

/* Lets servers start on a copy whose primary has retired to it. Nothing is skipped or held. */
int ph_standby_complete(struct ph_db *db, struct ph_error *err) PH_MUST_USE;

/* What a primary knows about the mirror that uses one token. */
struct ph_standby_report {
    int64_t received_ms; /* 0: there has been none */
    int64_t current_ms;
};
int ph_standby_report_get(struct ph_db *db, const char *token_name, struct ph_standby_report *out_report,
                          struct ph_error *err) PH_MUST_USE;
int ph_standby_report_set(struct ph_db *db, const char *token_name, const struct ph_standby_report *report,
                          struct ph_error *err) PH_MUST_USE;

#endif
