/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whether a source of data is known to be the right one, and complete. A store has one record, and so has each directory server.
 *
 * A permanent result needs positive evidence. A 5xx reply, "wrong password", a deletion, a pruned backup and a reported success may
 * follow from an absence only while there is no doubt about the source. The source's owner records each doubt under a kind of problem
 * (base/problems.def), whose row names the remedy. The lowest function that concludes something from an absence asks here, so that
 * its callers need no check of their own.
 *
 * A command has doubts like a server, although it has no record of problems.
 * Threads: any. Nothing blocks, and without a doubt each check costs one atomic load.
 */
#ifndef PH_BASE_EVIDENCE_H
#define PH_BASE_EVIDENCE_H

#include "base/problems.h"

struct ph_evidence;

/* SUBJECT tells the problems of several sources apart. It is copied, and may be NULL. LOG must outlive the record. */
struct ph_evidence *ph_evidence_new(const struct ph_log *log, const char *subject);
void ph_evidence_free(struct ph_evidence **evidence);

/* Records a doubt or replaces its text, and raises the problem ID. The text says what was found. */
void ph_evidence_doubt(struct ph_evidence *evidence, enum ph_problem_id id, const char *fmt, ...)
    PH_PRINTF(3, 4);
/* Ends that doubt and its problem, if there is one. Call it only after a positive finding. */
void ph_evidence_confirm(struct ph_evidence *evidence, enum ph_problem_id id);

/* Returns PH_EUNAVAILABLE with the text of a doubt, if there is one. Call it before deleting what nothing refers to, and before
 * reporting that nothing is left. */
int ph_evidence_check(struct ph_evidence *evidence, struct ph_error *err) PH_MUST_USE;
/* The same for the doubt ID alone. */
int ph_evidence_check_kind(struct ph_evidence *evidence, enum ph_problem_id id,
                           struct ph_error *err) PH_MUST_USE;
/* Returns RESULT, the outcome of a lookup. PH_ENOTFOUND and PH_EDENIED become PH_EUNAVAILABLE while there is a doubt. */
int ph_evidence_lookup(struct ph_evidence *evidence, int result, struct ph_error *err) PH_MUST_USE;

#endif
