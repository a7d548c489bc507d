/* SPDX-License-Identifier: Apache-2.0 */
/*
 * At the end of the header, the signatures are parsed, their header hashes are computed and the header is released.
 * At the end of the message, all keys are looked up in parallel. The last answer starts one job for the public-key
 * operations, which would otherwise delay every other lookup on the resolver's single thread.
 */
#include "mailauth/verifier.h"

#include <pthread.h>
#include <sched.h>

#include "base/jobs.h"
#include "base/mem.h"
#include "dns/rdata.h"
#include "mailauth/public_key.h"
#include "mailauth/record.h"
#include "mailauth/signed_content.h"

enum { KEYS_MAX = 3, THREADS_MAX = 8, WAITING_MAX = 65536 };

struct ph_dkim_verifier {
    struct ph_resolver *resolver;
    const struct ph_clock *clock;
    pthread_mutex_t lock; /* for starting the jobs */
    struct ph_jobs *jobs;
};

/* A signature that is usable so far. During the lookups, only its own completion changes it. */
struct candidate {
    struct ph_dkim_check *check;
    struct ph_dkim_result *result;
    struct ph_dkim_signature_field field;
    const struct ph_dkim_body_hash *body;
    const struct ph_dkim_body_digest *body_digest;
    uint8_t header_digest[PH_DKIM_DIGEST_BYTES];
    struct ph_buf keys[KEYS_MAX];
    bool is_testing[KEYS_MAX];
    unsigned key_count; /* that remain to be tried */
};

struct ph_dkim_check {
    struct ph_job job;
    struct ph_dkim_verifier *verifier;
    struct ph_arena arena;
    struct ph_header_end header_end;
    struct ph_buf header;
    struct ph_dkim_body_hash bodies[2]; /* relaxed, simple */
    struct ph_dkim_result results[PH_DKIM_SIGNATURES_MAX];
    unsigned result_count;
    struct candidate *candidates[PH_DKIM_SIGNATURES_MAX];
    unsigned candidate_count;
    atomic_uint pending;
    void (*done)(void *ctx);
    void *ctx;
};

/* ---- The message ---- */

static void add_signature(struct ph_dkim_check *check, const struct ph_header_field *field,
                          struct ph_dkim_header_index *index)
{
    struct candidate *candidate = ph_arena_zalloc(&check->arena, sizeof *candidate);
    candidate->check = check;
    candidate->result = &check->results[check->result_count++];
    if (!ph_dkim_signature_field_parse(field->value, ph_real_us(check->verifier->clock) / 1000000,
                                       &check->arena, &candidate->field, candidate->result)) {
        return;
    }
    if (index->fields.count == 0) {
        ph_dkim_header_index_init(index, ph_buf_view(&check->header));
    }
    if (!ph_dkim_header_hash(index, &candidate->field, field->whole, candidate->header_digest)) {
        ph_dkim_refuse(candidate->result, PH_DKIM_TEMPERROR, "internal error");
        return;
    }
    struct ph_dkim_body_hash *body = &check->bodies[candidate->field.is_body_simple ? 1 : 0];
    candidate->body = body;
    candidate->body_digest = ph_dkim_body_hash_request(body, &candidate->field);
    check->candidates[check->candidate_count++] = candidate;
}

static void end_header(struct ph_dkim_check *check)
{
    struct ph_dkim_header_index index = {0};
    struct ph_header_field field;
    struct ph_bytes rest = check->header.has_overflowed ? PH_BYTES("") : ph_buf_view(&check->header);
    while (check->result_count < PH_DKIM_SIGNATURES_MAX && ph_header_next(&rest, &field)) {
        if (ph_header_is(&field, PH_BYTES("DKIM-Signature"))) {
            add_signature(check, &field, &index);
        }
    }
    ph_dkim_header_index_fini(&index);
    ph_buf_fini(&check->header);
}

void ph_dkim_check_feed(struct ph_dkim_check *check, struct ph_bytes piece)
{
    if (!check->header_end.is_found) {
        const uint64_t before = check->header_end.offset;
        ph_header_end_feed(&check->header_end, piece);
        const size_t of_header = (size_t)(check->header_end.offset - before);
        ph_buf_bytes(&check->header, ph_bytes_first(piece, of_header));
        piece = ph_bytes_from(piece, of_header);
        if (check->header_end.is_found) {
            end_header(check);
        }
    }
    ph_dkim_body_hash_feed(&check->bodies[0], piece);
    ph_dkim_body_hash_feed(&check->bodies[1], piece);
}

