/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Makes one mailbox of the target equal to a snapshot of the source.
 *
 * Each round lists the target and corrects what differs, except that surplus messages are left to the end of the pass. The mailbox is
 * done when a round finds nothing else. If it has no surplus either, the checkpoint then
 * has the digest of the snapshot, and later passes skip the mailbox while the source has that digest. A checkpoint that
 * says "copying" belongs to an interrupted pass, whose messages may not have been verified.
 */
#include <jansson.h>
#include <stdlib.h>

#include "base/local.h"
#include "mailbox/changes/log.h"
#include "mailbox/message/copy.h"
#include "mailbox/name.h"
#include "migrate/store/pass.h"

enum { ROUNDS_MAX = 4, FLAG_BATCH_MAX = 500 };

static const struct ph_access administrator = {.is_administrator = true};

struct syncing {
    struct ph_migration *m;
    const struct ph_mailbox_row *mailbox;
    struct ph_flat_row snapshot;
    struct ph_flat_rows source;
    struct ph_buf skipped_list; /* of ph_messages_copy */
    uint64_t uid_next;          /* of the target when this round is over, like the next */
    uint64_t modseq;
    bool is_incomplete; /* the target will not have all of the snapshot */
    bool replaces;      /* a message whose flags differ is copied again */
    /* What a round found. */
    PH_ARRAY(struct ph_uuid) replaced;
    struct ph_listed_messages surplus; /* of the target; only the id and the UID are valid */
    struct ph_listed_messages missing;
    struct ph_listed_messages changed;
    struct ph_listed_messages touched; /* only the MODSEQ differs */
    struct ph_listed_messages present;
    bool lists_present;
    struct ph_flat_rows skipped;
    size_t next_skipped;
};

/* ---- Comparing ---- */

static bool has_right_uid(const struct syncing *s, int64_t source, int64_t target)
{
    if (!s->m->target_has_uids) {
        return true;
    }
    /* The target assigns a UID that the source has not used. */
    return source != 0 ? target == source : target >= s->snapshot.at[PH_SNAP_UID_NEXT].i64;
}

/* Ids must be asked for in the order of the records. */
static bool was_skipped(struct syncing *s, const struct ph_uuid *id)
{
    uint8_t wanted[PH_UUID_BYTES];
    ph_uuid_to_sortable(id, wanted);
    for (; s->next_skipped < s->skipped.list.count; s->next_skipped++) {
        const struct ph_bytes record = s->skipped.list.items[s->next_skipped];
        const int order = memcmp(record.ptr + record.len - PH_UUID_BYTES, wanted, PH_UUID_BYTES);
        if (order >= 0) {
            return order == 0;
        }
    }
    return false;
}

static int compare_message(void *ctx, const struct ph_flat_row *source, const struct ph_flat_row *target)
{
    struct syncing *s = ctx;
    if (source != NULL && target != NULL &&
        has_right_uid(s, source->at[PH_LISTED_UID].i64, target->at[PH_LISTED_UID].i64) &&
        ph_bytes_eq(source->at[PH_LISTED_UIDL].bytes, target->at[PH_LISTED_UIDL].bytes)) {
        const bool has_flags = ph_listed_has_same_flags(source->at, target->at);
        const bool has_modseq =
            !s->m->target_has_uids || source->at[PH_LISTED_MODSEQ].i64 <= target->at[PH_LISTED_MODSEQ].i64;
        if (s->lists_present) {
            ph_array_push(&s->present.list, *source);
        }
        if (has_flags && has_modseq) {
            return PH_OK;
        }
        if (!s->replaces) {
            ph_array_push(has_flags ? &s->touched.list : &s->changed.list, *source);
            return PH_OK;
        }
    }
    if (target != NULL && source != NULL) {
        ph_array_push(&s->replaced, target->at[PH_LISTED_ID].uuid);
    } else if (target != NULL) {
        ph_array_push(&s->surplus.list, *target);
    }
    if (source != NULL && !was_skipped(s, &source->at[PH_LISTED_ID].uuid)) {
        ph_array_push(&s->missing.list, *source);
    }
    return PH_OK;
}

static uint64_t higher(const struct ph_flat_row *one, const struct ph_flat_row *other, unsigned field)
{
    return (uint64_t)(one->at[field].i64 > other->at[field].i64 ? one->at[field].i64 : other->at[field].i64);
}

int ph_target_list(struct ph_migration *m, const struct ph_mailbox_row *mailbox, struct ph_buf *answer,
                   struct ph_flat_row *out_snapshot, struct ph_flat_rows *out_messages)
{
    PH_TRY(ph_snapshot_read(m->target, mailbox, PH_SNAPSHOT_TARGET, PH_BYTES(""), answer, m->err));
    PH_TRY(ph_flat_row_decode(ph_buf_view(answer), PH_SNAPSHOT_TYPES, out_snapshot, m->err));
    return ph_flat_rows_index(out_messages, out_snapshot->at[PH_SNAP_MESSAGES].bytes, PH_LISTED_TYPES, 1,
                              m->err);
}

