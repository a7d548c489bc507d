/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The `james` check of `posthouse doctor`: the features in use in an Apache James keyspace that behave differently in Posthouse.
 *
 * It only reads, and it runs before `schema upgrade` too, so Posthouse's own tables and columns may be missing. Which of
 * James's tables exist depends on its version and its modules.
 *
 * A check reports with ph_doctor_wrong what loses mail or locks users out, and with ph_doctor_advise what only differs.
 * It reports nothing about a feature that is not in use.
 */
#ifndef PH_APP_DOCTOR_JAMES_H
#define PH_APP_DOCTOR_JAMES_H

#include "app/setup/doctor.h"
#include "app/storage/cassandra_reader.h"

/* For `rows_max`, in tables that grow with the number of messages. */
enum { PH_DOCTOR_JAMES_SAMPLE = 10000 };

struct ph_doctor_james {
    struct ph_doctor *doctor;
    struct ph_app_reader *reader; /* for ph_app_reader_has */
};

/* Calls EACH for every row. A table that does not exist has no rows. Returns false if the read failed, which it reports. */
bool ph_doctor_james_read(struct ph_doctor_james *james, const struct ph_app_select *select,
                          ph_app_reader_each *each, void *ctx);

/* Returns 1 if SELECT finds a row, 0 if not, and -1 if the read failed, which it reports. */
int ph_doctor_james_probe(struct ph_doctor_james *james, struct ph_app_select select);

/* Returns a text column of ROW, or "" if it is null. */
const char *ph_doctor_james_text(const json_t *row, const char *column);

/* Counts findings and keeps the first few names as examples. Starts zeroed. */
struct ph_doctor_james_tally {
    size_t count;
    char examples[256]; /* "a, b, c, ..." */
};
void ph_doctor_james_count(struct ph_doctor_james_tally *tally, const char *name);

typedef void ph_doctor_james_check(struct ph_doctor_james *james);
ph_doctor_james_check ph_doctor_james_settings; /* doctor_james.c */
ph_doctor_james_check ph_doctor_james_blobs;
ph_doctor_james_check ph_doctor_james_mappings;
ph_doctor_james_check ph_doctor_james_pop3;
ph_doctor_james_check ph_doctor_james_mailboxes;
ph_doctor_james_check ph_doctor_james_deployment; /* doctor_james_deployment.c */
ph_doctor_james_check ph_doctor_james_features;   /* doctor_james_features.c */
ph_doctor_james_check ph_doctor_james_users;      /* doctor_james_users.c */
ph_doctor_james_check ph_doctor_james_quota;      /* doctor_james_quota.c */
ph_doctor_james_check ph_doctor_james_properties; /* doctor_james_properties.c */

#endif
