/* SPDX-License-Identifier: Apache-2.0 */
#include "db/cassandra/profile_text.h"

#include <stdio.h>
#include <string.h>

#include "db/format.h"

#define FORMAT_PREFIX "format-"
#define ENCRYPTED "encrypted"

struct ph_cassandra_profile_text ph_cassandra_profile_parse(struct ph_bytes value)
{
    struct ph_cassandra_profile_text text = {.name = ph_bytes_first(value, ph_bytes_find(value, '/'))};
    for (struct ph_bytes rest = ph_bytes_from(value, text.name.len); rest.len > 0;) {
        rest = ph_bytes_from(rest, 1);
        const struct ph_bytes word = ph_bytes_first(rest, ph_bytes_find(rest, '/'));
        uint64_t format = 0;
        if (ph_bytes_starts(word, PH_BYTES(FORMAT_PREFIX)) &&
            ph_bytes_to_u64(ph_bytes_from(word, strlen(FORMAT_PREFIX)), &format)) {
            text.format = format;
        }
        text.is_encrypted |= ph_bytes_eq(word, PH_BYTES(ENCRYPTED));
        rest = ph_bytes_from(rest, word.len);
    }
    return text;
}

void ph_cassandra_profile_format(const char *name, bool is_encrypted, char out[PH_CASSANDRA_PROFILE_TEXT_MAX])
{
    (void)snprintf(out, PH_CASSANDRA_PROFILE_TEXT_MAX, "%s/" FORMAT_PREFIX "%d%s", name, PH_DB_FORMAT,
                   is_encrypted ? "/" ENCRYPTED : "");
}
