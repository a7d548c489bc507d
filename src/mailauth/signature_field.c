/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A signature that cannot be interpreted is `neutral`; one that is understood but unacceptable is `permerror`
 * (RFC 8601 section 2.7.1). A timestamp in the future is accepted, because it only shows that the signer's clock is wrong.
 */
#include "mailauth/signature_field.h"

#include "base/local.h"
#include "mailauth/record.h"
#include "mailauth/tags.h"
#include "mime/transfer.h"

enum { LABEL_MAX = 63, UTF8_NAME_MAX = 1024, IDENTITY_MAX = 320, ALGORITHM_MAX = 32, PREFIX_BYTES = 8 };

static bool is_dns_name(const char *name)
{
    size_t label_len = 0;
    for (const char *at = name; *at != '\0'; at++) {
        if (*at == '.' && label_len > 0) {
            label_len = 0;
        } else if ((!ph_dkim_is_alphanumeric((uint8_t)*at) && *at != '-' && *at != '_') ||
                   ++label_len > LABEL_MAX) {
            return false;
        }
    }
    return label_len > 0 && strlen(name) <= PH_DKIM_NAME_MAX;
}

/* Converts a domain or selector to A-labels (RFC 8616 section 5). Returns an empty text if it is malformed. */
static const char *ascii_name(struct ph_bytes text, struct ph_arena *arena)
{
    const char *name = "";
    const bool is_valid = text.len <= UTF8_NAME_MAX && ph_bytes_find(text, '\0') == text.len &&
                          ph_dkim_ascii_domain(text, arena, &name, NULL) == PH_OK && is_dns_name(name);
    return is_valid ? name : "";
}

static const char *ascii_domain(struct ph_bytes text, struct ph_arena *arena)
{
    char *domain = ph_arena_strdup(arena, ph_bytes_str(ascii_name(text, arena)));
    for (char *at = domain; *at != '\0'; at++) {
        *at = ph_ascii_lower(*at);
    }
    return domain;
}

/* Copies up to MAX characters of TEXT, without white space. Returns an empty text if one is unsafe in a header field. */
static const char *safe_text(struct ph_bytes text, size_t max, struct ph_arena *arena)
{
    char *copy = ph_arena_zalloc(arena, max + 1);
    size_t len = 0;
    for (size_t i = 0; i < text.len && len < max; i++) {
        const uint8_t c = text.ptr[i];
        if (ph_dkim_is_white(c)) {
            continue;
        }
        if (c < '!' || c > '~' || strchr("\"\\()", c) != NULL) {
            return "";
        }
        copy[len++] = (char)c;
    }
    return copy;
}

static struct ph_dkim_result describe(const struct ph_dkim_tags *tags, struct ph_arena *arena)
{
    return (struct ph_dkim_result){
        .reason = "",
        .domain = ascii_domain(ph_dkim_tags_value(tags, "d", ""), arena),
        .selector = ascii_name(ph_dkim_tags_value(tags, "s", ""), arena),
        .identity = safe_text(ph_dkim_tags_value(tags, "i", ""), IDENTITY_MAX, arena),
        .algorithm = safe_text(ph_dkim_tags_value(tags, "a", ""), ALGORITHM_MAX, arena),
        .signature = safe_text(ph_dkim_tags_value(tags, "b", ""), PREFIX_BYTES, arena),
    };
}

static bool has_required_tags(const struct ph_dkim_tags *tags, struct ph_dkim_result *result)
{
    static const struct {
        const char *name;
        const char *reason;
    } required[] = {
        {"v", "the v tag is missing"}, {"a", "the a tag is missing"},   {"b", "the b tag is missing"},
        {"d", "the d tag is missing"}, {"bh", "the bh tag is missing"}, {"h", "the h tag is missing"},
        {"s", "the s tag is missing"},
    };
    for (size_t i = 0; i < sizeof required / sizeof required[0]; i++) {
        if (ph_dkim_tags_value(tags, required[i].name, "").len == 0) {
            return ph_dkim_refuse(result, PH_DKIM_NEUTRAL, required[i].reason);
        }
    }
    return true;
}

