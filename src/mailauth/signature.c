/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The signature has no l= tag, which would allow appended text, and no x= tag, because a message can wait in queues
 * for days. The signed fields are hashed once; each key continues from a copy of that hash state.
 */
#include "mailauth/signature.h"

#include <inttypes.h>
#include <openssl/evp.h>

#include "base/local.h"
#include "base/mem.h"
#include "mailauth/canonical.h"

enum { COLUMNS_MAX = 78, INSTANCES_MAX = 8, STAGE_BYTES = 2048, DIRECT_BYTES = 256 };

/* RFC 6376 section 5.4.1, the MIME fields, and the fields that RFC 8058 requires. Trace fields are left out. */
static const char *const signed_names[] = {
    "from",
    "sender",
    "reply-to",
    "to",
    "cc",
    "subject",
    "date",
    "message-id",
    "in-reply-to",
    "references",
    "mime-version",
    "content-type",
    "content-transfer-encoding",
    "content-disposition",
    "auto-submitted",
    "resent-date",
    "resent-from",
    "resent-sender",
    "resent-to",
    "resent-cc",
    "resent-message-id",
    "list-id",
    "list-help",
    "list-subscribe",
    "list-unsubscribe",
    "list-unsubscribe-post",
    "list-post",
    "list-owner",
    "list-archive",
};
enum { NAME_COUNT = sizeof signed_names / sizeof signed_names[0], FROM = 0 };

struct ph_dkim_message {
    struct ph_header_end header_end;
    struct ph_buf header;
    struct ph_dkim_body body;
    EVP_MD_CTX *hash; /* of the body; after ph_dkim_message_end, of the signed fields */
    bool has_failed;
    uint8_t body_digest[PH_DKIM_DIGEST_BYTES];
    unsigned listed[NAME_COUNT]; /* how often each name appears in h= */
    size_t staged;
    uint8_t
        stage[STAGE_BYTES]; /* collects short runs, for which a call into OpenSSL costs more than the hash */
};

/* ---- Hashing ---- */

static void hash(struct ph_dkim_message *message, struct ph_bytes bytes)
{
    message->has_failed = message->has_failed || EVP_DigestUpdate(message->hash, bytes.ptr, bytes.len) != 1;
}

static void start_hash(struct ph_dkim_message *message)
{
    message->has_failed = message->has_failed || message->hash == NULL ||
                          EVP_DigestInit_ex(message->hash, EVP_sha256(), NULL) != 1;
}

static void flush_stage(struct ph_dkim_message *message)
{
    hash(message, ph_bytes_of(message->stage, message->staged));
    message->staged = 0;
}

static void hash_body(void *ctx, struct ph_bytes bytes)
{
    struct ph_dkim_message *message = ctx;
    if (bytes.len >= DIRECT_BYTES || bytes.len > STAGE_BYTES - message->staged) {
        flush_stage(message);
        hash(message, bytes);
        return;
    }
    memcpy(message->stage + message->staged, bytes.ptr, bytes.len);
    message->staged += bytes.len;
}

struct ph_dkim_message *ph_dkim_message_new(size_t header_max_bytes)
{
    struct ph_dkim_message *message = ph_zalloc(sizeof *message);
    message->header = PH_BUF(header_max_bytes);
    message->body = (struct ph_dkim_body){.write = hash_body, .ctx = message};
    message->hash = EVP_MD_CTX_new();
    start_hash(message);
    return message;
}

void ph_dkim_message_free(struct ph_dkim_message **message)
{
    if (*message != NULL) {
        EVP_MD_CTX_free((*message)->hash);
        ph_buf_fini(&(*message)->header);
        free(*message);
        *message = NULL;
    }
}

void ph_dkim_message_feed(struct ph_dkim_message *message, struct ph_bytes piece)
{
    const uint64_t before = message->header_end.offset;
    ph_header_end_feed(&message->header_end, piece);
    const size_t of_header = (size_t)(message->header_end.offset - before);
    ph_buf_bytes(&message->header, ph_bytes_first(piece, of_header));
    ph_dkim_body_feed(&message->body, ph_bytes_from(piece, of_header));
}

/* Hashes the fields of each signed name from the bottom up (RFC 6376 section 5.4.2), at most INSTANCES_MAX of them. */
static void hash_fields(struct ph_dkim_message *message)
{
    struct ph_bytes last[NAME_COUNT][INSTANCES_MAX]; /* a ring for each name */
    size_t counts[NAME_COUNT] = {0};
    struct ph_header_field field;
    for (struct ph_bytes rest = ph_buf_view(&message->header); ph_header_next(&rest, &field);) {
        for (size_t i = 0; i < NAME_COUNT; i++) {
            if (ph_header_is(&field, ph_bytes_str(signed_names[i]))) {
                last[i][counts[i]++ % INSTANCES_MAX] = field.whole;
                break;
            }
        }
    }
    PH_LOCAL_BUF(canonical, message->header.len + 2);
    for (size_t i = 0; i < NAME_COUNT; i++) {
        while (message->listed[i] < counts[i] && message->listed[i] < INSTANCES_MAX) {
            struct ph_bytes whole = last[i][(counts[i] - ++message->listed[i]) % INSTANCES_MAX];
            ph_header_next(&whole, &field);
            ph_dkim_relaxed_field(&field, &canonical);
        }
    }
    /* Listing From once more than it occurs breaks the signature if another From is added (section 8.15). */
    message->listed[FROM] += counts[FROM] <= INSTANCES_MAX ? 1 : 0;
    hash(message, ph_buf_view(&canonical));
}

