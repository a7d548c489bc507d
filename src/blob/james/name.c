/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A generation that is too high only delays garbage collection, while one that is too low loses mail. So every estimate
 * rounds towards a higher generation.
 */
#include "blob/james/name.h"

#include <stdio.h>

enum {
    DAY_S = 24 * 3600,
    CLOCK_MARGIN_S = 3600, /* our clock may be this far behind James's, even with very short generations */
    DEFAULT_FAMILY = 1,
    RANDOM_UUID_VERSION = 4,
};

/* Consumes a number and the SEPARATOR after it. */
static bool take_number(struct ph_bytes *text, uint8_t separator, uint32_t *out_number)
{
    uint64_t number = 0;
    size_t len = 0;
    while (len < text->len && text->ptr[len] >= '0' && text->ptr[len] <= '9' && number <= INT32_MAX) {
        number = number * 10 + (uint64_t)(text->ptr[len++] - '0');
    }
    if (len == 0 || len == text->len || text->ptr[len] != separator || number > INT32_MAX) {
        return false;
    }
    *out_number = (uint32_t)number;
    *text = ph_bytes_from(*text, len + 1);
    return true;
}

static bool take_generation(struct ph_bytes *text, uint8_t separator, struct ph_james_blob_name *name)
{
    struct ph_bytes rest = *text;
    struct ph_james_blob_name found = {.has_folders = separator == '/'};
    if (!take_number(&rest, separator, &found.family) || !take_number(&rest, separator, &found.generation)) {
        return false;
    }
    *name = found;
    *text = rest;
    return true;
}

static enum ph_james_origin origin_of(struct ph_bytes rest, bool has_folders)
{
    char plain[PH_BLOB_ID_TEXT_MAX];
    size_t len = 0;
    for (size_t i = 0; i < rest.len; i++) {
        if (!has_folders || rest.ptr[i] != '/') {
            plain[len++] = (char)rest.ptr[i];
        }
    }
    struct ph_uuid uuid;
    if (len != PH_UUID_TEXT_LEN || ph_uuid_parse(ph_bytes_of(plain, len), &uuid) != PH_OK) {
        return PH_JAMES_HASHED;
    }
    if (ph_uuid_is_time(&uuid)) {
        return PH_JAMES_OURS;
    }
    return uuid.b[6] >> 4 == RANDOM_UUID_VERSION ? PH_JAMES_RANDOM : PH_JAMES_HASHED;
}

struct ph_james_blob_name ph_james_blob_name_parse(const struct ph_blob_id *id)
{
    char space[PH_BLOB_ID_TEXT_MAX + 1];
    struct ph_bytes text = ph_blob_id_format(id, space);
    struct ph_james_blob_name name = {0};
    if (!take_generation(&text, '_', &name)) {
        (void)take_generation(&text, '/', &name);
    }
    name.origin = origin_of(text, name.has_folders);
    return name;
}

/* GENERATION at UNIX_S means that a generation lasts longer than UNIX_S / (GENERATION + 1). James's setting is in days by
 * default, so the lowest whole number of days that fits is taken, if there is one. */
static void estimate_duration(struct ph_james_scheme *scheme, uint32_t generation, uint64_t unix_s)
{
    const uint64_t generations = (uint64_t)generation + 1;
    const uint64_t whole_days_s = (unix_s / generations / DAY_S + 1) * DAY_S;
    const bool fits = unix_s / whole_days_s == generation;
    scheme->span_s = fits ? whole_days_s : unix_s;
    scheme->span_generations = fits ? 1 : generations;
}

void ph_james_scheme_learn(struct ph_james_scheme *scheme, const struct ph_james_blob_name *name,
                           uint64_t unix_s)
{
    const bool is_from_james = name->origin != PH_JAMES_OURS;
    const bool is_better = is_from_james == scheme->is_from_james ? unix_s > scheme->seen_s : is_from_james;
    if (name->family == 0 || !is_better) {
        return;
    }
    *scheme = (struct ph_james_scheme){.family = name->family,
                                       .has_folders = name->has_folders,
                                       .is_from_james = is_from_james,
                                       .seen_s = unix_s};
    if (is_from_james) {
        estimate_duration(scheme, name->generation, unix_s);
    }
}

uint32_t ph_james_scheme_generation(const struct ph_james_scheme *scheme, uint64_t unix_s)
{
    const uint64_t at_s = (unix_s > scheme->seen_s ? unix_s : scheme->seen_s) + CLOCK_MARGIN_S;
    uint64_t product;
    if (scheme->span_s == 0 || __builtin_mul_overflow(at_s, scheme->span_generations, &product) ||
        product / scheme->span_s > PH_JAMES_GENERATION_MAX) {
        return PH_JAMES_GENERATION_MAX;
    }
    return (uint32_t)(product / scheme->span_s);
}

struct ph_blob_id ph_james_scheme_id(const struct ph_james_scheme *scheme, const struct ph_uuid *uuid)
{
    char text[PH_UUID_TEXT_LEN + 1];
    ph_uuid_format(uuid, text);
    const uint32_t family = scheme->family == 0 ? DEFAULT_FAMILY : scheme->family;
    const uint32_t generation = ph_james_scheme_generation(scheme, ph_uuid_unix_us(uuid) / 1000000);
    struct ph_blob_id id = {0};
    int len = scheme->has_folders ? snprintf(id.text, sizeof id.text, "%u/%u/%c/%c/%s", family, generation,
                                             text[0], text[1], text + 2)
                                  : snprintf(id.text, sizeof id.text, "%u_%u_%s", family, generation, text);
    id.text_len = (uint8_t)len;
    return id;
}
