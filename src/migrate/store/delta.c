/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Applies the changes that a source reports, without listing the mailboxes. One plan carries the counters and flags of all of them,
 * and new messages are copied in batches that span them. That needs a local target: any other gets the changed mailboxes compared.
 */
#include "base/local.h"
#include "mailbox/view/view.h"
#include "migrate/store/pass.h"
#include "store/message/pop3_metadata.h"
#include "store/message/state.h"

enum { PLAN_ENTRIES_MAX = 4096 };

struct applying {
    struct ph_migration *m;
    struct ph_plan plan;
    struct ph_arena arena; /* for one message */
    bool verifies_present;
    bool needs_listing; /* of the mailbox at hand, like the next */
    bool has_gone;      /* messages have left the mailbox at hand */
    PH_ARRAY(struct ph_uuid) replaced;
    struct ph_listed_messages missing;
    struct ph_listed_messages present;
};

static void add_to(struct ph_listed_messages *messages, const struct ph_mailbox_row *mailbox,
                   const struct ph_flat_row *listed)
{
    ph_array_push(&messages->list, *listed);
    ph_array_push(&messages->mailboxes, mailbox);
}

static void set_flags(struct applying *a, const struct ph_message_state *state, const struct ph_value *source)
{
    const unsigned flags = (unsigned)source[PH_LISTED_FLAGS].i64;
    const struct ph_flag_change change = {
        .set = flags, .cleared = PH_VIEW_FLAGS & ~flags, .keywords = source[PH_LISTED_KEYWORDS].bytes};
    struct ph_number_slots slots[2];
    ph_store_message_state_set_flags(&a->plan, state, &change, 0, slots);
    *slots[0].modseq = *slots[1].modseq = source[PH_LISTED_MODSEQ];
    a->m->counts->updated++;
}

/* Reads the target's message in the form of the source's. */
static int read_target(struct applying *a, const struct ph_uuid *mailbox, const struct ph_uuid *id,
                       struct ph_message_state *out_state, struct ph_flat_row *out_listed)
{
    struct ph_migration *m = a->m;
    PH_LOCAL_BUF(record, SIZE_MAX);
    struct ph_bytes uidl = {0};
    ph_arena_reset(&a->arena);
    int result = ph_store_message_state_get(m->target->db, mailbox, id, 1, &a->arena, out_state, m->err);
    if (result == PH_OK && out_state->exists) {
        result = ph_store_pop3_metadata_uidl(m->target->db, mailbox, id, &a->arena, &uidl, m->err);
        ph_listed_put(out_state, uidl, &a->arena, &record);
    }
    if (result == PH_OK && out_state->exists) {
        result = ph_flat_row_decode(ph_arena_bytes(&a->arena, ph_buf_view(&record)), PH_LISTED_TYPES,
                                    out_listed, m->err);
    }
    return result;
}

static int compare_message(struct applying *a, const struct ph_mailbox_row *mailbox,
                           const struct ph_flat_row *listed)
{
    const struct ph_value *source = listed->at;
    struct ph_message_state state = {0};
    struct ph_flat_row found = {0};
    const struct ph_value *target = found.at;
    if (source[PH_LISTED_UID].i64 == 0 || source[PH_LISTED_MODSEQ].i64 == 0) {
        a->needs_listing = true; /* the target assigns them */
        return PH_OK;
    }
    PH_TRY(read_target(a, &mailbox->id, &source[PH_LISTED_ID].uuid, &state, &found));
    if (!state.exists && a->has_gone && source[PH_LISTED_UIDL].bytes.len > 0) {
        a->needs_listing = true; /* one of them may still have this UIDL in the target */
        return PH_OK;
    }
    if (!state.exists || source[PH_LISTED_UID].i64 != target[PH_LISTED_UID].i64 ||
        !ph_bytes_eq(source[PH_LISTED_UIDL].bytes, target[PH_LISTED_UIDL].bytes)) {
        if (state.exists) {
            ph_array_push(&a->replaced, source[PH_LISTED_ID].uuid);
        }
        add_to(&a->missing, mailbox, listed);
        return PH_OK;
    }
    if (!ph_listed_has_same_flags(source, target) ||
        source[PH_LISTED_MODSEQ].i64 > target[PH_LISTED_MODSEQ].i64) {
        set_flags(a, &state, source);
    }
    if (a->verifies_present) {
        add_to(&a->present, mailbox, listed);
    }
    return PH_OK;
}

static int apply_mailbox(struct applying *a, const struct ph_mailbox_row *mailbox,
                         const struct ph_value *delta)
{
    struct ph_migration *m = a->m;
    const uint64_t modseq = (uint64_t)delta[PH_DELTA_MODSEQ].i64;
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows messages = {0};
    PH_LOCAL(ph_flat_rows_fini) struct ph_flat_rows gone = {0};
    a->replaced.count = 0;
    int result = ph_listed_decode(delta[PH_DELTA_MESSAGES].bytes, &messages, m->err);
    result = result == PH_OK ? ph_flat_rows_index(&gone, delta[PH_DELTA_GONE].bytes, "u", 1, m->err) : result;
    a->has_gone = gone.list.count > 0;
    /* The digest of the last comparison no longer describes the target. */
    ph_checkpoint_put(&a->plan, &mailbox->id, &(struct ph_checkpoint){PH_MIGRATION_NONE});
    ph_counters_put(&a->plan, &mailbox->id, (uint64_t)delta[PH_DELTA_UID_NEXT].i64, modseq);
    if (delta[PH_DELTA_UID_NEXT].i64 > 1) {
        ph_replica_start_expunge_log(m->replica, &mailbox->id, modseq, &a->plan);
    }
    for (size_t i = 0; result == PH_OK && i < messages.list.count; i++) {
        const struct ph_flat_row listed = ph_flat_rows_at(&messages, i);
        result = compare_message(a, mailbox, &listed);
    }
    for (size_t i = 0; result == PH_OK && i < gone.list.count; i++) {
        ph_array_push(&m->pass->removals.list,
                      (struct ph_place){mailbox->id, ph_flat_rows_at(&gone, i).at[0].uuid});
    }
    if (result == PH_OK && (a->replaced.count > 0 || a->plan.count >= PLAN_ENTRIES_MAX)) {
        result = ph_migration_flush(m, &a->plan);
        m->counts->removed += a->replaced.count;
        ph_replica_use_modseq(m->replica, modseq);
        result =
            result == PH_OK ? ph_messages_evict(m, mailbox, a->replaced.items, a->replaced.count) : result;
    }
    return result;
}

