/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Format 1. Numbers are LEB128, and texts end with NUL so that decoding copies none.
 *
 *     format, id (16 bytes), version, content id, sender, user, ENVID, RET, flags, attempts, size, three times, recipient count
 *     for each recipient: address, ORCPT, NOTIFY, and 0 (the result of the previous recipient) or 1 and a result
 *     a result: state, is_remote_reply, status, host, reply
 *     optionally, ids: the user, the owner, and the holders of the sender and of the first recipients; any may be empty
 *     checksum of all the above (8 bytes, little-endian)
 *
 * The origin is stored as a last, canceled recipient with an empty address.
 * Its ORCPT is "ENTRY MARKS HOLD TRACE CLIENT MESSAGE-ID", with "-" for an empty word. ENTRY has ":EPOCH" appended unless that is 0.
 * Its reply is the text of the hold. Its host
 * is the id of a bounce's held copy, or else the From address, or empty. A space and the owner follow, unless that is the user.
 */
#include "queue/record.h"

#include <limits.h>
#include <stdlib.h>

#include "base/mem.h"
#include "blob/format/record.h"

enum { FORMAT = 1, CHECKSUM_BYTES = 8, RECIPIENT_BYTES_MIN = 4, RESULT_TEXT_BYTES_MAX = 2 << 20 };
enum { IS_8BIT = 1, NEEDS_UTF8 = 2, IS_HELD = 4, HAS_DELAY_WARNING = 8, ALL_FLAGS = 15, ALL_NOTIFY = 15 };

static const struct ph_queue_result no_result = {.remote_host = "", .reply = ""};

/* ---- Encoding ---- */

static void put_number(struct ph_buf *out, uint64_t value)
{
    while (value >= 0x80) {
        ph_buf_byte(out, (uint8_t)(value | 0x80));
        value >>= 7;
    }
    ph_buf_byte(out, (uint8_t)value);
}

/* Cuts TEXT to MAX bytes, at a character boundary. */
static void put_text(struct ph_buf *out, const char *text, size_t max)
{
    struct ph_bytes bytes = ph_bytes_str(text);
    size_t len = bytes.len < max ? bytes.len : max;
    while (len > 0 && len < bytes.len && (bytes.ptr[len] & 0xC0) == 0x80) {
        len--;
    }
    ph_buf_append(out, bytes.ptr, len);
    ph_buf_byte(out, 0);
}

bool ph_queue_is_same_result(const struct ph_queue_result *a, const struct ph_queue_result *b)
{
    return a->state == b->state && a->is_remote_reply == b->is_remote_reply &&
           strcmp(a->status, b->status) == 0 &&
           ph_bytes_eq(ph_bytes_str(a->remote_host), ph_bytes_str(b->remote_host)) &&
           ph_bytes_eq(ph_bytes_str(a->reply), ph_bytes_str(b->reply));
}

/* Returns how many bytes the host and the reply of each stored result may take. */
static size_t result_text_max(const struct ph_queue_message *message)
{
    size_t results = 1;
    for (unsigned i = 1; i < message->recipient_count; i++) {
        results +=
            !ph_queue_is_same_result(&message->recipients[i - 1].result, &message->recipients[i].result);
    }
    return RESULT_TEXT_BYTES_MAX / results;
}

static bool has_own_owner(const struct ph_queue_message *message)
{
    return strcmp(ph_queue_owner(message), message->user) != 0 ||
           !ph_id_eq(ph_queue_owner_id(message), ph_queue_user_id(message));
}

static void put_origin(struct ph_buf *out, const struct ph_queue_message *message)
{
    const struct ph_queue_origin *origin = &message->origin;
    char held_copy[PH_UUID_TEXT_LEN + 1] = "";
    if (origin->has_held_copy) {
        ph_uuid_format(&origin->held_copy, held_copy);
    }
    put_text(out, "", 0);
    ph_buf_printf(out, "%u", origin->entry);
    if (origin->epoch != 0) {
        ph_buf_printf(out, ":%llu", (unsigned long long)origin->epoch);
    }
    ph_buf_printf(out, " %u %u %s %s ", message->marks, (unsigned)message->hold,
                  origin->trace[0] == '\0' ? "-" : origin->trace,
                  origin->client[0] == '\0' ? "-" : origin->client);
    put_text(out, origin->message_id, SIZE_MAX);
    put_number(out, PH_NOTIFY_NEVER);
    put_number(out, true);
    put_number(out, PH_QUEUE_CANCELED);
    put_number(out, false);
    put_text(out, "", 0);
    const char *owner = has_own_owner(message) ? origin->owner : "";
    const bool has_from = !origin->has_held_copy && ph_bytes_find(origin->from, ' ') == origin->from.len &&
                          origin->from.len + strlen(owner) <= PH_QUEUE_REPLY_MAX - 2;
    const struct ph_bytes first = has_from ? origin->from : ph_bytes_str(held_copy);
    ph_buf_bytes(out, first);
    ph_buf_str(out, owner[0] == '\0' ? "" : " ");
    put_text(out, owner, PH_QUEUE_REPLY_MAX - 2 - first.len);
    put_text(out, origin->hold_text, PH_QUEUE_REPLY_MAX - 1);
}