/* Returns the UIDL of a listed message, which is its id unless it has another. */
static struct ph_bytes uidl_of(const struct ph_flat_row *listed, char text[PH_UUID_TEXT_LEN + 1])
{
    ph_uuid_format(&listed->at[PH_LISTED_ID].uuid, text);
    return listed->at[PH_LISTED_UIDL].bytes.len > 0 ? listed->at[PH_LISTED_UIDL].bytes : ph_bytes_str(text);
}

/* A surplus message cannot wait if a missing one may need its UID, or has its UIDL, as a restored message does. */
static void free_uids(struct syncing *s)
{
    int64_t lowest = INT64_MAX;
    size_t left = 0;
    char text[PH_UUID_TEXT_LEN + 1];
    json_auto_t *uidls = json_object();
    for (size_t i = 0; s->surplus.list.count > 0 && i < s->missing.list.count; i++) {
        const struct ph_bytes uidl = uidl_of(&s->missing.list.items[i], text);
        json_object_setn_new_nocheck(uidls, (const char *)uidl.ptr, uidl.len, json_true());
        const int64_t uid = s->missing.list.items[i].at[PH_LISTED_UID].i64;
        lowest = uid != 0 && uid < lowest ? uid : lowest;
    }
    for (size_t i = 0; i < s->surplus.list.count; i++) {
        const struct ph_flat_row *one = &s->surplus.list.items[i];
        const struct ph_bytes uidl = uidl_of(one, text);
        if (one->at[PH_LISTED_UID].i64 >= lowest ||
            json_object_getn(uidls, (const char *)uidl.ptr, uidl.len) != NULL) {
            ph_array_push(&s->replaced, one->at[PH_LISTED_ID].uuid);
        } else {
            s->surplus.list.items[left++] = *one;
        }
    }
    s->surplus.list.count = left;
}

static int compare(struct syncing *s)
{
    struct ph_error *err = s->m->err;
    struct ph_buf answer = PH_BUF(SIZE_MAX);
    struct ph_flat_row snapshot = {0};
    struct ph_flat_rows target = {0};
    s->replaced.count = s->surplus.list.count = 0;
    s->missing.list.count = s->changed.list.count = s->touched.list.count = 0;
    s->next_skipped = 0;
    int result = ph_target_list(s->m, s->mailbox, &answer, &snapshot, &target);
    result = result == PH_OK ? ph_flat_rows_index(&s->skipped, ph_buf_view(&s->skipped_list), "u", 1, err)
                             : result;
    result = result == PH_OK ? ph_flat_rows_compare(&s->source, &target, true, compare_message, s) : result;
    free_uids(s);
    s->uid_next = higher(&s->snapshot, &snapshot, PH_SNAP_UID_NEXT);
    s->modseq = higher(&s->snapshot, &snapshot, PH_SNAP_MODSEQ);
    ph_flat_rows_fini(&s->skipped);
    ph_flat_rows_fini(&target);
    ph_buf_fini(&answer);
    return result;
}

/* ---- Correcting ---- */

static int raise_counters(struct syncing *s)
{
    return ph_counters_raise(s->m, &s->mailbox->id, s->uid_next, s->modseq);
}

static void number_messages(struct syncing *s, struct ph_listed_messages *messages, bool wants_uids)
{
    const uint64_t modseq = s->modseq + 1;
    for (size_t i = 0; s->m->target_has_uids && i < messages->list.count; i++) {
        struct ph_value *at = messages->list.items[i].at;
        if (at[PH_LISTED_UID].i64 == 0 && wants_uids) {
            at[PH_LISTED_UID] = ph_i64((int64_t)s->uid_next++);
        }
        if (at[PH_LISTED_MODSEQ].i64 == 0) {
            at[PH_LISTED_MODSEQ] = ph_i64((int64_t)modseq);
            s->modseq = modseq;
        }
    }
}

static bool has_same_change(const struct ph_value *one, const struct ph_value *other)
{
    return one[PH_LISTED_MODSEQ].i64 == other[PH_LISTED_MODSEQ].i64 && ph_listed_has_same_flags(one, other);
}