static bool parse_methods(const struct ph_dkim_tags *tags, struct ph_dkim_signature_field *field,
                          struct ph_dkim_result *result)
{
    const struct ph_bytes algorithm = ph_dkim_tags_value(tags, "a", "");
    const struct ph_bytes both = ph_dkim_tags_value(tags, "c", "simple");
    const struct ph_bytes header = ph_bytes_first(both, ph_bytes_find(both, '/'));
    const struct ph_bytes body =
        header.len == both.len ? PH_BYTES("simple") : ph_bytes_from(both, header.len + 1);
    if (!ph_bytes_eq(ph_dkim_tags_value(tags, "v", ""), PH_BYTES("1"))) {
        return ph_dkim_refuse(result, PH_DKIM_NEUTRAL, "unknown version");
    }
    if (ph_bytes_ieq(algorithm, PH_BYTES("rsa-sha1"))) {
        return ph_dkim_refuse(result, PH_DKIM_PERMERROR, "rsa-sha1 is obsolete");
    }
    if (!ph_bytes_has_word(PH_BYTES("rsa-sha256 ed25519-sha256"), algorithm) ||
        ph_dkim_algorithm_parse(algorithm, &field->algorithm, NULL) != PH_OK) {
        return ph_dkim_refuse(result, PH_DKIM_NEUTRAL, "unknown algorithm");
    }
    if (!ph_bytes_has_word(PH_BYTES("simple relaxed"), header) ||
        !ph_bytes_has_word(PH_BYTES("simple relaxed"), body)) {
        return ph_dkim_refuse(result, PH_DKIM_NEUTRAL, "unknown canonicalization");
    }
    if (!ph_dkim_list_has(ph_dkim_tags_value(tags, "q", "dns/txt"), "dns/txt")) {
        return ph_dkim_refuse(result, PH_DKIM_NEUTRAL, "unknown query method");
    }
    field->is_header_simple = ph_bytes_ieq(header, PH_BYTES("simple"));
    field->is_body_simple = ph_bytes_ieq(body, PH_BYTES("simple"));
    return true;
}

/* Leaves *OUT_NUMBER unchanged if there is no such tag. A number that is too large becomes UINT64_MAX. */
static bool parse_number(const struct ph_dkim_tags *tags, const char *name, uint64_t *out_number)
{
    const struct ph_dkim_tag *tag = ph_dkim_tags_find(tags, name);
    if (tag == NULL) {
        return true;
    }
    for (size_t i = 0; i < tag->value.len; i++) {
        if (tag->value.ptr[i] < '0' || tag->value.ptr[i] > '9') {
            return false;
        }
    }
    if (!ph_bytes_to_u64(tag->value, out_number)) {
        *out_number = UINT64_MAX;
    }
    return tag->value.len > 0;
}

static bool parse_numbers(const struct ph_dkim_tags *tags, uint64_t unix_seconds,
                          struct ph_dkim_signature_field *field, struct ph_dkim_result *result)
{
    uint64_t created = 0;
    uint64_t expires = UINT64_MAX;
    field->has_length = ph_dkim_tags_find(tags, "l") != NULL;
    if (!parse_number(tags, "l", &field->length) || !parse_number(tags, "t", &created) ||
        !parse_number(tags, "x", &expires)) {
        return ph_dkim_refuse(result, PH_DKIM_NEUTRAL, "the l, t or x tag is not a number");
    }
    if (expires < unix_seconds || expires < created) {
        return ph_dkim_refuse(result, PH_DKIM_PERMERROR, "the signature has expired");
    }
    return true;
}

static bool decode(struct ph_bytes text, size_t max, struct ph_arena *arena, struct ph_bytes *out_bytes)
{
    PH_LOCAL_BUF(bytes, max);
    const bool is_valid = ph_dkim_base64_decode(text, &bytes) && bytes.len > 0;
    *out_bytes = is_valid ? ph_arena_bytes(arena, ph_buf_view(&bytes)) : PH_BYTES("");
    return is_valid;
}

