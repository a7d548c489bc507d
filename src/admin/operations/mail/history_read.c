/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Parsing JSON costs far more than reading a line, so callers choose lines by their text first. That is exact, because
 * base/log.h writes no white space and escapes every quote in a value: `,"key":` can only start a member.
 */
#include "admin/operations/mail/history_read.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "admin/operations/functions.h"
#include "base/day_files.h"
#include "base/local.h"
#include "base/mem.h"
#include "base/rfc3339.h"
#include "mailbox/history.h"

enum { DAYS_MAX = 3650, BLOCK_BYTES = 256 << 10, KEY_BYTES_MAX = 24 };
static const uint64_t DAY_US = UINT64_C(86400) * 1000000;
/* How late a line may reach its file, and how far apart clocks may be. */
static const uint64_t SLACK_US = UINT64_C(600) * 1000000;

/* ---- Lines ---- */

/* Returns what follows `,"KEY":` and OPENER in TEXT; empty if the member is missing. */
static struct ph_bytes find_value(struct ph_bytes text, const char *key, char opener)
{
    char start[KEY_BYTES_MAX + 5] = ",\"";
    size_t len = strnlen(key, KEY_BYTES_MAX);
    memcpy(start + 2, key, len);
    len += 2;
    start[len++] = '"';
    start[len++] = ':';
    start[len++] = opener;
    const uint8_t *at = text.len == 0 ? NULL : memmem(text.ptr, text.len, start, len);
    return ph_bytes_from(text, at == NULL ? text.len : (size_t)(at - text.ptr) + len);
}

bool ph_history_line_member(const struct ph_history_line *line, const char *key, struct ph_bytes *out_value)
{
    const struct ph_bytes rest = find_value(line->text, key, '"');
    *out_value = ph_bytes_first(rest, ph_bytes_find(rest, '"'));
    if (ph_bytes_find(*out_value, '\\') < out_value->len) {
        json_auto_t *value = json_loadb((const char *)rest.ptr - 1, rest.len + 1,
                                        JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK, NULL);
        *out_value = ph_arena_bytes(line->arena, ph_bytes_str(json_string_value(value)));
    }
    return rest.len > 0;
}

bool ph_history_line_has_id(const struct ph_history_line *line, const json_t *ids)
{
    if (json_object_size(ids) == 0) {
        return false;
    }
    struct ph_bytes rest = find_value(line->text, "messages", '[');
    for (; rest.len > PH_UUID_TEXT_LEN; rest = ph_bytes_from(rest, PH_UUID_TEXT_LEN + strlen("\"\","))) {
        if (ph_history_lookup(ids, ph_bytes_of(rest.ptr + 1, PH_UUID_TEXT_LEN)) != NULL) {
            return true;
        }
    }
    struct ph_bytes trace;
    return ph_history_line_member(line, "trace", &trace) && ph_history_lookup(ids, trace) != NULL;
}

/* ---- Events ---- */

struct ph_bytes ph_history_text(const json_t *event, const char *key)
{
    const char *text = json_string_value(json_object_get(event, key));
    return ph_bytes_str(text == NULL ? "" : text);
}

struct ph_id ph_history_account(const json_t *event, const char *key)
{
    return ph_id_stored(ph_history_text(event, key));
}

json_t *ph_history_lookup(const json_t *ids, struct ph_bytes id)
{
    return id.len == 0 ? NULL : json_object_getn(ids, (const char *)id.ptr, id.len);
}

struct ph_bytes ph_history_key(const json_t *event)
{
    const struct ph_bytes trace = ph_history_text(event, "trace");
    return trace.len > 0 ? trace : ph_history_text(event, "message");
}

uint64_t ph_history_time_us(const json_t *event)
{
    const char *time = json_string_value(json_object_get(event, "time"));
    int64_t unix_ms = 0;
    return time != NULL && ph_rfc3339_parse(time, &unix_ms, NULL) && unix_ms > 0 ? (uint64_t)unix_ms * 1000
                                                                                 : 0;
}

