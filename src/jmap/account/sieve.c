/* SPDX-License-Identifier: Apache-2.0 */
/* Reading SieveScript objects: RFC 9661 sections 1.2, 2.2, 2.3 and 2.5. */
#include "jmap/account/sieve.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/local.h"
#include "jmap/blob/blobs.h"
#include "jmap/core/query.h"
#include "jmap/methods.h"
#include "mime/fold.h"
#include "sieve/script.h"

enum { BLOB_ID_BYTES = PH_UUID_TEXT_LEN + 19, FOLDED_BYTES_MAX = 20 * PH_SCRIPT_NAME_MAX, SORT_MAX = 16 };

json_t *ph_jmap_sieve_capability(const struct ph_jmap *jmap)
{
    const struct ph_script_limits *limits = ph_scripts_limits(jmap->mailboxes);
    json_t *extensions = json_array();
    for (size_t i = 0; ph_sieve_capability(i) != NULL; i++) {
        json_array_append_new(extensions, json_string(ph_sieve_capability(i)));
    }
    return json_pack("{s:i, s:I, s:I, s:I, s:o, s:[s], s:n}", "maxSizeScriptName", PH_SCRIPT_NAME_MAX,
                     "maxSizeScript", (json_int_t)limits->max_bytes, "maxNumberScripts",
                     (json_int_t)limits->max_count, "maxNumberRedirects", (json_int_t)jmap->redirects_max,
                     "sieveExtensions", extensions, "notificationMethods", PH_SIEVE_NOTIFY_METHODS,
                     "externalLists");
}

/* ---- Objects and blobs ---- */

static void format_blob_id(const struct ph_script_info *info, char out_id[BLOB_ID_BYTES])
{
    char id[PH_UUID_TEXT_LEN + 1];
    ph_jmap_uuid(&info->id, id);
    (void)snprintf(out_id, BLOB_ID_BYTES, "s%s-%016" PRIx64, id, info->version);
}

int ph_jmap_sieve_list(struct ph_jmap_call *call, struct ph_arena *arena, struct ph_script_list *out_list)
{
    const struct ph_access *access = &call->request->access;
    return ph_scripts_list(call->request->jmap->mailboxes, access, access->user, arena, out_list, call->err);
}

const char *ph_jmap_sieve_state(struct ph_jmap_call *call, const struct ph_script_list *list)
{
    return ph_arena_printf(&call->arena, "%016" PRIx64, list->state);
}

json_t *ph_jmap_sieve_object(const struct ph_script_info *info)
{
    char id[PH_UUID_TEXT_LEN + 1];
    char blob_id[BLOB_ID_BYTES];
    ph_jmap_uuid(&info->id, id);
    format_blob_id(info, blob_id);
    return json_pack("{s:s, s:o, s:s, s:b}", "id", id, "name", ph_jmap_text(info->name), "blobId", blob_id,
                     "isActive", info->is_active);
}

/* Sets *OUT_INFO to NULL if no script of the user's own account has the blob id ID. */
static int find_blob(struct ph_jmap_call *call, const char *id, struct ph_arena *arena,
                     const struct ph_script_info **out_info)
{
    struct ph_script_list list = {0};
    const bool is_possible = id[0] == 's' && ph_id_eq(call->request->owner, call->request->access.user);
    const int result = is_possible ? ph_jmap_sieve_list(call, arena, &list) : PH_OK;
    *out_info = NULL;
    for (size_t i = 0; result == PH_OK && i < list.count; i++) {
        char blob_id[BLOB_ID_BYTES];
        format_blob_id(&list.items[i], blob_id);
        if (strcmp(blob_id, id) == 0) {
            *out_info = &list.items[i];
        }
    }
    return result;
}

