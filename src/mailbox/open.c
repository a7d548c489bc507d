/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Creates and frees struct ph_mailboxes. This is the one place that chooses a backend (mailbox/backend.h).
 */
#include <stdlib.h>

#include "base/crew.h"
#include "base/mem.h"
#include "db/cluster.h"
#include "mailbox/acl/shares.h"
#include "mailbox/changes/log.h"
#include "mailbox/cluster/backend.h"
#include "mailbox/counts/counts.h"
#include "mailbox/deferred/backend.h"
#include "mailbox/deleter/deleter.h"
#include "mailbox/email/index_builder.h"
#include "mailbox/email/threads.h"
#include "mailbox/fts/text_index.h"
#include "mailbox/local/backend.h"
#include "mailbox/lwt/backend.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/maildrop/lease.h"
#include "mailbox/maildrop/list_cache.h"
#include "mailbox/notify/notifier.h"
#include "mailbox/tree/defaults.h"
#include "mailbox/tree/name_locks.h"
#include "mailbox/tree/uid_validity.h"
#include "mailbox/user/quotas.h"
#include "mailbox/user/scripts.h"
#include "mailbox/view/run_cache.h"
#include "mailbox/view/views.h"

enum {
    PATH_CACHE_SLOTS = 16384,
    NEWS_INTERVAL_MS = 10000,
    LIST_CACHE_BYTES = 16 << 20,
    READERS = 7,
};

static const struct ph_mailbox_backend *choose_backend(const struct ph_mailboxes_options *options)
{
    switch (options->uids) {
    case PH_UIDS_OWNER: break;
    case PH_UIDS_RANDOM:
        return ph_db_traits(options->db)->is_deferred ? &ph_deferred_backend : &ph_cluster_backend;
    case PH_UIDS_LWT: return &ph_lwt_backend;
    }
    return &ph_local_backend;
}

/* Restrict CAPS for a keyspace that Apache James also writes. */
static void share_with_james(struct ph_mailbox_caps *caps)
{
    caps->has_unlogged_expunges = true;
    caps->has_foreign_writers = true;
    caps->has_expunge_log = false;
    caps->has_partial_rows = true;
    caps->acl_is_read_only = true;
    caps->metadata_is_text = true;
    caps->private_metadata_is_owner_only = true;
    caps->has_james_names = true;
}

int ph_mailboxes_new(const struct ph_mailboxes_options *options, struct ph_mailboxes **out_mailboxes,
                     struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = ph_zalloc(sizeof *mailboxes);
    mailboxes->backend = choose_backend(options);
    mailboxes->caps = mailboxes->backend->caps;
    if (ph_db_traits(options->db)->is_shared) {
        share_with_james(&mailboxes->caps);
        mailboxes->caps.lists_by_uid = options->lists_by_uid;
    }
    mailboxes->shares_with_anyone = options->shares_with_anyone;
    mailboxes->db = options->db;
    mailboxes->clock = options->clock;
    int result = ph_uid_validity_start(mailboxes, err);
    if (result == PH_OK) {
        result = mailboxes->backend->open(mailboxes, options, err);
    }
    if (result != PH_OK) {
        free(mailboxes);
        return result;
    }
    mailboxes->news_interval_ms =
        options->news_interval_ms == 0 ? NEWS_INTERVAL_MS : options->news_interval_ms;
    mailboxes->blobs = options->blobs;
    mailboxes->spool_directory = options->spool_directory;
    mailboxes->ids = options->ids;
    mailboxes->log = options->log;
    mailboxes->history = options->history;
    mailboxes->has_vault = options->has_vault;
    mailboxes->vault_quota_percent = options->vault_quota_percent;
    mailboxes->node.id = ph_uuid_gen_next(options->ids);
    mailboxes->node.ids = options->ids;
    mailboxes->node.db = options->db;
    mailboxes->node.clock = options->clock;
    mailboxes->node.log = options->log;
    mailboxes->node.retries = ph_retries_new(&(struct ph_retries_options){options->log});
    mailboxes->deletion_turns = ph_turns_new();
    mailboxes->deleter = ph_deleter_new(mailboxes);
    mailboxes->name_locks = mailboxes->caps.has_transactions ? NULL : ph_name_locks_new();
    mailboxes->paths = ph_path_cache_new(PATH_CACHE_SLOTS, mailboxes->caps.path_cache_ttl_ms * UINT64_C(1000),
                                         options->clock);
    mailboxes->shares = ph_shares_cache_new();
    mailboxes->maildrop_locks = ph_maildrop_locks_new();
    mailboxes->leases = ph_leases_new(&mailboxes->node, ph_db_request_timeout_ms(options->db));
    mailboxes->views = ph_views_new(&mailboxes->caps, mailboxes->backend->view_state_bytes);
    mailboxes->readers = ph_crew_new(READERS, "ph-readers");
    /* After an unlogged expunge only the missing row shows that a message is gone, so rows cannot be cached. */
    if (options->row_cache_bytes > 0 && !mailboxes->caps.has_unlogged_expunges) {
        mailboxes->rows = ph_run_cache_new(options->row_cache_bytes);
    }
    mailboxes->lists = mailboxes->caps.sees_all_changes ? ph_list_cache_new(LIST_CACHE_BYTES) : NULL;
    mailboxes->feeds = ph_feeds_new();
    mailboxes->threads = ph_threads_new();
    mailboxes->index_builder = ph_index_builder_new(mailboxes);
    mailboxes->counts = ph_counts_new(mailboxes);
    mailboxes->quotas = ph_quotas_new(mailboxes, &options->quota);
    mailboxes->vacations = ph_vacations_new();
    mailboxes->scripts = ph_scripts_new(mailboxes);
    /* Fill these caches now, so that the first delivery needs no extra reads. */
    (void)ph_quota_is_in_use(mailboxes);
    (void)ph_vacation_is_on(mailboxes, PH_NO_ID);
    if (options->text_index_path != NULL) {
        mailboxes->texts =
            ph_text_index_new(mailboxes, options->text_index_path, options->text_index_percent);
    }
    result = ph_change_log_open(mailboxes, err);
    if (result != PH_OK) {
        ph_mailboxes_free(&mailboxes);
        return result;
    }
    *out_mailboxes = mailboxes;
    return PH_OK;
}

