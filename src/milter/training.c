/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Every transfer is queued, and the thread reads the special uses of the two mailboxes. A client's command therefore runs
 * no extra statement.
 */
#include "milter/training.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/fair_queue.h"
#include "base/jobs.h"
#include "base/mem.h"
#include "base/problems.h"
#include "http/client.h"
#include "mailbox/message/observer.h"
#include "mailbox/owner.h"
#include "mailbox/tree/uses.h"

enum {
    TRANSFERS_MAX = 20000,
    MESSAGES_MAX = 1000000, /* in the backlog */
    FEW_MESSAGES = 20,      /* a move of so few is taken beyond that */
    READ_BYTES = 65536,
    TEXT_MAX = 2048,
    RESPONSE_MAX = 160,
    CONNECT_SECONDS = 10,
    REQUEST_SECONDS = 120,
};

struct ph_training {
    struct ph_transfer_observer observer; /* first */
    struct ph_mailboxes *mailboxes;
    const struct ph_log *log;
    pthread_mutex_t lock; /* of the next two */
    char *url;            /* without a final slash; kept for the backlog when training is turned off */
    char *password;
    atomic_bool is_on;
    struct ph_jobs *jobs;
    CURL *curl;
    atomic_size_t backlog;
    atomic_bool is_stopping;
    size_t abandoned; /* at the stop; the thread's */
};

struct transfer {
    struct ph_job job; /* first */
    struct ph_training *training;
    struct ph_arena arena;
    struct ph_mailbox from;
    struct ph_mailbox to;
    struct ph_bytes address; /* of its owner */
    struct ph_uuid *ids;
    size_t count;
};

struct upload {
    struct ph_training *training;
    struct ph_message_reader reader;
    struct ph_buf unsent;
    struct ph_error read_error;
    char response[RESPONSE_MAX];
};

static void log_failure(const struct ph_training *training, struct ph_bytes user, size_t count,
                        const char *reason)
{
    struct ph_log_line line;
    ph_log_begin(&line, training->log, PH_LOG_WARNING, "training-failed");
    if (user.len > 0) {
        ph_log_bytes(&line, "user", user);
    }
    ph_log_u64(&line, "messages", count);
    ph_log_str(&line, "reason", reason);
    ph_log_end(&line);
}

/* ---- One request ---- */

static size_t read_message(char *out, size_t size, size_t count, void *ctx)
{
    struct upload *upload = ctx;
    if (upload->unsent.len == 0 && ph_message_read(upload->training->mailboxes, &upload->reader, READ_BYTES,
                                                   &upload->unsent, &upload->read_error) != PH_OK) {
        return CURL_READFUNC_ABORT;
    }
    const struct ph_bytes bytes = ph_bytes_first(ph_buf_view(&upload->unsent), size * count);
    if (bytes.len > 0) {
        memcpy(out, bytes.ptr, bytes.len);
        ph_buf_consume(&upload->unsent, bytes.len);
    }
    return bytes.len;
}

static size_t keep_response(const char *data, size_t size, size_t count, void *ctx)
{
    struct upload *upload = ctx;
    const size_t len = strlen(upload->response);
    const struct ph_bytes kept = ph_bytes_first(ph_bytes_of(data, size * count), RESPONSE_MAX - 1 - len);
    snprintf(upload->response + len, RESPONSE_MAX - len, "%.*s", (int)kept.len, data);
    return size * count;
}

static int check_stop(void *ctx, curl_off_t down_total, curl_off_t down, curl_off_t up_total, curl_off_t up)
{
    (void)down_total;
    (void)down;
    (void)up_total;
    (void)up;
    struct ph_training *training = ctx;
    return atomic_load(&training->is_stopping);
}

static struct curl_slist *add_header(struct curl_slist *list, const char *name, struct ph_bytes value)
{
    struct ph_buf line = PH_BUF(TEXT_MAX);
    ph_buf_str(&line, name);
    ph_buf_bytes(&line, value);
    struct curl_slist *longer = curl_slist_append(list, ph_buf_cstr(&line));
    ph_buf_wipe(&line);
    return longer != NULL ? longer : list;
}

static CURLcode perform(struct upload *upload, const char *url, struct curl_slist *headers)
{
    CURL *curl = upload->training->curl;
    if (!ph_http_client_prepare(curl, &(struct ph_http_target){.url = url})) {
        return CURLE_FAILED_INIT;
    }
    curl_easy_setopt(curl, CURLOPT_POST, 1L);
    curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)upload->reader.size);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(curl, CURLOPT_READFUNCTION, read_message);
    curl_easy_setopt(curl, CURLOPT_READDATA, upload);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, keep_response);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, upload);
    curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, check_stop);
    curl_easy_setopt(curl, CURLOPT_XFERINFODATA, upload->training);
    curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
    curl_easy_setopt(curl, CURLOPT_FORBID_REUSE, 1L); /* a retry on a stale connection would have to rewind */
    curl_easy_setopt(curl, CURLOPT_DNS_CACHE_TIMEOUT, 0L); /* a restarted container may have a new address */
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, (long)CONNECT_SECONDS);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT, (long)REQUEST_SECONDS);
    return curl_easy_perform(curl);
}

