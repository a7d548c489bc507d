/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Splits an mbox file into messages. Each follows a "From " line (migrate/format/mbox_separator.h says which lines count), and loses
 * the blank line that ends it. The quoting of mboxrd is undone: ">From " and ">>From " lose one ">". LF and CRLF line ends are
 * passed on as they are. In a message whose From line ends with CR alone, such line ends become LF.
 *
 * A Content-Length field holds if the body then ends at a From line or at the end of the file (mboxcl2, as Dovecot and mutt write
 * it). Such a body is neither split nor unquoted. Any other Content-Length is ignored.
 *
 * Some programs keep what they know of a message in its header: Status, X-Status, X-Keywords, X-UID, X-IMAPbase, X-IMAP,
 * X-UIDL. These fields belong to the file and not to the message: they are read into struct ph_mbox_message and left out.
 * So are Thunderbird's X-Mozilla-Status, X-Mozilla-Status2 and X-Mozilla-Keys, and Takeout's X-Gmail-Labels. A sender can write
 * those too, so only the first of each counts, and only before Received and X-UID, unless the From line is Thunderbird's.
 * The first message of a file is none if it has X-IMAP with its numbers before any Received; it holds the program's own data.
 *
 * A pure parser over whatever comes: it holds one line at most, of LOOK_BYTES; longer lines pass through. It reads ahead through
 * a callback: a few kilobytes for each doubtful From line and for each Content-Length.
 */
#ifndef PH_TASK_MBOX_H
#define PH_TASK_MBOX_H

#include "base/buf.h"

struct ph_mbox_message {
    bool has_date;
    int64_t date_ms; /* of the From line */
    unsigned flags;  /* of enum ph_flag */
    uint64_t uid;    /* 0: not said, as the others */
    uint32_t uid_validity;
    uint64_t uid_next;
    struct ph_buf keywords; /* separated by blanks */
    struct ph_buf uidl;
    struct ph_buf labels; /* the value of X-Gmail-Labels; overflowed if it is too long */
    bool has_labels;      /* also, with no labels, for an X-GM-THRID field alone */
    bool is_partial;      /* Thunderbird downloaded only its beginning */
    bool has_lost_keywords;
    bool is_internal; /* no message */
};

enum ph_mbox_event {
    PH_MBOX_MORE,  /* wants more input than REST has */
    PH_MBOX_BEGIN, /* a message begins */
    PH_MBOX_DATA,  /* octets of it */
    PH_MBOX_END,   /* it is whole, and so is what is known of it */
    PH_MBOX_OVER,  /* the input is */
    PH_MBOX_WRONG, /* the file does not begin with a From line */
};

enum ph_mbox_state { PH_MBOX_OUTSIDE, PH_MBOX_IN_HEADER, PH_MBOX_IN_FIELD, PH_MBOX_IN_BODY };

/* Reads up to SIZE bytes at OFFSET of the input. Returns how many it read: fewer only at the end of the input. */
struct ph_mbox_peek {
    size_t (*read)(void *ctx, uint64_t offset, uint8_t *out, size_t size);
    void *ctx;
};

struct ph_mbox {
    struct ph_mbox_peek peek;
    uint64_t offset;   /* of the next byte in the input */
    uint64_t body_end; /* the offset that a valid Content-Length gives; 0: none */
    uint64_t content_length;
    bool has_content_length;
    bool has_cr_lines;  /* the current message */
    bool owes_line_end; /* the last line was returned without its CR */
    enum ph_mbox_state state;
    struct ph_mbox_message message; /* of the last BEGIN; stays until the next */
    struct ph_bytes blank;          /* an empty line that may be the end of the message */
    bool is_in_line;                /* the last piece had no line end */
    bool is_behind_blank;
    bool is_in_keywords;     /* the field at hand is X-Keywords or X-Mozilla-Keys, which may be folded */
    bool is_in_labels;       /* likewise X-Gmail-Labels */
    bool ignores_labels;     /* set by the caller: X-Gmail-Labels is an ordinary field */
    bool has_labels_field;   /* the message has had X-Gmail-Labels */
    bool is_single;          /* the input is one message */
    bool is_mozilla;         /* the message has Thunderbird's From line */
    bool is_after_trace;     /* the message has had a Received or X-UID field */
    unsigned mozilla_fields; /* a bit for each that the message has had */
    uint64_t begun;          /* messages */
};

enum { PH_MBOX_LOOK_BYTES = 2048 };

void ph_mbox_init(struct ph_mbox *mbox, struct ph_mbox_peek peek);
void ph_mbox_fini(struct ph_mbox *mbox);

/* Makes a new parser read *REST, the whole input, as one message of Thunderbird's maildir-style store. Its From line is optional,
 * and its body is neither split nor unquoted. No BEGIN follows. */
void ph_mbox_begin_single(struct ph_mbox *mbox, struct ph_bytes *rest);

/* Adds WORDS to the keywords of MESSAGE, or sets has_lost_keywords. */
void ph_mbox_add_keywords(struct ph_mbox_message *message, struct ph_bytes words);

/* Takes the next piece off the front of *REST; IS_END says that nothing comes behind. *OUT_DATA, for DATA, is a view of
 * *REST or lives as long as MBOX. For MORE the caller comes again with what is left in *REST and more behind it: more
 * than PH_MBOX_LOOK_BYTES, or the end. */
enum ph_mbox_event ph_mbox_next(struct ph_mbox *mbox, struct ph_bytes *rest, bool is_end,
                                struct ph_bytes *out_data);

/* ---- Writing ---- */

/* What stands in front of a message's octets. SENDER as in an envelope. The first message of a file says the UIDVALIDITY
 * and the next UID. */
struct ph_mbox_head {
    int64_t date_ms;
    unsigned flags;
    struct ph_bytes keywords;
    struct ph_bytes uidl;
    uint64_t uid;
    uint32_t uid_validity; /* 0: not the first */
    uint64_t uid_next;
};

void ph_mbox_put_from(struct ph_buf *out, int64_t date_ms);
void ph_mbox_put_fields(struct ph_buf *out, const struct ph_mbox_head *head);

/* Makes lines of a message lines of an mbox: CRLF becomes LF, "From ", ">From " get one ">" in front, and fields of its header that a reader would take for
 * the file's are left out. Zeroed is ready. */
struct ph_mbox_quote {
    enum { PH_MBOX_AT_NAME, PH_MBOX_AT_VALUE, PH_MBOX_AT_BODY } at;
    uint8_t name[16]; /* held back, until it is known whose the field is */
    unsigned name_len;
    bool is_left_out;  /* the field */
    unsigned matched;  /* octets of the line that may still become a From line */
    bool is_in_line;   /* behind more than its marks */
    bool is_line_open; /* behind anything of it */
    bool is_behind_cr;
};

/* OUT has room for twice TEXT and PH_MBOX_LOOK_BYTES. */
void ph_mbox_quote(struct ph_mbox_quote *quote, struct ph_bytes text, struct ph_buf *out);
/* Ends the message: its last line, and the empty line behind it. */
void ph_mbox_quote_end(struct ph_mbox_quote *quote, struct ph_buf *out);

/* Tests whether a header field with this NAME belongs to the mbox file, not to the message. */
bool ph_mbox_is_own_field(struct ph_bytes name);

#endif