struct dated {
    uint64_t time_us;
    size_t index;
    json_t *event;
};

static int compare(const void *one_ptr, const void *other_ptr)
{
    const struct dated *one = one_ptr;
    const struct dated *other = other_ptr;
    if (one->time_us != other->time_us) {
        return one->time_us < other->time_us ? -1 : 1;
    }
    return one->index < other->index ? -1 : one->index > other->index;
}

void ph_history_sort(json_t *events)
{
    const size_t count = json_array_size(events);
    PH_LOCAL_HEAP struct dated *order = ph_alloc((count + 1) * sizeof *order);
    for (size_t i = 0; i < count; i++) {
        json_t *event = json_incref(json_array_get(events, i));
        order[i] = (struct dated){ph_history_time_us(event), i, event};
    }
    qsort(order, count, sizeof *order, compare);
    for (size_t i = 0; i < count; i++) {
        json_array_set_new(events, i, order[i].event);
    }
}

/* ---- Ids ---- */

int ph_history_id_argument(struct ph_operation *op, struct ph_bytes *out_id)
{
    PH_TRY(ph_op_text_or(op, "id", PH_BYTES(""), out_id));
    if (out_id->len == 0) {
        return PH_OK;
    }
    if (ph_bytes_find(*out_id, '@') < out_id->len) {
        return ph_fail(
            op->err, PH_EINVALID,
            "expected a message id as the log shows it; for a Message-ID header field or an address, "
            "use `posthouse trace` with --message-id, --from or --to");
    }
    struct ph_uuid id;
    PH_TRY(ph_op_id(op, json_object_get(op->request->arguments, "id"), &id));
    char *text = ph_arena_alloc(&op->arena, PH_UUID_TEXT_LEN + 1);
    ph_uuid_format(&id, text);
    *out_id = ph_bytes_str(text);
    return PH_OK;
}

uint64_t ph_history_id_since(const struct ph_operation *op, struct ph_bytes id)
{
    struct ph_uuid uuid;
    if (ph_uuid_parse(id, &uuid) != PH_OK || !ph_uuid_is_time(&uuid)) {
        return 0;
    }
    const uint64_t time_us = ph_uuid_unix_us(&uuid);
    /* A time in the future comes from a hash or from a wrong clock. */
    return time_us > SLACK_US && time_us - SLACK_US < ph_real_us(op->admin->clock) ? time_us - SLACK_US : 0;
}

/* ---- Files ---- */

struct reader {
    struct ph_operation *op;
    const struct ph_history_scan *scan;
    struct ph_arena arena;
    char name[PH_DAY_FILE_NAME_MAX];
};

static int fail_file(const struct reader *reader)
{
    return ph_fail_errno(reader->op->err, ph_error_class_of_errno(errno), errno, "history/%s", reader->name);
}

/* Rewrites the stored mailbox name at KEY, if EVENT has one, with the store's separator. */
static void show_mailbox(const struct ph_operation *op, json_t *event, const char *key)
{
    const char *name = json_string_value(json_object_get(event, key));
    if (name != NULL) {
        json_object_set_new(event, key, ph_op_mailbox_string(op, ph_bytes_str(name)));
    }
}

static int read_line(struct reader *reader, const char *text, size_t len)
{
    const struct ph_history_scan *scan = reader->scan;
    const struct ph_history_line line = {ph_bytes_of(text, len), &reader->arena};
    json_t *event = scan->wants(scan->ctx, &line) ? json_loadb(text, len, 0, NULL) : NULL;
    ph_arena_reset(&reader->arena);
    if (event == NULL) {
        return PH_OK;
    }
    json_t *messages = json_incref(json_object_get(event, "messages"));
    json_object_del(event, "messages");
    json_object_del(event, "level");
    /* The log calls a size "octets", and every answer calls it "bytes". */
    json_object_set(event, "bytes", json_object_get(event, "octets"));
    json_object_del(event, "octets");
    show_mailbox(reader->op, event, "mailbox");
    show_mailbox(reader->op, event, "to_mailbox");
    int result = PH_OK;
    for (size_t i = 0; result == PH_OK && i < json_array_size(messages); i++) {
        json_object_set(event, "message", json_array_get(messages, i));
        result = scan->take(scan->ctx, event);
    }
    json_decref(messages);
    json_decref(event);
    return result;
}

