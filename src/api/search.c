/* SPDX-License-Identifier: Apache-2.0 */
#include "api/search.h"

#include <string.h>

#include "base/local.h"
#include "mime/fold.h"

bool ph_api_matches(const struct ph_api_call *call, struct ph_bytes text)
{
    const char *search = call->parameters[PH_API_SEARCH];
    if (search == NULL || search[0] == '\0') {
        return true;
    }
    /* The limits of a request line and of stored names bound both. */
    PH_LOCAL_BUF(needle, SIZE_MAX);
    PH_LOCAL_BUF(folded, SIZE_MAX);
    ph_fold(ph_bytes_str(search), &needle);
    ph_fold(text, &folded);
    return needle.len == 0 ||
           (folded.len >= needle.len && memmem(folded.ptr, folded.len, needle.ptr, needle.len) != NULL);
}

bool ph_api_member_matches(const struct ph_api_call *call, const json_t *item, const char *key)
{
    const json_t *value = json_object_get(item, key);
    return ph_api_matches(call, ph_bytes_of(json_string_value(value), json_string_length(value)));
}
