/* SPDX-License-Identifier: Apache-2.0 */
#include "migrate/format/mbox.h"

#include "migrate/format/dovecot_keywords.h"
#include "migrate/format/gmail_labels.h"
#include "migrate/format/mbox_separator.h"
#include "migrate/format/uidl_format.h"
#include "mime/mail_date.h"
#include "store/message/row.h"

void ph_mbox_init(struct ph_mbox *mbox, struct ph_mbox_peek peek)
{
    *mbox = (struct ph_mbox){.peek = peek};
    mbox->message.keywords = PH_BUF(PH_KEYWORDS_BYTES_MAX);
    mbox->message.uidl = PH_BUF(PH_UIDL_MAX);
    mbox->message.labels = PH_BUF(PH_GMAIL_FIELD_MAX);
}

void ph_mbox_fini(struct ph_mbox *mbox)
{
    ph_buf_fini(&mbox->message.keywords);
    ph_buf_fini(&mbox->message.uidl);
    ph_buf_fini(&mbox->message.labels);
}

static void begin_message(struct ph_mbox *mbox, const struct ph_mbox_from *from)
{
    struct ph_mbox_message *message = &mbox->message;
    ph_buf_clear(&message->keywords);
    ph_buf_clear(&message->uidl);
    ph_buf_clear(&message->labels);
    *message = (struct ph_mbox_message){.has_date = from->has_date,
                                        .date_ms = from->date_ms,
                                        .keywords = message->keywords,
                                        .uidl = message->uidl,
                                        .labels = message->labels};
    mbox->is_after_trace = false;
    mbox->has_labels_field = false;
    mbox->mozilla_fields = 0;
    mbox->state = PH_MBOX_IN_HEADER;
    mbox->has_content_length = false;
    mbox->begun++;
}

/* ---- Lines ---- */

static struct ph_bytes without_end(struct ph_bytes line)
{
    line.len -= line.len > 0 && line.ptr[line.len - 1] == '\n' ? 1 : 0;
    line.len -= line.len > 0 && line.ptr[line.len - 1] == '\r' ? 1 : 0;
    return line;
}

static void consume(struct ph_mbox *mbox, struct ph_bytes *rest, size_t len)
{
    *rest = ph_bytes_from(*rest, len);
    mbox->offset += len;
}

/* ---- Where messages begin ---- */

struct separator {
    struct ph_mbox_from from;
    size_t len; /* with the line end */
    bool ends_with_cr;
};

/* Parses the line at the front of TEXT, which has PH_MBOX_LOOK_BYTES or all that is left of the input. */
static struct separator parse_separator(struct ph_bytes text)
{
    struct ph_bytes after;
    text = ph_bytes_first(text, PH_MBOX_LOOK_BYTES);
    size_t len = ph_mbox_first_line(text, &after);
    struct separator separator = {.len = text.len - after.len};
    if (separator.len < PH_MBOX_LOOK_BYTES - 2) { /* so the whole line end is in view */
        separator.from = ph_mbox_from_parse(ph_bytes_first(text, len));
        separator.ends_with_cr = separator.len > 0 && text.ptr[separator.len - 1] == '\r';
    }
    return separator;
}

/* Decides whether SEPARATOR, the line at OFFSET, begins a message. */
static bool begins_message(const struct ph_mbox *mbox, const struct separator *separator, uint64_t offset,
                           bool is_after_blank)
{
    const enum ph_mbox_from_kind kind = separator->from.kind;
    uint8_t following[PH_MBOX_HEADER_LOOK_BYTES];
    size_t len = 0;
    if (kind != PH_MBOX_FROM_TEXT && (kind != PH_MBOX_FROM_STANDARD || !is_after_blank)) {
        len = mbox->peek.read(mbox->peek.ctx, offset + separator->len, following, sizeof following);
    }
    return ph_mbox_is_separator(kind, is_after_blank, ph_bytes_of(following, len));
}

