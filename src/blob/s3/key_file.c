/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The file is read again instead of watched, which also follows a rename or a changed symbolic link. While it is missing or
 * invalid, the previous credentials stay in use.
 */
#include "blob/s3/key_file.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/problems.h"
#include "base/text/small_file.h"

enum { FILE_BYTES = 16384, RELOAD_MS = 1000 };

struct ph_s3_key_file {
    char *path;
    const struct ph_log *log;
    pthread_mutex_t lock;
    struct ph_s3_credentials credentials;
    unsigned version;
    uint64_t read_ms;
    bool is_failing;
};

static struct ph_bytes next_line(struct ph_bytes *rest)
{
    size_t end = ph_bytes_find(*rest, '\n');
    struct ph_bytes line = ph_bytes_first(*rest, end);
    *rest = ph_bytes_from(*rest, end < rest->len ? end + 1 : end);
    return ph_bytes_first(line, ph_bytes_find(line, '\r'));
}

/* The values go into request headers, so control characters are refused. */
static int take(struct ph_bytes value, const char *name, char *out, size_t size, struct ph_error *err)
{
    if (value.len >= size) {
        return ph_fail(err, PH_EINVALID, "the %s is longer than %zu bytes", name, size - 1);
    }
    for (size_t i = 0; i < value.len; i++) {
        if (value.ptr[i] < ' ') {
            return ph_fail(err, PH_EINVALID, "the %s contains a control character", name);
        }
        out[i] = (char)value.ptr[i];
    }
    return PH_OK;
}

int ph_s3_credentials_parse(struct ph_bytes text, struct ph_s3_credentials *out, struct ph_error *err)
{
    memset(out, 0, sizeof *out);
    struct ph_bytes access = ph_bytes_trim(next_line(&text));
    struct ph_bytes secret = next_line(&text);
    struct ph_bytes token = ph_bytes_trim(next_line(&text));
    if (access.len == 0 || secret.len == 0) {
        return ph_fail(err, PH_EINVALID, "expected the access key and the secret key on separate lines");
    }
    bool is_comment = ph_bytes_starts(token, PH_BYTES("#")) || ph_bytes_find(token, ' ') < token.len;
    PH_TRY(take(access, "access key", out->access, sizeof out->access, err));
    PH_TRY(take(secret, "secret key", out->secret, sizeof out->secret, err));
    return !is_comment ? take(token, "session token", out->token, sizeof out->token, err) : PH_OK;
}

int ph_s3_credentials_read(const char *path, struct ph_s3_credentials *out, struct ph_error *err)
{
    struct ph_buf text;
    struct ph_error cause = {0};
    int result =
        ph_small_file_read(&(struct ph_small_file){path, "s3.key_file", .max_bytes = FILE_BYTES}, &text, err);
    if (result == PH_OK && ph_s3_credentials_parse(ph_buf_view(&text), out, &cause) != PH_OK) {
        result = ph_fail(err, PH_EINVALID, "s3.key_file: %.160s: %s", path, cause.text);
    }
    ph_buf_wipe(&text);
    return result;
}

int ph_s3_key_file_open(const char *path, const struct ph_log *log, struct ph_s3_key_file **out_file,
                        struct ph_error *err)
{
    struct ph_s3_key_file *file = ph_zalloc(sizeof *file);
    file->path = ph_strdup(path);
    file->log = log;
    file->read_ms = ph_mono_ms(&ph_clock_system);
    pthread_mutex_init(&file->lock, NULL);
    *out_file = file;
    int result = ph_s3_credentials_read(path, &file->credentials, err);
    if (result != PH_OK) {
        ph_s3_key_file_close(out_file);
    }
    return result;
}

void ph_s3_key_file_close(struct ph_s3_key_file **file)
{
    if (*file == NULL) {
        return;
    }
    pthread_mutex_destroy(&(*file)->lock);
    ph_wipe(&(*file)->credentials, sizeof(*file)->credentials);
    free((*file)->path);
    free(*file);
    *file = NULL;
}

/* The caller holds the lock. */
static void reload(struct ph_s3_key_file *file)
{
    struct ph_s3_credentials found;
    struct ph_error err = {0};
    bool is_read = ph_s3_credentials_read(file->path, &found, &err) == PH_OK;
    if (is_read && memcmp(&found, &file->credentials, sizeof found) != 0) {
        file->credentials = found;
        file->version++;
        ph_log_event(file->log, PH_LOG_INFO, "s3-key-reloaded", "%s has changed", file->path);
    } else if (!is_read && !file->is_failing) {
        ph_log_event(file->log, PH_LOG_WARNING, "s3-key-not-reloaded", "%s", err.text);
    }
    if (is_read) {
        ph_problem_clear(file->log, PH_PROBLEM_S3_KEY, NULL);
    }
    file->is_failing = !is_read;
    file->read_ms = ph_mono_ms(&ph_clock_system);
    ph_wipe(&found, sizeof found);
}

unsigned ph_s3_key_file_get(struct ph_s3_key_file *file, struct ph_s3_credentials *out)
{
    pthread_mutex_lock(&file->lock);
    if (ph_mono_ms(&ph_clock_system) - file->read_ms >= RELOAD_MS) {
        reload(file);
    }
    *out = file->credentials;
    unsigned version = file->version;
    pthread_mutex_unlock(&file->lock);
    return version;
}

bool ph_s3_key_file_has_changed(struct ph_s3_key_file *file, unsigned version)
{
    pthread_mutex_lock(&file->lock);
    reload(file);
    bool has_changed = file->version != version;
    pthread_mutex_unlock(&file->lock);
    return has_changed;
}