static void put_recipients(struct ph_buf *out, const struct ph_queue_message *message)
{
    const size_t text_max = result_text_max(message);
    const size_t host_max = text_max / 3 < PH_QUEUE_REPLY_MAX ? text_max / 3 : PH_QUEUE_REPLY_MAX - 1;
    const size_t reply_max =
        text_max - host_max < PH_QUEUE_REPLY_MAX ? text_max - host_max : PH_QUEUE_REPLY_MAX - 1;
    const struct ph_queue_result *previous = &no_result;
    const bool has_origin = message->origin.entry != 0;
    put_number(out, message->recipient_count + has_origin);
    for (unsigned i = 0; i < message->recipient_count; i++) {
        const struct ph_queue_recipient *recipient = &message->recipients[i];
        const struct ph_queue_result *result = &recipient->result;
        bool is_new = !ph_queue_is_same_result(previous, result);
        put_text(out, recipient->address, SIZE_MAX);
        put_text(out, recipient->original, SIZE_MAX);
        put_number(out, recipient->notify & ALL_NOTIFY);
        put_number(out, is_new);
        if (is_new) {
            put_number(out, result->state);
            put_number(out, result->is_remote_reply);
            put_text(out, result->status, PH_QUEUE_STATUS_MAX - 1);
            put_text(out, result->remote_host, host_max);
            put_text(out, result->reply, reply_max);
        }
        previous = result;
    }
    if (has_origin) {
        put_origin(out, message);
    }
}

static void put_id(struct ph_buf *out, struct ph_id id)
{
    ph_buf_bytes(out, id.text);
    ph_buf_byte(out, 0);
}

static struct ph_id unless_same(struct ph_id id, const char *address)
{
    return ph_bytes_eq(id.text, ph_bytes_str(address)) ? PH_NO_ID : id;
}

static void put_ids(struct ph_buf *out, const struct ph_queue_message *message)
{
    const struct ph_id user = unless_same(message->user_id, message->user);
    const struct ph_id owner = message->origin.entry != 0 && has_own_owner(message)
                                   ? unless_same(message->origin.owner_id, message->origin.owner)
                                   : PH_NO_ID;
    unsigned count = message->recipient_count;
    while (count > 0 && !ph_id_is_set(message->recipients[count - 1].holder)) {
        count--;
    }
    if (count > 0 || ph_id_is_set(user) || ph_id_is_set(owner) || ph_id_is_set(message->sender_holder)) {
        put_id(out, user);
        put_id(out, owner);
        put_id(out, message->sender_holder);
    }
    for (unsigned i = 0; i < count; i++) {
        put_id(out, message->recipients[i].holder);
    }
}

void ph_queue_record_seal(struct ph_buf *record)
{
    uint64_t checksum = ph_check(ph_buf_view(record));
    for (unsigned i = 0; i < CHECKSUM_BYTES; i++) {
        ph_buf_byte(record, (uint8_t)(checksum >> (8 * i)));
    }
}

void ph_queue_record_encode(const struct ph_queue_snapshot *snapshot, struct ph_buf *out)
{
    const struct ph_queue_message *message = &snapshot->message;
    char content[PH_BLOB_ID_TEXT_MAX + 1] = "";
    if (snapshot->content.has_uuid || snapshot->content.text_len > 0) {
        (void)ph_blob_id_format(&snapshot->content, content);
    }
    ph_buf_clear(out);
    put_number(out, FORMAT);
    ph_buf_append(out, message->id.b, PH_UUID_BYTES);
    put_number(out, snapshot->version);
    put_text(out, content, SIZE_MAX);
    put_text(out, message->sender, SIZE_MAX);
    put_text(out, message->user, SIZE_MAX);
    put_text(out, message->envelope_id, SIZE_MAX);
    put_number(out, message->ret);
    put_number(out, (message->is_8bit ? IS_8BIT : 0U) | (message->needs_utf8 ? NEEDS_UTF8 : 0U) |
                        (message->is_held ? IS_HELD : 0U) |
                        (message->has_delay_warning ? HAS_DELAY_WARNING : 0U));
    put_number(out, message->attempts);
    put_number(out, message->size);
    put_number(out, message->queued_us);
    put_number(out, message->not_before_us);
    put_number(out, message->next_attempt_us);
    put_recipients(out, message);
    put_ids(out, message);
    ph_queue_record_seal(out);
}

