/* SPDX-License-Identifier: Apache-2.0 */
/* What methods are made of: arguments, values, refusals. */
#include <stdio.h>
#include <stdlib.h>

#include "base/rfc3339.h"
#include "base/utf8.h"
#include "jmap/jmap-private.h"

int ph_jmap_refuse(struct ph_jmap_call *call, const char *type, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    vsnprintf(call->err->text, sizeof call->err->text, fmt, args);
    va_end(args);
    call->err->code = PH_EINVALID;
    call->refusal = type;
    return PH_EINVALID;
}

/* ---- Arguments ---- */

static json_t *find(const struct ph_jmap_call *call, const char *name)
{
    json_t *value = json_object_get(call->arguments, name);
    return json_is_null(value) ? NULL : value;
}

static int wrong_type(struct ph_jmap_call *call, const char *name, const char *expected)
{
    return ph_jmap_refuse(call, "invalidArguments", "%s: expected %s", name, expected);
}

int ph_jmap_array(struct ph_jmap_call *call, const char *name, json_t **out_value)
{
    *out_value = find(call, name);
    return *out_value == NULL || json_is_array(*out_value) ? PH_OK : wrong_type(call, name, "an array");
}

int ph_jmap_object(struct ph_jmap_call *call, const char *name, json_t **out_value)
{
    *out_value = find(call, name);
    return *out_value == NULL || json_is_object(*out_value) ? PH_OK : wrong_type(call, name, "an object");
}

int ph_jmap_string(struct ph_jmap_call *call, const char *name, const char **out_value)
{
    json_t *value = find(call, name);
    *out_value = json_string_value(value);
    return value == NULL || json_is_string(value) ? PH_OK : wrong_type(call, name, "a string");
}

int ph_jmap_bool(struct ph_jmap_call *call, const char *name, bool *out_value)
{
    json_t *value = find(call, name);
    *out_value = json_is_true(value);
    return value == NULL || json_is_boolean(value) ? PH_OK : wrong_type(call, name, "true or false");
}

int ph_jmap_int(struct ph_jmap_call *call, const char *name, json_int_t min, json_int_t fallback,
                json_int_t *out_value)
{
    json_t *value = find(call, name);
    *out_value = value == NULL ? fallback : json_integer_value(value);
    return value == NULL || (json_is_integer(value) && *out_value >= min)
               ? PH_OK
               : wrong_type(call, name, min > 0 ? "a number above 0" : "a number");
}

const char *ph_jmap_real_id(const struct ph_jmap_call *call, const char *id)
{
    return id[0] == '#' ? json_string_value(json_object_get(call->request->created_ids, id + 1)) : id;
}

int ph_jmap_ids(struct ph_jmap_call *call, json_t **out_ids)
{
    json_t *given;
    int result = ph_jmap_array(call, "ids", &given);
    *out_ids = NULL;
    if (result != PH_OK || given == NULL) {
        return result;
    }
    if (json_array_size(given) > PH_JMAP_GET_MAX) {
        return ph_jmap_refuse(call, "requestTooLarge", "more than %d ids", PH_JMAP_GET_MAX);
    }
    json_t *ids = json_array();
    json_t *seen = json_object();
    size_t index;
    json_t *id;
    json_array_foreach(given, index, id)
    {
        const char *real = json_is_string(id) ? ph_jmap_real_id(call, json_string_value(id)) : NULL;
        if (!json_is_string(id)) {
            result = wrong_type(call, "ids", "strings");
            break;
        }
        real = real == NULL ? json_string_value(id) : real;
        if (json_object_get(seen, real) == NULL) {
            json_object_set_new(seen, real, json_true());
            json_array_append_new(ids, json_string(real));
        }
    }
    json_decref(seen);
    if (result != PH_OK) {
        json_decref(ids);
        return result;
    }
    *out_ids = ids;
    return PH_OK;
}

/* ---- Values ---- */

json_t *ph_jmap_text(struct ph_bytes text)
{
    json_t *value = text.len == 0 ? json_string("") : json_stringn((const char *)text.ptr, text.len);
    if (value != NULL) {
        return value;
    }
    struct ph_buf clean = PH_BUF(text.len * 3 + 1);
    while (text.len > 0) {
        struct ph_bytes before = text;
        uint32_t code;
        if (ph_utf8_next(&text, &code)) {
            ph_buf_bytes(&clean, ph_bytes_first(before, before.len - text.len));
        } else {
            ph_buf_str(&clean, "\xEF\xBF\xBD"); /* U+FFFD */
        }
    }
    value = json_stringn((const char *)clean.ptr, clean.len);
    ph_buf_fini(&clean);
    return value;
}

