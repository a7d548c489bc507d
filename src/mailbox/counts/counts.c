/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Chooses where counts come from. Stored counts only save work: if they can be neither used nor rebuilt, all messages are read.
 */
#include "mailbox/counts/counts.h"

#include "base/local.h"
#include "base/mem.h"
#include "db/derived.h"
#include "mailbox/changes/log.h"
#include "mailbox/counts/recounts.h"
#include "mailbox/counts/resident.h"
#include "mailbox/counts/scan.h"
#include "mailbox/mailbox-private.h"
#include "store/cluster/count_page.h"

/* Up to this size, summing the listings once a minute costs less than logging every change. */
enum { SUMMED_MESSAGES_MAX = 5000 };

struct ph_counts {
    struct ph_count_residents *residents;
    struct ph_recounts *recounts;
};

struct ph_counts *ph_counts_new(struct ph_mailboxes *mailboxes)
{
    struct ph_counts *counts = ph_alloc(sizeof *counts);
    *counts = (struct ph_counts){ph_count_residents_new(mailboxes), ph_recounts_new(mailboxes)};
    return counts;
}

void ph_counts_free(struct ph_counts **counts)
{
    if (*counts != NULL) {
        ph_recounts_free(&(*counts)->recounts);
        ph_count_residents_free(&(*counts)->residents);
        free(*counts);
        *counts = NULL;
    }
}

bool ph_counts_are_stored(struct ph_mailboxes *mailboxes)
{
    return !mailboxes->caps.sees_all_changes && ph_change_log_is_trusted(mailboxes);
}

/* ---- Stored counts ---- */

static int load_and_follow(struct ph_count_snapshot *snapshot, const struct ph_mailbox *list, size_t count,
                           bool is_bounded, struct ph_error *err)
{
    PH_TRY(ph_count_snapshot_load(snapshot, list, count, err));
    return ph_count_snapshot_follow(snapshot, is_bounded, NULL, err);
}

/* Makes SNAPSHOT current, without saving it. PH_COUNT_NEEDS_TIME: a recount is still running. PH_COUNT_NEEDS_BUILD: it failed.
 * LIST may be outdated: the recount lists the mailboxes itself before it decides on a full count. */
static int read_current(struct ph_count_snapshot *snapshot, const struct ph_mailbox *list, size_t count,
                        enum ph_recount_wait wait, struct ph_error *err)
{
    struct ph_recounts *recounts = snapshot->mailboxes->counts->recounts;
    struct ph_error logged = {0};
    int result = load_and_follow(snapshot, list, count, wait != PH_RECOUNT_UNTIL_DONE, err);
    if (result == PH_OK && ph_recount_is_due(snapshot)) {
        int started = ph_recounts_run(recounts, snapshot->user, false, PH_RECOUNT_NO_WAIT, &logged);
        (void)started; /* otherwise the next call starts it */
    }
    if (result <= PH_OK) {
        return result;
    }
    result = ph_recounts_run(recounts, snapshot->user, false, wait, &logged);
    return result == PH_OK ? load_and_follow(snapshot, NULL, 0, false, err)
           : result < 0    ? PH_COUNT_NEEDS_BUILD
                           : result;
}

/* A failed save costs the next reader the same work, and nothing else. */
static void save(struct ph_count_snapshot *snapshot)
{
    struct ph_error ignored = {0};
    int result = ph_count_snapshot_save(snapshot, &ignored);
    (void)result;
}

/* The stored groups are the owner's. Other users see only some mailboxes, so their unread threads are counted from the pages. */
static int read_stored(struct ph_mailboxes *mailboxes, struct ph_id owner, bool is_owner,
                       const struct ph_mailbox *list, size_t count, const bool *is_trash,
                       struct ph_mailbox_counts *out_counts, struct ph_error *err)
{
    struct ph_error logged = {0};
    bool is_regrouped = false;
    PH_LOCAL(ph_count_snapshot_fini) struct ph_count_snapshot snapshot;
    ph_count_snapshot_init(&snapshot, mailboxes, owner);
    PH_TRY(read_current(&snapshot, list, is_owner ? count : 0, PH_RECOUNT_UNTIL_DONE, err));
    if (!is_owner) {
        save(&snapshot);
    }
    const int result = ph_count_table_group(&snapshot.table, list, count, is_trash,
                                            is_owner ? PH_COUNT_NORMAL : PH_COUNT_HIDDEN, &is_regrouped, err);
    if (result == PH_COUNT_NEEDS_BUILD) { /* a page is missing */
        int started = ph_recounts_run(mailboxes->counts->recounts, owner, true, PH_RECOUNT_NO_WAIT, &logged);
        (void)started;
    }
    if (result == PH_OK) {
        ph_count_table_get(&snapshot.table, list, count, out_counts);
    }
    if (result == PH_OK && is_owner) {
        snapshot.is_changed |= is_regrouped;
        save(&snapshot);
    }
    return result;
}

