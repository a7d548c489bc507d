/* SPDX-License-Identifier: Apache-2.0 */
/* The messages of the working day: their text, their DKIM signatures (RFC 6376, relaxed), and the checks on arrival. */
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "day.h"
#include "message.h"

enum { FIELDS_BYTES = 1024, SIGNATURE_BYTES = 256, OWN_BYTES = 2048 };

#define ID_PREFIX "<day."

/* Writes the fields that the signature covers, in relaxed form if IS_CANONICAL. */
static size_t write_fields(const struct day *day, unsigned id, bool is_canonical, char *out)
{
    const struct day_message *message = &day->messages[id];
    char user[64];
    char other[64];
    snprintf(user, sizeof user, DAY_USER, message->account);
    snprintf(other, sizeof other, DAY_SENDER, id % DAY_SENDER_DOMAINS);
    bool is_outgoing = message->place == DAY_SINK || message->place == DAY_SENT;
    return (size_t)snprintf(out, FIELDS_BYTES,
                            is_canonical ? "from:%s\r\nto:%s\r\nmessage-id:" ID_PREFIX "%u@example.net>\r\n"
                                         : "From: %s\r\nTo: %s\r\nMessage-ID: " ID_PREFIX
                                           "%u@example.net>\r\n",
                            is_outgoing ? user : other, is_outgoing ? other : user, id);
}

static bool is_replaced(const char *field)
{
    static const char *const names[] = {"From:", "To:", "Message-ID:", "Sender:", "List-Id:", "Resent-"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (strncasecmp(field, names[i], strlen(names[i])) == 0) {
            return true;
        }
    }
    return false;
}

size_t day_mail_make(struct day_worker *worker, unsigned id, bool is_for_smtp)
{
    const struct day *day = worker->day;
    const struct day_message *message = &day->messages[id];
    char *line = worker->text + OWN_BYTES;
    char *end = line + mail_make(&day->mail, id, is_for_smtp, line);
    char *at = put(worker->text, message->signature != NULL ? message->signature : "");
    at += write_fields(day, id, false, at);
    at = put(at, message->place == DAY_LISTS ? "List-Id: <talk.example.net>\r\n" : "");
    for (bool is_kept = true; *line != '\r';) {
        size_t len = (size_t)((char *)memchr(line, '\n', (size_t)(end - line)) + 1 - line);
        is_kept = *line == ' ' || *line == '\t' ? is_kept : !is_replaced(line);
        if (is_kept) {
            memmove(at, line, len);
            at += len;
        }
        line += len;
    }
    memmove(at, line, (size_t)(end - line));
    return (size_t)(put(at + (end - line), is_for_smtp ? ".\r\n" : "") - worker->text);
}

EVP_MD_CTX *day_hash_begin(void)
{
    EVP_MD_CTX *hash = EVP_MD_CTX_new();
    if (hash == NULL || EVP_DigestInit(hash, EVP_sha256()) != 1) {
        fail("cannot compute SHA-256");
    }
    return hash;
}

void day_hash_line(EVP_MD_CTX *hash, const char *line, size_t len, unsigned *blanks)
{
    char relaxed[CORPUS_LINE_BYTES + 8];
    if (len > CORPUS_LINE_BYTES + 2) {
        fail("a body line has %zu bytes", len);
    }
    size_t used = 0;
    bool has_space = false;
    for (size_t i = len > 0 && line[0] == '.' ? 1 : 0; i < len; i++) {
        bool is_space = line[i] == ' ' || line[i] == '\t';
        if (!is_space && has_space) {
            relaxed[used++] = ' ';
        }
        if (!is_space) {
            relaxed[used++] = line[i];
        }
        has_space = is_space;
    }
    if (used == 0) {
        ++*blanks;
        return;
    }
    for (; *blanks > 0; --*blanks) {
        EVP_DigestUpdate(hash, "\r\n", 2);
    }
    relaxed[used++] = '\r';
    relaxed[used++] = '\n';
    EVP_DigestUpdate(hash, relaxed, used);
}

