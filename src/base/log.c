/* SPDX-License-Identifier: Apache-2.0 */
#include "base/log.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/calendar.h"
#include "base/digits.h"
#include "base/log_rules.h"
#include "base/utf8.h"

enum {
    RESERVE = 8, /* kept free at the end of a line for what closes it */
    VALUE_MAX = 512,
    ESCAPE_MAX = 12,      /* "\ud83d\ude00" */
    VALUE_END_MAX = 4,    /* "...\"" */
    FIELD_BYTES_MIN = 28, /* a number, or a quoted character and the mark of a cut */
};

static const struct {
    const char *json;
    const char *kv;
    char priority; /* syslog's, for journald */
} levels[] = {
    [PH_LOG_DEBUG] = {",\"level\":\"debug\"", " level=debug", '7'},
    [PH_LOG_INFO] = {",\"level\":\"info\"", " level=info", '6'},
    [PH_LOG_WARNING] = {",\"level\":\"warning\"", " level=warning", '4'},
    [PH_LOG_ERROR] = {",\"level\":\"error\"", " level=error", '3'},
};

void ph_log_init(struct ph_log *log, int fd, enum ph_log_format format, enum ph_log_level level,
                 const struct ph_clock *clock)
{
    *log = (struct ph_log){
        .fd = fd,
        .format = format,
        .level = level,
        .is_journal = fd == STDERR_FILENO && getenv("JOURNAL_STREAM") != NULL,
        .clock = clock,
    };
}

static size_t room(const struct ph_log_line *line)
{
    return sizeof line->text - RESERVE - line->len;
}

static void put(struct ph_log_line *line, const char *text, size_t len)
{
    size_t n = len < room(line) ? len : room(line);
    memcpy(line->text + line->len, text, n);
    line->len += n;
}

static void put_octet(struct ph_log_line *line, char octet)
{
    put(line, &octet, 1);
}

/* ASCII, so that no terminal can be told anything: other characters as JSON escapes them. */
static void put_character(struct ph_log_line *line, uint32_t code)
{
    if (code >= 0x20 && code < 0x7F) {
        const char pair[2] = {'\\', (char)code};
        bool is_special = code == '"' || code == '\\';
        put(line, is_special ? pair : pair + 1, is_special ? 2 : 1);
        return;
    }
    char text[ESCAPE_MAX + 1];
    int len;
    if (code == 0) {
        code = 0xFFFD; /* many readers of JSON refuse the whole line for a NUL: a way to hide it */
    }
    if (code < 0x10000) {
        len = snprintf(text, sizeof text, "\\u%04x", (unsigned)code);
    } else {
        unsigned high = 0xD800U + ((unsigned)(code - 0x10000U) >> 10);
        unsigned low = 0xDC00U + (unsigned)(code & 0x3FFU);
        len = snprintf(text, sizeof text, "\\u%04x\\u%04x", high, low);
    }
    put(line, text, (size_t)len);
}

static uint64_t repeated(uint8_t octet)
{
    return UINT64_C(0x0101010101010101) * octet;
}

/* The highest bit of some octet is set where one of WORD is 0. */
static uint64_t marks_zero(uint64_t word)
{
    return (word - repeated(1)) & ~word;
}

/* Whether eight octets stand for themselves between quotes, or without any (IS_BARE). */
static bool is_word_plain(const uint8_t *octets, bool is_bare)
{
    uint64_t word;
    memcpy(&word, octets, sizeof word);
    uint64_t marks = word | (word + repeated(0x80 - 0x7F)); /* DEL, and what is no ASCII */
    marks |= (word - repeated(is_bare ? ' ' + 1 : ' ')) & ~word;
    marks |= marks_zero(word ^ repeated('"')) | marks_zero(word ^ repeated('\\'));
    marks |= is_bare ? marks_zero(word ^ repeated('=')) : 0;
    return (marks & repeated(0x80)) == 0;
}

static bool is_octet_plain(uint8_t c, bool is_bare)
{
    return c >= ' ' && c < 0x7F && c != '"' && c != '\\' && !(is_bare && (c == ' ' || c == '='));
}

/* How many octets at the front of TEXT do. */
static size_t plain_len(struct ph_bytes text, bool is_bare)
{
    size_t len = 0;
    while (text.len - len >= sizeof(uint64_t) && is_word_plain(text.ptr + len, is_bare)) {
        len += sizeof(uint64_t);
    }
    while (len < text.len && is_octet_plain(text.ptr[len], is_bare)) {
        len++;
    }
    return len;
}

/* Characters and escapes only whole: a cut in the middle of an escape would break JSON. */
static void put_quoted(struct ph_log_line *line, struct ph_bytes value)
{
    struct ph_bytes rest = value;
    size_t len = value.len < VALUE_MAX ? plain_len(value, false) : 0;
    put_octet(line, '"');
    if (len > 0 && len + ESCAPE_MAX + VALUE_END_MAX <= room(line)) {
        put(line, (const char *)value.ptr, len);
        rest = ph_bytes_from(value, len);
    }
    while (rest.len > 0 && value.len - rest.len < VALUE_MAX && room(line) >= ESCAPE_MAX + VALUE_END_MAX) {
        uint32_t code;
        (void)ph_utf8_next(&rest, &code);
        put_character(line, code);
    }
    if (rest.len > 0) {
        put(line, "...", 3);
    }
    put_octet(line, '"');
}