int ph_dkim_message_end(struct ph_dkim_message *message, struct ph_error *err)
{
    if (message->header.has_overflowed) {
        return ph_fail(err, PH_ELIMIT, "the header is too large for a DKIM signature");
    }
    ph_dkim_body_end(&message->body);
    flush_stage(message);
    message->has_failed =
        message->has_failed || EVP_DigestFinal_ex(message->hash, message->body_digest, NULL) != 1;
    start_hash(message);
    hash_fields(message);
    return message->has_failed ? ph_fail(err, PH_EUNAVAILABLE, "cannot hash the message for DKIM") : PH_OK;
}

/* ---- The field ---- */

struct field {
    struct ph_buf text;
    size_t line_start;
};

static void fold(struct field *field)
{
    ph_buf_str(&field->text, "\r\n\t");
    field->line_start = field->text.len - 1;
}

/* Appends SEPARATOR and the three parts of a word, or folds instead of the separator if the line would be too long. */
static void put(struct field *field, const char *separator, const char *start, const char *value,
                const char *end)
{
    const size_t len = strlen(separator) + strlen(start) + strlen(value) + strlen(end);
    if (field->text.len - field->line_start + len > COLUMNS_MAX) {
        fold(field);
        separator = "";
    }
    ph_buf_printf(&field->text, "%s%s%s%s", separator, start, value, end);
}

static void put_names(struct field *field, const struct ph_dkim_message *message)
{
    unsigned total = 0;
    for (size_t i = 0; i < NAME_COUNT; i++) {
        total += message->listed[i];
    }
    unsigned written = 0;
    for (size_t i = 0; i < NAME_COUNT; i++) {
        for (unsigned k = 0; k < message->listed[i]; k++, written++) {
            put(field, written == 0 ? " " : "", written == 0 ? "h=" : "", signed_names[i],
                written + 1 == total ? ";" : ":");
        }
    }
}

/* Writes all tags, up to an empty b=. */
static void put_tags(struct field *field, const struct ph_dkim_message *message,
                     const struct ph_dkim_identity *identity, uint64_t unix_seconds)
{
    char seconds[24];
    snprintf(seconds, sizeof seconds, "%" PRIu64, unix_seconds);
    PH_LOCAL_BUF(body_digest, 64);
    ph_dkim_base64(ph_bytes_of(message->body_digest, PH_DKIM_DIGEST_BYTES), &body_digest);
    ph_buf_printf(&field->text, "DKIM-Signature: v=1; a=%s-sha256; c=relaxed/relaxed;",
                  ph_dkim_algorithm_name(ph_dkim_key_algorithm(identity->key)));
    put(field, " ", "d=", identity->domain, ";");
    put(field, " ", "s=", identity->selector, ";");
    put(field, " ", "t=", seconds, ";");
    put_names(field, message);
    put(field, " ", "bh=", ph_buf_cstr(&body_digest), ";");
    fold(field);
    ph_buf_str(&field->text, "b=");
}

/* Completes the hash of the signed fields with TAGS, the new field so far, without a final CRLF. */
static bool digest_header(const struct ph_dkim_message *message, struct ph_bytes tags, uint8_t *out_digest)
{
    struct ph_header_field field;
    struct ph_buf canonical = PH_BUF(tags.len + 2);
    ph_header_next(&tags, &field);
    ph_dkim_relaxed_field(&field, &canonical);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    const bool is_done = ctx != NULL && EVP_MD_CTX_copy_ex(ctx, message->hash) == 1 &&
                         EVP_DigestUpdate(ctx, canonical.ptr, canonical.len - 2) == 1 &&
                         EVP_DigestFinal_ex(ctx, out_digest, NULL) == 1;
    EVP_MD_CTX_free(ctx);
    ph_buf_fini(&canonical);
    return is_done;
}

static void put_signature(struct field *field, struct ph_bytes signature)
{
    while (signature.len > 0 && !field->text.has_overflowed) {
        if (field->text.len - field->line_start >= COLUMNS_MAX) {
            fold(field);
        }
        const size_t space = COLUMNS_MAX - (field->text.len - field->line_start);
        ph_buf_bytes(&field->text, ph_bytes_first(signature, space));
        signature = ph_bytes_from(signature, space);
    }
    ph_buf_str(&field->text, "\r\n");
}

int ph_dkim_message_sign(const struct ph_dkim_message *message, const struct ph_dkim_identity *identity,
                         uint64_t unix_seconds, struct ph_buf *out, struct ph_error *err)
{
    struct field field = {.text = PH_BUF(PH_DKIM_FIELD_MAX)};
    struct ph_buf signature = PH_BUF(PH_DKIM_KEY_BYTES_MAX);
    uint8_t digest[PH_DKIM_DIGEST_BYTES];
    put_tags(&field, message, identity, unix_seconds);
    int result = digest_header(message, ph_buf_view(&field.text), digest)
                     ? ph_dkim_key_sign(identity->key, digest, &signature, err)
                     : ph_fail(err, PH_EUNAVAILABLE, "cannot hash the header for DKIM");
    if (result == PH_OK) {
        put_signature(&field, ph_buf_view(&signature));
        ph_buf_bytes(out, ph_buf_view(&field.text));
    }
    if (result == PH_OK && (field.text.has_overflowed || out->has_overflowed)) {
        result = ph_fail(err, PH_ELIMIT, "the DKIM signature is too long");
    }
    ph_buf_fini(&signature);
    ph_buf_fini(&field.text);
    return result;
}
