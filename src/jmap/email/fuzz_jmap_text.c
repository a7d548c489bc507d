/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Any text as credentials, as the id of a blob, as types to be pushed, and as the date and the keys of a subscription: what was taken is within its bounds,
 * and is written and taken the same way again.
 */
#include <stdlib.h>

#include "base/date_split.h"
#include "base/rfc3339.h"
#include "jmap/blob/blobs.h"
#include "jmap/push/push.h"
#include "jmap/push/subscription.h"
#include "jmap/push/watch.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(bool holds)
{
    if (!holds) {
        abort();
    }
}

static void try_authorization(const char *text)
{
    struct ph_jmap_authorization said;
    struct ph_jmap_authorization again;
    struct ph_error err = {0};
    int result = ph_jmap_authorization_parse(text, &said, &err);
    if (result != PH_OK) {
        check((result == PH_EDENIED || result == PH_EINVALID) && said.decoded.ptr == NULL);
        return;
    }
    struct ph_buf field = PH_BUF(SIZE_MAX);
    ph_buf_str(&field, said.is_token ? "Bearer " : "Basic ");
    if (said.is_token) {
        check(said.user.len == 0 && said.decoded.ptr == NULL);
        ph_buf_bytes(&field, said.secret);
    } else {
        check(said.user.len + 1 + said.secret.len == said.decoded.len);
        check(ph_bytes_find(said.user, ':') == said.user.len);
        ph_base64_encode(ph_buf_view(&said.decoded), &field);
    }
    check(ph_jmap_authorization_parse(ph_buf_cstr(&field), &again, &err) == PH_OK);
    check(ph_bytes_eq(said.user, again.user) && ph_bytes_eq(said.secret, again.secret));
    ph_buf_wipe(&said.decoded);
    ph_buf_wipe(&again.decoded);
    ph_buf_fini(&field);
}

static void try_way(const struct ph_jmap_way *way)
{
    struct ph_jmap_way again;
    struct ph_buf text = PH_BUF(SIZE_MAX);
    check(way->count > 0 && way->count <= PH_JMAP_WAY_MAX);
    for (unsigned i = 0; i < way->count; i++) {
        check(way->numbers[i] > 0);
        ph_buf_printf(&text, "%c%u", i == 0 ? '_' : '-', way->numbers[i]);
    }
    struct ph_bytes rest = ph_buf_view(&text);
    check(ph_jmap_way_next(&rest, &again) && rest.len == 0 && again.count == way->count);
    check(memcmp(again.numbers, way->numbers, way->count * sizeof way->numbers[0]) == 0);
    ph_buf_fini(&text);
}

static void try_blob_id(const char *text)
{
    struct ph_jmap_blob_id id;
    struct ph_jmap_way way;
    char written[PH_JMAP_BLOB_ID_BYTES];
    if (!ph_jmap_blob_id_parse(text, &id)) {
        return;
    }
    ph_jmap_message_blob_id(&id.message, written);
    written[0] = id.is_upload ? 'u' : 'm';
    check(ph_bytes_istarts(ph_bytes_str(text), ph_bytes_str(written)));
    check(strlen(written) + id.ways.len == strlen(text));
    for (size_t before = id.ways.len; ph_jmap_way_next(&id.ways, &way); before = id.ways.len) {
        check(id.ways.len < before);
        try_way(&way);
    }
}

static void try_types(struct ph_bytes text)
{
    size_t comma = ph_bytes_find(text, ',');
    unsigned types = ph_jmap_push_types(text);
    check(types <= PH_JMAP_WATCHED_ALL);
    check(types == (ph_jmap_find_watched(ph_bytes_first(text, comma)) |
                    ph_jmap_push_types(ph_bytes_from(text, comma + 1))));
}

static void try_date(const char *text)
{
    const int64_t day_ms = 86400000;
    const int64_t first_ms = INT64_C(-62167219200000); /* of the year 0 */
    const int64_t last_ms = INT64_C(253402300799000);  /* of the year 9999 */
    int64_t ms[2];
    int zone[2];
    char written[PH_RFC3339_BYTES];
    if (ph_rfc3339_parse(text, &ms[0], &zone[0]) && ms[0] > first_ms + day_ms && ms[0] < last_ms - day_ms) {
        ph_rfc3339_format(ms[0], zone[0], written);
        check(ph_rfc3339_parse(written, &ms[1], &zone[1]));
        check(ms[1] == ph_date_seconds(ms[0]) * 1000 && zone[1] == zone[0]);
    }
}

/* "p256dh auth" */
static void try_keys(struct ph_bytes text)
{
    struct ph_web_push_keys keys;
    struct ph_bytes first = ph_bytes_next_word(&text);
    json_t *kept = json_pack("{s:o, s:o}", "p256dh", ph_jmap_text(first), "auth", ph_jmap_text(text));
    if (ph_jmap_subscription_keys(kept, &keys)) {
        check(first.len * 3 / 4 >= sizeof keys.p256dh && text.len * 3 / 4 >= sizeof keys.auth);
    }
    json_decref(kept);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = ph_bytes_dup(ph_bytes_of(data, size));
    try_authorization(text);
    try_blob_id(text);
    try_types(ph_bytes_of(data, size));
    try_date(text);
    try_keys(ph_bytes_of(data, size));
    free(text);
    return 0;
}
