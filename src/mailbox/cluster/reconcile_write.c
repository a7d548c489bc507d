/* SPDX-License-Identifier: Apache-2.0 */
/* Takes the steps of a round. Those with a timestamp or a condition of their own have a plan each, and the others share one. */
#include <inttypes.h>

#include "account/records.h"
#include "base/local.h"
#include "db/cluster.h"
#include "mailbox/cluster/backend.h"
#include "mailbox/cluster/mend.h"
#include "mailbox/cluster/reconcile-private.h"
#include "mailbox/email/email_index.h"
#include "mailbox/maildrop/pop3_listener.h"
#include "mailbox/maildrop/unique_uidl.h"
#include "mailbox/message/expunge-private.h"
#include "store/cluster/pop3_floor.h"
#include "store/cluster/uidl_index.h"
#include "store/message/id.h"
#include "store/message/pop3_metadata.h"

enum {
    MARK_SECONDS = 60 * 86400, /* longer than a tombstone or the interval of the scrub */
    PURGE_SECONDS_MIN = 86400, /* below any usable gc_grace_seconds */
    FLAG_STEP_US = 1000,
    FLAG_STEP_BITS = 3,
};

/* ---- Marks ---- */

struct ph_bytes ph_reconcile_mark_key(const struct ph_uuid *mailbox, const struct ph_uuid *id,
                                      struct ph_arena *arena)
{
    char first[PH_UUID_TEXT_LEN + 1];
    char second[PH_UUID_TEXT_LEN + 1] = "";
    ph_uuid_format(mailbox, first);
    if (id != NULL) {
        ph_uuid_format(id, second);
    }
    return ph_bytes_str(ph_arena_printf(arena, "#%s/%s", first, second));
}

/* It is written before the plan's removals. Its value is Cassandra's time in microseconds. */
static void mark(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox, const struct ph_uuid *id,
                 struct ph_plan *plan)
{
    const char *time = ph_arena_printf(plan->arena, "%" PRIu64, ph_db_message_time_us(mailboxes->db));
    const struct ph_record_entry entry = {ph_reconcile_mark_key(mailbox, id, plan->arena),
                                          ph_bytes_str(time)};
    ph_record_put_expiring(mailboxes->db, plan, PH_RECORD_UNLISTED, PH_NO_ID, &entry, MARK_SECONDS);
}

void ph_reconcile_mark_deleted(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                               struct ph_plan *plan)
{
    mark(mailboxes, mailbox, NULL, plan);
}

int ph_cluster_plan_stale_removal(struct ph_mailboxes *mailboxes, const struct ph_uuid *mailbox,
                                  const struct ph_uuid *id, bool has_late, struct ph_plan *plan,
                                  struct ph_error *err)
{
    const unsigned before = plan->count;
    PH_TRY(ph_store_pop3_remove_as_seen(mailboxes->db, false, mailbox, id, plan, err));
    PH_TRY(has_late ? ph_store_pop3_remove_as_seen(mailboxes->db, true, mailbox, id, plan, err) : PH_OK);
    if (plan->count > before) {
        mark(mailboxes, mailbox, id, plan);
    }
    return PH_OK;
}

/* ---- One row ---- */

static bool has_step(const struct ph_reconcile_row *row, unsigned steps)
{
    return (row->verdict.steps & steps) != 0;
}

static struct ph_news_item item_of(const struct ph_reconcile_row *row)
{
    return (struct ph_news_item){.id = row->id, .uid = row->key};
}

/* A row that is added so late may be below the watermark, or be missed by a server that raises it. */
static bool needs_late_row(const struct ph_mailboxes *mailboxes, const struct ph_reconcile_row *row)
{
    const uint64_t late_us = ph_uuid_unix_us(&row->id) + (PH_POP3_LATE_MS * UINT64_C(1000) / 2);
    const bool is_added = !row->facts.is_in_maildrop || (row->facts.taken & PH_FIX_PROBE) != 0;
    const bool is_old = is_added && ph_real_us(mailboxes->clock) > late_us;
    return mailboxes->caps.has_floors && (is_old || row->facts.is_late || row->facts.is_below_watermark);
}