/* ---- Decoding ---- */

struct input {
    struct ph_bytes rest;
    bool is_malformed; /* once set, the values read mean nothing */
};

static uint64_t take_number(struct input *in, uint64_t max)
{
    uint64_t value = 0;
    for (unsigned shift = 0; shift < 64 && in->rest.len > 0; shift += 7) {
        uint8_t byte = in->rest.ptr[0];
        in->rest = ph_bytes_from(in->rest, 1);
        value |= (uint64_t)(byte & 0x7F) << shift;
        if (byte < 0x80 && value <= max) {
            return value;
        }
        if (byte < 0x80) {
            break;
        }
    }
    in->is_malformed = true;
    return 0;
}

static const char *take_text(struct input *in, size_t max)
{
    size_t len = ph_bytes_find(in->rest, 0);
    if (len == in->rest.len || len > max) {
        in->is_malformed = true;
        return "";
    }
    const char *text = (const char *)in->rest.ptr;
    in->rest = ph_bytes_from(in->rest, len + 1);
    return text;
}

static struct ph_queue_result take_result(struct input *in)
{
    struct ph_queue_result result = {.state = (enum ph_queue_state)take_number(in, PH_QUEUE_CANCELED)};
    result.is_remote_reply = take_number(in, 1) != 0;
    const char *status = take_text(in, PH_QUEUE_STATUS_MAX - 1);
    memcpy(result.status, status, strlen(status) + 1);
    result.remote_host = take_text(in, PH_QUEUE_REPLY_MAX - 1);
    result.reply = take_text(in, PH_QUEUE_REPLY_MAX - 1);
    return result;
}

static void take_recipients(struct input *in, struct ph_queue_message *message)
{
    uint64_t count = take_number(in, PH_QUEUE_RECIPIENTS_MAX + 1); /* with the origin */
    if (in->is_malformed || count == 0 || count > in->rest.len / RECIPIENT_BYTES_MIN) {
        in->is_malformed = true;
        return;
    }
    message->recipient_count = (unsigned)count;
    message->recipients = ph_zalloc(count * sizeof *message->recipients);
    struct ph_queue_result result = no_result;
    for (unsigned i = 0; i < count && !in->is_malformed; i++) {
        struct ph_queue_recipient *recipient = &message->recipients[i];
        recipient->address = take_text(in, SIZE_MAX);
        recipient->original = take_text(in, SIZE_MAX);
        recipient->notify = (unsigned)take_number(in, ALL_NOTIFY);
        if (take_number(in, 1) != 0) {
            result = take_result(in);
        }
        recipient->result = result;
    }
}

static struct ph_id take_id(struct input *in)
{
    return ph_id_stored(ph_bytes_str(take_text(in, PH_ID_MAX)));
}

static void take_ids(struct input *in, struct ph_queue_message *message)
{
    if (in->rest.len == 0) {
        return;
    }
    message->user_id = take_id(in);
    message->origin.owner_id = take_id(in);
    message->sender_holder = take_id(in);
    for (unsigned i = 0; i < message->recipient_count && in->rest.len > 0; i++) {
        message->recipients[i].holder = take_id(in);
    }
}

static unsigned next_number(struct ph_bytes *words)
{
    uint64_t value = 0;
    return ph_bytes_to_u64(ph_bytes_next_word(words), &value) && value <= UINT_MAX ? (unsigned)value : 0;
}

static void next_text(struct ph_bytes *words, char *out, size_t size)
{
    const struct ph_bytes word = ph_bytes_next_word(words);
    if (word.len > 1 && word.len < size) {
        memcpy(out, word.ptr, word.len);
    }
}

