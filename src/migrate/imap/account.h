/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of an import from an IMAP account, shared by the files of that source:
 *
 *     source_remote.c     the source interface: folders and message listings
 *     account_session.c   connecting, reconnecting and backing off
 *     account_folders.c   the folder list, mailbox names and subscriptions
 *     account_views.c     folders such as Gmail's All Mail, which repeat the messages of other folders
 *     account_rights.c    ACLs and other settings that an import does not copy
 *     account_fetch.c     downloading messages
 */
#ifndef PH_MIGRATE_IMAP_ACCOUNT_H
#define PH_MIGRATE_IMAP_ACCOUNT_H

#include "base/array.h"
#include "base/hash_index.h"
#include "migrate/imap/remote_listing.h"
#include "migrate/source-private.h"

enum { PH_IMAP_SOURCE_COMMAND_BYTES = 60000, PH_IMAP_SOURCE_WHERE_BYTES = 600 };

/* Folders are imported in this order. */
enum ph_imap_source_view { PH_IMAP_SOURCE_NO_VIEW, PH_IMAP_SOURCE_VIEW_ALL, PH_IMAP_SOURCE_VIEW_SOME };

struct ph_imap_source_folder {
    char *wire;          /* the name on the server */
    char *name;          /* the mailbox that it asks for */
    char *former;        /* another mailbox that may hold its imported mail */
    struct ph_bytes use; /* the special-use attribute; static */
    enum ph_imap_source_view view;
    struct ph_remote_counts status;
    bool is_subscribed;
    bool is_excluded;
    bool is_missing; /* the server lists it, but replies to STATUS that it does not exist */
    bool is_skipped; /* excluded, or a view without messages of its own */
};

/* A message that the importer asked for. */
struct ph_imap_source_wanted {
    size_t index;  /* in the listing */
    bool is_done;  /* downloaded, expunged or given up */
    bool is_asked; /* by the last command */
    bool is_there;
    bool has_no_copy; /* its copy from an earlier folder could not be read */
};

struct ph_imap_source {
    struct ph_source source;
    struct ph_remote_options options;
    struct ph_remote_throttle throttle;
    struct ph_remote *remote; /* NULL: not connected */
    bool has_logged_in;
    PH_ARRAY(struct ph_imap_source_folder) folders;
    size_t next_folder;             /* the current folder is the one before it */
    PH_ARRAY(char *) subscriptions; /* names that are not folders */
    size_t next_subscription;       /* counts folders first, then subscriptions */
    bool has_views;
    struct ph_bytes unlisted;                    /* the mailbox that ph_imap_source_confirm_gone asks for */
    bool is_gmail;                               /* messages are identified by X-GM-MSGID */
    PH_ARRAY(struct ph_imap_source_known) known; /* the messages of the folders so far; only with views */
    struct ph_hash_index known_index;
    struct ph_remote_listing listing;
    size_t next_listed;
    PH_ARRAY(size_t) shown; /* indexes of the messages listed since the last download */
    PH_ARRAY(struct ph_imap_source_wanted) wanted;
    bool is_fetching;
    bool is_careful;   /* fetches one message at a time, after an error */
    unsigned failures; /* since the last downloaded message */
    int own_trouble;   /* a local error, which a new connection does not fix */
    bool is_too_large;
    struct ph_buf uidl;
    char where[PH_IMAP_SOURCE_WHERE_BYTES];
};

static inline struct ph_imap_source_folder *ph_imap_source_current(const struct ph_imap_source *account)
{
    return &account->folders.items[account->next_folder - 1];
}

/* ---- source_remote.c ---- */

/* Returns the location of a message for reports; valid until the next call. */
const char *ph_imap_source_where(struct ph_imap_source *account, uint64_t uid);
void ph_imap_source_key(const struct ph_imap_source_folder *folder, uint32_t uid_validity, uint32_t uid,
                        int64_t date_ms, uint8_t out_key[PH_IMPORT_KEY_BYTES]);
/* Fills in what is known about a message without its content. */
void ph_imap_source_describe(struct ph_imap_source *account, const struct ph_remote_listed *listed,
                             struct ph_source_message *out);

/* ---- account_session.c ---- */

typedef int ph_imap_source_step(struct ph_imap_source *account, struct ph_error *err);

/* Connects if necessary and runs STEP, which must be repeatable. Retries while the server throttles, and once after a lost
 * connection. After an error, account->remote is NULL unless the server merely refused a command of STEP. */
int ph_imap_source_run(struct ph_imap_source *account, ph_imap_source_step *step,
                       struct ph_error *err) PH_MUST_USE;
void ph_imap_source_disconnect(struct ph_imap_source *account);
/* Disconnects and waits after the refusal in ERR. Returns PH_EBUSY when the retries are used up. */
int ph_imap_source_back_off(struct ph_imap_source *account, struct ph_error *err) PH_MUST_USE;
/* Pauses briefly if the last command succeeded with [THROTTLED]. */
void ph_imap_source_pace(const struct ph_imap_source *account);

/* ---- account_folders.c ---- */

/* Reads folders, subscriptions and message counts, and registers the folder names. */
int ph_imap_source_read_folders(struct ph_imap_source *account, struct ph_error *err) PH_MUST_USE;
void ph_imap_source_free_folders(struct ph_imap_source *account);
/* Returns the name that identifies FOLDER on the server, where INBOX is case-insensitive. */
const char *ph_imap_source_path(const struct ph_imap_source_folder *folder);
int64_t ph_imap_source_origin(const struct ph_imap_source *account, const char *wire);
int64_t ph_imap_source_origin_of(struct ph_source *source, struct ph_bytes name);
int ph_imap_source_confirm_gone(struct ph_source *source, struct ph_bytes name, struct ph_error *err);
int ph_imap_source_read_stamps(struct ph_source *source, struct ph_error *err);
int ph_imap_source_next_subscription(struct ph_source *source, struct ph_bytes *out_name,
                                     struct ph_error *err);

/* ---- account_views.c ---- */

/* Reports whether NAME is the parent of Gmail's system folders. */
bool ph_imap_source_is_gmail_parent(struct ph_bytes name);
/* Marks the views among the folders, and gives Gmail's system folders the usual mailbox names. */
void ph_imap_source_find_views(struct ph_imap_source *account);
/* Records the messages of the current listing. In a view, marks those that earlier folders have, and returns their number. */
size_t ph_imap_source_mark_duplicates(struct ph_imap_source *account);
/* Tests whether Gmail has the message in an earlier folder, whose imported copy can replace a download. */
bool ph_imap_source_has_copy(const struct ph_imap_source *account, const struct ph_remote_listed *listed);
/* Reads that copy into the source's sink. Returns false if that fails. */
bool ph_imap_source_read_copy(struct ph_imap_source *account, const struct ph_remote_listed *listed);

/* ---- account_fetch.c ---- */

struct ph_remote_body ph_imap_source_body(struct ph_imap_source *account);
int ph_imap_source_next_message(struct ph_source *source, struct ph_source_message *out_message,
                                struct ph_error *err);

#endif
