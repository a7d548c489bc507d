/* SPDX-License-Identifier: Apache-2.0 */
#include "app/cli/output/readable.h"

#include <stdio.h>
#include <string.h>

struct ph_readable ph_readable_size(uint64_t bytes)
{
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
    double number = (double)bytes;
    size_t unit = 0;
    for (; number >= 1023.5; unit++) {
        number /= 1024;
    }
    struct ph_readable size;
    (void)snprintf(size.text, sizeof size.text, "%.*f %s", unit > 0 && number < 9.95 ? 1 : 0, number,
                   units[unit]);
    return size;
}

static bool contains(struct ph_bytes name, const char *part)
{
    return memmem(name.ptr, name.len, part, strlen(part)) != NULL;
}

/* A limit is a string, because it can also be a word such as "none". */
bool ph_readable_is_size(struct ph_bytes name, const json_t *value, uint64_t *out_bytes)
{
    if (!contains(name, "bytes")) {
        return false;
    }
    *out_bytes = (uint64_t)json_integer_value(value);
    return json_is_string(value) ? ph_bytes_to_u64(ph_bytes_str(json_string_value(value)), out_bytes)
                                 : json_is_integer(value) && json_integer_value(value) >= 0;
}

struct ph_readable ph_readable_suffix(const char *name, const json_t *value)
{
    struct ph_readable suffix = {""};
    uint64_t bytes = 0;
    if (ph_readable_is_size(ph_bytes_str(name), value, &bytes) && bytes >= 1024) {
        (void)snprintf(suffix.text, sizeof suffix.text, " (%.32s)", ph_readable_size(bytes).text);
    }
    return suffix;
}

struct ph_readable ph_readable_heading(struct ph_bytes name)
{
    static const char *const headings[][2] = {
        {"bytes", "size"},
        {"bytes_max", "size limit"},
        {"bytes_limit", "size limit"},
        {"bytes_in", "received"},
        {"bytes_out", "sent"},
        {"messages_max", "message limit"},
        {"messages_limit", "message limit"},
        {"componentName", "component"},
        {"taskId", "id"},
        {"submitDate", "submitted"},
        {"executedOn", "server"},
    };
    for (size_t i = 0; i < sizeof headings / sizeof headings[0]; i++) {
        if (ph_bytes_eq(name, ph_bytes_str(headings[i][0]))) {
            name = ph_bytes_str(headings[i][1]);
            break;
        }
    }
    struct ph_readable heading;
    (void)snprintf(heading.text, sizeof heading.text, "%.*s", (int)name.len, (const char *)name.ptr);
    for (char *at = strchr(heading.text, '_'); at != NULL; at = strchr(at, '_')) {
        *at = ' ';
    }
    return heading;
}