static int read_forward(struct reader *reader, FILE *file)
{
    PH_LOCAL_HEAP char *line = NULL;
    size_t capacity = 0;
    ssize_t len;
    while ((len = getline(&line, &capacity, file)) > 0) {
        PH_TRY(read_line(reader, line, (size_t)len));
    }
    if (ferror(file) != 0) {
        return fail_file(reader);
    }
    return PH_OK;
}

/* Reads the lines of BLOCK from the last to the first, and reduces *LEN to the bytes that are left: the end of a line that may
 * start in an earlier block. */
static int read_block(struct reader *reader, const char *block, bool is_first, size_t *len)
{
    int result = PH_OK;
    while (result == PH_OK && *len > 0) {
        const char *newline = memrchr(block, '\n', *len - 1);
        if (newline == NULL && !is_first) {
            break;
        }
        const size_t start = newline == NULL ? 0 : (size_t)(newline - block) + 1;
        result = read_line(reader, block + start, *len - start);
        *len = start;
    }
    return result;
}

/* Skips a line that is longer than a block. The line of a delivery is a hundred times shorter. */
static int read_backward(struct reader *reader, int fd)
{
    struct stat info;
    if (fstat(fd, &info) != 0) {
        return fail_file(reader);
    }
    char *block = ph_alloc(BLOCK_BYTES);
    int result = PH_OK;
    for (off_t end = info.st_size; result == PH_OK && end > 0;) {
        const off_t start = end > BLOCK_BYTES ? end - BLOCK_BYTES : 0;
        const ssize_t got = pread(fd, block, (size_t)(end - start), start);
        size_t left = got < 0 ? 0 : (size_t)got;
        result = got < 0 ? fail_file(reader) : read_block(reader, block, start == 0, &left);
        end = left == BLOCK_BYTES ? start : start + (off_t)left;
    }
    free(block);
    return result;
}

static int read_day(struct reader *reader, unsigned days_ago)
{
    ph_day_file_name(reader->op->admin->clock, days_ago, reader->name);
    FILE *file = fopen(
        ph_arena_printf(&reader->arena, "%s/history/%s", reader->op->admin->data_dir, reader->name), "re");
    if (file == NULL) {
        const int result = errno == ENOENT ? PH_OK : fail_file(reader);
        ph_arena_reset(&reader->arena);
        return result;
    }
    const int result =
        reader->scan->is_newest_first ? read_backward(reader, fileno(file)) : read_forward(reader, file);
    fclose(file);
    return result;
}

int ph_history_read(struct ph_operation *op, const struct ph_history_scan *scan)
{
    struct reader reader = {.op = op, .scan = scan};
    ph_arena_init(&reader.arena, 0);
    ph_history_flush(op->admin->mailboxes);
    const uint64_t today = ph_real_us(op->admin->clock) / DAY_US;
    int result = PH_OK;
    for (unsigned i = 0; result == PH_OK && i < DAYS_MAX; i++) {
        const unsigned ago = scan->is_newest_first ? i : DAYS_MAX - 1 - i;
        const uint64_t start_us = (today - ago) * DAY_US;
        if (ago < today && start_us + DAY_US > scan->range.since_us &&
            start_us - SLACK_US < scan->range.until_us) {
            result = read_day(&reader, ago);
        }
    }
    ph_arena_fini(&reader.arena);
    return result > 0 ? PH_OK : result;
}
