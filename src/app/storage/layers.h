/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Everything between a configuration and the protocols: the store and what stands on it. The server opens it, and
 * so does a command that finds no server.
 *
 * Opening takes the embedded store's lock; on Cassandra any number of processes may be at work. Closing goes in the reverse order; no session may be left then.
 */
#ifndef PH_APP_LAYERS_H
#define PH_APP_LAYERS_H

#include "admin/core/operations.h"
#include "admin/health/peers.h"
#include "app/config/config.h"
#include "delivery/notice/quota_text.h"
#include "mailbox/history.h"

struct ph_upgrade;

struct ph_layers {
    const struct ph_config *config; /* borrowed until the layers are closed */
    const struct ph_log *log;
    char *spool_directory;
    struct ph_uuid_gen ids;
    bool has_ids;
    bool is_brief;
    bool is_mirror;                          /* the store is a mirror's copy */
    const struct ph_store_record *record;    /* used while opening; NULL: any store is accepted */
    const struct ph_store_record *overruled; /* used while opening, only to find lost commits; may be NULL */
    const struct ph_upgrade *upgrade;        /* used while opening; may be NULL */
    struct ph_store_record
        *to_update; /* when the layers of a command are closed, if it has written; may be NULL */
    uint64_t writes_at_open;
    struct ph_db *db;
    struct ph_cipher *cipher; /* NULL: the store is not encrypted */
    struct ph_blob_store *blobs;
    struct ph_accounts *accounts;
    struct ph_auth *auth;
    struct ph_history *history; /* NULL: none has been kept since the layers were opened */
    struct ph_peers peers;      /* who has more of it */
    struct ph_mailboxes *mailboxes;
    struct ph_queue *queue; /* NULL if sending is off and the keyspace has no queue tables */
    struct ph_signer *signer;
    struct ph_audit *audit;
    struct ph_deliveries *deliveries;
};

/* To be called before ph_layers_open by a command that must not create a SQLite store. PH_EUNAVAILABLE: data_dir holds none.
 * It writes nothing, and accepts every Cassandra configuration. */
int ph_layers_require_store(const struct ph_config *config, struct ph_error *err) PH_MUST_USE;

/* Returns PH_EUNAVAILABLE if the database is missing or empty although data_dir has other files of a store. */
int ph_layers_refuse_partial_store(const struct ph_config *config, struct ph_error *err) PH_MUST_USE;

/* IS_BRIEF: for one command, not for a server. PH_EBUSY: another process has the store, which ERR names. After a failure everything is closed again. */
int ph_layers_open(struct ph_layers *layers, const struct ph_config *config, const struct ph_log *log,
                   bool is_brief, struct ph_error *err) PH_MUST_USE;
/* The same with RECORD instead of the site's own (app/storage/store_record.h). With NULL, any store is accepted. */
int ph_layers_open_recorded(struct ph_layers *layers, const struct ph_config *config,
                            const struct ph_log *log, bool is_brief, const struct ph_store_record *record,
                            struct ph_error *err) PH_MUST_USE;
/* The same for `posthouse schema restored`, which accepts any store. Mail that an older database lacks is saved in lost/. */
int ph_layers_open_restored(struct ph_layers *layers, const struct ph_config *config,
                            const struct ph_log *log, struct ph_error *err) PH_MUST_USE;
/* Like ph_layers_open_restored, for UPGRADE. It first converts the encrypted values that the layers could not read. */
int ph_layers_open_upgrading(struct ph_layers *layers, const struct ph_config *config,
                             const struct ph_log *log, const struct ph_upgrade *upgrade,
                             struct ph_error *err) PH_MUST_USE;
/* The same for `posthouse mirror`, whose store may be new. */
int ph_layers_open_mirror(struct ph_layers *layers, const struct ph_config *config, const struct ph_log *log,
                          struct ph_error *err) PH_MUST_USE;
void ph_layers_close(struct ph_layers *layers);

/* Whether the embedded store answers a read now. Blocks as long as it does not. Of one that is elsewhere true: nothing gets
 * better by starting anew where it does not answer. */
bool ph_layers_answer(struct ph_layers *layers);

/* What operations work on; pool and started_us are left for a server to fill. */
struct ph_admin ph_layers_admin(const struct ph_layers *layers);

/* LOG as the configuration wants it, on standard error. */
void ph_layers_log(const struct ph_config *config, struct ph_log *out_log);

/* Returns the Sieve settings, which borrow from ROOT. */
struct ph_sieve_options ph_layers_sieve(const struct ph_config_root *root);

/* Returns the texts of a quota warning, which borrow from ROOT. */
struct ph_catalogs_options ph_layers_texts(const struct ph_config_root *root);
struct ph_quota_template ph_layers_quota_template(const struct ph_config_root *root);

/* Opens LAYERS->history unless it is open, DAYS is 0, or the store is a mirror's copy. Nothing is recorded there until ph_history_use. */
int ph_layers_open_history(struct ph_layers *layers, unsigned days, struct ph_error *err) PH_MUST_USE;

/* "sqlite" or "cassandra". */
const char *ph_layers_engine(const struct ph_config *config);

/* "DATA_DIR/NAME"; the caller frees it. */
char *ph_layers_path(const struct ph_config *config, const char *name);

#endif
