/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The arguments of each command: pure functions over a command's text. Each takes all of them, from the blank behind
 * the command's name on, and returns NULL, or the text of a BAD.
 */
#ifndef PH_IMAP_PARSE_H
#define PH_IMAP_PARSE_H

#include "imap/parse/reader.h"
#include "imap/session.h"

/* Tag, name and arguments. NULL, or the text of a BAD; out_command->tag is then "*" where no tag could be read. */
const char *ph_imap_parse(struct ph_imap_reader *reader, struct ph_imap_command *out_command);
/* The same in two steps. */
ph_imap_parser ph_imap_parse_name, ph_imap_parse_arguments;

/* parse_fetch.c */
ph_imap_parser ph_imap_parse_fetch;
/* What to fetch: an item, a macro, or several in parentheses. */
bool ph_imap_fetch_items(struct ph_imap_reader *reader, struct ph_imap_fetch *fetch);
/* parse_notify.c */
ph_imap_parser ph_imap_parse_notify;
/* parse_search.c */
ph_imap_parser ph_imap_parse_search, ph_imap_parse_sort, ph_imap_parse_thread;
/* parse_message.c */
ph_imap_parser ph_imap_parse_store, ph_imap_parse_copy, ph_imap_parse_expunge;
/* parse_mailbox.c */
ph_imap_parser ph_imap_parse_mailbox, ph_imap_parse_create, ph_imap_parse_rename, ph_imap_parse_select,
    ph_imap_parse_status, ph_imap_parse_list, ph_imap_parse_lsub;
/* quota.c */
ph_imap_parser ph_imap_parse_getquota, ph_imap_parse_setquota;
/* parse_metadata.c */
ph_imap_parser ph_imap_parse_getmetadata, ph_imap_parse_setmetadata;
/* parse_acl.c */
ph_imap_parser ph_imap_parse_setacl, ph_imap_parse_deleteacl;
/* append.c: only a command without message literals comes here */
ph_imap_parser ph_imap_parse_append;
/* parse_session.c */
ph_imap_parser ph_imap_parse_login, ph_imap_parse_authenticate, ph_imap_parse_enable, ph_imap_parse_id,
    ph_imap_parse_compress;

#endif