int ph_jmap_sieve_open_blob(struct ph_jmap_call *call, const char *id, struct ph_jmap_blob_reader *reader)
{
    const struct ph_jmap_request *request = call->request;
    const struct ph_script_info *info = NULL;
    PH_LOCAL_ARENA(arena);
    struct ph_bytes text = {0};
    PH_TRY(find_blob(call, id, &arena, &info));
    if (info == NULL) {
        return ph_fail(call->err, PH_ENOTFOUND, "no blob has this id");
    }
    PH_TRY(ph_scripts_get(request->jmap->mailboxes, &request->access, request->access.user, info->name,
                          &arena, &text, call->err));
    struct ph_spool content;
    ph_jmap_spool_init(request->jmap, &content);
    const int result = ph_spool_write(&content, text, call->err);
    ph_jmap_blob_reader_take(reader, &content);
    return result;
}

int ph_jmap_sieve_look_up_blob(struct ph_jmap_call *call, const char *id, json_t *ids)
{
    const struct ph_script_info *info = NULL;
    PH_LOCAL_ARENA(arena);
    const int result = find_blob(call, id, &arena, &info);
    if (info != NULL) {
        char script_id[PH_UUID_TEXT_LEN + 1];
        ph_jmap_uuid(&info->id, script_id);
        json_array_append_new(ids, json_string(script_id));
    }
    return result;
}

/* ---- SieveScript/get ---- */

static int check_properties(struct ph_jmap_call *call)
{
    json_t *properties = NULL;
    PH_TRY(ph_jmap_array(call, "properties", &properties));
    for (size_t i = 0; i < json_array_size(properties); i++) {
        const char *name = json_string_value(json_array_get(properties, i));
        if (name == NULL || (strcmp(name, "id") != 0 && strcmp(name, "name") != 0 &&
                             strcmp(name, "blobId") != 0 && strcmp(name, "isActive") != 0)) {
            PH_TRY(ph_jmap_refuse(call, "invalidArguments", "properties: SieveScript has no such property"));
        }
    }
    return PH_OK;
}

int ph_jmap_sieve_get(struct ph_jmap_call *call)
{
    struct ph_script_list list;
    PH_TRY(check_properties(call));
    PH_TRY(ph_jmap_sieve_list(call, &call->arena, &list));
    json_t *objects = json_array();
    for (size_t i = 0; i < list.count; i++) {
        json_array_append_new(objects, ph_jmap_sieve_object(&list.items[i]));
    }
    return ph_jmap_answer_get(call, ph_jmap_sieve_state(call, &list), objects);
}

/* ---- SieveScript/query ---- */

struct candidate {
    const struct ph_script_info *info;
    struct ph_bytes folded_name;
    struct ph_bytes upper_name; /* for i;ascii-casemap */
};

static int check_condition(struct ph_jmap_call *call, const char *name, const json_t *value, void *ctx)
{
    (void)ctx;
    const bool is_name = strcmp(name, "name") == 0;
    if (!is_name && strcmp(name, "isActive") != 0) {
        return ph_jmap_refuse(call, "unsupportedFilter", "filter: unsupported condition %.60s", name);
    }
    return (is_name ? json_is_string(value) : json_is_boolean(value))
               ? PH_OK
               : ph_jmap_refuse(call, "invalidArguments", "filter: %s has the wrong type", name);
}

static enum ph_jmap_match matches(const json_t *conditions, void *ctx)
{
    const struct candidate *candidate = ctx;
    const json_t *is_active = json_object_get(conditions, "isActive");
    PH_LOCAL_BUF(wanted, FOLDED_BYTES_MAX);
    ph_fold(ph_bytes_first(ph_bytes_str(json_string_value(json_object_get(conditions, "name"))),
                           FOLDED_BYTES_MAX),
            &wanted);
    const struct ph_bytes name = candidate->folded_name;
    const bool has_name = !wanted.has_overflowed &&
                          (wanted.len == 0 || memmem(name.ptr, name.len, wanted.ptr, wanted.len) != NULL);
    return has_name && (is_active == NULL || json_is_true(is_active) == candidate->info->is_active)
               ? PH_JMAP_YES
               : PH_JMAP_NO;
}

static bool has_text(const json_t *object, const char *key, const char *text)
{
    const char *value = json_string_value(json_object_get(object, key));
    return value != NULL && strcmp(value, text) == 0;
}

