/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A state is "sDAY_EVENT_HASH": the first day whose submissions are visible, the newest event, and a hash of the ids of the events
 * just before it. An event that becomes visible late, from another server or thread, changes the hash. The client then gets
 * cannotCalculateChanges instead of missing it. The state of an empty log is "0".
 */
#include "jmap/account/submission_log.h"

#include <xxhash.h>

#include "base/local.h"
#include "delivery/outgoing/sending.h"
#include "jmap/account/submission_track.h"
#include "store/account/submission.h"

#define EMPTY_STATE "0"

static const uint64_t DAY_US = UINT64_C(86400000000);

static bool is_enabled(const struct ph_jmap_call *call)
{
    return ph_deliveries_can_send(call->request->jmap->deliveries);
}

static uint64_t first_visible_day(const struct ph_jmap_call *call)
{
    uint64_t today = ph_real_us(call->request->jmap->clock) / DAY_US;
    return today > PH_SUBMISSION_VISIBLE_DAYS ? today - PH_SUBMISSION_VISIBLE_DAYS : 0;
}

static uint64_t day_of(const struct ph_uuid *id)
{
    return ph_uuid_unix_us(id) / DAY_US;
}

static int read_events(struct ph_jmap_call *call, const struct ph_uuid *submission, struct ph_uuid after,
                       bool (*each)(const struct ph_submission_event *event, void *ctx), void *ctx)
{
    return !is_enabled(call) ? PH_OK
                             : ph_store_submission_events(call->request->jmap->db, call->request->access.user,
                                                          submission, &after, each, ctx, call->err);
}

int ph_submission_write(struct ph_jmap_call *call, struct ph_submission_writes *writes,
                        const struct ph_uuid *id, json_t *event)
{
    const struct ph_jmap *jmap = call->request->jmap;
    const struct ph_submission_store store = {.db = jmap->db, .ids = ph_mailboxes_ids(jmap->mailboxes)};
    int result =
        ph_submission_append(&store, call->request->access.user, id, event, &writes->last, call->err);
    writes->count += result == PH_OK;
    return result;
}

/* ---- Records ---- */

static bool is_delivered(const json_t *status, const char *value)
{
    const char *delivered = json_string_value(json_object_get(status, "delivered"));
    return delivered != NULL && strcmp(delivered, value) == 0;
}

/* A deferral never replaces a final status. */
static void merge_statuses(json_t *known, json_t *statuses)
{
    const char *address = NULL;
    json_t *status = NULL;
    json_object_foreach(statuses, address, status)
    {
        const json_t *old = json_object_get(known, address);
        if (old == NULL || is_delivered(old, "queued") || !is_delivered(status, "queued")) {
            json_object_set(known, address, status);
        }
    }
}

struct merging {
    json_t *records; /* by id */
    uint64_t first_day;
};

static bool merge_event(const struct ph_submission_event *event, void *ctx)
{
    const struct merging *merging = ctx;
    if (day_of(&event->submission) < merging->first_day) {
        return true;
    }
    char id[PH_UUID_TEXT_LEN + 1];
    ph_jmap_uuid(&event->submission, id);
    if (json_object_get(merging->records, id) == NULL) {
        json_object_set_new(merging->records, id, json_pack("{s:{}}", "status"));
    }
    json_t *record = json_object_get(merging->records, id);
    json_auto_t *data = json_loadb((const char *)event->data.ptr, event->data.len, 0, NULL);
    merge_statuses(json_object_get(record, "status"), json_object_get(data, "status"));
    json_object_update_missing(record, data);
    return true;
}

static bool exists(const json_t *record)
{
    return json_object_get(record, "created") != NULL && json_object_get(record, "destroyed") == NULL;
}

int ph_submission_read(struct ph_jmap_call *call, const struct ph_uuid *id, json_t **out_record)
{
    struct merging merging = {json_object(), first_visible_day(call)};
    int result = PH_OK;
    if (ph_uuid_is_time(id) && day_of(id) >= merging.first_day) {
        result =
            read_events(call, id, ph_uuid_first_of_us(merging.first_day * DAY_US), merge_event, &merging);
    }
    char text[PH_UUID_TEXT_LEN + 1];
    ph_jmap_uuid(id, text);
    json_t *record = json_object_get(merging.records, text);
    *out_record = result == PH_OK && exists(record) ? json_incref(record) : NULL;
    json_decref(merging.records);
    return result;
}

int ph_submission_read_all(struct ph_jmap_call *call, json_t **out_objects)
{
    struct merging merging = {json_object(), first_visible_day(call)};
    int result =
        read_events(call, NULL, ph_uuid_first_of_us(merging.first_day * DAY_US), merge_event, &merging);
    const char *id = NULL;
    json_t *record = NULL;
    *out_objects = json_array();
    json_object_foreach(merging.records, id, record)
    {
        if (exists(record)) {
            json_array_append_new(*out_objects, ph_submission_object(id, record));
        }
    }
    json_decref(merging.records);
    return result;
}

