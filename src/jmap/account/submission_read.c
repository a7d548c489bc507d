/* SPDX-License-Identifier: Apache-2.0 */
/* EmailSubmission/get, /changes, /query and /queryChanges (RFC 8621 sections 7.1 to 7.4). */
#include "base/json.h"
#include "base/local.h"
#include "base/rfc3339.h"
#include "jmap/account/submission_log.h"
#include "jmap/core/query.h"
#include "jmap/methods.h"

enum { QUERY_CHANGES_MAX = 50000, COMPARATORS_MAX = 16 };

/* Tests for one of WORDS, with the same case. */
static bool is_one_of(const char *words, const char *word)
{
    return ph_bytes_has_word(ph_bytes_str(words), ph_bytes_str(word)) && strstr(words, word) != NULL;
}

/* ---- /get ---- */

static int check_properties(struct ph_jmap_call *call)
{
    json_t *properties = NULL;
    PH_TRY(ph_jmap_array(call, "properties", &properties));
    for (size_t i = 0; i < json_array_size(properties); i++) {
        const char *name = json_string_value(json_array_get(properties, i));
        if (name == NULL ||
            !is_one_of("id identityId emailId threadId envelope sendAt undoStatus deliveryStatus "
                       "dsnBlobIds mdnBlobIds",
                       name)) {
            PH_TRY(ph_jmap_refuse(call, "invalidArguments", "properties: unknown EmailSubmission property"));
        }
    }
    return PH_OK;
}

static int read_some(struct ph_jmap_call *call, const json_t *ids, json_t **out_objects)
{
    int result = PH_OK;
    *out_objects = json_array();
    for (size_t i = 0; result == PH_OK && i < json_array_size(ids); i++) {
        const char *text = json_string_value(json_array_get(ids, i));
        struct ph_uuid id;
        json_t *record = NULL;
        if (text != NULL && ph_jmap_uuid_parse(text, &id)) {
            result = ph_submission_read(call, &id, &record);
        }
        if (record != NULL) {
            json_array_append_new(*out_objects, ph_submission_object(text, record));
            json_decref(record);
        }
    }
    return result;
}

int ph_jmap_submission_get(struct ph_jmap_call *call)
{
    const char *state = NULL;
    json_auto_t *ids = NULL;
    json_auto_t *objects = NULL;
    PH_TRY(check_properties(call));
    PH_TRY(ph_jmap_ids(call, &ids));
    PH_TRY(ph_submission_state(call, &state));
    PH_TRY(ids == NULL ? ph_submission_read_all(call, &objects) : read_some(call, ids, &objects));
    if (json_array_size(objects) > PH_JMAP_GET_MAX) {
        PH_TRY(ph_jmap_refuse(call, "requestTooLarge", "there are more submissions than maxObjectsInGet"));
    }
    return ph_jmap_answer_get(call, state, json_incref(objects));
}

/* ---- /changes ---- */

static int report_change(struct ph_jmap_call *call, const struct ph_submission_change *change)
{
    const char *list = change->is_created ? NULL : "destroyed";
    int result = PH_OK;
    if (!change->is_destroyed) {
        json_auto_t *record = NULL; /* the queue still reports on a destroyed submission */
        result = ph_submission_read(call, &change->id, &record);
        list = change->is_created ? "created" : "updated";
        list = record == NULL ? NULL : list;
    }
    if (list != NULL) {
        char id[PH_UUID_TEXT_LEN + 1];
        ph_jmap_uuid(&change->id, id);
        json_array_append_new(json_object_get(call->answer, list), json_string(id));
    }
    return result;
}

int ph_jmap_submission_changes(struct ph_jmap_call *call)
{
    struct ph_submission_changes changes = {0};
    const char *since = NULL;
    json_int_t max = 0;
    int result = ph_jmap_string(call, "sinceState", &since);
    result = result == PH_OK ? ph_jmap_int(call, "maxChanges", 1, PH_JMAP_GET_MAX, &max) : result;
    if (result == PH_OK) {
        result = ph_submission_find_changes(call, since,
                                            max < PH_JMAP_GET_MAX ? (size_t)max : PH_JMAP_GET_MAX, &changes);
    }
    if (result == PH_OK) {
        json_object_update_new(call->answer,
                               json_pack("{s:s, s:s, s:b, s:[], s:[], s:[]}", "oldState", since, "newState",
                                         changes.state, "hasMoreChanges", (int)changes.has_more, "created",
                                         "updated", "destroyed"));
    }
    for (size_t i = 0; result == PH_OK && i < changes.list.count; i++) {
        result = report_change(call, &changes.list.items[i]);
    }
    ph_array_fini(&changes.list);
    return result;
}

/* ---- Filters ---- */

static int check_condition(struct ph_jmap_call *call, const char *name, const json_t *value, void *ctx)
{
    int64_t unix_ms = 0;
    bool is_valid = json_is_string(value);
    (void)ctx;
    if (is_one_of("identityIds emailIds threadIds", name)) {
        is_valid = json_is_array(value);
    } else if (is_one_of("before after", name)) {
        is_valid = is_valid && ph_rfc3339_parse(json_string_value(value), &unix_ms, NULL);
    } else if (strcmp(name, "undoStatus") != 0) {
        return ph_jmap_refuse(call, "unsupportedFilter", "filter: unknown EmailSubmission condition");
    }
    return is_valid || json_is_null(value)
               ? PH_OK
               : ph_jmap_refuse(call, "invalidArguments", "filter: invalid value for %s", name);
}

static bool is_listed(const json_t *ids, const json_t *id)
{
    for (size_t i = 0; i < json_array_size(ids); i++) {
        if (json_equal(json_array_get(ids, i), id)) {
            return true;
        }
    }
    return !json_is_array(ids);
}