/* Tests whether a body can end at END: one optional line end follows, then a From line or the end of the input. */
static bool is_end_of_message(const struct ph_mbox *mbox, uint64_t end)
{
    uint8_t window[PH_MBOX_LOOK_BYTES + 4];
    /* The byte before END shows whether the input is that long. */
    size_t len = mbox->peek.read(mbox->peek.ctx, end - 1, window, sizeof window);
    if (len == 0) {
        return false;
    }
    const struct ph_bytes text = ph_bytes_of(window + 1, len - 1);
    struct ph_bytes next;
    if (ph_mbox_first_line(text, &next) > 0) {
        if (window[0] != '\n' && window[0] != '\r') {
            return false;
        }
        next = text;
    }
    const struct separator separator = parse_separator(next);
    return next.len == 0 || begins_message(mbox, &separator, end + (text.len - next.len), true);
}

static void note_content_length(struct ph_mbox *mbox, struct ph_bytes value)
{
    mbox->has_content_length =
        ph_bytes_to_u64(value, &mbox->content_length) && mbox->content_length < INT64_MAX / 2;
}

static void begin_body(struct ph_mbox *mbox)
{
    mbox->state = PH_MBOX_IN_BODY;
    if (!mbox->is_single && mbox->has_content_length &&
        is_end_of_message(mbox, mbox->offset + mbox->content_length)) {
        mbox->body_end = mbox->offset + mbox->content_length;
    }
}

static struct ph_bytes unquote(struct ph_bytes line)
{
    size_t marks = 0;
    struct ph_bytes start = ph_bytes_first(line, PH_MBOX_LOOK_BYTES);
    while (marks < start.len && start.ptr[marks] == '>') {
        marks++;
    }
    bool is_quoted = marks > 0 && ph_bytes_starts(ph_bytes_from(start, marks), PH_BYTES("From "));
    return is_quoted ? ph_bytes_from(line, 1) : line;
}

/* ---- Fields that are the file's ---- */

static void take_status(struct ph_mbox_message *message, struct ph_bytes value)
{
    static const struct {
        char letter;
        enum ph_flag flag;
    } letters[] = {{'R', PH_FLAG_SEEN},
                   {'A', PH_FLAG_ANSWERED},
                   {'D', PH_FLAG_DELETED},
                   {'F', PH_FLAG_FLAGGED},
                   {'T', PH_FLAG_DRAFT}};
    for (size_t i = 0; i < value.len; i++) {
        for (size_t k = 0; k < sizeof letters / sizeof letters[0]; k++) {
            message->flags |= value.ptr[i] == (uint8_t)letters[k].letter ? letters[k].flag : 0U;
        }
    }
}

void ph_mbox_add_keywords(struct ph_mbox_message *message, struct ph_bytes words)
{
    while (words.len > 0) {
        struct ph_bytes keyword = ph_bytes_next_word(&words);
        if (ph_bytes_has_word(ph_buf_view(&message->keywords), keyword)) {
            continue;
        }
        if (ph_keyword_is_valid(keyword) &&
            message->keywords.len + keyword.len + 1 <= PH_KEYWORDS_BYTES_MAX) {
            ph_buf_str(&message->keywords, message->keywords.len > 0 ? " " : "");
            ph_buf_bytes(&message->keywords, keyword);
        } else if (keyword.len > 0) {
            message->has_lost_keywords = true;
        }
    }
}

static void take_base(struct ph_mbox_message *message, struct ph_bytes value)
{
    uint64_t uid_validity = 0;
    uint64_t last = 0;
    if (ph_bytes_to_u64(ph_bytes_next_word(&value), &uid_validity) &&
        ph_bytes_to_u64(ph_bytes_next_word(&value), &last) && uid_validity <= UINT32_MAX &&
        last < UINT32_MAX) {
        message->uid_validity = (uint32_t)uid_validity;
        message->uid_next = last + 1;
    }
}

static uint32_t hex_value(struct ph_bytes text)
{
    uint32_t value = 0;
    for (size_t i = 0; i < text.len; i++) {
        const size_t digit =
            ph_bytes_find(PH_BYTES("0123456789abcdef"), (uint8_t)ph_ascii_lower((char)text.ptr[i]));
        if (digit == 16 || i == 8) {
            return 0;
        }
        value = value << 4 | (uint32_t)digit;
    }
    return value;
}

