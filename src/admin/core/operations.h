/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Administrative operations: what the command line does to a store, whether a running server does it (asked through
 * the admin socket) or the command itself has the store open.
 *
 * One table has every operation by the name of its command ("user add"). Arguments are a JSON object whose keys are
 * the words of the command line in lower case. Lists and octets go to a sink as they come, so that no answer is
 * held as a whole; what remains is the result, a JSON object.
 *
 * Threads: any. Blocking: yes, for as long as the store or a password hash takes.
 * Errors: PH_ENOTFOUND what was named, PH_ECONFLICT it exists, PH_EDENIED, PH_EINVALID the arguments, PH_ELIMIT,
 * PH_EBUSY, PH_EUNAVAILABLE, PH_EUNKNOWN_OUTCOME; the text is for the administrator.
 */
#ifndef PH_ADMIN_OPERATIONS_H
#define PH_ADMIN_OPERATIONS_H

#include <jansson.h>

#include "auth/auth.h"
#include "base/id.h"
#include "base/spool.h"
#include "blob/segment/store.h"
#include "delivery/delivery.h"
#include "mailbox/mailbox.h"
#include "net/pool.h"

struct ph_audit;
struct ph_acme;
struct ph_config;
struct ph_dns_query;
struct ph_dns_watch;
struct ph_grant;
struct ph_health;
struct ph_master_key;
struct ph_mirrors;
struct ph_peers;
struct ph_problem_watch;
struct ph_route_table;
struct ph_runner;
struct ph_queue;
struct ph_signer;
struct ph_tasks;

/* The layers that operations work on; all borrowed. A reload changes the atomic members. */
struct ph_admin {
    struct ph_db *db;
    const struct ph_master_key *master_key; /* that opened the store; NULL: it is not encrypted */
    struct ph_blob_store *blobs;
    struct ph_accounts *accounts;
    struct ph_auth *auth;
    struct ph_mailboxes *mailboxes;
    struct ph_deliveries *deliveries;
    struct ph_signer *signer;
    struct ph_audit *audit; /* admin/audit/audit.h; NULL: nothing is recorded */
    struct ph_queue *queue; /* NULL: the store lacks its tables */
    struct ph_pool *pool;   /* NULL: no server, the command line has the store open */
    struct ph_tasks
        *tasks; /* what the server does by itself (admin/operations/scheduler/tasks.h); NULL: no server */
    struct ph_runner *runner; /* NULL: no server, or sending is off */
    struct ph_acme *acme;     /* NULL: no server, or ACME is off */
    const struct ph_clock *clock;
    const struct ph_log *log;
    const char *engine; /* "sqlite", "cassandra" */
    const char *data_dir;
    const char *version;
    uint64_t started_us; /* real time */
    _Atomic uint64_t message_max_bytes;
    const char *postmaster; /* smtp.postmaster; may be NULL or empty */
    unsigned password_min_length;
    char subaddress_separator;
    _Atomic unsigned vault_days;                 /* 0: no vault is kept */
    _Atomic unsigned history_days;               /* 0: no message history is kept */
    unsigned scrub_days;                         /* how often everything is looked at; 0: never */
    const struct ph_peers *peers;                /* the other servers of the store; NULL: none are known */
    struct ph_health *health;                    /* NULL: no server */
    json_t *(*describe_store)(struct ph_db *db); /* of a store that is not on this machine; else NULL */
    const char *const *dns_servers;              /* dns.resolvers */
    unsigned dns_server_count;
    /* See admin/health/dns_watch.h. */
    int (*check_dns)(struct ph_admin *admin, const struct ph_dns_query *query, json_t **out_result,
                     struct ph_error *err);
    struct ph_dns_watch *dns_watch; /* NULL: no server, or a mirror */
    bool has_no_network;            /* the sandbox forbids outgoing connections */
    struct ph_route_table *routes;  /* NULL: no server, or sending is off */
    /* Reads the routes of `config`. The table is NULL if sending is off. */
    int (*load_routes)(const struct ph_config *config, struct ph_route_table **out_table,
                       struct ph_error *err);
    struct ph_mirrors *mirrors; /* admin/health/mirrors.h; NULL: no server */
    struct {
        unsigned deadline_days; /* 0: none */
        uint64_t bytes_per_second;
        bool has_bucket; /* the content is in S3 */
    } erasure;
    const char *mirror_primary;
    unsigned mirror_lag_seconds;
    bool is_mirror;       /* the store is a mirror's copy; operations that change it are refused */
    bool is_handing_over; /* this is `mirror handover`, which refuses them too */
    const struct ph_config *_Atomic config;
    json_t *(*collect_site)(const struct ph_config *config); /* app/storage/site_files.h; may be NULL */
    /* Returns the URL of the self-service page, or NULL if it is not served. */
    const char *(*account_page)(const struct ph_config *config, struct ph_arena *arena);
    /* Reloads the configuration, and appends the changed keys that need a restart to RESTART_KEYS. NULL: no server. */
    int (*reload)(void *server, json_t *restart_keys, struct ph_error *err);
    void *server;
    struct ph_problem_watch *problem_watch; /* admin/problems/watch.h; NULL: no server */
};

/* A canonical address, and the id that it stood for. */
struct ph_request_account {
    struct ph_bytes address;
    struct ph_id id;
};

struct ph_admin_request {
    const char *operation;
    const json_t *arguments;  /* an object */
    struct ph_spool *content; /* a message or a password; NULL without */
    const struct ph_by *by;   /* whose word it is, for the history; NULL: the server's own */
    /* For the audit log: "token:NAME", "unix:NAME", "user:ADDRESS" or "task:ID". NULL without BY: the user of this process. */
    const char *actor;
    const char *sudo_user;        /* as the client reports it; NULL: none */
    const struct ph_grant *grant; /* of a token or a named administrator; NULL: everything is allowed */
    /* Set by an operation that holds the segments, which the admin socket releases when its connection ends. NULL: they are held
     * until the store is closed. */
    bool *holds_segments;
    /* The account that the request acts on. ph_admin_run resolves it. A caller that has done so for the same address sets it, and the
     * request then follows a rename, and fails after a removal. */
    struct ph_request_account account;
};

/* Returns the id that the canonical ADDRESS means in REQUEST. */
struct ph_id ph_request_id(const struct ph_admin *admin, const struct ph_admin_request *request,
                           struct ph_bytes address);

/* Where an answer goes. A failure ends the operation with that result. */
struct ph_admin_sink {
    void *ctx;
    int (*item)(void *ctx, json_t *item, struct ph_error *err);
    int (*octets)(void *ctx, struct ph_bytes octets, struct ph_error *err);
    /* May be NULL. Any operation that takes more than a second can call it. REPORT has the member "progress", which no item has. */
    int (*progress)(void *ctx, json_t *report, struct ph_error *err);
};

/* True for a name in the table. */
bool ph_admin_has(const char *operation);
/* For metrics: operations are numbered from 1. */
ph_metrics_command_name ph_admin_name;

#endif