struct changed_mailbox {
    struct ph_mailbox_row row;
    struct ph_flat_row delta;
    bool needs_listing;
};

static int apply_all(struct applying *a, struct changed_mailbox *mailboxes, size_t count)
{
    struct ph_migration *m = a->m;
    PH_LOCAL_BUF(skipped, SIZE_MAX);
    int result = PH_OK;
    m->pass->position.is_unfinished = true;
    ph_position_put(m, &a->plan);
    for (size_t i = 0; result == PH_OK && i < count; i++) {
        a->needs_listing = false;
        result = apply_mailbox(a, &mailboxes[i].row, mailboxes[i].delta.at);
        mailboxes[i].needs_listing |= a->needs_listing;
    }
    result = result == PH_OK ? ph_migration_flush(m, &a->plan) : result;
    result = result == PH_OK ? ph_messages_copy(m, NULL, &a->missing, &skipped) : result;
    return result == PH_OK ? ph_messages_verify(m, NULL, &a->present) : result;
}

/* *OUT_IS_DONE is false if the target is not as the changes presume. A comparison then corrects or reports that. */
static int try_deltas(struct ph_migration *m, struct changed_mailbox *mailboxes, size_t count,
                      bool verifies_present, bool *out_is_done)
{
    struct applying a = {.m = m, .verifies_present = verifies_present};
    const uint64_t wrong_copies = m->pass->wrong_copies;
    struct ph_arena arena;
    ph_arena_init(&arena, 0);
    ph_arena_init(&a.arena, 0);
    ph_plan_init(&a.plan, &arena);
    int result = apply_all(&a, mailboxes, count);
    *out_is_done = result == PH_OK && m->pass->wrong_copies == wrong_copies;
    if (result == PH_ECONFLICT || result == PH_EINVALID || result == PH_ENOTFOUND) {
        *m->err = (struct ph_error){0};
        ph_buf_clear(&m->pass->position.stored); /* its plan may have failed */
        result = PH_OK;
    }
    ph_array_fini(&a.replaced);
    ph_listed_messages_fini(&a.missing);
    ph_listed_messages_fini(&a.present);
    ph_arena_fini(&a.arena);
    ph_arena_fini(&arena);
    return result;
}

int ph_deltas_apply(struct ph_migration *m, const struct ph_flat_rows *deltas, bool verifies_present,
                    bool *out_has_ignored, bool *is_exact)
{
    PH_LOCAL_HEAP PH_ARRAY(struct changed_mailbox) mailboxes = {0};
    PH_LOCAL_HEAP PH_ARRAY(struct ph_mailbox_row) listed = {0};
    int result = PH_OK;
    *out_has_ignored = false;
    *is_exact &= ph_db_traits(m->target->db)->is_local;
    for (size_t i = 0; result == PH_OK && i < deltas->list.count; i++) {
        struct changed_mailbox one = {.delta = ph_flat_rows_at(deltas, i)};
        const struct ph_value *at = one.delta.at;
        one.needs_listing = at[PH_DELTA_NEEDS_LISTING].i64 != 0;
        *is_exact &= at[PH_DELTA_MESSAGES].type != PH_VALUE_NULL;
        result = ph_names_find(m, &at[PH_DELTA_ID].uuid, &one.row);
        if (result == PH_OK) {
            ph_array_push(&mailboxes, one);
            if (one.needs_listing) {
                ph_array_push(&listed, one.row);
            }
        } else if (result == PH_ENOTFOUND) {
            *out_has_ignored |= at[PH_DELTA_MESSAGES].bytes.len > 0;
            result = PH_OK;
        }
    }
    result = result == PH_OK ? ph_arrivals_sync(m, listed.items, listed.count) : result;
    if (result == PH_OK && *is_exact && mailboxes.count > 0) {
        result = try_deltas(m, mailboxes.items, mailboxes.count, verifies_present, is_exact);
    }
    const size_t removals = m->pass->removals.list.count;
    for (size_t i = 0; result == PH_OK && i < mailboxes.count; i++) {
        const struct changed_mailbox *one = &mailboxes.items[i];
        if (*is_exact) {
            ph_array_push(&m->pass->changed.list, (struct ph_place){.mailbox = one->row.id});
        }
        result = !*is_exact || one->needs_listing ? ph_mailbox_sync(m, &one->row) : PH_OK;
    }
    /* A listing is newer than the changes. What it lacks may have moved, or have been removed with its user. */
    m->pass->has_gap |= *is_exact && m->pass->removals.list.count > removals;
    return result;
}
