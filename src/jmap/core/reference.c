/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Arguments that are taken from the answers before (RFC 8620 section 3.7): a JSON pointer (RFC 6901) in which "*" goes through an array.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "jmap/core/budget.h"

enum { DEPTH_MAX = 16, REFERENCES_MAX = 32 };

char *ph_jmap_unescape(struct ph_bytes token)
{
    char *text = ph_alloc(token.len + 1);
    size_t len = 0;
    for (size_t i = 0; i < token.len; i++) {
        char c = (char)token.ptr[i];
        if (c == '~' && i + 1 < token.len && (token.ptr[i + 1] == '0' || token.ptr[i + 1] == '1')) {
            c = token.ptr[++i] == '0' ? '~' : '/';
        }
        text[len++] = c;
    }
    text[len] = '\0';
    return text;
}

static json_t *follow(json_t *value, struct ph_bytes path, unsigned depth);

static json_t *follow_each(json_t *list, struct ph_bytes path, unsigned depth)
{
    json_t *all = json_array();
    size_t index;
    json_t *item;
    json_array_foreach(list, index, item)
    {
        json_t *found = follow(item, path, depth);
        if (found == NULL) {
            json_decref(all);
            return NULL;
        }
        if (json_is_array(found)) {
            json_array_extend(all, found);
        } else {
            json_array_append(all, found);
        }
        json_decref(found);
    }
    return all;
}

/* A new reference; NULL: it leads nowhere. */
static json_t *follow(json_t *value, struct ph_bytes path, unsigned depth)
{
    if (path.len == 0) {
        return json_incref(value);
    }
    if (path.ptr[0] != '/' || depth == DEPTH_MAX) {
        return NULL;
    }
    path = ph_bytes_from(path, 1);
    struct ph_bytes token = ph_bytes_first(path, ph_bytes_find(path, '/'));
    path = ph_bytes_from(path, token.len);
    if (json_is_array(value) && ph_bytes_eq(token, PH_BYTES("*"))) {
        return follow_each(value, path, depth + 1);
    }
    json_t *next = NULL;
    uint64_t index;
    if (json_is_object(value)) {
        char *name = ph_jmap_unescape(token);
        next = json_object_get(value, name);
        free(name);
    } else if (json_is_array(value) && ph_bytes_to_u64(token, &index)) {
        next = json_array_get(value, (size_t)index);
    }
    return next == NULL ? NULL : follow(next, path, depth + 1);
}

/* The first answer to that call, if it has that name. */
static json_t *find_answer(const struct ph_jmap_request *request, const char *call_id, const char *name)
{
    size_t index;
    json_t *response;
    json_array_foreach(request->responses, index, response)
    {
        if (strcmp(json_string_value(json_array_get(response, 2)), call_id) == 0) {
            return strcmp(json_string_value(json_array_get(response, 0)), name) == 0
                       ? json_array_get(response, 1)
                       : NULL;
        }
    }
    return NULL;
}

static json_t *resolve_one(const struct ph_jmap_request *request, const json_t *reference)
{
    const char *call_id = json_string_value(json_object_get(reference, "resultOf"));
    const char *name = json_string_value(json_object_get(reference, "name"));
    const char *path = json_string_value(json_object_get(reference, "path"));
    json_t *answer =
        call_id == NULL || name == NULL || path == NULL ? NULL : find_answer(request, call_id, name);
    return answer == NULL ? NULL : follow(answer, ph_bytes_str(path), 0);
}

int ph_jmap_resolve(struct ph_jmap_call *call, json_t *arguments)
{
    const char *name;
    json_t *reference;
    void *next;
    unsigned count = 0;
    json_object_foreach_safe(arguments, next, name, reference)
    {
        if (name[0] != '#') {
            continue;
        }
        if (json_object_get(arguments, name + 1) != NULL) {
            return ph_jmap_refuse(call, "invalidArguments",
                                  "%.60s is given both as a value and as a result reference", name + 1);
        }
        json_t *value = count++ == REFERENCES_MAX ? NULL : resolve_one(call->request, reference);
        if (value == NULL) {
            return ph_jmap_refuse(call, "invalidResultReference", "cannot resolve the result reference %.60s",
                                  name);
        }
        if (ph_jmap_spend(call, value) != PH_OK) {
            json_decref(value);
            return PH_EINVALID;
        }
        char *plain = ph_strdup(name + 1);
        json_object_del(arguments, name);
        json_object_set_new(arguments, plain, value);
        free(plain);
    }
    return PH_OK;
}
