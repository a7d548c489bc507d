/* SPDX-License-Identifier: Apache-2.0 */
/*
 * JMAP: a user's mail by HTTP, in JSON (RFC 8620, RFC 8621). It goes by message ids alone, so it works wherever the store is.
 *
 *     GET  /.well-known/jmap                                  what there is, and where
 *     POST /jmap/api                                          method calls
 *     POST /jmap/upload/{accountId}/                          octets, to be named by their blobId
 *     GET  /jmap/download/{accountId}/{blobId}/{name}?accept={type}
 *     GET  /jmap/events?types={types}&closeafter={no|state}&ping={seconds}     states, whenever they change
 *     GET  /jmap/ws                                           the same as api and events, over a WebSocket (RFC 8887)
 *
 * Whoever asks is a user with his password (Basic, RFC 7617), or with a token (Bearer, RFC 6750), checked for every request; a password that was right
 * lately costs microseconds.
 * An account is a user's own mail.
 *
 * Threads: any. Blocking: for as long as the methods.
 */
#ifndef PH_JMAP_JMAP_H
#define PH_JMAP_JMAP_H

#include "auth/auth.h"
#include "base/metrics.h"
#include "delivery/delivery.h"
#include "http/http.h"
#include "jmap/core/visitors.h"
#include "mailbox/mailbox.h"

struct ph_jmap_folder_cache;
struct ph_jmap_pusher;
struct ph_jmap_snapshots;

struct ph_jmap {
    struct ph_mailboxes *mailboxes;
    struct ph_blob_store *blobs;
    struct ph_accounts *accounts;
    struct ph_auth *auth;
    struct ph_deliveries *deliveries;
    struct ph_db *db;
    struct ph_queue *queue; /* used only if the deliveries can send */
    const struct ph_clock *clock;
    const struct ph_log *log;
    struct ph_metrics *metrics; /* with the protocol "jmap"; NULL: nothing is counted */
    struct ph_jmap_visitors *visitors;
    struct ph_jmap_snapshots *snapshots;
    struct ph_jmap_folder_cache *folder_cache;
    struct ph_jmap_pusher *pusher; /* NULL: nothing is pushed to elsewhere */
    const char *spool_directory;
    const char
        *url; /* how clients reach the server, "https://mail.example.org"; "": as they say themselves */
    const char *hostname;
    const char *push_contact;       /* the VAPID subject; "": the postmaster of hostname */
    char *const *websocket_origins; /* allowed in addition to the server's own */
    size_t websocket_origin_count;
    uint32_t epoch;                     /* of the store: store/account/secret.h */
    _Atomic uint64_t message_max_bytes; /* a reload changes it */
    unsigned recipients_max;            /* of one message */
    _Atomic unsigned redirects_max;     /* of one run of a Sieve script; a reload changes it */
    char subaddress_separator;
};

/* For metrics: methods are numbered from 1. */
ph_metrics_command_name ph_jmap_method_name;

/* The two steps of an HTTP server (http/http.h), with a struct ph_jmap as CTX. */
bool ph_jmap_admit(void *ctx, const struct ph_http_request *request, uint64_t *out_content_max,
                   struct ph_http_response *response);
void ph_jmap_answer(void *ctx, const struct ph_http_request *request, struct ph_http_response *response);

#endif