/* BITS are Thunderbird's nsMsgMessageFlags: X-Mozilla-Status has the lower half, X-Mozilla-Status2 the upper. */
static void take_mozilla_status(struct ph_mbox_message *message, uint32_t bits)
{
    enum { PARTIAL = 0x400, LABEL_SHIFT = 25 };
    static const struct {
        uint32_t bit;
        unsigned flag;
        const char *keyword;
    } meanings[] = {{0x1, PH_FLAG_SEEN},      {0x2, PH_FLAG_ANSWERED},   {0x4, PH_FLAG_FLAGGED},
                    {0x8, PH_FLAG_DELETED},   {0x1000, 0, "$Forwarded"}, {0x200000, PH_FLAG_DELETED},
                    {0x800000, 0, "$MDNSent"}};
    static const char *const labels[8] = {NULL, "$label1", "$label2", "$label3", "$label4", "$label5"};
    for (size_t i = 0; i < sizeof meanings / sizeof meanings[0]; i++) {
        if ((bits & meanings[i].bit) != 0) {
            message->flags |= meanings[i].flag;
            ph_mbox_add_keywords(message, ph_bytes_str(meanings[i].keyword));
        }
    }
    ph_mbox_add_keywords(message, ph_bytes_str(labels[bits >> LABEL_SHIFT & 7]));
    message->is_partial |= (bits & PARTIAL) != 0;
}

static bool take_mozilla_field(struct ph_mbox *mbox, struct ph_bytes name, struct ph_bytes value)
{
    enum { STATUS = 1, STATUS2 = 2, KEYS = 4 };
    const unsigned field = ph_bytes_ieq(name, PH_BYTES("X-Mozilla-Status"))    ? STATUS
                           : ph_bytes_ieq(name, PH_BYTES("X-Mozilla-Status2")) ? STATUS2
                           : ph_bytes_ieq(name, PH_BYTES("X-Mozilla-Keys"))    ? KEYS
                                                                               : 0;
    if ((field & ~mbox->mozilla_fields) == 0 || (mbox->is_after_trace && !mbox->is_mozilla)) {
        return false;
    }
    mbox->mozilla_fields |= field;
    mbox->is_in_keywords = field == KEYS;
    if (field == KEYS) {
        ph_mbox_add_keywords(&mbox->message, value);
    } else {
        take_mozilla_status(&mbox->message, hex_value(value) & (field == STATUS ? 0xFFFFU : 0xFFFF0000U));
    }
    return true;
}

/* Adds a line of X-Gmail-Labels, or a piece of a long one, without its line end. */
static void add_labels(struct ph_mbox_message *message, struct ph_bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] != '\r' && text.ptr[i] != '\n' && text.ptr[i] != '\0') {
            ph_buf_byte(&message->labels, text.ptr[i]);
        }
    }
}

/* A message that Thunderbird has filed belongs in its folder, whatever labels it once had. */
static bool take_labels(struct ph_mbox *mbox, struct ph_bytes name, struct ph_bytes value)
{
    if (mbox->ignores_labels || mbox->has_labels_field || mbox->is_after_trace || mbox->mozilla_fields != 0) {
        return false;
    }
    /* Takeout begins each message with X-GM-THRID, but can omit an empty list of labels. */
    mbox->message.has_labels |= ph_bytes_ieq(name, PH_BYTES("X-GM-THRID"));
    if (!ph_bytes_ieq(name, PH_BYTES("X-Gmail-Labels"))) {
        return false;
    }
    mbox->has_labels_field = true;
    mbox->is_in_labels = true;
    mbox->message.has_labels = true;
    add_labels(&mbox->message, value);
    return true;
}

