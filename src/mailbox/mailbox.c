/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mailboxes as such: finding, making, listing.
 */
#include "mailbox/mailbox.h"
#include "mailbox/email/threads.h"

#include <stdlib.h>

#include "base/crew.h"
#include "base/mem.h"
#include "mailbox/acl/acl.h"
#include "mailbox/acl/shares.h"
#include "mailbox/fts/text_index.h"
#include "mailbox/local/indexer.h"
#include "mailbox/lwt/rekey.h"
#include "mailbox/mailbox-private.h"
#include "mailbox/maildrop/list_cache.h"
#include "mailbox/name.h"
#include "mailbox/news.h"
#include "mailbox/tree/uid_validity.h"
#include "mailbox/tree/uses.h"
#include "mailbox/user/quotas.h"
#include "mailbox/view/run_cache.h"
#include "mailbox/view/views.h"
#include "store/cluster/allotment.h"

/* Where others have the store too, what they do to a mailbox shows here so much later. */
enum {
    PATH_CACHE_SLOTS = 16384,
    PATH_KEPT_US = 60 * 1000 * 1000,
    NEWS_INTERVAL_MS = 10000,
    LIST_CACHE_BYTES = 16 << 20,
    READERS = 7,
};

static struct ph_uid_policy *new_uids(const struct ph_mailboxes_options *options)
{
    const struct ph_rand *rand = options->rand == NULL ? &ph_rand_system : options->rand;
    switch (options->uids) {
    case PH_UIDS_OWNER: break;
    case PH_UIDS_RANDOM:
        return ph_db_traits(options->db)->is_deferred ? ph_uid_deferred_new(options->db, options->clock, rand)
                                                      : ph_uid_random_new(rand);
    case PH_UIDS_LWT: return ph_uid_lwt_new(options->db, options->clock, rand);
    }
    return ph_uid_owner_new(options->db);
}

