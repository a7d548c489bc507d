/* SPDX-License-Identifier: Apache-2.0 */
/* The parser for DMARC policy records (RFC 9989, sections 4.7 and 4.8). It is pure and takes linear time. */
#include "mailauth/dmarc.h"

enum { URI_MAX = 1024, FAILURE_OPTIONS_MAX = 16 };

enum tag { TAG_P, TAG_SP, TAG_NP, TAG_PSD, TAG_ADKIM, TAG_ASPF, TAG_T, TAG_PCT, TAG_FO, TAG_RUA, TAG_COUNT };

struct tags {
    bool has[TAG_COUNT];
    struct ph_bytes value[TAG_COUNT];
};

const char *ph_dmarc_policy_name(enum ph_dmarc_policy policy)
{
    static const char *const names[] = {[PH_DMARC_POLICY_NONE] = "none",
                                        [PH_DMARC_POLICY_QUARANTINE] = "quarantine",
                                        [PH_DMARC_POLICY_REJECT] = "reject"};
    return names[policy];
}

/* Takes the text before SEPARATOR off *REST, and returns it trimmed. */
static struct ph_bytes take_item(struct ph_bytes *rest, uint8_t separator)
{
    const struct ph_bytes item = ph_bytes_first(*rest, ph_bytes_find(*rest, separator));
    *rest = ph_bytes_from(*rest, item.len + 1);
    return ph_bytes_trim(item);
}

/* Keeps the first value of a repeated tag. */
static void split_tags(struct ph_bytes rest, struct tags *tags)
{
    static const char *const names[TAG_COUNT] = {
        [TAG_P] = "p",       [TAG_SP] = "sp", [TAG_NP] = "np",   [TAG_PSD] = "psd", [TAG_ADKIM] = "adkim",
        [TAG_ASPF] = "aspf", [TAG_T] = "t",   [TAG_PCT] = "pct", [TAG_FO] = "fo",   [TAG_RUA] = "rua",
    };
    while (rest.len > 0) {
        struct ph_bytes item = take_item(&rest, ';');
        const struct ph_bytes name = take_item(&item, '=');
        for (size_t i = 0; i < TAG_COUNT; i++) {
            if (!tags->has[i] && ph_bytes_ieq(name, ph_bytes_str(names[i]))) {
                tags->has[i] = true;
                tags->value[i] = ph_bytes_trim(item);
            }
        }
    }
}

static bool parse_policy(struct ph_bytes value, enum ph_dmarc_policy *out_policy)
{
    for (enum ph_dmarc_policy policy = PH_DMARC_POLICY_NONE; policy <= PH_DMARC_POLICY_REJECT; policy++) {
        if (ph_bytes_ieq(value, ph_bytes_str(ph_dmarc_policy_name(policy)))) {
            *out_policy = policy;
            return true;
        }
    }
    return false;
}

static bool parse_policies(const struct tags *tags, struct ph_dmarc_record *record)
{
    if (!parse_policy(tags->value[TAG_P], &record->p)) {
        return false;
    }
    record->sp = record->p;
    if (tags->has[TAG_SP] && !parse_policy(tags->value[TAG_SP], &record->sp)) {
        return false;
    }
    record->np = record->sp;
    return !tags->has[TAG_NP] || parse_policy(tags->value[TAG_NP], &record->np);
}

/* Reports whether TEXT is not empty and has only characters of SET, in either case. */
static bool consists_of(struct ph_bytes text, const char *set)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] == '\0' || strchr(set, ph_ascii_lower((char)text.ptr[i])) == NULL) {
            return false;
        }
    }
    return text.len > 0;
}

#define LETTERS "abcdefghijklmnopqrstuvwxyz"

static bool is_uri(struct ph_bytes text)
{
    const size_t colon = ph_bytes_find(text, ':');
    return text.len <= URI_MAX && consists_of(ph_bytes_first(text, 1), LETTERS) &&
           consists_of(ph_bytes_first(text, colon), LETTERS "0123456789+-.") &&
           consists_of(ph_bytes_from(text, colon + 1), LETTERS "0123456789-._~:/?#[]@$&'()*+=%");
}

static void parse_uris(struct ph_bytes rest, struct ph_arena *arena, struct ph_dmarc_record *record)
{
    while (rest.len > 0 && record->rua_count < PH_DMARC_RUA_MAX) {
        struct ph_bytes item = take_item(&rest, ',');
        const struct ph_bytes uri = take_item(&item, '!');
        if (is_uri(uri)) {
            record->rua[record->rua_count++] = ph_arena_strdup(arena, uri);
        }
    }
}

bool ph_dmarc_record_parse(struct ph_bytes text, struct ph_arena *arena, struct ph_dmarc_record *out_record)
{
    struct ph_bytes version = take_item(&text, ';');
    if (!ph_bytes_ieq(take_item(&version, '='), PH_BYTES("v")) ||
        !ph_bytes_eq(ph_bytes_trim(version), PH_BYTES("DMARC1"))) {
        return false;
    }
    struct tags tags = {0};
    split_tags(text, &tags);
    struct ph_dmarc_record record = {
        .has_policy = true,
        .is_dkim_strict = ph_bytes_ieq(tags.value[TAG_ADKIM], PH_BYTES("s")),
        .is_spf_strict = ph_bytes_ieq(tags.value[TAG_ASPF], PH_BYTES("s")),
        .is_testing = ph_bytes_ieq(tags.value[TAG_T], PH_BYTES("y")),
        .percent = 100,
        .failure_options = "0",
    };
    if (ph_bytes_ieq(tags.value[TAG_PSD], PH_BYTES("y"))) {
        record.psd = PH_DMARC_PSD_YES;
    } else if (ph_bytes_ieq(tags.value[TAG_PSD], PH_BYTES("n"))) {
        record.psd = PH_DMARC_PSD_NO;
    }
    uint64_t percent = 0;
    if (!tags.has[TAG_T] && ph_bytes_to_u64(tags.value[TAG_PCT], &percent) && percent <= 100) {
        record.percent = (unsigned)percent;
    }
    if (tags.value[TAG_FO].len <= FAILURE_OPTIONS_MAX && consists_of(tags.value[TAG_FO], "01ds:")) {
        record.failure_options = ph_arena_strdup(arena, tags.value[TAG_FO]);
    }
    parse_uris(tags.value[TAG_RUA], arena, &record);
    if (!parse_policies(&tags, &record)) {
        record.p = record.sp = record.np = PH_DMARC_POLICY_NONE; /* section 4.10.1 */
        record.has_policy = record.rua_count > 0;
    }
    *out_record = record;
    return true;
}