/* True: the field is the file's. */
static bool take_field(struct ph_mbox *mbox, struct ph_bytes line)
{
    struct ph_mbox_message *message = &mbox->message;
    const struct ph_bytes whole = line;
    line = ph_bytes_first(line, PH_MBOX_LOOK_BYTES);
    size_t colon = ph_bytes_find(line, ':');
    struct ph_bytes name = ph_bytes_trim(ph_bytes_first(line, colon));
    struct ph_bytes value = ph_bytes_trim(without_end(ph_bytes_from(line, colon + 1)));
    if (colon == line.len) {
        return false;
    }
    mbox->is_in_keywords = ph_bytes_ieq(name, PH_BYTES("X-Keywords"));
    mbox->is_in_labels = false;
    mbox->is_after_trace |= ph_bytes_ieq(name, PH_BYTES("Received")) || ph_bytes_ieq(name, PH_BYTES("X-UID"));
    if (take_mozilla_field(mbox, name, value) || take_labels(mbox, name, ph_bytes_from(whole, colon + 1))) {
        return true;
    }
    if (ph_bytes_ieq(name, PH_BYTES("Status")) || ph_bytes_ieq(name, PH_BYTES("X-Status"))) {
        take_status(message, value);
    } else if (mbox->is_in_keywords) {
        ph_mbox_add_keywords(message, value);
    } else if (ph_bytes_ieq(name, PH_BYTES("X-UID"))) {
        uint64_t uid = 0;
        message->uid = ph_bytes_to_u64(value, &uid) && uid <= UINT32_MAX ? uid : 0;
    } else if (ph_bytes_ieq(name, PH_BYTES("X-IMAPbase"))) {
        take_base(message, value);
    } else if (ph_bytes_ieq(name, PH_BYTES("X-IMAP"))) {
        if (!mbox->is_after_trace) { /* any sender can write that field */
            take_base(message, value);
            message->is_internal = mbox->begun == 1 && message->uid_next != 0;
        }
    } else if (ph_bytes_ieq(name, PH_BYTES("X-UIDL"))) {
        if (ph_uidl_is_valid(value)) {
            ph_buf_clear(&message->uidl);
            ph_buf_bytes(&message->uidl, value);
        }
    } else {
        if (ph_bytes_ieq(name, PH_BYTES("Content-Length"))) {
            note_content_length(mbox, value);
        }
        return false;
    }
    return true;
}

/* ---- The machine ---- */

static bool is_blank(struct ph_bytes line)
{
    return line.len > 0 && without_end(line).len == 0;
}

/* Returns the first line of REST with its line end. Without one, *OUT_IS_WHOLE is false. */
static struct ph_bytes next_line(const struct ph_mbox *mbox, struct ph_bytes rest, bool is_end,
                                 bool *out_is_whole)
{
    size_t end = 0;
    if (mbox->has_cr_lines) {
        struct ph_bytes unused;
        end = ph_mbox_first_line(rest, &unused);
        if (end + 1 == rest.len && rest.ptr[end] == '\r' && !is_end) {
            *out_is_whole = false; /* an LF can follow */
            return ph_bytes_first(rest, end);
        }
        end += ph_bytes_starts(ph_bytes_from(rest, end), PH_BYTES("\r\n")) ? 1 : 0;
    } else {
        end = ph_bytes_find(rest, '\n');
    }
    *out_is_whole = end < rest.len;
    return ph_bytes_first(rest, end + 1);
}

/* Returns LINE as data. A CR that ends it is replaced by an LF in the next event. */
static enum ph_mbox_event give(struct ph_mbox *mbox, struct ph_bytes line, struct ph_bytes *out_data)
{
    mbox->owes_line_end = mbox->has_cr_lines && line.ptr[line.len - 1] == '\r';
    *out_data = ph_bytes_first(line, line.len - (mbox->owes_line_end ? 1 : 0));
    return PH_MBOX_DATA;
}