json_t *ph_submission_status(const char *reply, const char *delivered)
{
    return json_pack("{s:s, s:s, s:s}", "smtpReply", reply, "delivered", delivered, "displayed", "unknown");
}

/* Returns the DeliveryStatus of a recipient that went into the queue as ADDRESS. */
static json_t *queued_status(const json_t *record, const char *address)
{
    const json_t *known = json_object_get(json_object_get(record, "status"), address);
    bool is_final = known != NULL && !is_delivered(known, "queued");
    if (!is_final && json_object_get(record, "canceled") != NULL) {
        return ph_submission_status("554 5.0.0 Canceled by the sender", "no");
    }
    if (!is_final && json_object_get(record, "deleted") != NULL) {
        return ph_submission_status("554 5.0.0 Deleted from the queue by an administrator", "no");
    }
    json_t *status = ph_submission_status("250 2.0.0 Queued for delivery", "queued");
    json_object_update_existing(status, (json_t *)known);
    return status;
}

json_t *ph_submission_object(const char *id, const json_t *record)
{
    json_t *statuses = json_object();
    bool has_queued = false;
    bool has_left = false;
    const char *email = NULL;
    json_t *recipient = NULL;
    json_object_foreach(json_object_get(record, "recipients"), email, recipient)
    {
        json_t *status = json_is_string(recipient) ? queued_status(record, json_string_value(recipient))
                                                   : json_incref(recipient);
        has_queued = has_queued || is_delivered(status, "queued");
        has_left = has_left || is_delivered(status, "yes") || is_delivered(status, "unknown");
        json_object_set_new(statuses, email, status);
    }
    const char *undo = has_queued && !has_left ? "pending" : "final";
    json_t *object = json_pack("{s:s, s:s, s:o, s:[], s:[]}", "id", id, "undoStatus",
                               json_object_get(record, "canceled") != NULL ? "canceled" : undo,
                               "deliveryStatus", statuses, "dsnBlobIds", "mdnBlobIds");
    json_object_update(object, json_object_get(record, "created"));
    return object;
}

/* ---- States ---- */

/* A position in the log. */
struct position {
    uint64_t first_day;
    struct ph_uuid event;
};

static struct position end_of_log(uint64_t first_day)
{
    return (struct position){first_day, ph_uuid_bound((UINT64_C(1) << 60) - 1, true)};
}

/* Reads the state of the log up to POSITION, and moves POSITION back to its last event. */
static int read_state(struct ph_jmap_call *call, struct position *position, const char **out_state)
{
    const struct ph_uuid start = ph_uuid_first_of_us(position->first_day * DAY_US);
    struct ph_uuid ids[PH_SUBMISSION_NEWEST_MAX];
    size_t count = 0;
    int result = PH_OK;
    if (is_enabled(call) && ph_uuid_compare(&position->event, &start) > 0) {
        result = ph_store_submission_newest(call->request->jmap->db, call->request->access.user, &start,
                                            &position->event, ids, &count, call->err);
    }
    *out_state = EMPTY_STATE;
    position->event = count == 0 ? start : ids[0];
    if (count > 0) {
        char event[PH_UUID_TEXT_LEN + 1];
        ph_uuid_format(&ids[0], event);
        *out_state =
            ph_arena_printf(&call->arena, "s%llu_%s_%016llx", (unsigned long long)position->first_day, event,
                            (unsigned long long)XXH3_64bits(ids, count * sizeof ids[0]));
    }
    return result;
}

int ph_submission_state(struct ph_jmap_call *call, const char **out_state)
{
    struct position position = end_of_log(first_visible_day(call));
    return read_state(call, &position, out_state);
}

static int refuse_state(struct ph_jmap_call *call)
{
    return ph_jmap_refuse(call, "cannotCalculateChanges", "the EmailSubmission state is invalid or too old");
}

/* Parses STATE, and verifies that the log up to there is unchanged. */
static int check_state(struct ph_jmap_call *call, const char *state, uint64_t first_day,
                       struct position *out_position)
{
    *out_position = (struct position){first_day, ph_uuid_first_of_us(first_day * DAY_US)};
    if (state != NULL && strcmp(state, EMPTY_STATE) == 0) {
        return PH_OK;
    }
    const struct ph_bytes text = ph_bytes_from(ph_bytes_str(state), 1);
    const size_t end = ph_bytes_find(text, '_');
    uint64_t day = 0;
    if (state == NULL || !ph_bytes_to_u64(ph_bytes_first(text, end), &day) || day > first_day ||
        first_day - day > PH_SUBMISSION_KEPT_DAYS - PH_SUBMISSION_VISIBLE_DAYS - 2 ||
        ph_uuid_parse(ph_bytes_first(ph_bytes_from(text, end + 1), PH_UUID_TEXT_LEN), &out_position->event) !=
            PH_OK ||
        !ph_uuid_is_time(&out_position->event)) {
        return refuse_state(call);
    }
    const char *found = NULL;
    out_position->first_day = day;
    PH_TRY(read_state(call, out_position, &found));
    return strcmp(found, state) == 0 ? PH_OK : refuse_state(call);
}