void ph_mailboxes_free(struct ph_mailboxes **mailboxes)
{
    if (*mailboxes != NULL) {
        ph_leases_free(&(*mailboxes)->leases);
        ph_deleter_free(&(*mailboxes)->deleter);
        ph_retries_stop((*mailboxes)->node.retries);
        ph_quota_totals_stop((*mailboxes)->quotas);
        ph_index_builder_free(&(*mailboxes)->index_builder);
        ph_counts_free(&(*mailboxes)->counts);
        ph_text_index_free(&(*mailboxes)->texts);
        (*mailboxes)->backend->stop(*mailboxes);
        ph_change_log_close(*mailboxes);
        ph_notifier_free(&(*mailboxes)->notifier);
        ph_defaults_free(&(*mailboxes)->defaults);
        ph_feeds_free(&(*mailboxes)->feeds);
        ph_threads_free(&(*mailboxes)->threads);
        ph_scripts_free(&(*mailboxes)->scripts);
        ph_vacations_free(&(*mailboxes)->vacations);
        ph_quotas_free(&(*mailboxes)->quotas);
        ph_run_cache_free(&(*mailboxes)->rows);
        ph_list_cache_free(&(*mailboxes)->lists);
        ph_views_free(&(*mailboxes)->views);
        ph_crew_free(&(*mailboxes)->readers);
        ph_maildrop_locks_free(&(*mailboxes)->maildrop_locks);
        (*mailboxes)->uids->free((*mailboxes)->uids);
        free((*mailboxes)->replica);
        (*mailboxes)->backend->close(*mailboxes);
        ph_shares_cache_free(&(*mailboxes)->shares);
        ph_path_cache_free(&(*mailboxes)->paths);
        ph_retries_free(&(*mailboxes)->node.retries);
        ph_name_locks_free(&(*mailboxes)->name_locks);
        ph_turns_free(&(*mailboxes)->deletion_turns);
        free(*mailboxes);
        *mailboxes = NULL;
    }
}

void ph_mailboxes_tick(struct ph_mailboxes *mailboxes)
{
    if (mailboxes->caps.has_floors) {
        mailboxes->backend->tick(mailboxes);
    }
}

void ph_mailboxes_settle(struct ph_mailboxes *mailboxes)
{
    if (mailboxes->caps.has_floors) {
        mailboxes->backend->settle(mailboxes);
    }
}

bool ph_mailboxes_keep_floors(const struct ph_mailboxes *mailboxes)
{
    return mailboxes->caps.has_floors;
}

const struct ph_mailbox_caps *ph_mailboxes_caps(const struct ph_mailboxes *mailboxes)
{
    return &mailboxes->caps;
}

struct ph_db *ph_mailboxes_db(struct ph_mailboxes *mailboxes)
{
    return mailboxes->db;
}

struct ph_uuid_gen *ph_mailboxes_ids(struct ph_mailboxes *mailboxes)
{
    return mailboxes->ids;
}
