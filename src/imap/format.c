/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Text with octets above 127 goes as a literal: quoted strings of IMAP4rev1 are ASCII, literals are understood by
 * everybody.
 */
#include "imap/format.h"

#include "base/date_split.h"
#include "base/digits.h"
#include "store/message/row.h"

enum { QUOTED_MAX = 1024 }; /* longer is a literal: some clients read lines of a fixed length */

static bool may_be_quoted(struct ph_bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.ptr[i];
        if (c == '\0' || c == '\r' || c == '\n' || c > 127) {
            return false;
        }
    }
    return text.len <= QUOTED_MAX;
}

void ph_imap_put_literal(struct ph_buf *out, uint64_t size)
{
    ph_buf_byte(out, '{');
    ph_buf_u64(out, size);
    ph_buf_str(out, "}\r\n");
}

static void put_as_literal(struct ph_buf *out, struct ph_bytes text)
{
    size_t nuls = 0;
    for (size_t i = 0; i < text.len; i++) {
        nuls += text.ptr[i] == '\0' ? 1 : 0;
    }
    ph_imap_put_literal(out, text.len - nuls);
    if (nuls == 0) {
        ph_buf_bytes(out, text);
        return;
    }
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] != '\0') {
            ph_buf_byte(out, text.ptr[i]);
        }
    }
}

void ph_imap_put_string(struct ph_buf *out, struct ph_bytes text)
{
    if (!may_be_quoted(text)) {
        put_as_literal(out, text);
        return;
    }
    ph_buf_byte(out, '"');
    size_t done = 0;
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] == '"' || text.ptr[i] == '\\') {
            ph_buf_append(out, text.ptr + done, i - done);
            ph_buf_byte(out, '\\');
            done = i;
        }
    }
    ph_buf_bytes(out, ph_bytes_from(text, done));
    ph_buf_byte(out, '"');
}

void ph_imap_put_nstring(struct ph_buf *out, struct ph_bytes text)
{
    if (text.ptr == NULL) {
        ph_buf_str(out, "NIL");
    } else {
        ph_imap_put_string(out, text);
    }
}

static bool is_atom(struct ph_bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.ptr[i];
        if (c <= ' ' || c > 126 || strchr("(){%*\"\\", c) != NULL) {
            return false;
        }
    }
    return text.len > 0 && !ph_bytes_ieq(text, PH_BYTES("NIL"));
}

void ph_imap_put_astring(struct ph_buf *out, struct ph_bytes text)
{
    if (is_atom(text)) {
        ph_buf_bytes(out, text);
    } else {
        ph_imap_put_string(out, text);
    }
}

static const struct {
    unsigned flag;
    const char *name;
} flag_names[] = {
    {PH_FLAG_ANSWERED, "\\Answered"}, {PH_FLAG_FLAGGED, "\\Flagged"}, {PH_FLAG_DELETED, "\\Deleted"},
    {PH_FLAG_SEEN, "\\Seen"},         {PH_FLAG_DRAFT, "\\Draft"},     {PH_FLAG_RECENT, "\\Recent"},
};

void ph_imap_put_flags(struct ph_buf *out, unsigned flags, struct ph_bytes keywords)
{
    const char *blank = "";
    for (size_t i = 0; i < sizeof flag_names / sizeof flag_names[0]; i++) {
        if ((flags & flag_names[i].flag) != 0) {
            ph_buf_str(out, blank);
            ph_buf_str(out, flag_names[i].name);
            blank = " ";
        }
    }
    if (keywords.len > 0) {
        ph_buf_str(out, blank);
        ph_buf_bytes(out, keywords);
    }
}

void ph_imap_put_date_time(struct ph_buf *out, int64_t unix_ms)
{
    static const char months[12][4] = {"Jan", "Feb", "Mar", "Apr", "May", "Jun",
                                       "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
    struct tm tm;
    (void)ph_date_split(unix_ms, &tm);
    /* printf would take a quarter of a listing's time. */
    char text[] = "\" d-mmm-yyyy hh:mm:ss +0000\"";
    const unsigned day_digits = tm.tm_mday < 10 ? 1 : 2;
    ph_digits_put(text + 3 - day_digits, day_digits, (unsigned)tm.tm_mday);
    memcpy(text + 4, months[tm.tm_mon], 3);
    ph_digits_put(text + 8, 4, (unsigned)(tm.tm_year + 1900));
    ph_digits_put(text + 13, 2, (unsigned)tm.tm_hour);
    ph_digits_put(text + 16, 2, (unsigned)tm.tm_min);
    ph_digits_put(text + 19, 2, (unsigned)tm.tm_sec);
    ph_buf_append(out, text, sizeof text - 1);
}

static const char *const text_names[] = {
    [PH_IMAP_TEXT_ALL] = "",
    [PH_IMAP_TEXT_HEADER] = "HEADER",
    [PH_IMAP_TEXT_HEADER_FIELDS] = "HEADER.FIELDS",
    [PH_IMAP_TEXT_HEADER_FIELDS_NOT] = "HEADER.FIELDS.NOT",
    [PH_IMAP_TEXT_TEXT] = "TEXT",
    [PH_IMAP_TEXT_MIME] = "MIME",
};

static void put_specification(struct ph_buf *out, const struct ph_imap_section *section)
{
    ph_buf_byte(out, '[');
    for (size_t i = 0; i < section->part_count; i++) {
        ph_buf_str(out, i == 0 ? "" : ".");
        ph_buf_u64(out, section->parts[i]);
    }
    if (section->text != PH_IMAP_TEXT_ALL) {
        ph_buf_str(out, section->part_count == 0 ? "" : ".");
        ph_buf_str(out, text_names[section->text]);
    }
    for (size_t i = 0; i < section->field_count; i++) {
        ph_buf_str(out, i == 0 ? " (" : " ");
        ph_imap_put_astring(out, section->fields[i]);
    }
    ph_buf_str(out, section->field_count > 0 ? ")]" : "]");
}

void ph_imap_put_section(struct ph_buf *out, const struct ph_imap_fetch_item *item)
{
    if (item->name != NULL) {
        ph_buf_str(out, item->name);
        return;
    }
    switch (item->kind) {
    case PH_IMAP_FETCH_BINARY: ph_buf_str(out, "BINARY"); break;
    case PH_IMAP_FETCH_BINARY_SIZE: ph_buf_str(out, "BINARY.SIZE"); break;
    default: ph_buf_str(out, "BODY"); break;
    }
    put_specification(out, &item->section);
    if (item->has_partial) {
        ph_buf_printf(out, "<%llu>", (unsigned long long)item->offset);
    }
}

static void end_run(struct ph_buf *out, struct ph_imap_run *run)
{
    ph_buf_str(out, run->is_behind ? "," : "");
    ph_buf_u64(out, run->first);
    if (run->last != run->first) {
        ph_buf_byte(out, ':');
        ph_buf_u64(out, run->last);
    }
    run->is_behind = true;
}

void ph_imap_put_run(struct ph_buf *out, struct ph_imap_run *run, uint32_t number)
{
    if (run->first != 0 && number == run->last + 1) {
        run->last = number;
        return;
    }
    if (run->first != 0) {
        end_run(out, run);
    }
    run->first = number;
    run->last = number;
}

void ph_imap_put_run_end(struct ph_buf *out, struct ph_imap_run *run)
{
    if (run->first != 0) {
        end_run(out, run);
    }
    *run = (struct ph_imap_run){0};
}