struct tally {
    struct ph_uuid last;
    size_t count;
};

static bool count_event(const struct ph_submission_event *event, void *ctx)
{
    struct tally *tally = ctx;
    bool is_included = ph_uuid_compare(&event->id, &tally->last) <= 0;
    tally->count += is_included;
    return is_included;
}

void ph_submission_answer_state(struct ph_jmap_call *call, const struct ph_submission_writes *writes,
                                const char *old_state)
{
    struct position position = {first_visible_day(call), writes->last};
    struct ph_uuid old_event = ph_uuid_first_of_us(position.first_day * DAY_US);
    struct tally tally = {.last = writes->last};
    const char *separator = strchr(old_state, '_');
    const char *new_state = old_state;
    int result = PH_OK;
    if (writes->count > 0 && separator != NULL) {
        result = ph_uuid_parse(ph_bytes_of(separator + 1, PH_UUID_TEXT_LEN), &old_event);
    }
    if (writes->count > 0 && result == PH_OK) {
        result = read_state(call, &position, &new_state);
        result = result == PH_OK ? read_events(call, NULL, old_event, count_event, &tally) : result;
    }
    /* An error would make the client send again. With the old state, it fetches these changes later. */
    *call->err = (struct ph_error){0};
    json_object_set_new(call->answer, "newState", json_string(result == PH_OK ? new_state : old_state));
    if (result == PH_OK && tally.count != writes->count) {
        json_object_set_new(call->answer, "oldState", json_null());
    }
}

/* ---- Changes ---- */

struct walk {
    struct ph_submission_changes *changes;
    json_t *places; /* {id: index in the list} */
    size_t max;
    struct position since;
    struct position now;
    struct ph_uuid last; /* the last event that is reported */
};

/* Returns the list's entry for ID; NULL if the list is full. */
static struct ph_submission_change *entry_for(struct walk *walk, const struct ph_uuid *id)
{
    struct ph_submission_changes *changes = walk->changes;
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(id, text);
    if (json_object_get(walk->places, text) == NULL) {
        changes->has_more = changes->list.count == walk->max;
        if (changes->has_more) {
            return NULL;
        }
        json_object_set_new(walk->places, text, json_integer((json_int_t)changes->list.count));
        ph_array_push(&changes->list, (struct ph_submission_change){.id = *id});
    }
    return &changes->list.items[json_integer_value(json_object_get(walk->places, text))];
}

static bool note_event(const struct ph_submission_event *event, void *ctx)
{
    struct walk *walk = ctx;
    const bool is_new = ph_uuid_compare(&event->id, &walk->since.event) > 0;
    const uint64_t day = day_of(&event->submission);
    const bool is_visible = day >= walk->now.first_day;
    const bool has_expired = !is_new && !is_visible && day >= walk->since.first_day;
    if (is_new && ph_uuid_compare(&event->id, &walk->now.event) > 0) {
        return false;
    }
    if (has_expired || (is_new && is_visible)) {
        struct ph_submission_change *change = entry_for(walk, &event->submission);
        if (change == NULL) {
            return false;
        }
        json_auto_t *data = json_loadb((const char *)event->data.ptr, event->data.len, 0, NULL);
        change->is_created = change->is_created || (is_new && json_object_get(data, "created") != NULL);
        change->is_destroyed =
            change->is_destroyed || has_expired || json_object_get(data, "destroyed") != NULL;
    }
    walk->last = event->id;
    return true;
}

int ph_submission_find_changes(struct ph_jmap_call *call, const char *since, size_t max,
                               struct ph_submission_changes *out_changes)
{
    *out_changes = (struct ph_submission_changes){0};
    struct walk walk = {.changes = out_changes, .max = max, .now = end_of_log(first_visible_day(call))};
    /* The new state comes first: an event that arrives during the checks then invalidates one of the two states. */
    int result = read_state(call, &walk.now, &out_changes->state);
    result = result == PH_OK ? check_state(call, since, walk.now.first_day, &walk.since) : result;
    if (result != PH_OK) {
        return result;
    }
    /* On a later day, the earlier events name the submissions that have expired. */
    walk.last = walk.since.first_day == walk.now.first_day
                    ? walk.since.event
                    : ph_uuid_first_of_us(walk.since.first_day * DAY_US);
    walk.places = json_object();
    result = read_events(call, NULL, walk.last, note_event, &walk);
    json_decref(walk.places);
    if (result != PH_OK || !out_changes->has_more) {
        return result;
    }
    if (ph_uuid_compare(&walk.last, &walk.since.event) < 0) {
        return ph_jmap_refuse(call, "cannotCalculateChanges",
                              "more submissions have expired than maxChanges");
    }
    walk.now.event = walk.last;
    return read_state(call, &walk.now, &out_changes->state);
}