static int64_t date_or(const json_t *object, const char *key, int64_t fallback_ms)
{
    int64_t unix_ms = 0;
    return ph_rfc3339_parse(ph_json_text_or_empty(object, key), &unix_ms, NULL) ? unix_ms : fallback_ms;
}

static enum ph_jmap_match evaluate(const json_t *conditions, void *ctx)
{
    const json_t *object = ctx;
    const json_t *undo = json_object_get(conditions, "undoStatus");
    const int64_t send_ms = date_or(object, "sendAt", 0);
    bool matches =
        is_listed(json_object_get(conditions, "identityIds"), json_object_get(object, "identityId")) &&
        is_listed(json_object_get(conditions, "emailIds"), json_object_get(object, "emailId")) &&
        is_listed(json_object_get(conditions, "threadIds"), json_object_get(object, "threadId")) &&
        (!json_is_string(undo) || json_equal(undo, json_object_get(object, "undoStatus"))) &&
        send_ms < date_or(conditions, "before", INT64_MAX) &&
        send_ms >= date_or(conditions, "after", INT64_MIN);
    return matches ? PH_JMAP_YES : PH_JMAP_NO;
}

/* ---- Sorting ---- */

struct match {
    struct ph_uuid id;
    const json_t *object;
    const json_t *sort;
};

static int check_sort(struct ph_jmap_call *call, const json_t *sort)
{
    for (size_t i = 0; i < json_array_size(sort); i++) {
        if (i == COMPARATORS_MAX || !is_one_of("emailId threadId sentAt sendAt",
                                               ph_json_text_or_empty(json_array_get(sort, i), "property"))) {
            return ph_jmap_refuse(call, "unsupportedSort", "sort: expected emailId, threadId or sentAt");
        }
    }
    return PH_OK;
}

/* Dates are in UTC and of one length, so they compare as text. Ties are in the order of creation. */
static int compare_matches(const void *left, const void *right)
{
    const struct match *a = left;
    const struct match *b = right;
    bool is_descending = false;
    int order = 0;
    for (size_t i = 0; order == 0 && i < json_array_size(a->sort); i++) {
        const json_t *comparator = json_array_get(a->sort, i);
        const char *property = ph_json_text_or_empty(comparator, "property");
        property = strcmp(property, "sentAt") == 0 ? "sendAt" : property;
        is_descending = json_is_false(json_object_get(comparator, "isAscending"));
        order =
            strcmp(ph_json_text_or_empty(a->object, property), ph_json_text_or_empty(b->object, property));
    }
    order = order != 0 ? order : ph_uuid_compare(&a->id, &b->id);
    return is_descending ? (order < 0) - (order > 0) : order;
}

/* ---- /query and /queryChanges ---- */

static int find_results(struct ph_jmap_call *call, struct ph_jmap_results *results)
{
    json_t *filter = NULL;
    json_t *sort = NULL;
    json_auto_t *objects = NULL;
    PH_TRY(ph_jmap_object(call, "filter", &filter));
    PH_TRY(ph_jmap_check_filter(call, filter, check_condition, NULL));
    PH_TRY(ph_jmap_array(call, "sort", &sort));
    PH_TRY(check_sort(call, sort));
    PH_TRY(ph_submission_read_all(call, &objects));

    struct match *matches = ph_arena_alloc(&call->arena, (json_array_size(objects) + 1) * sizeof *matches);
    size_t count = 0;
    for (size_t i = 0; i < json_array_size(objects); i++) {
        json_t *object = json_array_get(objects, i);
        matches[count] = (struct match){.object = object, .sort = sort};
        if (ph_jmap_filter_judge(filter, evaluate, object) == PH_JMAP_YES &&
            ph_jmap_uuid_parse(ph_json_text_or_empty(object, "id"), &matches[count].id)) {
            count++;
        }
    }
    qsort(matches, count, sizeof *matches, compare_matches);
    struct ph_uuid *ids = ph_arena_alloc(&call->arena, (count + 1) * sizeof *ids);
    for (size_t i = 0; i < count; i++) {
        ids[i] = matches[i].id;
    }
    results->ids = ids;
    results->count = count;
    return PH_OK;
}

int ph_jmap_submission_query(struct ph_jmap_call *call)
{
    struct ph_jmap_results results = {0};
    PH_TRY(ph_submission_state(call, &results.state));
    PH_TRY(find_results(call, &results));
    return ph_jmap_answer_query(call, &results);
}

int ph_jmap_submission_query_changes(struct ph_jmap_call *call)
{
    struct ph_submission_changes changes = {0};
    const char *since = NULL;
    int result = ph_jmap_string(call, "sinceQueryState", &since);
    result = result == PH_OK ? ph_submission_find_changes(call, since, QUERY_CHANGES_MAX, &changes) : result;
    if (result == PH_OK && changes.has_more) {
        result = ph_jmap_refuse(call, "cannotCalculateChanges", "too many submissions have changed");
    }
    struct ph_jmap_results results = {.state = changes.state};
    result = result == PH_OK ? find_results(call, &results) : result;
    if (result == PH_OK) {
        struct ph_uuid *changed = ph_arena_alloc(&call->arena, (changes.list.count + 1) * sizeof *changed);
        for (size_t i = 0; i < changes.list.count; i++) {
            changed[i] = changes.list.items[i].id;
        }
        qsort(changed, changes.list.count, sizeof *changed, ph_compare_ids);
        result = ph_jmap_answer_query_changes(call, &results, changed, NULL, changes.list.count);
    }
    ph_array_fini(&changes.list);
    return result;
}
