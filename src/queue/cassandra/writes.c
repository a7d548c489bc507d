/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The writes on the path of a message. Adding takes two rounds: the log row, then the content with the record. In that order
 * a crash never leaves content that no log lists. The lane and the segment are filled in when the plan is submitted.
 */
#include "base/local.h"
#include "db/statement_ids.h"
#include "queue/cassandra/journal-private.h"
#include "queue/record.h"

/* ---- Adding ---- */

struct addition {
    struct ph_plan_hook hook;
    struct ph_lane_journal *journal;
    struct ph_uuid id;
    struct ph_plan_entry *listing;
    struct ph_plan_entry *first_chunk;
    bool is_staged;
    bool is_admitted;
};

static void begin_addition(struct ph_plan *plan, struct ph_plan_hook *hook)
{
    struct addition *addition = (struct addition *)hook;
    struct ph_lane_journal *journal = addition->journal;
    pthread_mutex_lock(&journal->lock);
    /* Staged content may have been deleted since, as abandoned or with the lane that listed it. */
    const struct ph_lane_member *staged = ph_lane_member_find(journal, &addition->id);
    addition->is_admitted = journal->state == PH_LANE_OWNED &&
                            (!addition->is_staged || (staged != NULL && staged->staged_ms != 0));
    if (addition->is_admitted) {
        ph_lane_member_add(journal, &addition->id)->staged_ms = 0;
        journal->adding++;
        journal->segment_rows++;
        addition->listing->params[0] = ph_uuid_value(&journal->segment_key);
        addition->first_chunk->params[PH_LANE_PUT_OWNER] = ph_uuid_value(&journal->lane);
    }
    pthread_mutex_unlock(&journal->lock);
    if (!addition->is_admitted) {
        ph_plan_expire(plan, 1); /* it fails without sending anything */
    }
}

static void end_addition(struct ph_plan *plan, struct ph_plan_hook *hook, int result)
{
    (void)plan;
    const struct addition *addition = (struct addition *)hook;
    struct ph_lane_journal *journal = addition->journal;
    pthread_mutex_lock(&journal->lock);
    journal->adding -= addition->is_admitted ? 1 : 0;
    if (result != PH_OK && (addition->is_admitted || addition->is_staged)) {
        ph_array_push(&journal->garbage.all, addition->id);
    }
    pthread_mutex_unlock(&journal->lock);
}

static struct ph_plan_entry *find_first_chunk(const struct ph_plan *plan, const struct ph_uuid *id)
{
    for (struct ph_plan_entry *entry = plan->first; entry != NULL; entry = entry->next) {
        if (entry->stmt == PH_STMT_LANE_MESSAGE_PUT && entry->params[PH_LANE_PUT_CHUNK].i64 == 0 &&
            ph_uuid_eq(&entry->params[PH_LANE_PUT_ID].uuid, id)) {
            return entry;
        }
    }
    return NULL;
}

/* Reports whether ph_lane_put_content wrote the other chunks ahead of the plan. */
static int read_is_staged(const struct ph_journal_entry *entry, const struct ph_plan_entry *first_chunk,
                          bool *out_is_staged, struct ph_error *err)
{
    *out_is_staged = false;
    if (first_chunk->params[PH_LANE_PUT_DATA].bytes.len < PH_JOURNAL_CHUNK_BYTES) {
        return PH_OK;
    }
    struct ph_queue_snapshot snapshot;
    int result = ph_queue_record_decode(entry->record, &snapshot, err);
    if (result == PH_OK) {
        *out_is_staged = snapshot.message.size > (uint64_t)PH_LANE_PLAN_CHUNKS * PH_JOURNAL_CHUNK_BYTES;
        free(snapshot.message.recipients);
    }
    return result;
}

int ph_lane_add(struct ph_journal *base, struct ph_plan *plan, struct ph_journal_entry *entry,
                struct ph_error *err)
{
    struct addition *addition = ph_arena_alloc(plan->arena, sizeof *addition);
    *addition = (struct addition){
        .hook = {.run = begin_addition, .done = end_addition},
        .journal = (struct ph_lane_journal *)base,
        .id = entry->id,
        .first_chunk = find_first_chunk(plan, &entry->id),
    };
    if (addition->first_chunk == NULL) {
        return ph_fail(err, PH_EBUG, "a message was queued without its content");
    }
    PH_TRY(read_is_staged(entry, addition->first_chunk, &addition->is_staged, err));
    addition->first_chunk->params[PH_LANE_PUT_RECORD] = ph_blob(ph_arena_bytes(plan->arena, entry->record));
    addition->listing = ph_plan_add(plan, PH_STAGE_CONTENT, PH_STMT_LANE_LOG_PUT, ph_null(),
                                    ph_uuid_value(&entry->id), ph_null(), ph_null());
    ph_plan_hook_add(plan, &addition->hook);
    return PH_OK;
}

/* ---- Updating ---- */

int ph_lane_update(struct ph_journal *base, struct ph_plan *plan, struct ph_journal_entry *entry,
                   struct ph_error *err)
{
    /* The new owner's state must not be overwritten. A brief process updates only a copy (queue/replace.h). */
    struct ph_lane_journal *journal = (struct ph_lane_journal *)base;
    if (!journal->options->is_brief && !ph_lane_is_owned(journal, NULL)) {
        return ph_fail(err, PH_EUNAVAILABLE, "this process has lost its lane of the outbound queue");
    }
    ph_plan_add(plan, PH_STAGE_TRUTH, PH_STMT_LANE_MESSAGE_UPDATE, ph_uuid_value(&entry->id),
                ph_blob(entry->record), ph_i64((int64_t)entry->version));
    return PH_OK;
}

/* ---- Removing ---- */

struct removal {
    struct ph_plan_hook hook;
    struct ph_lane_journal *journal;
    struct ph_uuid id;
    struct ph_uuid segment;
};

static void end_removal(struct ph_plan *plan, struct ph_plan_hook *hook, int result)
{
    (void)plan;
    const struct removal *removal = (struct removal *)hook;
    struct ph_lane_journal *journal = removal->journal;
    if (result != PH_OK) {
        return;
    }
    pthread_mutex_lock(&journal->lock);
    ph_lane_member_remove(journal, &removal->id);
    /* A checkpoint has listed the message again in the meantime. */
    if (!ph_uuid_eq(&removal->segment, &journal->segment_key)) {
        ph_array_push(&journal->garbage.all, removal->id);
    }
    pthread_mutex_unlock(&journal->lock);
}

/* Needs no lease: a finished message is finished for its next owner too. */
int ph_lane_remove(struct ph_journal *base, struct ph_plan *plan, struct ph_journal_entry *entry,
                   struct ph_error *err)
{
    (void)err;
    struct ph_lane_journal *journal = (struct ph_lane_journal *)base;
    struct removal *removal = ph_arena_alloc(plan->arena, sizeof *removal);
    *removal = (struct removal){.hook.done = end_removal, .journal = journal, .id = entry->id};
    pthread_mutex_lock(&journal->lock);
    removal->segment = journal->segment_key;
    journal->segment_rows++;
    pthread_mutex_unlock(&journal->lock);
    ph_lane_message_remove(plan, &entry->id, &removal->segment);
    ph_plan_hook_add(plan, &removal->hook);
    return PH_OK;
}