/* ---- Verification ---- */

static void verify(const struct candidate *candidate)
{
    struct ph_dkim_result *result = candidate->result;
    for (unsigned i = 0; i < candidate->key_count && result->status != PH_DKIM_PASS; i++) {
        result->is_testing = candidate->is_testing[i];
        if (ph_dkim_public_key_verify(ph_buf_view(&candidate->keys[i]), &candidate->field,
                                      candidate->header_digest, result)) {
            const bool is_partial = candidate->body_digest->length < candidate->body->length;
            result->status = PH_DKIM_PASS;
            result->reason = is_partial ? "the end of the body is not signed" : "";
        }
    }
}

static void run_job(struct ph_job *job)
{
    struct ph_dkim_check *check = (struct ph_dkim_check *)(void *)job;
    for (unsigned i = 0; i < check->candidate_count; i++) {
        verify(check->candidates[i]);
    }
    check->done(check->ctx);
}

static unsigned thread_count(void)
{
    cpu_set_t cpus;
    const int count = sched_getaffinity(0, sizeof cpus, &cpus) == 0 ? CPU_COUNT(&cpus) : THREADS_MAX;
    return count > THREADS_MAX ? THREADS_MAX : (unsigned)count;
}

static bool submit(struct ph_dkim_verifier *verifier, struct ph_job *job)
{
    /* The lock also keeps ph_dkim_verifier_free waiting if the job completes before ph_jobs_submit returns. */
    pthread_mutex_lock(&verifier->lock);
    const bool is_submitted =
        (verifier->jobs != NULL ||
         ph_jobs_new(thread_count(), WAITING_MAX, "dkim-verify", &verifier->jobs, NULL) == PH_OK) &&
        ph_jobs_submit(verifier->jobs, job) == PH_OK;
    pthread_mutex_unlock(&verifier->lock);
    return is_submitted;
}

static void end_lookup(struct ph_dkim_check *check)
{
    if (atomic_fetch_sub(&check->pending, 1) > 1) {
        return;
    }
    bool has_work = false;
    for (unsigned i = 0; i < check->candidate_count; i++) {
        if (check->candidates[i]->key_count > 0) {
            /* This result remains only if the job cannot be queued. */
            ph_dkim_refuse(check->candidates[i]->result, PH_DKIM_TEMPERROR, "the server is overloaded");
            has_work = true;
        }
    }
    if (!has_work || !submit(check->verifier, &check->job)) {
        check->done(check->ctx);
    }
}

static void collect_keys(struct candidate *candidate, const struct ph_dns_answer *answer)
{
    struct ph_buf record = PH_BUF(PH_DKIM_RECORD_MAX);
    ph_dkim_refuse(candidate->result, PH_DKIM_PERMERROR, "no key is published");
    for (unsigned i = 0; i < answer->record_count && candidate->key_count < KEYS_MAX; i++) {
        struct ph_buf key = PH_BUF(PH_DKIM_RECORD_MAX);
        if (ph_rdata_txt(answer->records[i], &record) &&
            ph_dkim_public_key_parse(ph_buf_view(&record), &candidate->field, &key, candidate->result)) {
            candidate->is_testing[candidate->key_count] = candidate->result->is_testing;
            candidate->keys[candidate->key_count++] = key;
        } else {
            ph_buf_fini(&key);
        }
    }
    ph_buf_fini(&record);
}

static bool check_body(const struct candidate *candidate)
{
    const struct ph_dkim_body_digest *digest = candidate->body_digest;
    if (candidate->body->has_failed) {
        return ph_dkim_refuse(candidate->result, PH_DKIM_TEMPERROR, "internal error");
    }
    if (!digest->is_done) {
        return ph_dkim_refuse(candidate->result, PH_DKIM_FAIL, "the body is shorter than the l tag");
    }
    return ph_bytes_eq(ph_bytes_of(digest->bytes, sizeof digest->bytes), candidate->field.body_hash) ||
           ph_dkim_refuse(candidate->result, PH_DKIM_FAIL, "the body hash does not match");
}