/* PH_EINVALID: this message failed. Other errors would affect the next message too. */
static int post(struct upload *upload, struct ph_bytes user, bool is_spam, struct ph_error *err)
{
    struct ph_training *training = upload->training;
    char url[TEXT_MAX];
    struct curl_slist *headers = add_header(NULL, "Expect:", PH_BYTES(""));
    headers = add_header(headers, "Content-Type: ", PH_BYTES("message/rfc822"));
    headers = add_header(headers, "Deliver-To: ", user);
    pthread_mutex_lock(&training->lock);
    snprintf(url, sizeof url, "%s/%s", training->url, is_spam ? "learnspam" : "learnham");
    if (training->password[0] != '\0') {
        headers = add_header(headers, "Password: ", ph_bytes_str(training->password));
    }
    pthread_mutex_unlock(&training->lock);
    const CURLcode code = perform(upload, url, headers);
    curl_slist_free_all(headers);
    if (upload->read_error.code != PH_OK) {
        return ph_fail(err, PH_EINVALID, "cannot read the message: %s", upload->read_error.text);
    }
    if (code != CURLE_OK) {
        return ph_fail(err, PH_EUNAVAILABLE, "rspamd's controller: %s", curl_easy_strerror(code));
    }
    long status = 0;
    curl_easy_getinfo(training->curl, CURLINFO_RESPONSE_CODE, &status);
    return status / 100 == 2 ? PH_OK
                             : ph_fail(err, status == 401 || status == 403 ? PH_EDENIED : PH_EINVALID,
                                       "rspamd's controller replied %ld: %s", status, upload->response);
}

/* PH_ENOTFOUND: the message has left the mailbox. */
static int train(const struct transfer *transfer, const struct ph_uuid *id, bool is_spam,
                 struct ph_error *err)
{
    const struct ph_access access = {.user = transfer->to.user, .is_administrator = true};
    struct upload upload = {.training = transfer->training, .unsent = PH_BUF(SIZE_MAX / 2)};
    int result = ph_message_open(upload.training->mailboxes, &access, &transfer->to, id, &upload.reader, err);
    if (result == PH_OK) {
        result = post(&upload, transfer->address, is_spam, err);
    }
    ph_message_close(&upload.reader);
    ph_buf_fini(&upload.unsent);
    return result;
}

/* ---- One transfer ---- */

static void train_all(const struct transfer *transfer, bool is_spam)
{
    struct ph_training *training = transfer->training;
    size_t trained = 0;
    for (size_t i = 0; i < transfer->count; i++) {
        struct ph_error err = {0};
        const int result = atomic_load(&training->is_stopping)
                               ? ph_fail(&err, PH_EBUSY, "the server is stopping")
                               : train(transfer, &transfer->ids[i], is_spam, &err);
        if (result == PH_OK) {
            trained++;
        } else if (result == PH_EINVALID || result == PH_ECORRUPT) {
            log_failure(training, transfer->address, 1, err.text);
        } else if (result != PH_ENOTFOUND) {
            log_failure(training, transfer->address, transfer->count - i, err.text);
            break;
        }
    }
    if (trained > 0) {
        ph_problem_clear(training->log, PH_PROBLEM_TRAINING, NULL);
        struct ph_log_line line;
        ph_log_begin(&line, training->log, PH_LOG_INFO, "trained");
        ph_log_bytes(&line, "user", transfer->address);
        ph_log_str(&line, "class", is_spam ? "spam" : "ham");
        ph_log_u64(&line, "messages", trained);
        ph_log_end(&line);
    }
}

static int read_uses(struct ph_mailboxes *mailboxes, const struct ph_mailbox *mailbox, unsigned *out_uses,
                     struct ph_error *err)
{
    const struct ph_access owner = {.user = mailbox->user};
    return ph_uses_get(mailboxes, &owner, mailbox, out_uses, err);
}

