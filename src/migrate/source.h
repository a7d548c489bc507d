/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Mail as it lies with another server: folders, and the messages in them, read one by one. An mbox file, a Maildir with
 * its subfolders (Maildir++), message files, a tree of mbox and message files, or an account at a live IMAP server.
 *
 * Whatever cannot be read is told to PROBLEM and passed over; the rest is read all the same.
 *
 * A message's key lets a repeated import skip it. In a Maildir it is made of the content and the base name of the file, which stays when
 * flags change; for an .eml file, of the content and the name; in an mbox, of the content, the file's name, and the number of equal
 * messages before it. At an IMAP server it is made of the mailbox, the UIDVALIDITY, the UID and the date, so it needs no download.
 *
 * Threads: one at a time.
 */
#ifndef PH_TASK_SOURCE_H
#define PH_TASK_SOURCE_H

#include "migrate/folder_names.h"
#include "migrate/message_sink.h"
#include "store/mailbox/import_state.h"
#include "store/message/row.h"

enum ph_source_format { PH_SOURCE_AUTO, PH_SOURCE_MBOX, PH_SOURCE_MAILDIR, PH_SOURCE_EML };

struct ph_remote_options;

/* A pattern for the names of folders to skip. '*' matches any text, case is ignored, and '/' or '.' separates levels. */
struct ph_source_exclusion {
    const char *pattern;
    bool has_matched; /* set by the source */
};

struct ph_source_options {
    const char *path;
    const struct ph_remote_options *remote; /* the account, instead of a path; NULL: none. It stays */
    enum ph_source_format format;           /* AUTO: by what is there */
    const char *
        uidl_format; /* see migrate/format/uidl_format.h; NULL: that of Dovecot, where it has left a dovecot-uidlist; "none" */
    const char *spool_directory;
    uint64_t message_max_bytes;
    struct ph_source_exclusion *exclusions; /* borrowed */
    size_t exclusion_count;
    void (*problem)(void *ctx, const char *where, const char *text);
    void *ctx;
};

/* A folder's UIDNEXT and HIGHESTMODSEQ, which never decrease under one UIDVALIDITY; 0: unknown. */
struct ph_source_counters {
    uint64_t uid_next;
    uint64_t modseq;
};

struct ph_source_folder {
    const char *path;      /* its key in ph_source_folder_names */
    struct ph_bytes name;  /* UTF-8, levels separated by '.'; INBOX for the main one */
    uint32_t uid_validity; /* 0: the source knows no UIDs */
    uint64_t uid_next;
    uint64_t messages;
    /* Names the folder among those of all sources (ph_import_origin); 0: it cannot say what is gone. Where the upper half alone is as
     * before, it is the same folder, and all in it has new names. */
    int64_t origin;
    struct ph_bytes use;    /* its special-use attribute, such as "Sent"; may be empty */
    bool ignores_deletions; /* it has an origin, but a missing message is no reason to delete one here */
    struct ph_source_counters counters;
    bool is_export; /* a Maildir folder of which `posthouse export` wrote every message */
};

/* What the store records for a message that it already has as another one, its partner. */
enum ph_import_bond {
    PH_BOND_NONE,
    PH_BOND_RECORDED,    /* it counts as imported from now on */
    PH_BOND_PROVISIONAL, /* see PH_IMPORTED_PROVISIONAL */
    PH_BOND_UNRECORDED,  /* nothing */
};

struct ph_source_message {
    const char *where; /* for reports */
    uint8_t key[PH_IMPORT_KEY_BYTES];
    uint8_t digest[PH_DIGEST_BYTES];
    struct ph_message_kept kept;
    uint64_t uid; /* 0: none */
    int64_t internal_date_ms;
    int64_t save_date_ms; /* 0: not known */
    uint64_t octets;      /* a source sets it only for one that is listed */
    /* It is listed, but its date or a problem with its keywords is only known after the download. */
    bool needs_download;
    struct ph_spool *content; /* in CRLF form; NULL of one that is only listed */
    bool is_exported;         /* `posthouse export` has written it */
    bool has_former_key;
    uint8_t former_key[PH_IMPORT_KEY_BYTES]; /* a second key that its import record may have */
    struct ph_uuid first_id; /* its origin (store/account/arrivals.h); all zeros: it is from outside */
    /* A copy in the vault, which leaves it when this one is added; all zeros: none. */
    struct ph_uuid vault_mailbox_id;
    struct ph_uuid vault_message_id;
    enum ph_import_bond bond;
    struct ph_uuid partner;
    bool is_from_gmail; /* over IMAP, or by Takeout */
};

struct ph_source;