static void take_origin(struct ph_queue_message *message)
{
    const struct ph_queue_recipient *last = &message->recipients[message->recipient_count - 1];
    struct ph_queue_origin *origin = &message->origin;
    struct ph_bytes words = ph_bytes_str(last->original);
    const struct ph_bytes first = ph_bytes_next_word(&words);
    struct ph_bytes entry = ph_bytes_first(first, ph_bytes_find(first, ':'));
    const struct ph_bytes epoch = ph_bytes_from(first, entry.len + 1);
    if (message->recipient_count == 1 || last->address[0] != '\0' ||
        last->result.state != PH_QUEUE_CANCELED || (origin->entry = next_number(&entry)) == 0) {
        return;
    }
    if (!ph_bytes_to_u64(epoch, &origin->epoch)) {
        origin->epoch = 0;
    }
    message->recipient_count--;
    message->marks = next_number(&words);
    const unsigned hold = next_number(&words);
    message->hold = message->is_held && hold <= PH_HOLD_RECOVERY ? (enum ph_hold)hold : PH_HOLD_NONE;
    next_text(&words, origin->trace, sizeof origin->trace);
    next_text(&words, origin->client, sizeof origin->client);
    words = ph_bytes_trim(words);
    origin->message_id = words.len == 0 ? NULL : (const char *)words.ptr;
    origin->hold_text = last->result.reply[0] == '\0' ? NULL : last->result.reply;
    const struct ph_bytes host = ph_bytes_str(last->result.remote_host);
    const size_t space = ph_bytes_find(host, ' ');
    origin->has_held_copy = ph_uuid_parse(ph_bytes_first(host, space), &origin->held_copy) == PH_OK;
    origin->from = ph_bytes_first(host, origin->has_held_copy ? 0 : space);
    origin->owner = space < host.len ? last->result.remote_host + space + 1 : NULL;
}

static void take_envelope(struct input *in, struct ph_queue_message *message)
{
    message->sender = take_text(in, SIZE_MAX);
    message->user = take_text(in, SIZE_MAX);
    message->envelope_id = take_text(in, SIZE_MAX);
    message->ret = (enum ph_return)take_number(in, PH_RETURN_HEADERS);
    uint64_t flags = take_number(in, ALL_FLAGS);
    message->is_8bit = (flags & IS_8BIT) != 0;
    message->needs_utf8 = (flags & NEEDS_UTF8) != 0;
    message->is_held = (flags & IS_HELD) != 0;
    message->has_delay_warning = (flags & HAS_DELAY_WARNING) != 0;
    message->attempts = (unsigned)take_number(in, UINT_MAX);
    message->size = take_number(in, UINT64_MAX);
    message->queued_us = take_number(in, UINT64_MAX);
    message->not_before_us = take_number(in, UINT64_MAX);
    message->next_attempt_us = take_number(in, UINT64_MAX);
}

static int check_frame(struct ph_bytes record, struct ph_error *err)
{
    if (record.len <= 1 + PH_UUID_BYTES + CHECKSUM_BYTES || record.len > PH_QUEUE_RECORD_BYTES_MAX) {
        return ph_fail(err, PH_ECORRUPT, "the queue record has an impossible length of %zu bytes",
                       record.len);
    }
    const size_t len = record.len - CHECKSUM_BYTES;
    uint64_t checksum = 0;
    for (unsigned i = 0; i < CHECKSUM_BYTES; i++) {
        checksum |= (uint64_t)record.ptr[len + i] << (8 * i);
    }
    if (checksum != ph_check(ph_bytes_first(record, len))) {
        return ph_fail(err, PH_ECORRUPT, "the queue record has a wrong checksum");
    }
    if (record.ptr[0] != FORMAT) {
        return ph_fail(err, PH_ECORRUPT,
                       "the queue record has format %u, but this program supports format %d", record.ptr[0],
                       FORMAT);
    }
    return PH_OK;
}

int ph_queue_record_decode(struct ph_bytes record, struct ph_queue_snapshot *out_snapshot,
                           struct ph_error *err)
{
    struct ph_queue_message *message = &out_snapshot->message;
    *out_snapshot = (struct ph_queue_snapshot){0};
    int result = check_frame(record, err);
    if (result != PH_OK) {
        return result;
    }
    memcpy(message->id.b, record.ptr + 1, PH_UUID_BYTES);
    struct input in = {
        .rest = ph_bytes_from(ph_bytes_first(record, record.len - CHECKSUM_BYTES), 1 + PH_UUID_BYTES)};
    out_snapshot->version = take_number(&in, INT64_MAX);
    struct ph_bytes content = ph_bytes_str(take_text(&in, SIZE_MAX));
    if (content.len > 0 && ph_blob_id_parse(content, &out_snapshot->content) != PH_OK) {
        in.is_malformed = true;
    }
    take_envelope(&in, message);
    take_recipients(&in, message);
    take_ids(&in, message);
    if (in.is_malformed || in.rest.len > 0) {
        free(message->recipients);
        *out_snapshot = (struct ph_queue_snapshot){0};
        return ph_fail(err, PH_ECORRUPT, "the queue record is malformed");
    }
    take_origin(message);
    return PH_OK;
}
