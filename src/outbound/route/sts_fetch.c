/* SPDX-License-Identifier: Apache-2.0 */
#include "outbound/route/sts_fetch.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "base/buf.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/thread.h"
#include "http/client.h"
#include "outbound/route/sts_policy.h"

enum { CONNECT_SECONDS = 10, TOTAL_SECONDS = 30, IDLE_POLL_MS = 3600 * 1000 };

struct transfer {
    TAILQ_ENTRY(transfer) link;
    char host[PH_HOST_NAME_MAX];
    struct ph_host_addresses addresses;
    ph_sts_fetched *done;
    void *ctx;
    CURL *curl;
    struct curl_slist *pinned;
    struct ph_buf body;
    char error[CURL_ERROR_SIZE];
};
TAILQ_HEAD(transfers, transfer);

struct ph_sts_fetcher {
    const char *ca_file;
    CURLM *multi;
    struct ph_thread thread;
    pthread_mutex_t lock;
    struct transfers inbox;
    bool is_stopped;
};

static void complete(struct transfer *transfer, const char *failure)
{
    transfer->done(transfer->ctx, ph_buf_view(&transfer->body), failure);
    curl_easy_cleanup(transfer->curl);
    curl_slist_free_all(transfer->pinned);
    ph_buf_fini(&transfer->body);
    free(transfer);
}

/* Checks each address again, in case libcurl resolved the name itself. */
static curl_socket_t open_socket(void *ctx, curlsocktype purpose, struct curl_sockaddr *where)
{
    const struct ph_host_addresses *allowed = ctx;
    struct ph_address address;
    (void)purpose;
    ph_address_from_sockaddr(&where->addr, &address);
    for (unsigned i = 0; i < allowed->count; i++) {
        if (memcmp(allowed->list[i].ip, address.ip, sizeof address.ip) == 0) {
            return socket(where->family, where->socktype | SOCK_CLOEXEC, where->protocol);
        }
    }
    return CURL_SOCKET_BAD;
}

/* Returns the entry for CURLOPT_RESOLVE. The plus sign lets it expire from libcurl's cache. */
static struct curl_slist *pin_addresses(const struct transfer *transfer)
{
    PH_LOCAL_BUF(entry, 2048);
    ph_buf_printf(&entry, "+%s:443", transfer->host);
    for (unsigned i = 0; i < transfer->addresses.count; i++) {
        const struct ph_address *address = &transfer->addresses.list[i];
        char ip[PH_ADDRESS_TEXT_MAX];
        ph_address_format_ip(address, ip);
        ph_buf_printf(&entry, ph_address_is_ipv4(address) ? "%c%s" : "%c[%s]", i == 0 ? ':' : ',', ip);
    }
    return curl_slist_append(NULL, ph_buf_cstr(&entry));
}

/* libcurl follows no redirect by default. */
static bool begin(struct ph_sts_fetcher *fetcher, struct transfer *transfer)
{
    char url[PH_HOST_NAME_MAX + 64];
    snprintf(url, sizeof url, "https://%s/.well-known/mta-sts.txt", transfer->host);
    const struct ph_http_target target = {.url = url, .ca_file = fetcher->ca_file, .requires_tls = true};
    CURL *curl = ph_http_client_new();
    transfer->curl = curl;
    transfer->pinned = pin_addresses(transfer);
    if (curl == NULL || transfer->pinned == NULL || !ph_http_client_prepare(curl, &target) ||
        !ph_http_client_set_body(curl, &transfer->body)) {
        return false;
    }
    curl_easy_setopt(curl, CURLOPT_PRIVATE, transfer);
    curl_easy_setopt(curl, CURLOPT_RESOLVE, transfer->pinned);
    curl_easy_setopt(curl, CURLOPT_OPENSOCKETFUNCTION, open_socket);
    curl_easy_setopt(curl, CURLOPT_OPENSOCKETDATA, &transfer->addresses);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, transfer->error);
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, (long)CONNECT_SECONDS);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT, (long)TOTAL_SECONDS);
    curl_easy_setopt(curl, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
    curl_easy_setopt(curl, CURLOPT_FORBID_REUSE, 1L);
    curl_easy_setopt(curl, CURLOPT_USERAGENT, "Posthouse");
    return curl_multi_add_handle(fetcher->multi, curl) == CURLM_OK;
}

/* Returns NULL if the response is a policy file. */
static const char *failure_of(struct transfer *transfer, CURLcode code)
{
    long status = 0;
    char *type = NULL;
    if (transfer->body.has_overflowed) {
        return "the policy is larger than 64 KiB";
    }
    if (code != CURLE_OK) {
        return transfer->error[0] != '\0' ? transfer->error : curl_easy_strerror(code);
    }
    curl_easy_getinfo(transfer->curl, CURLINFO_RESPONSE_CODE, &status);
    curl_easy_getinfo(transfer->curl, CURLINFO_CONTENT_TYPE, &type);
    if (status != 200) {
        snprintf(transfer->error, sizeof transfer->error, "HTTP status %ld", status);
        return transfer->error;
    }
    return ph_bytes_istarts(ph_bytes_str(type), PH_BYTES("text/plain")) ? NULL
                                                                        : "the media type is not text/plain";
}

