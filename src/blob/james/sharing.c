/* SPDX-License-Identifier: Apache-2.0 */
/*
 * James keeps its generation settings in a file, so they are inferred from the ids that it has written. Each sample starts at a
 * random token, so that later samples find a change that the first one missed.
 */
#include <stdlib.h>

#include "base/local.h"
#include "base/mem.h"
#include "blob/james/probe.h"
#include "blob/james/sharing-private.h"
#include "db/statement_ids.h"

enum { SAMPLE_ROWS = 1200, SAMPLE_INTERVAL_MS = 600 * 1000, PROBED_MAX = 8 };

struct message {
    struct ph_uuid id;
    struct ph_blob_id header;
    struct ph_blob_id body;
    uint64_t header_bytes;
    uint64_t body_bytes;
};

/* James compresses only large blobs, and only those stored after compression was enabled. */
enum { NEWEST, LARGEST, FIRST_OTHER };

struct sample {
    unsigned rows;
    struct ph_james_scheme scheme;
    unsigned probed_count; /* messages that James wrote */
    struct message probed[PROBED_MAX];
};

static bool read_message(const struct ph_rows *rows, struct message *out_message)
{
    int64_t header_bytes;
    int64_t bytes;
    if (!ph_row_uuid(rows, 0, &out_message->id) || !ph_row_blob_id(rows, 1, &out_message->header) ||
        !ph_row_blob_id(rows, 2, &out_message->body) || !ph_row_i64(rows, 3, &header_bytes) ||
        !ph_row_i64(rows, 4, &bytes) || header_bytes < 0 || bytes < header_bytes) {
        return false;
    }
    out_message->header_bytes = (uint64_t)header_bytes;
    out_message->body_bytes = (uint64_t)(bytes - header_bytes);
    return true;
}

static void add_message(struct sample *sample, const struct message *message)
{
    const struct ph_james_blob_name name = ph_james_blob_name_parse(&message->body);
    ph_james_scheme_learn(&sample->scheme, &name, ph_uuid_unix_us(&message->id) / 1000000);
    if (name.origin == PH_JAMES_OURS) {
        return;
    }
    const bool is_first = sample->probed_count == 0;
    if (is_first || ph_uuid_compare(&message->id, &sample->probed[NEWEST].id) > 0) {
        sample->probed[NEWEST] = *message;
    }
    if (is_first || message->body_bytes > sample->probed[LARGEST].body_bytes) {
        sample->probed[LARGEST] = *message;
    }
    if (is_first) {
        sample->probed_count = FIRST_OTHER;
    }
    if (sample->probed_count < PROBED_MAX) {
        sample->probed[sample->probed_count++] = *message;
    }
}

static int sample_from(struct ph_db *db, int64_t token, struct sample *sample, struct ph_error *err)
{
    struct ph_rows *rows;
    int result = ph_db_query(db, &rows, err, PH_STMT_CONTENT_JAMES_WALK, ph_i64(token));
    if (result != PH_OK) {
        return result;
    }
    while (sample->rows < SAMPLE_ROWS && (result = ph_rows_next(rows, err)) == 1) {
        struct message message;
        sample->rows++;
        if (read_message(rows, &message)) {
            add_message(sample, &message);
        }
    }
    ph_rows_end(&rows);
    return result < 0 ? result : PH_OK;
}

/* If the table ends before the sample is full, it continues from the beginning, with a new count so that a small table is
 * read completely. */
static int take_sample(struct ph_db *db, struct sample *sample, struct ph_error *err)
{
    int64_t token;
    ph_rand_fill(&ph_rand_system, &token, sizeof token);
    PH_TRY(sample_from(db, token, sample, err));
    if (sample->rows < SAMPLE_ROWS) {
        sample->rows = 0;
        PH_TRY(sample_from(db, INT64_MIN, sample, err));
    }
    return PH_OK;
}

static bool is_repeated(const struct sample *sample, unsigned index)
{
    for (unsigned i = 0; i < index; i++) {
        if (ph_uuid_eq(&sample->probed[i].id, &sample->probed[index].id)) {
            return true;
        }
    }
    return false;
}

static void log_trouble(const struct ph_log *log, const struct ph_error *trouble)
{
    struct ph_log_line line;
    ph_log_begin(&line, log, PH_LOG_WARNING, "james-content-unchecked");
    ph_log_error(&line, trouble);
    ph_log_end(&line);
}

