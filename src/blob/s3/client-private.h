/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The parts of the S3 client, for its own files: the client and its lanes, and one request.
 */
#ifndef PH_BLOB_S3_CLIENT_PRIVATE_H
#define PH_BLOB_S3_CLIENT_PRIVATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/thread.h"
#include "blob/s3/answer.h"
#include "blob/s3/client.h"
#include "blob/s3/key_file.h"
#include "http/client.h"

enum {
    PH_S3_KEY_MAX = 1024,
    PH_S3_QUERY_MAX = 7 * PH_S3_KEY_MAX,
    PH_S3_DIGEST_TEXT = 64,
    PH_S3_MD5_TEXT = 24,
    PH_S3_ANSWER_MAX = 4096, /* of an answer that is an error */
    PH_S3_READ_BYTES = 1 << 16,
    PH_S3_ERROR_TEXT = 160,
    PH_S3_LANE_HANDLES = 2 * PH_S3_GETS_MAX, /* for the requests, then for their hedges */
};

struct ph_s3_lane {
    struct ph_s3_lane *next;
    CURLM *multi;
    CURL *easy[PH_S3_LANE_HANDLES];
};

struct ph_s3_client {
    char *place;    /* "bucket BUCKET at ENDPOINT", for messages */
    char *base_url; /* ENDPOINT/BUCKET/ */
    char *prefix;
    struct ph_s3_key_file *key_file;
    char *signing;
    char *ca_file;
    unsigned timeout_ms;
    unsigned connections_max;
    pthread_mutex_t lock;
    struct ph_cond given_back;
    struct ph_s3_lane *idle;
    unsigned lanes;             /* made and not freed */
    atomic_bool has_put_failed; /* the latest one */
};

enum ph_s3_method { PH_S3_GET, PH_S3_PUT, PH_S3_DELETE, PH_S3_LIST };

struct ph_s3_request {
    enum ph_s3_method method;
    const char *key;   /* of a listing: for messages */
    const char *query; /* of a listing: names in order, values escaped, as the signature wants them */
    char digest[PH_S3_DIGEST_TEXT + 1]; /* of a PUT: its SHA-256, in hex */
    char md5[PH_S3_MD5_TEXT + 1];       /* of a PUT, in base64; empty: none is sent */
    const struct ph_s3_source *source;
    uint64_t sent;
    struct ph_error source_error;
    struct ph_s3_get *get;
    size_t before; /* what get->out held */
    bool needs_new_connection;
    /* Of the attempt under way. */
    bool is_running;
    uint64_t transferred; /* bytes in both directions */
    unsigned key_version;
    CURL *easy; /* the lane's */
    struct curl_slist *headers;
    char answer[PH_S3_ANSWER_MAX];
    size_t answer_len;
    bool has_too_much;
    struct ph_s3_fields fields;
    bool is_unconfirmed; /* a DELETE succeeded with another status than S3's 204 */
    char curl_text[CURL_ERROR_SIZE];
    CURLcode code;
    int result;
    bool is_passing;
    char error_text[PH_S3_ERROR_TEXT]; /* of the answer; empty: it had none */
    struct ph_error error;
};

/* ---- s3_client.c ---- */

/* Runs REQUESTS side by side, again where that may help. */
int ph_s3_run(struct ph_s3_client *client, struct ph_s3_request *requests, unsigned count,
              struct ph_error *err) PH_MUST_USE;

/* ---- attempt.c ---- */

/* Makes one attempt at each of REQUESTS that has not succeeded yet. */
void ph_s3_attempt(struct ph_s3_client *client, struct ph_s3_lane *lane, struct ph_s3_request *requests,
                   unsigned count, uint64_t left_ms);

/* ---- s3_request.c ---- */

/* Letters, digits and "-_.~" as they are, and what PLAIN has, all else as %XX. */
void ph_s3_put_escaped(struct ph_buf *out, const char *text, const char *plain);

/* Makes REQUEST ready for an attempt on EASY that ends within LEFT_MS, and the time that its content takes. */
bool ph_s3_request_begin(const struct ph_s3_client *client, struct ph_s3_request *request, CURL *easy,
                         uint64_t left_ms);
/* Judges the attempt: sets result, error and is_passing. */
void ph_s3_request_end(struct ph_s3_request *request);

#endif