int ph_mailboxes_new(const struct ph_mailboxes_options *options, struct ph_mailboxes **out_mailboxes,
                     struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = ph_zalloc(sizeof *mailboxes);
    mailboxes->has_nodes = !ph_db_traits(options->db)->is_local;
    mailboxes->is_deferred = ph_db_traits(options->db)->is_deferred;
    mailboxes->shares_with_anyone = options->shares_with_anyone;
    mailboxes->db = options->db;
    mailboxes->clock = options->clock;
    int result = ph_uid_validity_start(mailboxes, err);
    if (result == PH_OK && mailboxes->is_deferred) {
        result = ph_store_allotment_begun(options->db, &mailboxes->deferred_since_ms, err);
    }
    if (result == PH_OK && options->keeps_floors && mailboxes->has_nodes) {
        const struct ph_floors_options floors = {
            .mailboxes = mailboxes,
            .db = options->db,
            .clock = options->clock,
            .log = options->log,
            .age_ms = options->floor_age_ms,
            .deletions = options->floor_deletions,
        };
        result = ph_floors_new(&floors, &mailboxes->floors, err);
    } else if (result == PH_OK && !mailboxes->has_nodes) {
        result = ph_indexer_new(options->db, options->clock, options->log, &mailboxes->indexer, err);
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
    mailboxes->node.id = ph_uuid_gen_next(options->ids);
    mailboxes->node.ids = options->ids;
    mailboxes->node.db = options->db;
    mailboxes->node.clock = options->clock;
    mailboxes->node.log = options->log;
    mailboxes->paths =
        ph_path_cache_new(PATH_CACHE_SLOTS, mailboxes->has_nodes ? PATH_KEPT_US : 0, options->clock);
    mailboxes->shares = ph_shares_cache_new();
    mailboxes->uids = new_uids(options);
    if (ph_db_traits(options->db)->has_old_keys) {
        mailboxes->rekey = ph_rekey_new(options->db, options->clock);
        mailboxes->uids = ph_uid_rekey_new(mailboxes->uids, mailboxes->rekey);
    }
    mailboxes->maildrop_locks = ph_maildrop_locks_new();
    mailboxes->views = ph_views_new(mailboxes->is_deferred);
    mailboxes->readers = ph_crew_new(READERS, "ph-readers");
    /* James expunges without a MODSEQ: there the row alone says that a message is gone. */
    if (options->row_cache_bytes > 0 && !ph_db_traits(options->db)->is_shared) {
        mailboxes->rows = ph_run_cache_new(options->row_cache_bytes);
    }
    mailboxes->lists = mailboxes->has_nodes ? NULL : ph_list_cache_new(LIST_CACHE_BYTES);
    mailboxes->feeds = ph_feeds_new();
    mailboxes->threads = ph_threads_new();
    mailboxes->known_floors = mailboxes->is_deferred ? ph_known_floors_new(options->clock) : NULL;
    mailboxes->quotas = ph_quotas_new(mailboxes, &options->quota);
    mailboxes->vacations = ph_vacations_new();
    /* So that no delivery has to ask. */
    (void)ph_quota_is_in_use(mailboxes);
    (void)ph_vacation_is_on(mailboxes, PH_BYTES(""));
    if (options->text_index_path != NULL && !mailboxes->has_nodes) {
        mailboxes->texts =
            ph_text_index_new(mailboxes, options->text_index_path, options->text_index_percent);
    }
    *out_mailboxes = mailboxes;
    return PH_OK;
}

void ph_mailboxes_free(struct ph_mailboxes **mailboxes)
{
    if (*mailboxes != NULL) {
        ph_text_index_free(&(*mailboxes)->texts);
        ph_indexer_free(&(*mailboxes)->indexer);
        ph_floors_free(&(*mailboxes)->floors);
        ph_feeds_free(&(*mailboxes)->feeds);
        ph_threads_free(&(*mailboxes)->threads);
        ph_known_floors_free(&(*mailboxes)->known_floors);
        ph_vacations_free(&(*mailboxes)->vacations);
        ph_quotas_free(&(*mailboxes)->quotas);
        ph_run_cache_free(&(*mailboxes)->rows);
        ph_list_cache_free(&(*mailboxes)->lists);
        ph_views_free(&(*mailboxes)->views);
        ph_crew_free(&(*mailboxes)->readers);
        ph_maildrop_locks_free(&(*mailboxes)->maildrop_locks);
        (*mailboxes)->uids->free((*mailboxes)->uids);
        ph_rekey_free(&(*mailboxes)->rekey);
        ph_shares_cache_free(&(*mailboxes)->shares);
        ph_path_cache_free(&(*mailboxes)->paths);
        free(*mailboxes);
        *mailboxes = NULL;
    }
}

void ph_mailboxes_tick(struct ph_mailboxes *mailboxes)
{
    if (mailboxes->floors != NULL) {
        ph_floors_tick(mailboxes->floors);
    }
}

void ph_mailboxes_settle(struct ph_mailboxes *mailboxes)
{
    if (mailboxes->floors != NULL) {
        ph_floors_wait(mailboxes->floors);
    }
}

bool ph_mailboxes_keep_floors(const struct ph_mailboxes *mailboxes)
{
    return mailboxes->floors != NULL;
}

struct ph_db *ph_mailboxes_db(struct ph_mailboxes *mailboxes)
{
    return mailboxes->db;
}

struct ph_uuid_gen *ph_mailboxes_ids(struct ph_mailboxes *mailboxes)
{
    return mailboxes->ids;
}

/* ---- Finding ---- */

void ph_mailbox_row_new(struct ph_mailboxes *mailboxes, struct ph_bytes user, struct ph_bytes name,
                        struct ph_mailbox_row *out_row)
{
    *out_row = (struct ph_mailbox_row){
        .id = ph_uuid_from_name(PH_BYTES("#private"), user, name),
        .user = user,
        .name = name,
        .uid_validity = ph_uid_validity_look(mailboxes),
    };
}

static int find(struct ph_mailboxes *mailboxes, struct ph_bytes user, struct ph_bytes name, bool is_now,
                struct ph_mailbox_row *out_row, bool *out_exists, struct ph_error *err)
{
    *out_row = (struct ph_mailbox_row){.user = user, .name = name};
    *out_exists = true;
    if (user.len == 0) {
        return ph_fail(err, PH_EINVALID, "a mailbox of nobody");
    }
    uint64_t ticket;
    bool is_known = ph_path_cache_get(mailboxes->paths, out_row, &ticket);
    if (is_known && !is_now) {
        return PH_OK;
    }
    const struct ph_mailbox_row known = *out_row;
    int result = ph_store_mailbox_get(mailboxes->db, out_row, err);
    if (is_known && (result != PH_OK || !ph_uuid_eq(&known.id, &out_row->id))) {
        ph_path_cache_drop(mailboxes->paths, &known);
    } else if (result == PH_OK && !is_known) {
        ph_path_cache_put(mailboxes->paths, out_row, ticket);
    }
    if (result == PH_ENOTFOUND && ph_mailbox_name_is_inbox(name)) {
        ph_mailbox_row_new(mailboxes, user, name, out_row);
        *out_exists = false;
        result = PH_OK;
    }
    return result;
}

int ph_mailbox_find(struct ph_mailboxes *mailboxes, struct ph_bytes user, struct ph_bytes name,
                    struct ph_mailbox_row *out_row, bool *out_exists, struct ph_error *err)
{
    return find(mailboxes, user, name, false, out_row, out_exists, err);
}

int ph_mailbox_find_now(struct ph_mailboxes *mailboxes, struct ph_bytes user, struct ph_bytes name,
                        struct ph_mailbox_row *out_row, bool *out_exists, struct ph_error *err)
{
    bool is_now = mailboxes->has_nodes && !ph_mailbox_name_is_inbox(name);
    return find(mailboxes, user, name, is_now, out_row, out_exists, err);
}

int ph_mailbox_open(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_bytes user,
                    struct ph_bytes name, struct ph_arena *arena, struct ph_mailbox *out_mailbox,
                    struct ph_error *err)
{
    struct ph_bytes canonical;
    int result = ph_mailbox_name_canonical(name, arena, &canonical, err);
    if (result != PH_OK) {
        return result;
    }
    struct ph_mailbox_row row;
    bool exists;
    result = ph_rights_find_now(mailboxes, access, user, canonical, 0, &row, &exists, err);
    if (result == PH_OK) {
        *out_mailbox = (struct ph_mailbox){row.id, ph_arena_bytes(arena, user), canonical, row.uid_validity};
    }
    return result;
}

/* ---- Making ---- */

/* USES NULL: nothing is said of what it is for. */
static int create(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_bytes user,
                  struct ph_bytes name, const unsigned *uses, bool is_new, struct ph_error *err)
{
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    struct ph_bytes canonical = {NULL, 0};
    struct ph_uuid parent;
    bool has_parent = false;
    int result = ph_mailbox_name_canonical(name, &arena, &canonical, err);
    result = result == PH_OK && is_new ? ph_mailbox_name_check_new(canonical, err) : result;
    if (result == PH_OK) {
        result = ph_mailbox_check_parent(mailboxes, access, user, canonical, &parent, &has_parent, err);
    }
    if (result == PH_OK && ph_db_traits(mailboxes->db)->is_shared && !ph_rights_are_owners(access, user)) {
        result =
            ph_fail(err, PH_EDENIED, "where James has the lists nobody could share it with who makes it");
    }
    if (result == PH_OK) {
        struct ph_mailbox_row row;
        struct ph_plan plan;
        ph_plan_init(&plan, &arena);
        ph_mailbox_row_new(mailboxes, user, canonical, &row);
        result = ph_mailbox_choose_id(mailboxes, &row, err);
        if (result == PH_OK) {
            ph_uid_validity_give(mailboxes, &row, &plan);
            ph_store_mailbox_add(&plan, &row, PH_ECONFLICT);
            ph_news_named(mailboxes, &plan, user, &(struct ph_feed_name){PH_FEED_CREATED, canonical, {0}});
        }
        if (result == PH_OK && uses != NULL) {
            const struct ph_mailbox made = {row.id, user, canonical, row.uid_validity};
            result = ph_uses_set(mailboxes, access, &made, *uses, &plan, err);
        }
        if (result == PH_OK) {
            result = ph_db_apply(mailboxes->db, &plan, err);
        }
        if (result == PH_OK && has_parent && is_new) {
            result = ph_acl_inherit(mailboxes, &parent, &row.id, err);
        }
    }
    if (result == PH_ECONFLICT) {
        (void)ph_fail(err, result, "mailbox %.*s of %.*s exists", (int)canonical.len,
                      (const char *)canonical.ptr, (int)user.len, (const char *)user.ptr);
    }
    ph_arena_fini(&arena);
    return result;
}

int ph_mailbox_create(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_bytes user,
                      struct ph_bytes name, struct ph_error *err)
{
    return create(mailboxes, access, user, name, NULL, true, err);
}

int ph_mailbox_create_again(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                            struct ph_bytes user, struct ph_bytes name, struct ph_error *err)
{
    return create(mailboxes, access, user, name, NULL, false, err);
}

int ph_mailbox_create_for(struct ph_mailboxes *mailboxes, const struct ph_access *access,
                          struct ph_bytes user, struct ph_bytes name, unsigned uses, struct ph_error *err)
{
    return create(mailboxes, access, user, name, &uses, true, err);
}

/* ---- Listing ---- */

struct listing {
    int (*each)(const struct ph_mailbox *mailbox, void *ctx);
    void *ctx;
    bool has_inbox;
};

static int list_other(const struct ph_mailbox_row *row, void *ctx)
{
    const struct listing *listing = ctx;
    if (ph_mailbox_name_is_inbox(row->name)) {
        return 0;
    }
    const struct ph_mailbox mailbox = {row->id, row->user, row->name, row->uid_validity};
    return listing->each(&mailbox, listing->ctx);
}

int ph_mailbox_list(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_bytes user,
                    int (*each)(const struct ph_mailbox *mailbox, void *ctx), void *ctx, struct ph_error *err)
{
    int result = ph_rights_check_owner(access, user, err);
    struct ph_mailbox_row inbox;
    bool exists = false;
    if (result == PH_OK) {
        result = ph_mailbox_find(mailboxes, user, PH_BYTES("INBOX"), &inbox, &exists, err);
    }
    if (result == PH_OK) {
        const struct ph_mailbox mailbox = {inbox.id, user, inbox.name, inbox.uid_validity};
        result = each(&mailbox, ctx);
    }
    if (result != PH_OK) {
        return result;
    }
    struct listing listing = {.each = each, .ctx = ctx};
    return ph_store_mailbox_list(mailboxes->db, user, list_other, &listing, err);
}
