/* SPDX-License-Identifier: Apache-2.0 */
/* The problem is raised and cleared under the record's lock, so that it agrees with the doubt whichever thread comes last. */
#include "base/evidence.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"

struct ph_evidence {
    const struct ph_log *log;
    char *subject;
    atomic_uint count; /* of doubts */
    pthread_mutex_t mutex;
    char *doubts[PH_PROBLEM_COUNT]; /* their texts; NULL: none */
};

struct ph_evidence *ph_evidence_new(const struct ph_log *log, const char *subject)
{
    struct ph_evidence *evidence = ph_zalloc(sizeof *evidence);
    evidence->log = log;
    evidence->subject = subject != NULL ? ph_strdup(subject) : NULL;
    pthread_mutex_init(&evidence->mutex, NULL);
    return evidence;
}

void ph_evidence_free(struct ph_evidence **evidence)
{
    if (*evidence != NULL) {
        for (unsigned id = 0; id < PH_PROBLEM_COUNT; id++) {
            free((*evidence)->doubts[id]);
        }
        pthread_mutex_destroy(&(*evidence)->mutex);
        free((*evidence)->subject);
        free(*evidence);
        *evidence = NULL;
    }
}

void ph_evidence_doubt(struct ph_evidence *evidence, enum ph_problem_id id, const char *fmt, ...)
{
    struct ph_error found;
    va_list args;
    va_start(args, fmt);
    vsnprintf(found.text, sizeof found.text, fmt, args);
    va_end(args);
    pthread_mutex_lock(&evidence->mutex);
    evidence->count += evidence->doubts[id] == NULL ? 1U : 0U;
    free(evidence->doubts[id]);
    evidence->doubts[id] = ph_strdup(found.text);
    ph_problem_raise(evidence->log,
                     &(struct ph_problem){.id = id, .text = found.text, .subject = evidence->subject});
    pthread_mutex_unlock(&evidence->mutex);
}

void ph_evidence_confirm(struct ph_evidence *evidence, enum ph_problem_id id)
{
    if (evidence->count == 0) {
        return;
    }
    pthread_mutex_lock(&evidence->mutex);
    if (evidence->doubts[id] != NULL) {
        free(evidence->doubts[id]);
        evidence->doubts[id] = NULL;
        evidence->count--;
        ph_problem_clear(evidence->log, id, evidence->subject);
    }
    pthread_mutex_unlock(&evidence->mutex);
}

static int check_range(struct ph_evidence *evidence, unsigned from, unsigned to, struct ph_error *err)
{
    if (evidence->count == 0) {
        return PH_OK;
    }
    int result = PH_OK;
    pthread_mutex_lock(&evidence->mutex);
    for (unsigned id = from; id < to && result == PH_OK; id++) {
        if (evidence->doubts[id] != NULL) {
            result = ph_fail(err, PH_EUNAVAILABLE, "%s", evidence->doubts[id]);
        }
    }
    pthread_mutex_unlock(&evidence->mutex);
    return result;
}

int ph_evidence_check(struct ph_evidence *evidence, struct ph_error *err)
{
    return check_range(evidence, 0, PH_PROBLEM_COUNT, err);
}

int ph_evidence_check_kind(struct ph_evidence *evidence, enum ph_problem_id id, struct ph_error *err)
{
    return check_range(evidence, id, id + 1, err);
}

int ph_evidence_lookup(struct ph_evidence *evidence, int result, struct ph_error *err)
{
    const bool is_absence = result == PH_ENOTFOUND || result == PH_EDENIED;
    return is_absence && ph_evidence_check(evidence, err) != PH_OK ? PH_EUNAVAILABLE : result;
}
