/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A lane is what one caller uses at a time: a multi handle, which keeps the connections, and as many easy handles as
 * requests may run side by side.
 */
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/thread.h"
#include "blob/s3/client-private.h"
#include "net/pool.h"

enum {
    TIMEOUT_MS = 5000,
    CONNECTIONS_MAX = 32,
    FIRST_PAUSE_MS = 50,
    PAUSES_MAX = 6,
    MD5_BYTES = 16,
    DIGEST_BYTES = PH_S3_DIGEST_TEXT / 2,
};

/* ---- Life ---- */

static char *join(const char *const *parts, size_t count)
{
    struct ph_buf text = PH_BUF(PH_S3_KEY_MAX * 4);
    for (size_t i = 0; i < count; i++) {
        ph_buf_str(&text, parts[i]);
    }
    char *joined = ph_strdup(ph_buf_cstr(&text));
    ph_buf_wipe(&text);
    return joined;
}

int ph_s3_client_new(const struct ph_s3_options *options, const struct ph_log *log,
                     struct ph_s3_client **out_client, struct ph_error *err)
{
    if (strncmp(options->endpoint, "http://", 7) != 0 && strncmp(options->endpoint, "https://", 8) != 0) {
        return ph_fail(err, PH_EINVALID, "%s: the S3 endpoint must begin with https:// or http://",
                       options->endpoint);
    }
    struct ph_s3_key_file *key_file = NULL;
    int result = ph_s3_key_file_open(options->key_file, log, &key_file, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_s3_client *client = ph_zalloc(sizeof *client);
    client->key_file = key_file;
    size_t endpoint_len = strlen(options->endpoint);
    bool has_slash = options->endpoint[endpoint_len - 1] == '/';
    client->base_url =
        join((const char *[]){options->endpoint, has_slash ? "" : "/", options->bucket, "/"}, 4);
    client->place = join((const char *[]){"bucket ", options->bucket, " at ", options->endpoint}, 4);
    client->prefix = ph_strdup(options->prefix == NULL ? "" : options->prefix);
    client->signing = join((const char *[]){"aws:amz:", options->region, ":s3"}, 3);
    client->ca_file = options->ca_file == NULL ? NULL : ph_strdup(options->ca_file);
    client->timeout_ms = options->timeout_ms == 0 ? TIMEOUT_MS : options->timeout_ms;
    client->connections_max = options->connections_max == 0 ? CONNECTIONS_MAX : options->connections_max;
    pthread_mutex_init(&client->lock, NULL);
    ph_cond_init(&client->given_back);
    *out_client = client;
    return PH_OK;
}

static void free_lane(struct ph_s3_lane *lane)
{
    for (unsigned i = 0; i < PH_S3_LANE_HANDLES; i++) {
        if (lane->easy[i] != NULL) {
            curl_easy_cleanup(lane->easy[i]);
        }
    }
    if (lane->multi != NULL) {
        curl_multi_cleanup(lane->multi);
    }
    free(lane);
}

void ph_s3_client_free(struct ph_s3_client **client)
{
    struct ph_s3_client *c = *client;
    if (c == NULL) {
        return;
    }
    while (c->idle != NULL) {
        struct ph_s3_lane *lane = c->idle;
        c->idle = lane->next;
        free_lane(lane);
    }
    ph_cond_fini(&c->given_back);
    pthread_mutex_destroy(&c->lock);
    ph_s3_key_file_close(&c->key_file);
    free(c->place);
    free(c->base_url);
    free(c->prefix);
    free(c->signing);
    free(c->ca_file);
    free(c);
    *client = NULL;
}

const char *ph_s3_place(const struct ph_s3_client *client)
{
    return client->place;
}

const char *ph_s3_prefix(const struct ph_s3_client *client)
{
    return client->prefix;
}

/* ---- Lanes ---- */

static struct ph_s3_lane *make_lane(void)
{
    struct ph_s3_lane *lane = ph_zalloc(sizeof *lane);
    bool is_made = true;
    for (unsigned i = 0; i < PH_S3_LANE_HANDLES; i++) {
        lane->easy[i] = ph_http_client_new();
        is_made = is_made && lane->easy[i] != NULL;
    }
    lane->multi = curl_multi_init();
    is_made = is_made && lane->multi != NULL;
    if (!is_made) {
        free_lane(lane);
        return NULL;
    }
    return lane;
}

static int take_lane(struct ph_s3_client *client, struct ph_s3_lane **out_lane, struct ph_error *err)
{
    const uint64_t until_us = ph_after_ms(client->timeout_ms + 1000);
    pthread_mutex_lock(&client->lock);
    while (client->idle == NULL && client->lanes >= client->connections_max &&
           ph_cond_wait_until(&client->given_back, &client->lock, until_us)) {
    }
    struct ph_s3_lane *lane = client->idle;
    if (lane != NULL) {
        client->idle = lane->next;
    } else if (client->lanes < client->connections_max) {
        client->lanes++;
        lane = make_lane();
        client->lanes -= lane == NULL ? 1 : 0;
    }
    pthread_mutex_unlock(&client->lock);
    *out_lane = lane;
    return lane != NULL
               ? PH_OK
               : ph_fail(err, PH_EBUSY, "S3: timed out waiting for a free connection (all %u are in use)",
                         client->connections_max);
}

static void give_lane(struct ph_s3_client *client, struct ph_s3_lane *lane)
{
    pthread_mutex_lock(&client->lock);
    lane->next = client->idle;
    client->idle = lane;
    ph_cond_signal(&client->given_back);
    pthread_mutex_unlock(&client->lock);
}

/* ---- Running ---- */

/* Expired tokens get status 400, and unknown keys 403, so every refusal counts. */
static bool has_new_key(struct ph_s3_client *client, const struct ph_s3_request *request)
{
    return request->result != PH_ENOTFOUND &&
           ph_s3_key_file_has_changed(client->key_file, request->key_version);
}

static bool is_worth_repeating(struct ph_s3_client *client, const struct ph_s3_request *requests,
                               unsigned count)
{
    bool is_any = false;
    for (unsigned i = 0; i < count; i++) {
        if (requests[i].result != PH_OK && !requests[i].is_passing && !has_new_key(client, &requests[i])) {
            return false;
        }
        is_any = is_any || requests[i].result != PH_OK;
    }
    return is_any;
}

int ph_s3_run(struct ph_s3_client *client, struct ph_s3_request *requests, unsigned count,
              struct ph_error *err)
{
    struct ph_s3_lane *lane;
    ph_pool_blocking_begin();
    int result = take_lane(client, &lane, err);
    if (result == PH_OK) {
        uint64_t until = ph_mono_ms(&ph_clock_system) + client->timeout_ms;
        for (unsigned i = 0; i < count; i++) {
            requests[i].result = PH_EUNAVAILABLE;
        }
        ph_s3_attempt(client, lane, requests, count, client->timeout_ms);
        for (unsigned tries = 0; tries < PAUSES_MAX && is_worth_repeating(client, requests, count); tries++) {
            unsigned pause = (unsigned)FIRST_PAUSE_MS << tries;
            uint64_t now = ph_mono_ms(&ph_clock_system);
            if (now + pause >= until) {
                break;
            }
            ph_sleep_ms(pause);
            ph_s3_attempt(client, lane, requests, count, until - now - pause);
        }
        give_lane(client, lane);
    }
    ph_pool_blocking_end();
    for (unsigned i = 0; i < count && result == PH_OK; i++) {
        if (requests[i].result != PH_OK) {
            result = requests[i].result;
            *err = requests[i].error;
        }
    }
    return result;
}

/* ---- The operations ---- */

static void put_hex(const uint8_t *digest, char out[PH_S3_DIGEST_TEXT + 1])
{
    for (unsigned i = 0; i < DIGEST_BYTES; i++) {
        snprintf(out + 2 * i, 3, "%02x", digest[i]);
    }
}

/* Computes the SHA-256 for the signature, and the MD5 that a bucket with Object Lock demands. An OpenSSL in FIPS mode has no MD5. */
static int compute_digests(struct ph_s3_request *request, struct ph_error *err)
{
    const struct ph_s3_source *source = request->source;
    uint8_t digest[DIGEST_BYTES];
    EVP_MD_CTX *sha256 = EVP_MD_CTX_new();
    EVP_MD_CTX *md5 = EVP_MD_CTX_new();
    bool is_made = sha256 != NULL && md5 != NULL && EVP_DigestInit_ex(sha256, EVP_sha256(), NULL) == 1;
    bool has_md5 = is_made && EVP_DigestInit_ex(md5, EVP_md5(), NULL) == 1;
    uint8_t *piece = ph_alloc(PH_S3_READ_BYTES);
    int result = PH_OK;
    for (uint64_t at = 0; at < source->length && result == PH_OK && is_made;) {
        size_t len =
            source->length - at < PH_S3_READ_BYTES ? (size_t)(source->length - at) : PH_S3_READ_BYTES;
        result = source->read(source->ctx, at, piece, len, err);
        is_made = result != PH_OK || EVP_DigestUpdate(sha256, piece, len) == 1;
        has_md5 = has_md5 && result == PH_OK && EVP_DigestUpdate(md5, piece, len) == 1;
        at += len;
    }
    if (has_md5 && EVP_DigestFinal_ex(md5, digest, NULL) == 1) {
        EVP_EncodeBlock((uint8_t *)request->md5, digest, MD5_BYTES);
    }
    is_made = is_made && EVP_DigestFinal_ex(sha256, digest, NULL) == 1;
    free(piece);
    EVP_MD_CTX_free(md5);
    EVP_MD_CTX_free(sha256);
    if (!is_made) {
        return ph_fail(err, PH_EUNAVAILABLE, "S3: out of memory while computing a digest");
    }
    put_hex(digest, request->digest);
    return result;
}

int ph_s3_put(struct ph_s3_client *client, const char *key, const struct ph_s3_source *source,
              struct ph_error *err)
{
    struct ph_s3_request request = {.method = PH_S3_PUT, .key = key, .source = source};
    int result = compute_digests(&request, err);
    if (result == PH_OK) {
        result = ph_s3_run(client, &request, 1, err);
        atomic_store(&client->has_put_failed, result != PH_OK);
    }
    return result;
}

static int read_text(void *ctx, uint64_t offset, uint8_t *out, size_t len, struct ph_error *err)
{
    (void)err;
    memcpy(out, *(const char **)ctx + offset, len);
    return PH_OK;
}

int ph_s3_put_text(struct ph_s3_client *client, const char *key, const char *text, struct ph_error *err)
{
    const struct ph_s3_source source = {.read = read_text, .ctx = (void *)&text, .length = strlen(text)};
    return ph_s3_put(client, key, &source, err);
}

/* A load balancer sends no mail to an unhealthy server, so only a PUT of this function's own can show that the fault has ended. */
int ph_s3_check_puts(struct ph_s3_client *client, struct ph_error *err)
{
    static const char key[] = "posthouse-probe"; /* no blob's name */
    if (!atomic_load(&client->has_put_failed)) {
        return PH_OK;
    }
    int result = ph_s3_put_text(client, key, "health check\n", err);
    if (result == PH_OK) {
        (void)!ph_s3_delete(client, key, &(struct ph_error){0}); /* the next probe replaces a leftover */
    }
    return result;
}

/* Some services reply 200 to a DELETE, but so does a web server that has deleted nothing. */
static int confirm_deletion(struct ph_s3_client *client, const char *key, struct ph_error *err)
{
    struct ph_buf first = PH_BUF(1);
    struct ph_s3_get get = {.key = key, .max = 1, .out = &first};
    int result = ph_s3_get_all(client, &get, 1, err);
    ph_buf_fini(&first);
    if (result == PH_OK) {
        return ph_fail(err, PH_EUNAVAILABLE, "S3: DELETE %s: the object is still there", key);
    }
    return result == PH_ENOTFOUND ? PH_OK : result;
}

int ph_s3_delete(struct ph_s3_client *client, const char *key, struct ph_error *err)
{
    struct ph_s3_request request = {.method = PH_S3_DELETE, .key = key};
    int result = ph_s3_run(client, &request, 1, err);
    return result == PH_OK && request.is_unconfirmed ? confirm_deletion(client, key, err) : result;
}

int ph_s3_get_all(struct ph_s3_client *client, struct ph_s3_get *gets, unsigned count, struct ph_error *err)
{
    struct ph_s3_request requests[PH_S3_GETS_MAX];
    if (count == 0 || count > PH_S3_GETS_MAX) {
        return ph_fail(err, PH_EBUG, "S3: invalid number of objects in one read: %u", count);
    }
    for (unsigned i = 0; i < count; i++) {
        requests[i] = (struct ph_s3_request){
            .method = PH_S3_GET, .key = gets[i].key, .get = &gets[i], .before = gets[i].out->len};
    }
    int result = ph_s3_run(client, requests, count, err);
    for (unsigned i = 0; i < count; i++) {
        gets[i].result = requests[i].result;
    }
    return result;
}