/* Gives MESSAGES their flags and MODSEQ, with the flags in INVERTED switched. */
static int set_flags(struct syncing *s, const struct ph_listed_messages *messages, unsigned inverted)
{
    const struct ph_mailbox_row *row = s->mailbox;
    const struct ph_mailbox mailbox = {row->id, row->user, row->name, row->uid_validity};
    const struct ph_flat_row *list = messages->list.items;
    struct ph_uuid ids[FLAG_BATCH_MAX];
    for (size_t i = 0; i < messages->list.count;) {
        const struct ph_value *first = list[i].at;
        size_t count = 0;
        size_t found = 0;
        for (; i < messages->list.count && count < FLAG_BATCH_MAX && has_same_change(first, list[i].at);
             i++) {
            ids[count++] = list[i].at[PH_LISTED_ID].uuid;
        }
        ph_replica_use_modseq(s->m->replica, (uint64_t)first[PH_LISTED_MODSEQ].i64);
        PH_TRY(ph_message_set_flags(s->m->target->mailboxes, &administrator, &mailbox, ids, count,
                                    PH_FLAGS_REPLACE, (unsigned)first[PH_LISTED_FLAGS].i64 ^ inverted,
                                    first[PH_LISTED_KEYWORDS].bytes, &found, s->m->err));
    }
    return PH_OK;
}

static int correct(struct syncing *s)
{
    number_messages(s, &s->missing, true);
    number_messages(s, &s->changed, false);
    s->m->counts->removed += s->replaced.count;
    s->m->counts->updated += s->changed.list.count + s->touched.list.count;
    ph_replica_use_modseq(s->m->replica, s->modseq);
    PH_TRY(raise_counters(s));
    PH_TRY(ph_messages_evict(s->m, s->mailbox, s->replaced.items, s->replaced.count));
    PH_TRY(set_flags(s, &s->changed, 0));
    /* A message gets another MODSEQ only with a change, so a flag is switched and switched back. */
    PH_TRY(set_flags(s, &s->touched, PH_FLAG_ANSWERED));
    PH_TRY(set_flags(s, &s->touched, 0));
    return ph_messages_copy(s->m, s->mailbox, &s->missing, &s->skipped_list);
}

static size_t count_differences(const struct syncing *s)
{
    return s->replaced.count + s->missing.list.count + s->changed.list.count + s->touched.list.count;
}

static int sync_messages(struct syncing *s, bool verifies_present)
{
    int result = PH_OK;
    if (verifies_present) {
        s->lists_present = true;
        result = compare(s);
        s->lists_present = false;
        result = result == PH_OK ? ph_messages_verify(s->m, s->mailbox, &s->present) : result;
        ph_array_fini(&s->present.list);
    }
    for (unsigned round = 0; result == PH_OK; round++) {
        s->replaces = round > 0;
        result = compare(s);
        if (result != PH_OK || round + 1 == ROUNDS_MAX || count_differences(s) == 0) {
            result = result == PH_OK && round == 0 ? raise_counters(s) : result;
            break;
        }
        result = correct(s);
    }
    for (size_t i = 0; result == PH_OK && i < s->missing.list.count; i++) {
        ph_migration_report(s->m, s->mailbox, &s->missing.list.items[i].at[PH_LISTED_ID].uuid,
                            "the copy differs from the source");
    }
    if (result == PH_OK && count_differences(s) > 0) {
        (void)ph_pass_retry(s->m, &(struct ph_place){.mailbox = s->mailbox->id});
    }
    for (size_t i = 0; result == PH_OK && i < s->surplus.list.count; i++) {
        ph_array_push(&s->m->pass->removals.list,
                      (struct ph_place){s->mailbox->id, s->surplus.list.items[i].at[PH_LISTED_ID].uuid});
    }
    return result;
}

/* ---- The mailbox ---- */

/* The snapshot borrows ANSWER. It has no lists if the mailbox is as the target's checkpoint says. */
static int ask_snapshot(struct ph_migration *m, const struct ph_mailbox_row *mailbox,
                        struct ph_checkpoint *out_checkpoint, struct ph_buf *answer,
                        struct ph_flat_row *out_snapshot)
{
    int result = ph_checkpoint_get(m->target->db, &mailbox->id, out_checkpoint, m->err);
    const bool may_skip = out_checkpoint->state == PH_MIGRATION_COMPLETE && !m->pass->verifies_all;
    PH_LOCAL_BUF(request, SIZE_MAX);
    ph_mailbox_to_record(mailbox, &request);
    ph_buf_append(&request, out_checkpoint->digest, may_skip ? sizeof out_checkpoint->digest : 0);
    if (result == PH_OK) {
        result = ph_migration_ask(m, PH_REQUEST_SNAPSHOT, m->is_final, ph_buf_view(&request),
                                  ph_migration_write_buf, answer);
    }
    return result == PH_OK ? ph_snapshot_decode(ph_buf_view(answer), out_snapshot, m->err) : result;
}

