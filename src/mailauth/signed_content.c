/* SPDX-License-Identifier: Apache-2.0 */
#include "mailauth/signed_content.h"

#include <openssl/evp.h>

#include "base/local.h"
#include "mailauth/tags.h"

/* ---- The header ---- */

struct ph_dkim_indexed_field {
    struct ph_bytes whole;
    uint32_t name_len;
    uint32_t used; /* in the first field of a name: how many fields of that name the signature has selected */
};

static struct ph_bytes name_of(const struct ph_dkim_indexed_field *field)
{
    return ph_bytes_first(field->whole, field->name_len);
}

static int compare_names(struct ph_bytes a, struct ph_bytes b)
{
    if (a.len != b.len) {
        return a.len < b.len ? -1 : 1;
    }
    for (size_t i = 0; i < a.len; i++) {
        const int difference = ph_ascii_lower((char)a.ptr[i]) - ph_ascii_lower((char)b.ptr[i]);
        if (difference != 0) {
            return difference;
        }
    }
    return 0;
}

/* Fields of one name are signed from the bottom up (RFC 6376 section 5.4.2). */
static int compare_fields(const void *left, const void *right)
{
    const struct ph_dkim_indexed_field *a = left;
    const struct ph_dkim_indexed_field *b = right;
    const int order = compare_names(name_of(a), name_of(b));
    return order != 0 ? order : (a->whole.ptr < b->whole.ptr) - (a->whole.ptr > b->whole.ptr);
}

void ph_dkim_header_index_init(struct ph_dkim_header_index *index, struct ph_bytes header)
{
    *index = (struct ph_dkim_header_index){0};
    struct ph_header_field field;
    while (ph_header_next(&header, &field)) {
        if (field.name.len > 0) {
            ph_array_push(&index->fields,
                          (struct ph_dkim_indexed_field){field.whole, (uint32_t)field.name.len, 0});
        }
    }
    if (index->fields.count > 1) {
        qsort(index->fields.items, index->fields.count, sizeof *index->fields.items, compare_fields);
    }
}

void ph_dkim_header_index_fini(struct ph_dkim_header_index *index)
{
    ph_array_fini(&index->fields);
}

/* Returns the next unused field called NAME, or an empty view. The signature never selects itself, which is OWN. */
static struct ph_bytes select_field(struct ph_dkim_header_index *index, struct ph_bytes name,
                                    struct ph_bytes own)
{
    struct ph_dkim_indexed_field *fields = index->fields.items;
    const size_t count = index->fields.count;
    size_t first = 0;
    for (size_t end = count; first < end;) {
        const size_t middle = first + (end - first) / 2;
        if (compare_names(name_of(&fields[middle]), name) < 0) {
            first = middle + 1;
        } else {
            end = middle;
        }
    }
    while (first < count && first + fields[first].used < count &&
           ph_bytes_ieq(name_of(&fields[first + fields[first].used]), name)) {
        const struct ph_bytes whole = fields[first + fields[first].used].whole;
        fields[first].used++;
        if (whole.ptr != own.ptr) {
            return whole;
        }
    }
    return PH_BYTES("");
}

/* Appends the canonical form of a field, with a CRLF. */
static void put_field(struct ph_bytes whole, bool is_simple, struct ph_buf *out)
{
    struct ph_header_field field;
    if (!ph_header_next(&whole, &field)) {
        return;
    }
    if (is_simple) {
        const bool has_crlf =
            field.whole.len >= 2 && memcmp(field.whole.ptr + field.whole.len - 2, "\r\n", 2) == 0;
        ph_buf_bytes(out, field.whole);
        ph_buf_str(out, has_crlf ? "" : "\r\n");
    } else {
        ph_dkim_relaxed_field(&field, out);
    }
}