/* Handles a From line at the front of *REST. Returns PH_MBOX_MORE if there is none. */
static enum ph_mbox_event take_separator(struct ph_mbox *mbox, struct ph_bytes *rest)
{
    if (mbox->offset < mbox->body_end || !ph_bytes_starts(*rest, PH_BYTES("From "))) {
        return PH_MBOX_MORE;
    }
    struct separator separator = parse_separator(*rest);
    if (mbox->state != PH_MBOX_OUTSIDE) {
        if (!begins_message(mbox, &separator, mbox->offset, mbox->is_behind_blank)) {
            return PH_MBOX_MORE;
        }
        mbox->blank.len = 0;
        mbox->is_behind_blank = false;
        mbox->state = PH_MBOX_OUTSIDE;
        return PH_MBOX_END; /* the line stays: it begins the next */
    }
    if (separator.from.kind == PH_MBOX_FROM_TEXT && separator.len < PH_MBOX_LOOK_BYTES - 2) {
        separator.from.kind = PH_MBOX_FROM_ODD; /* the first line of a file cannot be body text */
    }
    if (!separator.from.has_date && !begins_message(mbox, &separator, mbox->offset, true)) {
        return PH_MBOX_MORE;
    }
    mbox->is_mozilla =
        separator.from.kind == PH_MBOX_FROM_BARE || ph_bytes_starts(*rest, PH_BYTES("From - "));
    consume(mbox, rest, separator.len);
    mbox->has_cr_lines = separator.ends_with_cr;
    begin_message(mbox, &separator.from);
    return PH_MBOX_BEGIN;
}

void ph_mbox_begin_single(struct ph_mbox *mbox, struct ph_bytes *rest)
{
    struct separator separator = {0};
    *rest = ph_mbox_without_bom(*rest);
    if (ph_bytes_starts(*rest, PH_BYTES("From "))) {
        separator = parse_separator(*rest);
        consume(mbox, rest, separator.len);
    }
    begin_message(mbox, &separator.from);
    mbox->is_single = true;
    mbox->is_mozilla = true;
    mbox->ignores_labels = true;
    mbox->body_end = UINT64_MAX;
}

/* Skips a byte order mark or a line end before the first message. */
static enum ph_mbox_event skip_preamble(struct ph_mbox *mbox, struct ph_bytes *rest)
{
    size_t len = rest->ptr[0] == '\r' || rest->ptr[0] == '\n' ? 1
                 : mbox->offset == 0                          ? rest->len - ph_mbox_without_bom(*rest).len
                                                              : 0;
    consume(mbox, rest, len);
    return len > 0 ? PH_MBOX_MORE : PH_MBOX_WRONG;
}

/* Handles LINE, which is at the front of *REST and is whole or too long to be anything but data. */
static enum ph_mbox_event take_line(struct ph_mbox *mbox, struct ph_bytes line, bool is_whole,
                                    struct ph_bytes *rest, struct ph_bytes *out_data)
{
    enum ph_mbox_event event = take_separator(mbox, rest);
    if (event != PH_MBOX_MORE) {
        return event;
    }
    if (mbox->state == PH_MBOX_OUTSIDE) {
        return skip_preamble(mbox, rest);
    }
    if (mbox->blank.len > 0) {
        *out_data = mbox->blank;
        mbox->blank.len = 0;
        return PH_MBOX_DATA; /* the line stays */
    }
    const bool is_verbatim = mbox->offset < mbox->body_end;
    consume(mbox, rest, line.len);
    mbox->is_in_line = !is_whole;
    mbox->is_behind_blank = is_blank(line);
    if (mbox->is_behind_blank) {
        mbox->blank = line.len == 2 ? PH_BYTES("\r\n") : PH_BYTES("\n");
        if (mbox->state != PH_MBOX_IN_BODY) {
            begin_body(mbox);
        }
        return PH_MBOX_MORE;
    }
    bool is_header = mbox->state == PH_MBOX_IN_HEADER || mbox->state == PH_MBOX_IN_FIELD;
    if (is_header) {
        bool is_continued = line.ptr[0] == ' ' || line.ptr[0] == '\t';
        if (is_continued ? mbox->state == PH_MBOX_IN_FIELD : take_field(mbox, line)) {
            if (is_continued && mbox->is_in_keywords) {
                ph_mbox_add_keywords(&mbox->message,
                                     ph_bytes_trim(without_end(ph_bytes_first(line, PH_MBOX_LOOK_BYTES))));
            } else if (is_continued && mbox->is_in_labels) {
                add_labels(&mbox->message, line);
            }
            mbox->state = PH_MBOX_IN_FIELD;
            return PH_MBOX_MORE;
        }
        mbox->state = PH_MBOX_IN_HEADER;
    }
    return give(mbox, is_verbatim ? line : unquote(line), out_data);
}