json_t *ph_jmap_date(int64_t unix_ms)
{
    return ph_jmap_date_there(unix_ms, 0);
}

json_t *ph_jmap_date_there(int64_t unix_ms, int zone_minutes)
{
    char text[PH_RFC3339_BYTES];
    ph_rfc3339_format(unix_ms, zone_minutes, text);
    return json_string(text);
}

void ph_jmap_uuid(const struct ph_uuid *id, char out_text[PH_UUID_TEXT_LEN + 1])
{
    ph_uuid_format(id, out_text);
}

bool ph_jmap_uuid_parse(const char *text, struct ph_uuid *out_id)
{
    return ph_uuid_parse(ph_bytes_str(text), out_id) == PH_OK;
}

/* ---- /set ---- */

static void put_into(struct ph_jmap_call *call, const char *where, const char *id, json_t *value)
{
    json_t *map = json_object_get(call->answer, where);
    if (!json_is_object(map)) {
        map = json_object();
        json_object_set_new(call->answer, where, map);
    }
    json_object_set_new(map, id, value);
}

void ph_jmap_set_error(struct ph_jmap_call *call, const char *where, const char *id, const char *type,
                       const char *property, const char *description)
{
    json_t *error =
        json_pack("{s:s, s:o}", "type", type, "description", ph_jmap_text(ph_bytes_str(description)));
    if (property != NULL) {
        json_object_set_new(error, "properties", json_pack("[s]", property));
    }
    put_into(call, where, id, error);
}

const char *ph_jmap_set_error_type(struct ph_jmap_call *call, int class)
{
    if (ph_error_is_trouble(class) && call->err->code != PH_OK) {
        ph_jmap_log_trouble(call, "set");
        *call->err = (struct ph_error){0}; /* once, however many records it befalls */
    }
    switch (class) {
    case PH_ENOTFOUND: return "notFound";
    case PH_EDENIED: return "forbidden";
    case PH_EOVERQUOTA: return "overQuota";
    case PH_ELIMIT: return "tooLarge";
    case PH_EINVALID:
    case PH_ECONFLICT: return "invalidProperties";
    default: return "serverFail";
    }
}

void ph_jmap_set_done(struct ph_jmap_call *call, const char *where, const char *id, json_t *value)
{
    put_into(call, where, id, value);
}

void ph_jmap_destroyed(struct ph_jmap_call *call, const char *id)
{
    json_t *destroyed = json_object_get(call->answer, "destroyed");
    if (!json_is_array(destroyed)) {
        destroyed = json_array();
        json_object_set_new(call->answer, "destroyed", destroyed);
    }
    json_array_append_new(destroyed, json_string(id));
}

bool ph_jmap_is_unchanged(const json_t *object, const char *path, const json_t *value)
{
    for (const char *end = path; object != NULL && *end != '\0'; path = end + 1) {
        end = path + strcspn(path, "/");
        char *name = ph_jmap_unescape(ph_bytes_of(path, (size_t)(end - path)));
        object = json_object_get(object, name);
        free(name);
        if (*end == '\0') {
            return json_equal(object, value);
        }
    }
    return false;
}

int ph_jmap_set_begin(struct ph_jmap_call *call, const char *state)
{
    static const char *const kinds[] = {"create", "update", "destroy"};
    static const char *const outcomes[] = {"created",    "updated",    "destroyed",
                                           "notCreated", "notUpdated", "notDestroyed"};
    const char *expected;
    size_t count = 0;
    int result = ph_jmap_string(call, "ifInState", &expected);
    for (size_t i = 0; result == PH_OK && i < 3; i++) {
        json_t *records;
        result = i == 2 ? ph_jmap_array(call, kinds[i], &records) : ph_jmap_object(call, kinds[i], &records);
        count += json_is_array(records) ? json_array_size(records) : json_object_size(records);
    }
    if (result != PH_OK) {
        return result;
    }
    if (expected != NULL && strcmp(expected, state) != 0) {
        return ph_jmap_refuse(call, "stateMismatch", "the given state does not match the current state");
    }
    if (count > PH_JMAP_SET_MAX) {
        return ph_jmap_refuse(call, "requestTooLarge", "more than %d records", PH_JMAP_SET_MAX);
    }
    json_object_set_new(call->answer, "oldState", json_string(state));
    for (size_t i = 0; i < sizeof outcomes / sizeof outcomes[0]; i++) {
        json_object_set_new(call->answer, outcomes[i], json_null());
    }
    return PH_OK;
}

void ph_jmap_created(struct ph_jmap_call *call, const char *creation_id, const char *id)
{
    json_object_set_new(call->request->created_ids, creation_id, json_string(id));
}