static bool begin_field(struct ph_log_line *line, const char *key)
{
    size_t len = strlen(key);
    /* A field that cannot start whole is left out whole. */
    if (line->log == NULL || room(line) < len + strlen(",\"\":") + FIELD_BYTES_MIN) {
        return false;
    }
    bool is_json = line->log->format == PH_LOG_JSON;
    char *at = line->text + line->len;
    *at++ = is_json ? ',' : ' ';
    if (is_json) {
        *at++ = '"';
    }
    memcpy(at, key, len);
    at += len;
    if (is_json) {
        *at++ = '"';
    }
    *at++ = is_json ? ':' : '=';
    line->len = (size_t)(at - line->text);
    return true;
}

static bool is_bare(struct ph_bytes value)
{
    return value.len > 0 && value.len <= VALUE_MAX && plain_len(value, true) == value.len;
}

void ph_log_bytes(struct ph_log_line *line, const char *key, struct ph_bytes value)
{
    if (line->log != NULL && line->rule != NULL) {
        ph_log_rule_note(line, key, value);
    }
    if (!begin_field(line, key)) {
        return;
    }
    if (line->log->format == PH_LOG_KV && value.len <= room(line) && is_bare(value)) {
        put(line, (const char *)value.ptr, value.len);
    } else {
        put_quoted(line, value);
    }
}

void ph_log_str(struct ph_log_line *line, const char *key, const char *value)
{
    ph_log_bytes(line, key, ph_bytes_str(value == NULL ? "" : value));
}

void ph_log_u64(struct ph_log_line *line, const char *key, uint64_t value)
{
    if (begin_field(line, key)) {
        char digits[PH_DIGITS_MAX];
        unsigned count = ph_digits_count(value);
        ph_digits_put(digits, count, value);
        put(line, digits, count);
    }
}

void ph_log_error(struct ph_log_line *line, const struct ph_error *err)
{
    ph_log_str(line, "error", ph_error_name(err->code));
    ph_log_str(line, "reason", err->text);
}

static void put_time(struct ph_log_line *line, bool is_json)
{
    static const char json[] = "\"time\":\"0000-00-00T00:00:00.000Z\"";
    static const char kv[] = "time=0000-00-00T00:00:00.000Z";
    uint64_t now_us = ph_real_us(line->log->clock);
    struct ph_calendar now = ph_calendar_of(now_us / 1000000);
    char *text = line->text + line->len + (is_json ? strlen("\"time\":\"") : strlen("time="));
    put(line, is_json ? json : kv, is_json ? sizeof json - 1 : sizeof kv - 1);
    ph_digits_put(text, 4, now.year);
    ph_digits_put(text + 5, 2, now.month);
    ph_digits_put(text + 8, 2, now.day);
    ph_digits_put(text + 11, 2, now.hour);
    ph_digits_put(text + 14, 2, now.minute);
    ph_digits_put(text + 17, 2, now.second);
    ph_digits_put(text + 20, 3, now_us / 1000);
}

void ph_log_begin(struct ph_log_line *line, const struct ph_log *log, enum ph_log_level level,
                  const char *event)
{
    line->len = 0;
    line->rule = level >= PH_LOG_WARNING && log->problems != NULL ? ph_log_rule_of(level, event) : NULL;
    line->is_muted = !ph_log_is_on(log, level);
    line->log = line->is_muted && line->rule == NULL ? NULL : log;
    if (line->log == NULL) {
        return;
    }
    line->subject[0] = line->reason[0] = '\0';
    bool is_json = log->format == PH_LOG_JSON;
    if (log->is_journal) {
        const char prefix[3] = {'<', levels[level].priority, '>'};
        put(line, prefix, sizeof prefix);
    }
    if (is_json) {
        put_octet(line, '{');
    }
    if (!log->is_journal) {
        put_time(line, is_json);
    }
    const char *name = (is_json ? levels[level].json : levels[level].kv) + log->is_journal;
    put(line, name, strlen(name));
    ph_log_str(line, "event", event);
}

void ph_log_end(struct ph_log_line *line)
{
    if (line->log == NULL) {
        return;
    }
    /* put() keeps RESERVE octets free for these. */
    if (line->log->format == PH_LOG_JSON) {
        line->text[line->len++] = '}';
    }
    line->text[line->len++] = '\n';
    if (line->rule != NULL) {
        ph_log_rule_apply(line);
    }
    /* A log that cannot be written has nobody to be told to. */
    ssize_t written = line->is_muted ? 0 : write(line->log->fd, line->text, line->len);
    (void)written;
    line->log = NULL;
}

void ph_log_event(const struct ph_log *log, enum ph_log_level level, const char *event, const char *fmt, ...)
{
    struct ph_log_line line;
    ph_log_begin(&line, log, level, event);
    if (line.log == NULL) {
        return;
    }
    char reason[VALUE_MAX];
    va_list args;
    va_start(args, fmt);
    vsnprintf(reason, sizeof reason, fmt, args);
    va_end(args);
    if (reason[0] != '\0') {
        ph_log_str(&line, "reason", reason);
    }
    ph_log_end(&line);
}