void day_hash_end(EVP_MD_CTX *hash, char out_text[DAY_HASH_BYTES])
{
    unsigned char digest[32];
    EVP_DigestFinal(hash, digest, NULL);
    EVP_MD_CTX_free(hash);
    EVP_EncodeBlock((unsigned char *)out_text, digest, sizeof digest);
}

static void hash_body(struct day_worker *worker, unsigned id, char out_text[DAY_HASH_BYTES])
{
    day_mail_make(worker, id, true);
    EVP_MD_CTX *hash = day_hash_begin();
    unsigned blanks = 0;
    for (const char *line = strstr(worker->text, "\r\n\r\n") + 4; strcmp(line, ".\r\n") != 0;) {
        const char *end = strchr(line, '\r');
        day_hash_line(hash, line, (size_t)(end - line), &blanks);
        line = end + 2;
    }
    day_hash_end(hash, out_text);
}

void day_sign(EVP_PKEY *key, const char *text, size_t len, char *out_encoded)
{
    unsigned char signature[SIGNATURE_BYTES];
    size_t signature_len = sizeof signature;
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    if (EVP_DigestSignInit(context, NULL, EVP_sha256(), NULL, key) != 1 ||
        EVP_DigestSign(context, signature, &signature_len, (const unsigned char *)text, len) != 1) {
        fail("cannot sign with the DKIM key");
    }
    EVP_MD_CTX_free(context);
    EVP_EncodeBlock((unsigned char *)out_encoded, signature, (int)signature_len);
}

void day_mail_sign(struct day_worker *worker, unsigned id)
{
    struct day *day = worker->day;
    char body_hash[DAY_HASH_BYTES];
    hash_body(worker, id, body_hash);
    char covered[2 * FIELDS_BYTES];
    char *tags = put(covered + write_fields(day, id, true, covered), "dkim-signature:");
    snprintf(
        tags, FIELDS_BYTES / 2,
        "v=1; a=rsa-sha256; c=relaxed/relaxed; d=sender%u.example; s=day; h=from:to:message-id; bh=%s; b=",
        id % DAY_SENDER_DOMAINS, body_hash);
    char encoded[2 * SIGNATURE_BYTES];
    day_sign(day->dkim_key, covered, strlen(covered), encoded);
    if (asprintf(&day->messages[id].signature, "DKIM-Signature: %s%s\r\n", tags, encoded) < 0) {
        fail("out of memory");
    }
}

void day_read_line(struct day_reading *reading, const char *line)
{
    const char *id = strstr(line, ID_PREFIX);
    if (id != NULL) {
        reading->has_id = true;
        reading->id = (unsigned)strtoul(id + strlen(ID_PREFIX), NULL, 10);
    }
    reading->has_spf |= strstr(line, "spf=pass") != NULL;
    reading->has_dkim |= strstr(line, "dkim=pass") != NULL;
    reading->has_dmarc |= strstr(line, "dmarc=pass") != NULL;
}

void day_note_arrival(struct day *day, const struct day_reading *reading, const struct day_account *account,
                      enum day_place place)
{
    if (!reading->has_id || reading->id >= day->message_count) {
        fail("a message arrived that was not sent");
    }
    struct day_message *message = &day->messages[reading->id];
    if (message->place != place || (account != NULL && account->number != message->account)) {
        fail("message %u arrived in the wrong place", reading->id);
    }
    bool is_checked = (place == DAY_INBOX || place == DAY_LISTS) && !message->is_stock;
    if (is_checked && !(reading->has_spf && reading->has_dkim && reading->has_dmarc)) {
        fail("message %u did not pass all checks: SPF %d, DKIM %d, DMARC %d", reading->id, reading->has_spf,
             reading->has_dkim, reading->has_dmarc);
    }
    message->arrivals++;
}
