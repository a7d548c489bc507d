/* SPDX-License-Identifier: Apache-2.0 */
/* For tests: makes an open SQLite store behave like a cluster in one respect, or fail. Only one store at a time, and no other thread may use it. */
#ifndef PH_DB_TEST_ENGINE_H
#define PH_DB_TEST_ENGINE_H

#include "db/db.h"

struct ph_test_engine_changes {
    unsigned datacenters;   /* that the store reports */
    int read_failure;       /* PH_OK, or the class with which every query fails */
    unsigned failing_write; /* this write, counted from 1, and all later ones fail without effect; 0: none */
};

/* Replaces the changes of an earlier call. */
void ph_test_engine_change(struct ph_db *db, struct ph_test_engine_changes changes);

#endif