static int read_all_messages(struct ph_mailboxes *mailboxes, const struct ph_mailbox *list, size_t count,
                             const bool *is_trash, struct ph_mailbox_counts *out_counts, struct ph_error *err)
{
    struct ph_count_entries entries = {0};
    struct ph_count_table table;
    bool is_regrouped;
    ph_count_table_init(&table, 0);
    for (size_t i = 0; i < count; i++) {
        ph_count_table_add_mailbox(&table, ph_count_key(&list[i].id));
    }
    int result = ph_count_table_group(&table, list, count, is_trash, PH_COUNT_HIDDEN, &is_regrouped, err);
    result = result == PH_OK ? ph_count_scan_mailboxes(mailboxes, list, count, &entries, err) : result;
    if (result == PH_OK) {
        ph_count_table_fill(&table, &entries);
        ph_count_table_get(&table, list, count, out_counts);
    }
    ph_count_table_fini(&table);
    ph_array_fini(&entries);
    return result;
}

/* ---- Entry points ---- */

int ph_counts_read(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id owner,
                   const struct ph_mailbox *list, size_t count, const bool *is_trash,
                   struct ph_mailbox_counts *out_counts, struct ph_error *err)
{
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        result = ph_rights_check(mailboxes, access, &list[i], PH_RIGHT_READ, err);
    }
    out_counts[count] = (struct ph_mailbox_counts){0};
    if (result != PH_OK || count == 0) {
        return result;
    }
    if (mailboxes->caps.sees_all_changes) {
        return ph_count_residents_read(mailboxes->counts->residents, access->user, owner, list, count,
                                       is_trash, out_counts, err);
    }
    result = ph_counts_are_stored(mailboxes) ? read_stored(mailboxes, owner, ph_id_eq(access->user, owner),
                                                           list, count, is_trash, out_counts, err)
                                             : PH_COUNT_NEEDS_BUILD;
    return result > PH_OK ? read_all_messages(mailboxes, list, count, is_trash, out_counts, err) : result;
}

int ph_counts_usage(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_usage *out_usage,
                    bool *out_is_unknown, struct ph_error *err)
{
    const bool may_be_unknown = out_is_unknown != NULL;
    *out_usage = (struct ph_usage){0};
    if (may_be_unknown) {
        *out_is_unknown = false;
    }
    if (!ph_counts_are_stored(mailboxes)) {
        const int summed = mailboxes->backend->read_usage(mailboxes, user, out_usage, err);
        if (summed == PH_OK && may_be_unknown && out_usage->messages > SUMMED_MESSAGES_MAX) {
            ph_db_want_derived(mailboxes->db);
        }
        return summed;
    }
    struct ph_count_snapshot snapshot;
    ph_count_snapshot_init(&snapshot, mailboxes, user);
    int result =
        read_current(&snapshot, NULL, 0, may_be_unknown ? PH_RECOUNT_BRIEFLY : PH_RECOUNT_UNTIL_DONE, err);
    for (size_t i = 0; result == PH_OK && i < snapshot.table.mailboxes.count; i++) {
        out_usage->messages += snapshot.table.mailboxes.items[i].usage.messages;
        out_usage->octets += snapshot.table.mailboxes.items[i].usage.octets;
    }
    if (result == PH_OK) {
        save(&snapshot);
    }
    ph_count_snapshot_fini(&snapshot);
    if (result <= PH_OK) {
        return result;
    }
    if (result == PH_COUNT_NEEDS_BUILD) {
        result = mailboxes->backend->read_usage(mailboxes, user, out_usage, err);
    }
    if (result != PH_OK && may_be_unknown) {
        *out_usage = (struct ph_usage){0};
        *out_is_unknown = true;
        result = PH_OK;
    }
    return result;
}

void ph_counts_prepare(struct ph_mailboxes *mailboxes, struct ph_id user)
{
    struct ph_error logged = {0};
    int result = ph_counts_are_stored(mailboxes)
                     ? ph_recounts_run(mailboxes->counts->recounts, user, false, PH_RECOUNT_BRIEFLY, &logged)
                     : PH_OK;
    (void)result; /* the first reader resumes the count */
}

int ph_counts_rebuild(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_error *err)
{
    return ph_counts_are_stored(mailboxes)
               ? ph_recounts_run(mailboxes->counts->recounts, user, true, PH_RECOUNT_UNTIL_DONE, err)
               : PH_OK;
}

int ph_counts_repair(struct ph_mailboxes *mailboxes, struct ph_id user, uint64_t *out_messages,
                     struct ph_error *err)
{
    struct ph_count_snapshot snapshot;
    ph_count_snapshot_init(&snapshot, mailboxes, user);
    const int result = ph_counts_are_stored(mailboxes) ? ph_count_snapshot_load(&snapshot, NULL, 0, err)
                                                       : PH_COUNT_NEEDS_BUILD;
    *out_messages = result == PH_OK ? ph_count_table_messages(&snapshot.table) : 0;
    ph_count_snapshot_fini(&snapshot);
    if (result == PH_COUNT_NEEDS_BUILD) {
        return PH_OK; /* the first reader counts all messages */
    }
    return result == PH_OK ? ph_counts_rebuild(mailboxes, user, err) : result;
}

void ph_counts_forget_user(struct ph_mailboxes *mailboxes, struct ph_id user, struct ph_plan *plan)
{
    if (ph_counts_are_stored(mailboxes)) {
        const struct ph_uuid account = ph_store_count_account(user);
        ph_store_count_pages_remove(plan, &account);
    }
}
