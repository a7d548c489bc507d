/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lists of users: Dovecot's passwd-file, /etc/shadow and CSV. docs/tasks/importing-users.md describes them. The readers are pure: they
 * check neither addresses nor hashes, and no message of theirs quotes a password.
 */
#ifndef PH_MIGRATE_USER_LIST_H
#define PH_MIGRATE_USER_LIST_H

#include "base/arena.h"
#include "store/account/quota_limit.h"

enum { PH_USER_LIST_LINE_MAX = 16 * 1024 };

/* One line of a list. Its views are valid during the callback. */
struct ph_user_entry {
    unsigned line;
    const char *error;    /* the line is bad */
    const char *skipped;  /* the line is not a mail user, for this reason */
    const char *warning;  /* a part of it is not imported */
    struct ph_bytes user; /* may lack a domain */
    struct ph_bytes password;
    const char *scheme; /* of a password without a prefix */
    struct ph_bytes scram;
    struct ph_bytes display_name;
    struct ph_bytes aliases;  /* further addresses, separated by spaces */
    struct ph_bytes networks; /* from which the user may log in; this and the next two may be empty */
    struct ph_bytes protocols;
    struct ph_bytes second_factor;
    bool has_suspended;
    bool is_suspended;
    struct ph_quota_limits quota;
};

struct ph_user_reader {
    const char *scheme; /* of passwords without a prefix; NULL: the usual one of the format */
    uint64_t today;     /* days since 1970, for the expiry dates of /etc/shadow */
    int (*each)(const struct ph_user_entry *entry, void *ctx); /* a failure ends the reading */
    void *ctx;
};

/* TEXT comes from ph_account_text_decode. */
bool ph_user_list_is_csv(struct ph_bytes text);
/* PH_EINVALID: the header is missing or ambiguous. */
int ph_user_list_read_csv(struct ph_bytes text, const struct ph_user_reader *reader,
                          struct ph_error *err) PH_MUST_USE;
int ph_user_list_read_passwd(struct ph_bytes text, const struct ph_user_reader *reader) PH_MUST_USE;

/* Parses a limit such as "500M", "1.5 GB" or "none". A number without a unit is multiplied by UNIT, and 0 is unlimited, as in Dovecot.
 * "zero" is a limit of 0. */
bool ph_user_list_parse_limit(struct ph_bytes text, uint64_t unit, uint64_t *out_max);
/* Reads Dovecot's extra fields, which spaces separate. */
void ph_user_list_read_extra_fields(struct ph_user_entry *entry, struct ph_bytes rest,
                                    struct ph_arena *arena);
/* Reads the value of Dovecot's allow_nets. */
void ph_user_list_read_allow_nets(struct ph_user_entry *entry, struct ph_bytes list, struct ph_arena *arena);
/* Sets the scheme of ENTRY from the look of its password, and its error if that may be a hash in an unknown notation. */
void ph_user_list_detect_scheme(struct ph_user_entry *entry, bool is_hash);
/* Handles the marks of a locked hash, "!" and "*", in the password of ENTRY. */
void ph_user_list_unlock(struct ph_user_entry *entry);
/* Returns HASH without its leading lock markers, such as "!" and "*LK*". */
struct ph_bytes ph_user_list_skip_lock(struct ph_bytes hash);
/* Marks ENTRY as skipped if its line is a separator or a total, as spreadsheets and database clients add them. */
void ph_user_list_skip_if_no_user(struct ph_user_entry *entry);

#endif