/* An S3 outage does not stop the start. */
static int check_content(struct ph_blob_store *store, struct ph_db *db, const struct sample *sample,
                         const struct ph_log *log, struct ph_error *err)
{
    struct ph_james_findings findings = {0};
    struct ph_error trouble = {0};
    int result = PH_OK;
    for (unsigned i = 0; i < sample->probed_count && result == PH_OK; i++) {
        const struct message *m = &sample->probed[i];
        if (is_repeated(sample, i)) {
            continue;
        }
        result = ph_james_probe(store, db, &m->id, &m->header, m->header_bytes, &findings, &trouble);
        if (result == PH_OK) {
            result = ph_james_probe(store, db, &m->id, &m->body, m->body_bytes, &findings, &trouble);
        }
    }
    if (result != PH_OK) {
        log_trouble(log, &trouble);
    }
    return ph_james_findings_check(&findings, err);
}

/* Only this job changes the scheme, so it reads it without the lock. */
static int sample_again(void *ctx, struct ph_error *err)
{
    struct ph_james_sharing *sharing = ctx;
    struct sample sample = {.scheme = sharing->scheme};
    const int result = take_sample(sharing->db, &sample, err);
    if (result != PH_OK) {
        log_trouble(sharing->options.log, err);
    }
    pthread_mutex_lock(&sharing->lock);
    sharing->scheme = sample.scheme;
    pthread_mutex_unlock(&sharing->lock);
    return result;
}

int ph_james_sharing_start(struct ph_blob_store *store, struct ph_db *db,
                           const struct ph_james_sharing_options *options, struct ph_error *err)
{
    struct sample sample = {0};
    struct ph_error trouble = {0};
    int result = take_sample(db, &sample, &trouble);
    if (result != PH_OK && sample.scheme.family == 0 && options->generation_family == 0) {
        return ph_fail(err, result,
                       "cannot read James's blob ids from messageV3; retry, or set "
                       "cassandra.james_generation_family: %.140s",
                       trouble.text);
    }
    if (result != PH_OK) {
        log_trouble(options->log, &trouble);
    }
    PH_TRY(check_content(store, db, &sample, options->log, err));
    struct ph_james_sharing *sharing = ph_zalloc(sizeof *sharing);
    sharing->options = *options;
    sharing->db = db;
    sharing->scheme = sample.scheme;
    pthread_mutex_init(&sharing->lock, NULL);
    sharing->job = ph_periodic_new(&(struct ph_periodic_options){.name = "james-sample",
                                                                 .interval_ms = SAMPLE_INTERVAL_MS,
                                                                 .run = sample_again,
                                                                 .ctx = sharing,
                                                                 .log = options->log});
    store->james = sharing;
    result = ph_periodic_start(sharing->job, err);
    if (result != PH_OK) {
        ph_james_sharing_stop(store);
    }
    return result;
}

void ph_james_sharing_stop(struct ph_blob_store *store)
{
    struct ph_james_sharing *sharing = store->james;
    if (sharing == NULL) {
        return;
    }
    ph_periodic_free(&sharing->job);
    pthread_mutex_destroy(&sharing->lock);
    free(sharing);
    store->james = NULL;
}

struct ph_blob_id ph_blob_new_id(const struct ph_blob_store *store, const struct ph_uuid *uuid,
                                 uint16_t references)
{
    struct ph_james_sharing *sharing = store->james;
    if (sharing == NULL) {
        return ph_blob_id_shared(uuid, references);
    }
    pthread_mutex_lock(&sharing->lock);
    struct ph_james_scheme scheme = sharing->scheme;
    pthread_mutex_unlock(&sharing->lock);
    const struct ph_james_sharing_options *options = &sharing->options;
    if (options->generation_family != 0 && options->generation_family != scheme.family) {
        scheme.family = options->generation_family;
        scheme.span_s = 0; /* the duration seen belongs to another family */
    }
    if (options->generation_seconds != 0) {
        scheme.span_s = options->generation_seconds;
        scheme.span_generations = 1;
    }
    return ph_james_scheme_id(&scheme, uuid);
}

bool ph_blob_is_removable(const struct ph_blob_store *store, const struct ph_blob_id *id)
{
    return id != NULL &&
           (id->has_uuid || (store->james != NULL && ph_james_blob_name_parse(id).origin != PH_JAMES_HASHED));
}