/* Messages are added by name. Reports whether that works, which it may not with a name that James accepted. */
static bool check_name(struct syncing *s, struct ph_arena *arena)
{
    struct ph_bytes canonical = {0};
    struct ph_error cause = {0};
    if (s->source.list.count == 0 ||
        (ph_mailbox_name_canonical(s->mailbox->name, arena, &canonical, &cause) == PH_OK &&
         ph_bytes_eq(canonical, s->mailbox->name))) {
        return true;
    }
    if (ph_pass_retry(s->m, &(struct ph_place){.mailbox = s->mailbox->id})) {
        ph_migration_report(s->m, s->mailbox, NULL,
                            "the name is not valid here: rename the mailbox in the source");
    }
    s->is_incomplete = true;
    return false;
}

static int decode_messages(struct syncing *s)
{
    struct ph_migration *m = s->m;
    const int result = ph_listed_decode(s->snapshot.at[PH_SNAP_MESSAGES].bytes, &s->source, m->err);
    if (s->snapshot.at[PH_SNAP_IS_PARTIAL].i64 != 0) {
        (void)ph_pass_retry(m, &(struct ph_place){.mailbox = s->mailbox->id});
        m->pass->has_gap = s->is_incomplete = true;
    }
    return result;
}

static int sync_all(struct syncing *s, enum ph_migration_state state)
{
    struct ph_migration *m = s->m;
    struct ph_checkpoint checkpoint = {PH_MIGRATION_COPYING};
    const uint64_t flaws = m->counts->problems;
    const struct ph_bytes digest = s->snapshot.at[PH_SNAP_DIGEST].bytes;
    PH_LOCAL_ARENA(arena);
    struct ph_plan plan;
    ph_plan_init(&plan, &arena);
    ph_store_mailbox_set_by_id(&plan, s->mailbox); /* an interrupted pass may have written only the path */
    ph_checkpoint_put(&plan, &s->mailbox->id, &checkpoint);
    PH_TRY(decode_messages(s));
    PH_TRY(ph_migration_flush(m, &plan));
    if (check_name(s, &arena)) {
        PH_TRY(sync_messages(s, m->pass->verifies_all || state == PH_MIGRATION_COPYING));
    }
    for (size_t i = 0; i < PH_MAILBOX_TABLE_COUNT; i++) {
        const struct ph_value *table = &s->snapshot.at[PH_SNAP_TABLES + i];
        if (table->type != PH_VALUE_NULL && i != PH_MAILBOX_TABLE_ACL) { /* see shares.c */
            PH_TRY(ph_table_sync(m, &ph_mailbox_tables[i], &s->mailbox->id, 0, table->bytes));
        }
    }
    /* The target's logs lack the source's changes, so JMAP states of the source must not be continued from them. */
    if (s->uid_next > 1) {
        ph_replica_start_expunge_log(m->replica, &s->mailbox->id, s->modseq, &plan);
        PH_TRY(ph_db_traits(m->target->db)->is_all_or_nothing ? PH_OK : ph_migration_flush(m, &plan));
    }
    PH_TRY(ph_change_log_reset(m->target->mailboxes, s->mailbox->user, m->err));
    /* Without the digest, the next full comparison lists the mailbox again. */
    if (m->counts->problems == flaws && !s->is_incomplete && s->skipped_list.len == 0 &&
        s->surplus.list.count == 0 && digest.len == sizeof checkpoint.digest) {
        memcpy(checkpoint.digest, digest.ptr, digest.len);
    }
    checkpoint.state = PH_MIGRATION_COMPLETE;
    ph_checkpoint_put(&plan, &s->mailbox->id, &checkpoint);
    return ph_migration_flush(m, &plan);
}

int ph_mailbox_sync(struct ph_migration *m, const struct ph_mailbox_row *mailbox)
{
    struct syncing s = {.m = m, .mailbox = mailbox, .skipped_list = PH_BUF(SIZE_MAX)};
    struct ph_checkpoint checkpoint;
    struct ph_buf answer = PH_BUF(SIZE_MAX);
    int result = ask_snapshot(m, mailbox, &checkpoint, &answer, &s.snapshot);
    const bool is_unchanged = s.snapshot.at[PH_SNAP_MESSAGES].type == PH_VALUE_NULL;
    result = result == PH_OK && !is_unchanged ? sync_all(&s, checkpoint.state) : result;
    if (!is_unchanged) {
        ph_array_push(&m->pass->changed.list, (struct ph_place){.mailbox = mailbox->id});
    }
    ph_array_fini(&s.replaced);
    ph_array_fini(&s.surplus.list);
    ph_array_fini(&s.missing.list);
    ph_array_fini(&s.changed.list);
    ph_array_fini(&s.touched.list);
    ph_array_fini(&s.present.list);
    ph_flat_rows_fini(&s.source);
    ph_buf_fini(&s.skipped_list);
    ph_buf_fini(&answer);
    return result;
}