static void end(struct ph_sts_fetcher *fetcher, struct transfers *active, struct transfer *transfer,
                const char *failure)
{
    TAILQ_REMOVE(active, transfer, link);
    if (transfer->curl != NULL) {
        (void)curl_multi_remove_handle(fetcher->multi, transfer->curl);
    }
    complete(transfer, failure);
}

static void collect(struct ph_sts_fetcher *fetcher, struct transfers *active)
{
    int left = 0;
    for (const CURLMsg *message; (message = curl_multi_info_read(fetcher->multi, &left)) != NULL;) {
        char *owner = NULL;
        if (message->msg == CURLMSG_DONE &&
            curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &owner) == CURLE_OK) {
            struct transfer *transfer = (struct transfer *)(void *)owner;
            end(fetcher, active, transfer, failure_of(transfer, message->data.result));
        }
    }
}

/* Returns false once the fetcher is stopped. */
static bool drain_inbox(struct ph_sts_fetcher *fetcher, struct transfers *active)
{
    pthread_mutex_lock(&fetcher->lock);
    const bool is_stopped = fetcher->is_stopped;
    struct transfer *next = TAILQ_FIRST(&fetcher->inbox);
    TAILQ_CONCAT(active, &fetcher->inbox, link);
    pthread_mutex_unlock(&fetcher->lock);
    while (next != NULL && !is_stopped) {
        struct transfer *transfer = next;
        next = TAILQ_NEXT(transfer, link);
        if (!begin(fetcher, transfer)) {
            end(fetcher, active, transfer, "libcurl cannot start the request");
        }
    }
    return !is_stopped;
}

static void run(void *ctx)
{
    struct ph_sts_fetcher *fetcher = ctx;
    struct transfers active = TAILQ_HEAD_INITIALIZER(active);
    while (drain_inbox(fetcher, &active)) {
        int running = 0;
        (void)curl_multi_perform(fetcher->multi, &running);
        collect(fetcher, &active);
        (void)curl_multi_poll(fetcher->multi, NULL, 0, IDLE_POLL_MS, NULL);
    }
    for (struct transfer *transfer = TAILQ_FIRST(&active), *next; transfer != NULL; transfer = next) {
        next = TAILQ_NEXT(transfer, link);
        end(fetcher, &active, transfer, "the server is stopping");
    }
}

void ph_sts_fetch(struct ph_sts_fetcher *fetcher, const char *host, const struct ph_host_addresses *addresses,
                  ph_sts_fetched *done, void *ctx)
{
    struct transfer *transfer = ph_alloc(sizeof *transfer);
    *transfer = (struct transfer){
        .addresses = *addresses, .done = done, .ctx = ctx, .body = PH_BUF(PH_STS_POLICY_BYTES_MAX)};
    snprintf(transfer->host, sizeof transfer->host, "%s", host);
    pthread_mutex_lock(&fetcher->lock);
    const bool is_stopped = fetcher->is_stopped;
    if (!is_stopped) {
        TAILQ_INSERT_TAIL(&fetcher->inbox, transfer, link);
        (void)curl_multi_wakeup(fetcher->multi);
    }
    pthread_mutex_unlock(&fetcher->lock);
    if (is_stopped) {
        complete(transfer, "the server is stopping");
    }
}

int ph_sts_fetcher_new(const char *ca_file, struct ph_sts_fetcher **out_fetcher, struct ph_error *err)
{
    curl_easy_cleanup(ph_http_client_new()); /* initializes libcurl */
    struct ph_sts_fetcher *fetcher = ph_zalloc(sizeof *fetcher);
    fetcher->ca_file = ca_file;
    fetcher->multi = curl_multi_init();
    pthread_mutex_init(&fetcher->lock, NULL);
    TAILQ_INIT(&fetcher->inbox);
    if (fetcher->multi == NULL ||
        ph_thread_start(&fetcher->thread, "ph-mta-sts", run, fetcher, NULL) != PH_OK) {
        fetcher->is_stopped = true;
        ph_sts_fetcher_free(&fetcher);
        return ph_fail(err, PH_EUNAVAILABLE, "cannot start the thread that fetches MTA-STS policies");
    }
    *out_fetcher = fetcher;
    return PH_OK;
}

void ph_sts_fetcher_stop(struct ph_sts_fetcher *fetcher)
{
    pthread_mutex_lock(&fetcher->lock);
    const bool was_running = !fetcher->is_stopped;
    fetcher->is_stopped = true;
    pthread_mutex_unlock(&fetcher->lock);
    if (was_running) {
        (void)curl_multi_wakeup(fetcher->multi);
        ph_thread_join(&fetcher->thread);
    }
}

void ph_sts_fetcher_free(struct ph_sts_fetcher **fetcher)
{
    if (*fetcher != NULL) {
        ph_sts_fetcher_stop(*fetcher);
        (void)curl_multi_cleanup((*fetcher)->multi);
        pthread_mutex_destroy(&(*fetcher)->lock);
        free(*fetcher);
        *fetcher = NULL;
    }
}