static void classify(const struct transfer *transfer)
{
    struct ph_training *training = transfer->training;
    struct ph_error err = {0};
    unsigned from = 0;
    unsigned to = 0;
    if (read_uses(training->mailboxes, &transfer->from, &from, &err) != PH_OK ||
        read_uses(training->mailboxes, &transfer->to, &to, &err) != PH_OK) {
        log_failure(training, transfer->address, transfer->count, err.text);
    } else if ((to & PH_USE_JUNK) != 0 && (from & PH_USE_JUNK) == 0) {
        train_all(transfer, true);
    } else if ((from & PH_USE_JUNK) != 0 && (to & (PH_USE_JUNK | PH_USE_TRASH)) == 0) {
        train_all(transfer, false);
    }
}

static void free_transfer(struct transfer *transfer)
{
    atomic_fetch_sub(&transfer->training->backlog, transfer->count);
    ph_arena_fini(&transfer->arena);
    free(transfer);
}

static void run_transfer(struct ph_job *job)
{
    struct transfer *transfer = (struct transfer *)(void *)job;
    if (atomic_load(&transfer->training->is_stopping)) {
        transfer->training->abandoned += transfer->count;
    } else {
        classify(transfer);
    }
    free_transfer(transfer);
}

static struct ph_mailbox copy_mailbox(const struct ph_mailbox *mailbox, struct ph_arena *arena)
{
    struct ph_mailbox copy = *mailbox;
    copy.user = ph_id_copy(arena, mailbox->user);
    copy.name = ph_arena_bytes(arena, mailbox->name);
    return copy;
}

static void transferred(struct ph_transfer_observer *observer, const struct ph_mailbox *from,
                        const struct ph_mailbox *to, const struct ph_uuid *ids, size_t count)
{
    struct ph_training *training = (struct ph_training *)(void *)observer;
    if (!atomic_load(&training->is_on)) {
        return;
    }
    struct transfer *transfer = ph_alloc(sizeof *transfer);
    *transfer = (struct transfer){.job.run = run_transfer, .training = training, .count = count};
    ph_arena_init(&transfer->arena, 512);
    transfer->from = copy_mailbox(from, &transfer->arena);
    transfer->to = copy_mailbox(to, &transfer->arena);
    transfer->ids = ph_arena_copy(&transfer->arena, ids, count * sizeof *ids);
    transfer->address = ph_owner_address(training->mailboxes, transfer->to.user);
    const struct ph_owners owners = ph_owners_of_user(transfer->address);
    if ((atomic_fetch_add(&training->backlog, count) > MESSAGES_MAX && count > FEW_MESSAGES) ||
        ph_jobs_submit_for(training->jobs, &transfer->job, &owners) != PH_OK) {
        log_failure(training, transfer->address, count, "the backlog is full");
        free_transfer(transfer);
    }
}

/* ---- Life ---- */

int ph_training_new(struct ph_mailboxes *mailboxes, const struct ph_log *log,
                    struct ph_training **out_training, struct ph_error *err)
{
    struct ph_training *training = ph_zalloc(sizeof *training);
    training->observer.transferred = transferred;
    training->mailboxes = mailboxes;
    training->log = log;
    pthread_mutex_init(&training->lock, NULL);
    training->curl = ph_http_client_new();
    const int result = training->curl == NULL
                           ? ph_fail(err, PH_EUNAVAILABLE, "cannot initialize libcurl")
                           : ph_jobs_new(1, TRANSFERS_MAX, "training", &training->jobs, err);
    if (result == PH_OK) {
        ph_mailboxes_observe_transfers(training->mailboxes, &training->observer);
    } else {
        ph_training_free(&training);
    }
    *out_training = training;
    return result;
}

void ph_training_set_controller(struct ph_training *training, const char *url, const char *password)
{
    struct ph_bytes base = ph_bytes_str(url);
    if (base.len > 0) {
        base.len -= base.ptr[base.len - 1] == '/' ? 1 : 0;
        pthread_mutex_lock(&training->lock);
        free(training->url);
        ph_wipe_free(&training->password);
        training->url = ph_bytes_dup(base);
        training->password = ph_strdup(password);
        pthread_mutex_unlock(&training->lock);
    }
    atomic_store(&training->is_on, base.len > 0);
}

void ph_training_free(struct ph_training **training_ptr)
{
    struct ph_training *training = *training_ptr;
    *training_ptr = NULL;
    if (training == NULL) {
        return;
    }
    ph_mailboxes_observe_transfers(training->mailboxes, NULL);
    atomic_store(&training->is_stopping, true);
    if (training->jobs != NULL) {
        ph_jobs_free(&training->jobs);
    }
    if (training->abandoned > 0) {
        log_failure(training, PH_BYTES(""), training->abandoned, "the server is stopping");
    }
    curl_easy_cleanup(training->curl);
    ph_wipe_free(&training->password);
    free(training->url);
    pthread_mutex_destroy(&training->lock);
    free(training);
}