static bool parse_hashes(const struct ph_dkim_tags *tags, struct ph_arena *arena,
                         struct ph_dkim_signature_field *field, struct ph_dkim_result *result)
{
    const struct ph_dkim_tag *signature = ph_dkim_tags_find(tags, "b");
    if (signature == NULL || !decode(signature->value, PH_DKIM_RSA_BITS_MAX / 8, arena, &field->signature) ||
        !decode(ph_dkim_tags_value(tags, "bh", ""), PH_DKIM_DIGEST_BYTES, arena, &field->body_hash)) {
        return ph_dkim_refuse(result, PH_DKIM_NEUTRAL, "the b or bh tag is malformed or too long");
    }
    field->raw_signature = signature->raw;
    field->names = ph_dkim_tags_value(tags, "h", "");
    return ph_dkim_list_has(field->names, "from") ||
           ph_dkim_refuse(result, PH_DKIM_PERMERROR, "the From field is not signed");
}

/* Returns the domain of an i= tag, which is in DKIM-Quoted-Printable, or an empty text. */
static const char *identity_domain(struct ph_bytes identity, struct ph_arena *arena)
{
    PH_LOCAL_BUF(encoded, UTF8_NAME_MAX);
    PH_LOCAL_BUF(decoded, (size_t)2 * UTF8_NAME_MAX);
    for (size_t i = 0; i < identity.len; i++) {
        ph_buf_append(&encoded, identity.ptr + i, ph_dkim_is_white(identity.ptr[i]) ? 0 : 1);
    }
    struct ph_transfer transfer;
    ph_transfer_init(&transfer, PH_BYTES("quoted-printable"));
    ph_transfer_feed(&transfer, ph_buf_view(&encoded), &decoded);
    ph_transfer_finish(&transfer, &decoded);
    size_t start = encoded.has_overflowed ? 0 : decoded.len;
    while (start > 0 && decoded.ptr[start - 1] != '@') {
        start--;
    }
    return start == 0 ? "" : ascii_domain(ph_bytes_from(ph_buf_view(&decoded), start), arena);
}

static bool is_subdomain(const char *name, const char *parent)
{
    const size_t len = strlen(name);
    const size_t parent_len = strlen(parent);
    return len > parent_len && name[len - parent_len - 1] == '.' &&
           strcmp(name + len - parent_len, parent) == 0;
}

static bool parse_names(const struct ph_dkim_tags *tags, struct ph_arena *arena,
                        struct ph_dkim_signature_field *field, struct ph_dkim_result *result)
{
    field->key_name = ph_arena_printf(arena, "%s._domainkey.%s", result->selector, result->domain);
    if (!is_dns_name(field->key_name)) {
        return ph_dkim_refuse(result, PH_DKIM_NEUTRAL, "the d or s tag is malformed");
    }
    const struct ph_dkim_tag *identity = ph_dkim_tags_find(tags, "i");
    const char *domain = identity == NULL ? result->domain : identity_domain(identity->value, arena);
    field->has_subdomain_identity = is_subdomain(domain, result->domain);
    return field->has_subdomain_identity || strcmp(domain, result->domain) == 0 ||
           ph_dkim_refuse(result, PH_DKIM_PERMERROR, "the i tag is not within the signing domain");
}

bool ph_dkim_signature_field_parse(struct ph_bytes value, uint64_t unix_seconds, struct ph_arena *arena,
                                   struct ph_dkim_signature_field *out_field,
                                   struct ph_dkim_result *out_result)
{
    struct ph_dkim_tags tags;
    const bool is_well_formed = ph_dkim_tags_parse(value, &tags);
    *out_field = (struct ph_dkim_signature_field){0};
    *out_result = describe(&tags, arena);
    if (!is_well_formed) {
        return ph_dkim_refuse(out_result, PH_DKIM_NEUTRAL, "a tag is malformed or repeated");
    }
    return has_required_tags(&tags, out_result) && parse_methods(&tags, out_field, out_result) &&
           parse_names(&tags, arena, out_field, out_result) &&
           parse_hashes(&tags, arena, out_field, out_result) &&
           parse_numbers(&tags, unix_seconds, out_field, out_result);
}
