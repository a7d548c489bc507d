/* SPDX-License-Identifier: Apache-2.0 */
#include "jmap/core/budget.h"

enum { VALUE_BYTES = 64, POLL_MS = 500 };

bool ph_jmap_is_parsable(struct ph_bytes text)
{
    size_t values = 0;
    size_t depth = 0;
    bool is_string = false;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.ptr[i];
        if (c == '"') {
            is_string = !is_string;
        } else if (is_string) {
            i += c == '\\' ? 1 : 0;
        } else if (c == '[' || c == '{') {
            values++;
            depth++;
        } else if (c == ']' || c == '}') {
            depth -= depth > 0 ? 1 : 0;
        } else if (c == ',') {
            values++;
        }
        if (values > PH_JMAP_VALUES_MAX || depth > PH_JMAP_DEPTH_MAX) {
            return false;
        }
    }
    return true;
}

/* As the answer has it: a control character takes six. */
static size_t written_bytes(const json_t *string)
{
    const uint8_t *text = (const uint8_t *)json_string_value(string);
    size_t len = json_string_length(string);
    size_t written = len;
    for (size_t i = 0; i < len; i++) {
        written += text[i] < ' ' ? 5 : text[i] == '"' || text[i] == '\\' ? 1 : 0;
    }
    return written;
}

/* Ends soon behind MAX. */
static size_t weigh(const json_t *value, size_t max)
{
    size_t weight = VALUE_BYTES + written_bytes(value);
    size_t index;
    const char *name;
    json_t *item;
    json_array_foreach(value, index, item)
    {
        if (weight > max) {
            return weight;
        }
        weight += weigh(item, max - weight);
    }
    json_object_foreach((json_t *)(uintptr_t)value, name, item)
    {
        weight += strlen(name);
        if (weight > max) {
            return weight;
        }
        weight += weigh(item, max - weight);
    }
    return weight;
}

static int refuse(struct ph_jmap_call *call)
{
    return ph_jmap_refuse(call, "requestTooLarge", "the response is too large: request less data per call");
}

int ph_jmap_spend(struct ph_jmap_call *call, const json_t *value)
{
    size_t *left = &call->request->bytes_left;
    size_t weight = weigh(value, *left);
    if (weight > *left) {
        return refuse(call);
    }
    *left -= weight;
    return PH_OK;
}

int ph_jmap_expect(struct ph_jmap_call *call, const json_t *value)
{
    size_t left = call->request->bytes_left;
    if (call->expected_bytes <= left) {
        call->expected_bytes += weigh(value, left - call->expected_bytes);
    }
    return call->expected_bytes <= left ? PH_OK : refuse(call);
}

bool ph_jmap_is_late(const struct ph_jmap_request *request)
{
    return ph_mono_ms(request->jmap->clock) > request->until_ms;
}

bool ph_jmap_must_stop_reading(struct ph_jmap_request *request)
{
    const uint64_t now_ms = ph_mono_ms(request->jmap->clock);
    if (request->http != NULL && now_ms >= request->polled_ms + POLL_MS) {
        if (ph_http_is_gone(request->http)) {
            return true;
        }
        request->polled_ms = now_ms;
    }
    return now_ms > request->until_ms;
}