/* PH_ENOTFOUND, PH_EDENIED, PH_EINVALID (not of this format), PH_EBUSY (an mbox that another program has locked). */
int ph_source_open(const struct ph_source_options *options, struct ph_source **out_source,
                   struct ph_error *err) PH_MUST_USE;
void ph_source_close(struct ph_source **source);

const char *ph_source_format_name(const struct ph_source *source);
/* How many messages there are, as far as one can tell beforehand. */
uint64_t ph_source_count(const struct ph_source *source);
/* Returns all folders, also the excluded ones that ph_source_next_folder skips, for the caller to assign mailboxes to. */
struct ph_folder_names *ph_source_folder_names(struct ph_source *source);

/* 1: *OUT_FOLDER, until the next call; 0: no more; negative: it cannot go on. */
int ph_source_next_folder(struct ph_source *source, struct ph_source_folder *out_folder,
                          struct ph_error *err) PH_MUST_USE;
/* Likewise of the folder that stands. Views live until the next call. */
int ph_source_next_message(struct ph_source *source, struct ph_source_message *out_message,
                           struct ph_error *err) PH_MUST_USE;

/* A source that is far away says first what there is, and then gives what is wanted of it, and nothing else:
 * ph_source_next_listed some times, ph_source_want for some of these, ph_source_next_message until 0, and again. */
bool ph_source_is_listed(const struct ph_source *source);
/* Whether something could not be read that no folder has counted. */
bool ph_source_has_left_out(const struct ph_source *source);
/* Returns the path of a Maildir folder that lacks cur or new, or NULL. */
const char *ph_source_partial_folder(const struct ph_source *source);
int ph_source_next_listed(struct ph_source *source, struct ph_source_message *out_message,
                          struct ph_error *err) PH_MUST_USE;
/* INDEX of those that were listed since the last ph_source_next_message, from 0, ascending. */
void ph_source_want(struct ph_source *source, size_t index);

/* Sets the stamps in ph_source_folder_names. Call it before the first folder. */
int ph_source_read_stamps(struct ph_source *source, struct ph_error *err) PH_MUST_USE;
/* Opens the source again, and tests whether its folders have changed or have received mail since. */
int ph_source_has_changed(struct ph_source *source, bool *out_has_changed, struct ph_error *err) PH_MUST_USE;
/* Returns a number that identifies the account or directory; 0: missing mail is no reason to delete any here. */
int64_t ph_source_identity(const struct ph_source *source);
/* Tests whether the source itself has listed a folder. An IMAP account is given an INBOX even if it lists none. */
bool ph_source_lists_folders(const struct ph_source *source);
/* Makes ph_source_next_folder start again. */
void ph_source_rewind(struct ph_source *source);
/* Turns the reports of problems off, or on again. */
void ph_source_mute(struct ph_source *source, bool is_mute);
/* Returns the origin that a folder for the mailbox NAME would have, or 0. Only its upper half is valid. */
int64_t ph_source_origin_of(struct ph_source *source, struct ph_bytes name);
/* Asks for a folder that is not listed. PH_EDENIED: the source does not confirm that it is gone. */
int ph_source_confirm_gone(struct ph_source *source, struct ph_bytes name, struct ph_error *err) PH_MUST_USE;

/* Lets a source avoid downloading a message that it has given before, in the folder at PATH and with KEY. */
struct ph_source_reuse {
    void *ctx;
    /* Writes the imported message to SINK. Returns false if there is none of this size, or if it cannot be read. */
    bool (*read)(void *ctx, const char *path, const uint8_t key[PH_IMPORT_KEY_BYTES], uint64_t size,
                 struct ph_message_sink *sink);
};
void ph_source_set_reuse(struct ph_source *source, struct ph_source_reuse reuse);

/* Tests whether the source has a subscription list. Without one, an import subscribes to the mailboxes that it creates. */
bool ph_source_has_subscriptions(const struct ph_source *source);
/* The next name that the user has subscribed to, as a folder's; 0: no more. */
int ph_source_next_subscription(struct ph_source *source, struct ph_bytes *out_name,
                                struct ph_error *err) PH_MUST_USE;

/* Tests whether an exclusion matches NAME, a mailbox name in stored form. */
bool ph_source_excludes(const struct ph_source *source, struct ph_bytes name);

struct ph_source_notes {
    void (*add)(void *ctx, const char *kind, const char *mailbox,
                const char *text); /* MAILBOX is NULL for the account */
    void *ctx;
};

/* Reports the settings of an IMAP account that an import does not copy. Call it after the last folder. A setting that could not be read
 * is reported as unknown; that is also an error, unless the server merely refused the command. */
int ph_source_report_uncopied(struct ph_source *source, bool only_rights, const struct ph_source_notes *notes,
                              struct ph_error *err);

#endif
