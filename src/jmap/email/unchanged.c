/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Immutable properties in a patch of an Email. A client may send back the object that it fetched (RFC 8620 section 5.3).
 * Body parts and body values depend on the arguments of that Email/get, so those are inferred from the patch.
 */
#include "jmap/blob/blobs.h"
#include "jmap/email/email.h"

/* Returns the names of the properties of the first body part in VALUE, as a new array. */
static json_t *part_properties(const json_t *value)
{
    json_t *part = json_is_array(value) ? json_array_get(value, 0) : (json_t *)(uintptr_t)value;
    json_t *names = json_array();
    const char *name = NULL;
    json_t *ignored = NULL;
    json_object_foreach(part, name, ignored)
    {
        json_array_append_new(names, json_string(name));
    }
    return names;
}

/* Reports whether GIVEN is CURRENT, apart from part properties that it leaves out. */
static bool is_part_subset(const json_t *given, const json_t *current)
{
    if (json_is_array(given) && json_is_array(current)) {
        bool is_same = json_array_size(given) == json_array_size(current);
        for (size_t i = 0; is_same && i < json_array_size(given); i++) {
            is_same = is_part_subset(json_array_get(given, i), json_array_get(current, i));
        }
        return is_same;
    }
    if (!json_is_object(given) || !json_is_object(current)) {
        return json_equal(given, current);
    }
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach((json_t *)(uintptr_t)given, name, value)
    {
        const json_t *now = json_object_get(current, name);
        if (now == NULL ? !json_is_null(value) : !is_part_subset(value, now)) {
            return false;
        }
    }
    return true;
}

/* Reports whether each of the body values GIVEN is in CURRENT, whole or truncated. */
static bool are_same_values(const json_t *given, const json_t *current)
{
    const char *part_id = NULL;
    json_t *one = NULL;
    json_object_foreach((json_t *)(uintptr_t)given, part_id, one)
    {
        const json_t *text = json_object_get(one, "value");
        const json_t *now = json_object_get(json_object_get(current, part_id), "value");
        bool is_prefix = json_is_true(json_object_get(one, "isTruncated")) && json_is_string(now) &&
                         json_is_string(text) &&
                         ph_bytes_starts(ph_bytes_of(json_string_value(now), json_string_length(now)),
                                         ph_bytes_of(json_string_value(text), json_string_length(text)));
        if (!is_prefix && !json_equal(text, now)) {
            return false;
        }
    }
    return json_is_object(given);
}

static bool has_parts(const char *name)
{
    return strcmp(name, "bodyStructure") == 0 || strcmp(name, "textBody") == 0 ||
           strcmp(name, "htmlBody") == 0 || strcmp(name, "attachments") == 0;
}

/* Validates the property NAME and fills *OUT_REQUEST, as an Email/get that returns VALUE would. */
static bool take_request(struct ph_jmap_call *get, const char *name, const json_t *value, json_t **out_names,
                         struct ph_jmap_body_request *out_request)
{
    json_object_set_new(get->arguments, "properties", json_pack("[s]", name));
    if (has_parts(name)) {
        json_object_set_new(get->arguments, "bodyProperties", part_properties(value));
    }
    json_object_set_new(get->arguments, "fetchAllBodyValues", json_boolean(json_object_size(value) > 0));
    return ph_jmap_email_properties(get, "", out_names) == PH_OK &&
           ph_jmap_take_body_request(get, out_request) == PH_OK;
}

bool ph_jmap_email_has_value(struct ph_jmap_call *call, struct ph_email *email, const char *name,
                             const json_t *value)
{
    struct ph_error ignored = {0};
    struct ph_jmap_call get = {.request = call->request, .arguments = json_object(), .err = &ignored};
    struct ph_jmap_body_request request;
    struct ph_jmap_message message;
    char blob[PH_JMAP_BLOB_ID_BYTES];
    json_t *names = NULL;
    json_t *object = NULL;
    ph_arena_init(&get.arena, 0);
    ph_jmap_message_blob_id(&email->id, blob);
    ph_jmap_message_init(&message, &get, email, NULL);
    bool is_same = take_request(&get, name, value, &names, &request) &&
                   ph_jmap_email_object(&message, blob, names, &request, &object) == PH_OK;
    if (is_same) {
        const json_t *current = json_object_get(object, name);
        is_same = strcmp(name, "bodyValues") == 0 ? are_same_values(value, current)
                  : has_parts(name)               ? is_part_subset(value, current)
                                                  : json_equal(current, value);
    }
    ph_jmap_message_fini(&message);
    json_decref(object);
    json_decref(names);
    json_decref(get.arguments);
    ph_arena_fini(&get.arena);
    return is_same;
}