/* Finds the UIDL that the message was imported with: in its maildrop row, or else in the index. */
static int find_uidl(struct ph_reconcile_round *round, const struct ph_reconcile_row *row,
                     struct ph_bytes *out_uidl, struct ph_error *err)
{
    struct ph_db *db = round->mailboxes->db;
    const struct ph_uuid *mailbox = &round->suspects->mailbox;
    struct ph_error cause = {0};
    *out_uidl = (struct ph_bytes){NULL, 0};
    int result = PH_OK;
    if (row->facts.is_in_maildrop) {
        result = ph_store_pop3_metadata_uidl(db, mailbox, &row->id, &round->arena, out_uidl, &cause);
    } else {
        result = ph_store_uidl_index_find(db, mailbox, &row->id, &round->arena, out_uidl, &cause);
    }
    return result == PH_OK || result == PH_ENOTFOUND ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

static int restore(struct ph_reconcile_round *round, const struct ph_reconcile_row *row, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = round->mailboxes;
    const struct ph_message_state *state = &row->state;
    const struct ph_message_row *message = &state->row;
    const struct ph_news_item item = item_of(row);
    struct ph_plan plan;
    ph_plan_init(&plan, &round->arena);
    plan.time_us = message->written_us - 1; /* so that the flags replace those of a new row */
    if (!row->facts.is_listed && row->facts.has_key) {
        const struct ph_flag_change flags = {.set = state->kept.flags,
                                             .cleared = PH_FLAG_RECENT & ~state->kept.flags,
                                             .added_keywords = state->kept.keywords};
        struct ph_number_slots slots;
        ph_store_message_id_add(&plan, message, &slots);
        *slots.uid = ph_i64((int64_t)message->uid);
        ph_store_message_state_project(&plan, state, &flags, message->written_us);
    }
    ph_email_index_add(mailboxes, &plan, message);
    struct ph_bytes uidl;
    PH_TRY(find_uidl(round, row, &uidl, err));
    ph_store_pop3_metadata_add_at(&plan, message, uidl);
    if (needs_late_row(mailboxes, row)) {
        ph_store_pop3_late_add(&plan, &message->mailbox_id, &row->id, message->full_content_octets, uidl);
    }
    PH_TRY(ph_mend_announce(mailboxes, &message->mailbox_id, &item, 1, &plan, err));
    return ph_db_apply(mailboxes->db, &plan, err);
}

static int plan_maildrop_row(struct ph_reconcile_round *round, const struct ph_reconcile_row *row,
                             struct ph_plan *plan, struct ph_error *err)
{
    struct ph_message_row message = row->state.row;
    struct ph_message_kept kept = {.uidl = row->uidl};
    message.kept = &kept;
    message.is_late = needs_late_row(round->mailboxes, row);
    if (kept.uidl.len > 0) {
        PH_TRY(ph_unique_uidl_check(round->mailboxes, &message, plan, err));
    } else {
        PH_TRY(find_uidl(round, row, &kept.uidl, err));
        message.is_uidl_checked = kept.uidl.len > 0;
    }
    ph_pop3_listener.added(plan, &message);
    return PH_OK;
}

/* The rows get the time before the reads, so an expunge during them wins. */
static int force(struct ph_reconcile_round *round, const struct ph_reconcile_row *row, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = round->mailboxes;
    struct ph_message_row message = row->state.row;
    const struct ph_news_item item = item_of(row);
    struct ph_plan plan;
    ph_plan_init(&plan, &round->arena);
    plan.time_us = round->begun_us;
    message.kept = &row->state.kept;
    if (has_step(row, PH_FIX_FORCE_LISTING)) {
        struct ph_number_slots slots;
        ph_store_message_id_add(&plan, &message, &slots);
        *slots.uid = ph_i64((int64_t)message.uid);
        *slots.modseq = row->state.has_modseq ? ph_i64((int64_t)message.modseq) : ph_null();
        PH_TRY(ph_mend_announce(mailboxes, &message.mailbox_id, &item, 1, &plan, err));
    }
    PH_TRY(has_step(row, PH_FIX_FORCE_MAILDROP) ? plan_maildrop_row(round, row, &plan, err) : PH_OK);
    ph_email_index_add(mailboxes, &plan, &message);
    if (round->mode.overrides && !row->facts.is_in_maildrop) { /* its entry may have a later tombstone */
        ph_email_index_invalidate(mailboxes, &plan, &message.mailbox_id);
    }
    struct ph_error cause = {0};
    const int result = ph_db_apply(mailboxes->db, &plan, &cause);
    /* After a conflict, the next round finds that another message has the key. */
    return result == PH_OK || result == PH_ECONFLICT ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

/* The listing goes first, so that the primary row is found again after an interruption. */
static int remove_twin(struct ph_reconcile_round *round, const struct ph_reconcile_row *row,
                       struct ph_error *err)
{
    const struct ph_uuid *mailbox = &round->suspects->mailbox;
    const struct ph_news_item item = item_of(row);
    struct ph_plan plan;
    PH_TRY(row->facts.is_spare ? ph_mend_unlist(round->mailboxes, mailbox, &item, 1, err) : PH_OK);
    ph_plan_init(&plan, &round->arena);
    ph_store_imap_uid_remove_one(&plan, &row->id, mailbox, row->key);
    ph_plan_date_behind(plan.first, row->state.row.written_us);
    return ph_db_apply(round->mailboxes->db, &plan, err);
}

/* ---- All rows together ---- */

/* A later change of flags has a later timestamp, and stays. So each round adds only a little, and only the last takes the present. */
static uint64_t flag_timestamp(const struct ph_reconcile_round *round, const struct ph_reconcile_row *row)
{
    const bool is_repeated = (row->facts.taken & PH_FIX_FLAGS) != 0;
    if (is_repeated && round->is_last) {
        return round->begun_us;
    }
    return row->state.row.written_us +
           (is_repeated ? (uint64_t)FLAG_STEP_US << (FLAG_STEP_BITS * (round->number - 1)) : 0);
}

static int change_listings(struct ph_reconcile_round *round, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = round->mailboxes;
    const struct ph_uuid *mailbox = &round->suspects->mailbox;
    struct ph_news_item *changed = ph_arena_alloc(&round->arena, round->rows.count * sizeof *changed);
    size_t count = 0;
    struct ph_plan plan;
    ph_plan_init(&plan, &round->arena);
    for (size_t i = 0; i < round->rows.count; i++) {
        const struct ph_reconcile_row *row = &round->rows.items[i];
        if (has_step(row, PH_FIX_PROBE)) {
            ph_store_pop3_metadata_add_at(&plan, &row->state.row, (struct ph_bytes){NULL, 0});
        }
        /* The tombstones of an interrupted expunge may have been purged from the listings, but not yet from the index. */
        if (has_step(row, PH_FIX_RESTORE) && !row->facts.is_listed &&
            row->state.row.written_us + (PURGE_SECONDS_MIN * UINT64_C(1000000)) < round->begun_us) {
            ph_email_index_invalidate(mailboxes, &plan, mailbox);
        }
        if (has_step(row, PH_FIX_FLAGS)) {
            const struct ph_flag_change change = ph_reconcile_flag_change(row, &round->arena);
            ph_store_message_state_project(&plan, &row->state, &change, flag_timestamp(round, row));
        }
        if (has_step(row, PH_FIX_FLAGS | PH_FIX_ANNOUNCE)) {
            changed[count++] = item_of(row);
        }
    }
    PH_TRY(count == 0 ? PH_OK : ph_mend_announce(mailboxes, mailbox, changed, count, &plan, err));
    return plan.count == 0 ? PH_OK : ph_db_apply(mailboxes->db, &plan, err);
}

/* An IMAP client may have been given the MODSEQ of these flags before the listing had them. A conflict brings a new one too. */
static int renew_modseq(struct ph_reconcile_round *round, const struct ph_reconcile_row *row,
                        struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = round->mailboxes;
    const struct ph_news_item item = item_of(row);
    struct ph_number_slots *slots = ph_arena_alloc(&round->arena, 2 * sizeof *slots);
    struct ph_error cause = {0};
    struct ph_plan plan;
    ph_plan_init(&plan, &round->arena);
    ph_store_message_state_set_flags(&plan, &row->state, &(struct ph_flag_change){0}, round->begun_us, slots);
    ph_news_repaired(mailboxes, &plan, &round->suspects->mailbox, &item, 1);
    PH_TRY(mailboxes->uids->number(mailboxes->uids, &plan, &round->suspects->mailbox, NULL, slots, 2, err));
    const int result = ph_db_apply(mailboxes->db, &plan, &cause);
    return result == PH_OK || result == PH_ECONFLICT ? PH_OK : ph_fail(err, result, "%s", cause.text);
}

static int remove_stale(struct ph_reconcile_round *round, struct ph_error *err)
{
    const struct ph_uuid *mailbox = &round->suspects->mailbox;
    struct ph_news_item *stale = ph_arena_alloc(&round->arena, round->rows.count * sizeof *stale);
    size_t count = 0;
    struct ph_plan plan;
    ph_plan_init(&plan, &round->arena);
    for (size_t i = 0; i < round->rows.count; i++) {
        struct ph_reconcile_row *row = &round->rows.items[i];
        if (has_step(row, PH_FIX_UNLIST_MAILDROP)) {
            ph_plan_join(&plan, &row->stale_removal);
        }
        if (has_step(row, PH_FIX_UNLIST)) {
            mark(round->mailboxes, mailbox, &row->id, &plan);
            stale[count++] = item_of(row);
        }
    }
    PH_TRY(ph_mend_plan_unlist(round->mailboxes, mailbox, stale, count, &plan, err));
    return plan.count == 0 ? PH_OK : ph_db_apply(round->mailboxes->db, &plan, err);
}

static int remove_messages(struct ph_reconcile_round *round, struct ph_error *err)
{
    struct ph_mailboxes *mailboxes = round->mailboxes;
    struct ph_message_row *messages = ph_arena_alloc(&round->arena, round->rows.count * sizeof *messages);
    size_t count = 0;
    struct ph_plan plan;
    char mailbox[PH_UUID_TEXT_LEN + 1];
    ph_plan_init(&plan, &round->arena);
    for (size_t i = 0; i < round->rows.count; i++) {
        const struct ph_reconcile_row *row = &round->rows.items[i];
        if (has_step(row, PH_FIX_REMOVE_MESSAGE)) {
            messages[count++] = row->state.row;
            if ((row->facts.taken & PH_FIX_RESTORE) != 0) { /* for the row in pop3late */
                ph_expunge_stale(mailboxes, &round->suspects->mailbox, &row->id, &plan);
            }
        }
    }
    if (count == 0) {
        return PH_OK;
    }
    PH_TRY(ph_expunge_unlisted(mailboxes, messages, count, &plan, err));
    PH_TRY(ph_db_apply(mailboxes->db, &plan, err));
    ph_uuid_format(&round->suspects->mailbox, mailbox);
    ph_log_event(mailboxes->log, PH_LOG_INFO, "deletion-completed",
                 "completed the interrupted deletion of %zu messages in mailbox %s", count, mailbox);
    return PH_OK;
}

int ph_reconcile_write(struct ph_reconcile_round *round, struct ph_error *err)
{
    for (size_t i = 0; i < round->rows.count; i++) {
        const struct ph_reconcile_row *row = &round->rows.items[i];
        PH_TRY(has_step(row, PH_FIX_RESTORE) ? restore(round, row, err) : PH_OK);
        PH_TRY(has_step(row, PH_FIX_FORCE_LISTING | PH_FIX_FORCE_MAILDROP) ? force(round, row, err) : PH_OK);
        PH_TRY(has_step(row, PH_FIX_REMOVE_TWIN) ? remove_twin(round, row, err) : PH_OK);
    }
    PH_TRY(change_listings(round, err));
    for (size_t i = 0; round->mode.has_consensus && i < round->rows.count; i++) {
        const struct ph_reconcile_row *row = &round->rows.items[i];
        PH_TRY(has_step(row, PH_FIX_FLAGS) && row->facts.is_newer ? renew_modseq(round, row, err) : PH_OK);
    }
    PH_TRY(remove_messages(round, err));
    return remove_stale(round, err);
}