static enum ph_mbox_event at_end(struct ph_mbox *mbox, struct ph_bytes *out_data)
{
    if (mbox->is_single && mbox->blank.len > 0) {
        *out_data = mbox->blank;
        mbox->blank.len = 0;
        return PH_MBOX_DATA;
    }
    if (mbox->state == PH_MBOX_OUTSIDE) {
        return PH_MBOX_OVER;
    }
    mbox->blank.len = 0;
    mbox->state = PH_MBOX_OUTSIDE;
    return PH_MBOX_END;
}

enum ph_mbox_event ph_mbox_next(struct ph_mbox *mbox, struct ph_bytes *rest, bool is_end,
                                struct ph_bytes *out_data)
{
    if (mbox->owes_line_end) {
        mbox->owes_line_end = false;
        *out_data = PH_BYTES("\n");
        return PH_MBOX_DATA;
    }
    enum ph_mbox_event event = PH_MBOX_MORE;
    while (event == PH_MBOX_MORE) {
        if (rest->len == 0) {
            return is_end ? at_end(mbox, out_data) : PH_MBOX_MORE;
        }
        /* A fixed lookahead makes the result independent of how the input is cut into pieces. */
        if (!is_end && rest->len <= PH_MBOX_LOOK_BYTES) {
            return PH_MBOX_MORE;
        }
        bool is_whole = false;
        struct ph_bytes line = {0};
        if (mbox->state != PH_MBOX_OUTSIDE) {
            line = next_line(mbox, *rest, is_end, &is_whole);
        }
        if (mbox->state == PH_MBOX_OUTSIDE || !mbox->is_in_line) {
            event = take_line(mbox, line, is_whole, rest, out_data);
            continue;
        }
        mbox->is_in_line = !is_whole;
        consume(mbox, rest, line.len);
        if (mbox->state != PH_MBOX_IN_FIELD) {
            event = give(mbox, line, out_data);
        } else if (mbox->is_in_labels) {
            add_labels(&mbox->message, line);
        }
    }
    return event;
}

/* ---- Writing ---- */

void ph_mbox_put_from(struct ph_buf *out, int64_t date_ms)
{
    ph_buf_str(out, "From MAILER-DAEMON ");
    ph_mail_date_put_asctime(out, date_ms);
    ph_buf_byte(out, '\n');
}

void ph_mbox_put_fields(struct ph_buf *out, const struct ph_mbox_head *head)
{
    if (head->uid_validity != 0) {
        ph_buf_printf(out, "X-IMAPbase: %u %010llu\n", (unsigned)head->uid_validity,
                      (unsigned long long)(head->uid_next == 0 ? 0 : head->uid_next - 1));
    }
    if (head->uid != 0) {
        ph_buf_printf(out, "X-UID: %llu\n", (unsigned long long)head->uid);
    }
    ph_buf_printf(out, "Status: %sO\n", (head->flags & PH_FLAG_SEEN) != 0 ? "R" : "");
    const unsigned others = PH_FLAG_ANSWERED | PH_FLAG_DELETED | PH_FLAG_FLAGGED | PH_FLAG_DRAFT;
    if ((head->flags & others) != 0) {
        ph_buf_printf(out, "X-Status: %s%s%s%s\n", (head->flags & PH_FLAG_ANSWERED) != 0 ? "A" : "",
                      (head->flags & PH_FLAG_DELETED) != 0 ? "D" : "",
                      (head->flags & PH_FLAG_FLAGGED) != 0 ? "F" : "",
                      (head->flags & PH_FLAG_DRAFT) != 0 ? "T" : "");
    }
    if (head->keywords.len > 0) {
        ph_buf_str(out, "X-Keywords: ");
        ph_buf_bytes(out, head->keywords);
        ph_buf_byte(out, '\n');
    }
    if (head->uidl.len > 0) {
        ph_buf_str(out, "X-UIDL: ");
        ph_buf_bytes(out, head->uidl);
        ph_buf_byte(out, '\n');
    }
}

static const char FROM[] = "From ";

