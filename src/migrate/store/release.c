/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes a store of a copy that lacks the last changes of its source. Clients may have seen those changes, so nothing that the source
 * can have issued is issued again.
 *
 * The state changes last. No server starts before that, so after an interruption every step is simply repeated.
 */
#include <unistd.h>

#include "base/local.h"
#include "base/thread.h"
#include "db/restored.h"
#include "mailbox/cluster/backend.h"
#include "mailbox/tree/adopt_skip.h"
#include "migrate/store/baseline.h"
#include "migrate/store/migration-private.h"
#include "migrate/store/queued.h"
#include "migrate/store/settle.h"
#include "store/account/secret.h"
#include "store/mailbox/counter.h"

/* For mailboxes that the source created faster than one a second, or with its clock ahead. Servers of a cluster count separately
 * while they are ahead of the clock (mailbox/tree/uid_validity.h), so their lead is short. */
enum { UID_VALIDITY_LEAD_LOCAL = 3600, UID_VALIDITY_LEAD_CLUSTER = 60 };

void ph_migration_await_settled(const struct ph_migration_store *store, uint64_t begun_us)
{
    enum { COUNTER_SECONDS = 4 };
    const struct ph_mailbox_caps *caps = ph_mailboxes_caps(store->mailboxes);
    for (unsigned waited = 0;
         caps->assigns_uids_on_write && !caps->sees_all_changes &&
         (waited < COUNTER_SECONDS || ph_mono_us(store->clock) < begun_us + PH_VIEW_SETTLED_US);
         waited++) {
        ph_sleep_ms(1000);
    }
}

static int apply(const struct ph_migration_store *store, struct ph_plan *plan, struct ph_error *err)
{
    struct ph_arena *arena = plan->arena;
    const int result = ph_db_apply(store->db, plan, err);
    ph_arena_reset(arena);
    ph_plan_init(plan, arena);
    return result;
}

/* On Cassandra, an interrupted pass may have written only the path of a mailbox. Numbers are skipped by the other row. */
static int complete_mailbox_rows(const struct ph_migration_store *store, const struct ph_flat_rows *mailboxes,
                                 struct ph_plan *plan, struct ph_error *err)
{
    enum { PLAN_ROWS_MAX = 128 };
    const size_t count = ph_db_traits(store->db)->is_all_or_nothing ? 0 : mailboxes->list.count;
    for (size_t i = 0; i < count; i++) {
        const struct ph_flat_row record = ph_flat_rows_at(mailboxes, i);
        const struct ph_mailbox_row row = ph_mailbox_of_record(&record);
        ph_store_mailbox_set_by_id(plan, &row);
        PH_TRY(plan->count >= PLAN_ROWS_MAX || i + 1 == count ? apply(store, plan, err) : PH_OK);
    }
    return PH_OK;
}

/* NEWEST_US is when the newest message arrived, or 0. The copy is not older than that. */
static int skip_numbers(const struct ph_migration_store *store, uint64_t newest_us, bool is_for_cluster,
                        struct ph_plan *plan, struct ph_error *err)
{
    const uint64_t now_s = ph_real_us(store->clock) / 1000000;
    const uint64_t newest_s = newest_us / 1000000;
    uint32_t stored = 0;
    PH_LOCAL(ph_unissued_fini) struct ph_unissued unissued = {0};
    PH_TRY(ph_db_traits(store->db)->is_local ? ph_unissued_find(store->db, &unissued, err) : PH_OK);
    PH_TRY(ph_db_skip_numbers(store->db, newest_s == 0 || newest_s > now_s ? 0 : now_s - newest_s, err));
    PH_TRY(ph_unissued_note(store->db, &unissued, err));
    PH_TRY(ph_store_uid_validity_get(store->db, &stored, err));
    const uint32_t lead = ph_db_traits(store->db)->is_local && !is_for_cluster ? UID_VALIDITY_LEAD_LOCAL
                                                                               : UID_VALIDITY_LEAD_CLUSTER;
    ph_store_uid_validity_raise(plan, (stored > now_s ? stored : (uint32_t)now_s) + lead);
    /* A mailbox that is created on both sides has the same id and the same low counters. */
    ph_store_epoch_renew(plan, &ph_rand_system);
    PH_TRY(apply(store, plan, err));
    return ph_replica_reload_counters(store->mailboxes, err);
}

/* The source may have sent any of the messages. */
static int hold_queue(const struct ph_migration_store *store, struct ph_error *err)
{
    struct ph_queued_ids ids = {0};
    int result = ph_queued_ids(store->queue, true, &ids, err);
    result = result == PH_OK ? ph_queued_act(store->queue, &ids, PH_QUEUE_HOLD_RECOVERY, err) : result;
    ph_array_fini(&ids.list);
    return result;
}

static int complete_migration(const struct ph_migration_store *store, struct ph_checkpoint checkpoint,
                              bool holds_queue, bool is_for_cluster, struct ph_error *err)
{
    PH_LOCAL_BUF(list, SIZE_MAX);
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows mailboxes = {0};
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    const uint64_t begun_us = ph_mono_us(store->clock);
    uint64_t newest_us = 0;
    ph_plan_init(&plan, &arena);
    PH_TRY(ph_settle_drop_removed(store, err));
    PH_TRY(ph_mailboxes_read(store, false, &list, err));
    PH_TRY(ph_flat_rows_index(&mailboxes, ph_buf_view(&list), PH_MAILBOX_TYPES, 1, err));
    PH_TRY(complete_mailbox_rows(store, &mailboxes, &plan, err));
    PH_TRY(ph_baseline_record(store, checkpoint.digest, &mailboxes, &newest_us, err));
    PH_TRY(skip_numbers(store, newest_us, is_for_cluster, &plan, err));
    PH_TRY(ph_settle_return_mail(store, err));
    PH_TRY(holds_queue ? hold_queue(store, err) : PH_OK);
    ph_migration_await_settled(store, begun_us);
    checkpoint.state = PH_MIGRATION_COMPLETE;
    ph_checkpoint_put(&plan, NULL, &checkpoint);
    return apply(store, &plan, err);
}

static int release(const struct ph_migration_store *store, bool holds_queue, bool is_for_cluster,
                   struct ph_error *err)
{
    struct ph_checkpoint checkpoint;
    PH_TRY(ph_checkpoint_get(store->db, NULL, &checkpoint, err));
    if (checkpoint.state != PH_MIGRATION_COPYING) {
        return ph_fail(err, PH_ENOTFOUND, "the target has no unfinished migration");
    }
    const int result = complete_migration(store, checkpoint, holds_queue, is_for_cluster, err);
    /* To the callers, PH_ENOTFOUND means that there was nothing to release. */
    return result == PH_ENOTFOUND ? PH_EUNAVAILABLE : result;
}

int ph_migration_release(const struct ph_migration_store *store, struct ph_error *err)
{
    return release(store, true, false, err);
}

int ph_migration_release_for_cluster(const struct ph_migration_store *store, struct ph_error *err)
{
    return release(store, true, true, err);
}

int ph_migration_complete_partial(const struct ph_migration_store *store, struct ph_error *err)
{
    return release(store, false, false, err);
}