bool ph_dkim_header_hash(struct ph_dkim_header_index *index, const struct ph_dkim_signature_field *field,
                         struct ph_bytes whole, uint8_t out_digest[PH_DKIM_DIGEST_BYTES])
{
    PH_LOCAL_BUF(text, SIZE_MAX / 2); /* each field of the header is added at most once */
    for (size_t i = 0; i < index->fields.count; i++) {
        index->fields.items[i].used = 0;
    }
    for (struct ph_bytes names = field->names; names.len > 0;) {
        put_field(select_field(index, ph_dkim_list_next(&names), whole), field->is_header_simple, &text);
    }
    PH_LOCAL_BUF(own, whole.len);
    const size_t start = (size_t)(field->raw_signature.ptr - whole.ptr);
    ph_buf_bytes(&own, ph_bytes_first(whole, start));
    ph_buf_bytes(&own, ph_bytes_from(whole, start + field->raw_signature.len));
    put_field(ph_buf_view(&own), field->is_header_simple, &text);
    return text.len >= 2 && EVP_Digest(text.ptr, text.len - 2, out_digest, NULL, EVP_sha256(), NULL) == 1;
}

/* ---- The body ---- */

/* Completes the digests of LENGTH from a copy of the hash state. */
static void complete_digests(struct ph_dkim_body_hash *hash, uint64_t length)
{
    hash->next_length = UINT64_MAX;
    for (unsigned i = 0; i < hash->count; i++) {
        struct ph_dkim_body_digest *digest = &hash->digests[i];
        if (!digest->is_done && digest->length == length) {
            EVP_MD_CTX *copy = EVP_MD_CTX_new();
            hash->has_failed = hash->has_failed || copy == NULL ||
                               EVP_MD_CTX_copy_ex(copy, hash->hash) != 1 ||
                               EVP_DigestFinal_ex(copy, digest->bytes, NULL) != 1;
            EVP_MD_CTX_free(copy);
            digest->is_done = true;
        }
        if (!digest->is_done && digest->length < hash->next_length) {
            hash->next_length = digest->length;
        }
    }
}

static void update(struct ph_dkim_body_hash *hash, struct ph_bytes bytes)
{
    hash->has_failed = hash->has_failed || EVP_DigestUpdate(hash->hash, bytes.ptr, bytes.len) != 1;
    hash->length += bytes.len;
}

static void write_canonical(void *ctx, struct ph_bytes bytes)
{
    struct ph_dkim_body_hash *hash = ctx;
    while (hash->next_length - hash->length <= bytes.len) {
        const size_t len = (size_t)(hash->next_length - hash->length);
        update(hash, ph_bytes_first(bytes, len));
        bytes = ph_bytes_from(bytes, len);
        complete_digests(hash, hash->length);
    }
    update(hash, bytes);
}

const struct ph_dkim_body_digest *ph_dkim_body_hash_request(struct ph_dkim_body_hash *hash,
                                                            const struct ph_dkim_signature_field *field)
{
    if (hash->count == 0) {
        hash->body =
            (struct ph_dkim_body){.write = write_canonical, .ctx = hash, .is_simple = field->is_body_simple};
        hash->hash = EVP_MD_CTX_new();
        hash->has_failed = hash->hash == NULL || EVP_DigestInit_ex(hash->hash, EVP_sha256(), NULL) != 1;
    }
    assert(hash->count < PH_DKIM_SIGNATURES_MAX);
    struct ph_dkim_body_digest *digest = &hash->digests[hash->count++];
    digest->length = UINT64_MAX;
    if (field->has_length) {
        digest->length = field->length < UINT64_MAX ? field->length : UINT64_MAX - 1;
    }
    complete_digests(hash, 0);
    return digest;
}

void ph_dkim_body_hash_feed(struct ph_dkim_body_hash *hash, struct ph_bytes piece)
{
    if (hash->count > 0) {
        ph_dkim_body_feed(&hash->body, piece);
    }
}

void ph_dkim_body_hash_end(struct ph_dkim_body_hash *hash)
{
    if (hash->count > 0) {
        ph_dkim_body_end(&hash->body);
        complete_digests(hash, UINT64_MAX);
    }
}

void ph_dkim_body_hash_fini(struct ph_dkim_body_hash *hash)
{
    EVP_MD_CTX_free(hash->hash);
    hash->hash = NULL;
}