static void on_key(void *ctx, const struct ph_dns_answer *answer)
{
    struct candidate *candidate = ctx;
    if (ph_dns_is_failure(answer)) {
        ph_dkim_refuse(candidate->result, PH_DKIM_TEMPERROR, "the key lookup failed");
    } else {
        collect_keys(candidate, answer);
    }
    if (candidate->key_count > 0 && !check_body(candidate)) {
        candidate->key_count = 0;
    }
    end_lookup(candidate->check);
}

void ph_dkim_check_finish(struct ph_dkim_check *check, void (*done)(void *ctx), void *ctx)
{
    if (!check->header_end.is_found) {
        end_header(check);
    }
    ph_dkim_body_hash_end(&check->bodies[0]);
    ph_dkim_body_hash_end(&check->bodies[1]);
    check->done = done;
    check->ctx = ctx;
    atomic_store(&check->pending, check->candidate_count + 1);
    for (unsigned i = 0; i < check->candidate_count; i++) {
        struct candidate *candidate = check->candidates[i];
        ph_resolver_find(check->verifier->resolver, candidate->field.key_name, PH_RR_TXT, on_key, candidate);
    }
    end_lookup(check);
}

/* ---- Results ---- */

struct ph_dkim_results ph_dkim_check_results(const struct ph_dkim_check *check)
{
    return (struct ph_dkim_results){check->results, check->result_count};
}

const char *ph_dkim_status_name(enum ph_dkim_status status)
{
    static const char *const names[] = {
        [PH_DKIM_NONE] = "none",       [PH_DKIM_PASS] = "pass",           [PH_DKIM_FAIL] = "fail",
        [PH_DKIM_NEUTRAL] = "neutral", [PH_DKIM_TEMPERROR] = "temperror", [PH_DKIM_PERMERROR] = "permerror",
    };
    return names[status];
}

enum ph_dkim_status ph_dkim_results_summary(struct ph_dkim_results results)
{
    static const enum ph_dkim_status order[] = {PH_DKIM_PASS, PH_DKIM_TEMPERROR, PH_DKIM_FAIL,
                                                PH_DKIM_PERMERROR, PH_DKIM_NEUTRAL};
    for (size_t rank = 0; rank < sizeof order / sizeof order[0]; rank++) {
        for (unsigned i = 0; i < results.count; i++) {
            const struct ph_dkim_result *result = &results.items[i];
            if (result->status == order[rank] && (result->status == PH_DKIM_PASS || !result->is_testing)) {
                return result->status;
            }
        }
    }
    return PH_DKIM_NONE;
}

/* ---- Life cycle ---- */

struct ph_dkim_check *ph_dkim_check_new(struct ph_dkim_verifier *verifier, size_t header_max_bytes)
{
    struct ph_dkim_check *check = ph_zalloc(sizeof *check);
    check->job.run = run_job;
    check->verifier = verifier;
    check->header = PH_BUF(header_max_bytes);
    atomic_init(&check->pending, 0);
    ph_arena_init(&check->arena, 0);
    return check;
}

void ph_dkim_check_free(struct ph_dkim_check **check)
{
    if (*check == NULL) {
        return;
    }
    for (unsigned i = 0; i < (*check)->candidate_count; i++) {
        for (unsigned k = 0; k < KEYS_MAX; k++) {
            ph_buf_fini(&(*check)->candidates[i]->keys[k]);
        }
    }
    ph_dkim_body_hash_fini(&(*check)->bodies[0]);
    ph_dkim_body_hash_fini(&(*check)->bodies[1]);
    ph_buf_fini(&(*check)->header);
    ph_arena_fini(&(*check)->arena);
    free(*check);
    *check = NULL;
}

struct ph_dkim_verifier *ph_dkim_verifier_new(struct ph_resolver *resolver, const struct ph_clock *clock)
{
    struct ph_dkim_verifier *verifier = ph_zalloc(sizeof *verifier);
    verifier->resolver = resolver;
    verifier->clock = clock;
    pthread_mutex_init(&verifier->lock, NULL);
    return verifier;
}

void ph_dkim_verifier_free(struct ph_dkim_verifier **verifier)
{
    if (*verifier == NULL) {
        return;
    }
    pthread_mutex_lock(&(*verifier)->lock);
    struct ph_jobs *jobs = (*verifier)->jobs;
    pthread_mutex_unlock(&(*verifier)->lock);
    if (jobs != NULL) {
        ph_jobs_free(&jobs);
    }
    pthread_mutex_destroy(&(*verifier)->lock);
    free(*verifier);
    *verifier = NULL;
}
