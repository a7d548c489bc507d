/* SPDX-License-Identifier: Apache-2.0 */
/* Requests to the store, and digests. */
#include <errno.h>
#include <openssl/evp.h>
#include <unistd.h>

#include "app/cli/search/search.h"
#include "base/mem.h"

enum { BATCH_BYTES = 8 << 20, READ_BYTES = 32768 };

const char *ph_search_text(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text == NULL ? "" : text;
}

int ph_search_ask_sink(const struct ph_search_run *run, const char *operation, const json_t *arguments,
                       const struct ph_admin_sink *sink, json_t **out_result, struct ph_error *err)
{
    json_t *copy = json_deep_copy(arguments);
    json_t *answer = NULL;
    json_object_set(copy, "search", json_object_get(run->criteria, "search"));
    const int result = ph_channel_ask(run->channel, operation, copy, NULL, sink, &answer, err);
    if (out_result != NULL) {
        *out_result = answer;
    } else {
        json_decref(answer);
    }
    return result;
}

static int collect(void *ctx, json_t *item, struct ph_error *err)
{
    (void)err;
    json_array_append(ctx, item); /* does nothing if the caller wants no items */
    return PH_OK;
}

static int refuse_content(void *ctx, struct ph_bytes bytes, struct ph_error *err)
{
    (void)ctx;
    (void)bytes;
    return ph_fail(err, PH_EBUG, "the response has unexpected content");
}

int ph_search_ask(const struct ph_search_run *run, const char *operation, const json_t *arguments,
                  json_t *items, json_t **out_result, struct ph_error *err)
{
    const struct ph_admin_sink sink = {items, collect, refuse_content};
    return ph_search_ask_sink(run, operation, arguments, &sink, out_result, err);
}

json_t *ph_search_name(const json_t *batch, const char *id)
{
    return json_pack("{s:s, s:s, s:b, s:s}", "user", ph_search_text(batch, "user"), "mailbox",
                     ph_search_text(batch, "mailbox"), "vault", json_is_true(json_object_get(batch, "vault")),
                     "id", id);
}

static bool is_same_mailbox(const json_t *left, const json_t *right)
{
    return json_equal(json_object_get(left, "user"), json_object_get(right, "user")) &&
           json_equal(json_object_get(left, "mailbox"), json_object_get(right, "mailbox")) &&
           json_equal(json_object_get(left, "vault"), json_object_get(right, "vault"));
}

json_t *ph_search_batches(const json_t *items, size_t max)
{
    json_t *batches = json_array();
    json_t *batch = NULL;
    json_int_t bytes = 0;
    for (size_t i = 0; i < json_array_size(items); i++) {
        const json_t *item = json_array_get(items, i);
        if (json_object_get(item, "error") != NULL) {
            continue;
        }
        if (batch == NULL || !is_same_mailbox(batch, item) || bytes >= BATCH_BYTES ||
            json_array_size(json_object_get(batch, "id")) == max) {
            batch = ph_search_name(item, "");
            json_object_set_new(batch, "id", json_array());
            json_array_append_new(batches, batch);
            bytes = 0;
        }
        json_array_append(json_object_get(batch, "id"), json_object_get(item, "id"));
        bytes += json_integer_value(json_object_get(item, "bytes"));
    }
    return batches;
}

/* ---- Digests ---- */

static void must(int result)
{
    if (result != 1) {
        ph_out_of_memory();
    }
}

static void put_hex(const uint8_t *digest, char out_hex[PH_SEARCH_DIGEST_LEN + 1])
{
    for (size_t i = 0; i < PH_SEARCH_DIGEST_LEN / 2; i++) {
        (void)snprintf(out_hex + 2 * i, 3, "%02x", digest[i]);
    }
}

void ph_search_digest(const char *text, char out_hex[PH_SEARCH_DIGEST_LEN + 1])
{
    uint8_t digest[EVP_MAX_MD_SIZE];
    must(EVP_Digest(text, strlen(text), digest, NULL, EVP_sha256(), NULL));
    put_hex(digest, out_hex);
}

bool ph_search_digest_file(int fd, char out_hex[PH_SEARCH_DIGEST_LEN + 1])
{
    uint8_t piece[READ_BYTES];
    uint8_t digest[EVP_MAX_MD_SIZE];
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    must(context != NULL && EVP_DigestInit_ex(context, EVP_sha256(), NULL) == 1);
    ssize_t len = 0;
    while ((len = read(fd, piece, sizeof piece)) > 0) {
        must(EVP_DigestUpdate(context, piece, (size_t)len));
    }
    const int errnum = errno;
    must(EVP_DigestFinal_ex(context, digest, NULL));
    EVP_MD_CTX_free(context);
    put_hex(digest, out_hex);
    errno = errnum;
    return len == 0;
}

/* Returns the number of queued messages in STATE, or of all for NULL. Returns -1 if the queue cannot be read. */
static json_int_t count_queued(const struct ph_search_run *run, const char *state)
{
    json_auto_t *arguments = json_pack("{s:b, s:s*}", "count", 1, "state", state);
    json_auto_t *answer = NULL;
    struct ph_error ignored = {0};
    return ph_search_ask(run, "queue list", arguments, NULL, &answer, &ignored) == PH_OK
               ? json_integer_value(json_object_get(answer, "messages"))
               : -1;
}

json_t *ph_search_count_not_searched(const struct ph_search_run *run)
{
    const json_int_t quarantined = count_queued(run, "quarantined");
    const json_int_t all = quarantined < 0 ? -1 : count_queued(run, NULL);
    return all < 0 ? json_pack("{s:n, s:n}", "quarantine", "outbound_queue")
                   : json_pack("{s:I, s:I}", "quarantine", quarantined, "outbound_queue",
                               all > quarantined ? all - quarantined : 0);
}