static int check_sort(struct ph_jmap_call *call, const json_t *sort)
{
    for (size_t i = 0; i < json_array_size(sort); i++) {
        const json_t *comparator = json_array_get(sort, i);
        const json_t *ascends = json_object_get(comparator, "isAscending");
        if (!json_is_string(json_object_get(comparator, "property")) ||
            (ascends != NULL && !json_is_boolean(ascends))) {
            return ph_jmap_refuse(call, "invalidArguments", "sort: expected Comparator objects");
        }
        const bool has_collation = json_object_get(comparator, "collation") == NULL ||
                                   has_text(comparator, "collation", "i;unicode-casemap") ||
                                   has_text(comparator, "collation", "i;ascii-casemap");
        if (i == SORT_MAX || !has_collation ||
            !(has_text(comparator, "property", "name") || has_text(comparator, "property", "isActive"))) {
            return ph_jmap_refuse(call, "unsupportedSort", "sort: expected name or isActive");
        }
    }
    return PH_OK;
}

static int compare_bytes(struct ph_bytes a, struct ph_bytes b)
{
    const size_t len = a.len < b.len ? a.len : b.len;
    const int order = len == 0 ? 0 : memcmp(a.ptr, b.ptr, len);
    return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

static bool sorts_before(const struct candidate *a, const struct candidate *b, const json_t *sort)
{
    for (size_t i = 0; i < json_array_size(sort); i++) {
        const json_t *comparator = json_array_get(sort, i);
        int order = (int)a->info->is_active - (int)b->info->is_active;
        if (has_text(comparator, "property", "name")) {
            order = has_text(comparator, "collation", "i;ascii-casemap")
                        ? compare_bytes(a->upper_name, b->upper_name)
                        : compare_bytes(a->folded_name, b->folded_name);
        }
        if (order != 0) {
            return (order < 0) != json_is_false(json_object_get(comparator, "isAscending"));
        }
    }
    return false;
}

static struct candidate make_candidate(const struct ph_script_info *info, struct ph_arena *arena)
{
    PH_LOCAL_BUF(folded, FOLDED_BYTES_MAX);
    char *upper = ph_arena_strdup(arena, info->name);
    for (char *at = upper; *at != '\0'; at++) {
        *at = (char)(*at >= 'a' && *at <= 'z' ? *at - ('a' - 'A') : *at);
    }
    ph_fold(info->name, &folded);
    const struct candidate candidate = {info, ph_arena_bytes(arena, ph_buf_view(&folded)),
                                        ph_bytes_str(upper)};
    return candidate;
}

int ph_jmap_sieve_query(struct ph_jmap_call *call)
{
    json_t *filter = NULL;
    json_t *sort = NULL;
    struct ph_script_list list = {0};
    PH_TRY(ph_jmap_object(call, "filter", &filter));
    PH_TRY(ph_jmap_check_filter(call, filter, check_condition, NULL));
    PH_TRY(ph_jmap_array(call, "sort", &sort));
    PH_TRY(check_sort(call, sort));
    PH_TRY(ph_jmap_sieve_list(call, &call->arena, &list));
    /* A user has few scripts, so an insertion sort will do. */
    struct candidate *found = ph_arena_alloc(&call->arena, (list.count + 1) * sizeof *found);
    size_t count = 0;
    for (size_t i = 0; i < list.count; i++) {
        struct candidate candidate = make_candidate(&list.items[i], &call->arena);
        if (ph_jmap_filter_judge(filter, matches, &candidate) == PH_JMAP_YES) {
            size_t at = count++;
            for (; at > 0 && sorts_before(&candidate, &found[at - 1], sort); at--) {
                found[at] = found[at - 1];
            }
            found[at] = candidate;
        }
    }
    struct ph_uuid *ids = ph_arena_alloc(&call->arena, (count + 1) * sizeof *ids);
    for (size_t i = 0; i < count; i++) {
        ids[i] = found[i].info->id;
    }
    return ph_jmap_answer_query(call, &(struct ph_jmap_results){.ids = ids, .count = count});
}