/* What was held back of a line, now that it is known whether it is a From line. */
static void put_held(struct ph_mbox_quote *quote, struct ph_buf *out)
{
    ph_buf_append(out, FROM, quote->matched);
    quote->matched = 0;
    quote->is_in_line = true;
    quote->is_line_open = true;
}

static void put_octet(struct ph_mbox_quote *quote, uint8_t c, struct ph_buf *out)
{
    if (quote->is_behind_cr && c != '\n') {
        ph_buf_byte(out, '\r');
    }
    quote->is_behind_cr = c == '\r';
    if (c == '\r') {
        return;
    }
    ph_buf_byte(out, c);
    quote->is_in_line = c != '\n';
    quote->is_line_open = c != '\n';
}

static void put_quoted(struct ph_mbox_quote *quote, struct ph_bytes text, struct ph_buf *out)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.ptr[i];
        if (!quote->is_in_line && !quote->is_behind_cr && c == (uint8_t)FROM[quote->matched]) {
            if (FROM[++quote->matched] == '\0') {
                ph_buf_byte(out, '>');
                put_held(quote, out);
            }
            continue;
        }
        if (quote->matched > 0) {
            put_held(quote, out);
        }
        /* Marks at the start of a line are written at once; a From line may still follow them. */
        bool is_mark = !quote->is_in_line && !quote->is_behind_cr && c == '>';
        put_octet(quote, c, out);
        quote->is_in_line = quote->is_in_line && !is_mark;
    }
}

bool ph_mbox_is_own_field(struct ph_bytes name)
{
    /* A sender's Content-Length could make a reader take the next messages for this one's body. */
    static const char *const names[] = {"Status",     "X-Status", "X-Keywords", "X-UID",
                                        "X-IMAPbase", "X-IMAP",   "X-UIDL",     "Content-Length"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (ph_bytes_ieq(name, ph_bytes_str(names[i]))) {
            return true;
        }
    }
    return false;
}

static void put_of_header(struct ph_mbox_quote *quote, uint8_t c, struct ph_buf *out)
{
    if (quote->at == PH_MBOX_AT_NAME) {
        const struct ph_bytes name = ph_bytes_of(quote->name, quote->name_len);
        const bool is_behind_cr = ph_bytes_eq(name, PH_BYTES("\r"));
        const bool may_be_blank = name.len == 0 && c == '\r';
        const bool is_continued = name.len == 0 && (c == ' ' || c == '\t');
        if (may_be_blank || (!is_continued && c != '\n' && c != ':' && name.len < sizeof quote->name)) {
            quote->name[quote->name_len++] = c;
            return;
        }
        /* Behind blanks without end a colon may still come. */
        quote->is_left_out =
            is_continued ? quote->is_left_out : c != '\n' && ph_mbox_is_own_field(ph_bytes_trim(name));
        quote->at = c == '\n' && (name.len == 0 || is_behind_cr) ? PH_MBOX_AT_BODY : PH_MBOX_AT_VALUE;
        put_quoted(quote, ph_bytes_first(name, quote->is_left_out ? 0 : name.len), out);
        quote->name_len = 0;
    }
    put_quoted(quote, ph_bytes_of(&c, quote->is_left_out ? 0 : 1), out);
    if (c == '\n' && quote->at == PH_MBOX_AT_VALUE) {
        quote->at = PH_MBOX_AT_NAME;
    }
}

void ph_mbox_quote(struct ph_mbox_quote *quote, struct ph_bytes text, struct ph_buf *out)
{
    size_t at = 0;
    while (at < text.len && quote->at != PH_MBOX_AT_BODY) {
        put_of_header(quote, text.ptr[at++], out);
    }
    put_quoted(quote, ph_bytes_from(text, at), out);
}

void ph_mbox_quote_end(struct ph_mbox_quote *quote, struct ph_buf *out)
{
    put_quoted(quote, ph_bytes_of(quote->name, quote->name_len), out);
    if (quote->matched > 0) {
        put_held(quote, out);
    }
    if (quote->is_behind_cr) {
        ph_buf_byte(out, '\r');
        quote->is_line_open = true;
    }
    ph_buf_str(out, quote->is_line_open ? "\n\n" : "\n");
    *quote = (struct ph_mbox_quote){0};
}
