/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Names that lead to another IMAP server, and names of mailboxes there. Pure functions.
 */
#ifndef PH_TASK_REMOTE_NAME_H
#define PH_TASK_REMOTE_NAME_H

#include "base/buf.h"

/* imaps://alice%40example.org@imap.example.org:993/ (RFC 5092, as far as it says who and where). */
struct ph_remote_url {
    bool has_tls; /* imaps: from the first octet on */
    unsigned port;
    char host[256];
    char user[512]; /* decoded; empty: not said */
};

/* Whether PATH is such a name, and no file's. */
bool ph_remote_url_is(const char *path);
/* PH_EINVALID. */
int ph_remote_url_parse(const char *path, struct ph_remote_url *out_url, struct ph_error *err) PH_MUST_USE;

/* How names are written there. */
struct ph_remote_names {
    char delimiter; /* 0: there are no levels */
    struct ph_bytes prefix;
};

/* Appends the stored form (mailbox/name.h) of the server's NAME.
 * PH_EINVALID: a name that cannot be written here. */
int ph_remote_name_from(const struct ph_remote_names *names, struct ph_bytes name, struct ph_buf *out,
                        struct ph_error *err) PH_MUST_USE;
/* Appends the name there of our NAME. */
void ph_remote_name_to(const struct ph_remote_names *names, struct ph_bytes name, struct ph_buf *out);

#endif
