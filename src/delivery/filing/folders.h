/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Finds and creates the mailboxes into which one user's mail is filed. Results are stored names (mailbox/name.h), valid as long
 * as the arena. The list of mailboxes is read at most once, and only for a lookup by id or special use.
 *
 * PH_ENOTFOUND means that there is no such mailbox; other errors are the store's. Threads: one at a time. Blocking: yes.
 */
#ifndef PH_DELIVERY_FOLDERS_H
#define PH_DELIVERY_FOLDERS_H

#include "delivery/delivery.h"

struct ph_folder;

/* Set the first three members and is_dry_run, and zero the rest. */
struct ph_folders {
    struct ph_deliveries *deliveries;
    struct ph_id user;
    struct ph_arena *arena;
    bool is_dry_run; /* nothing is created, but the name is returned as if it were */
    bool is_listed;
    struct ph_folder *list;
};

/* A mailbox of the user or of someone else. */
struct ph_folder_place {
    struct ph_id owner;
    struct ph_bytes name;
    unsigned rights; /* the user's (mailbox/acl/rights.h) */
};

/* Reports whether SHOWN names something of another user (mailbox/acl/other_users.h). Only ph_folders_find_shared finds that. */
bool ph_folders_is_shared(struct ph_folders *folders, struct ph_bytes shown);
/* PH_ENOTFOUND also if the user may not file into it. */
int ph_folders_find_shared(struct ph_folders *folders, struct ph_bytes shown,
                           struct ph_folder_place *out_place, struct ph_error *err) PH_MUST_USE;

/* SHOWN is written with the store's separator. USE is 0, or a special use that the mailbox must have. */
int ph_folders_find(struct ph_folders *folders, struct ph_bytes shown, unsigned use,
                    struct ph_bytes *out_name, struct ph_error *err) PH_MUST_USE;
int ph_folders_find_use(struct ph_folders *folders, unsigned use, struct ph_bytes *out_name,
                        struct ph_error *err) PH_MUST_USE;
/* ID is a MAILBOXID of RFC 8474. */
int ph_folders_find_id(struct ph_folders *folders, struct ph_bytes id, struct ph_bytes *out_name,
                       struct ph_error *err) PH_MUST_USE;
/* Finds a mailbox that the user would get at the next login, by SHOWN unless its ptr is NULL, and by USE unless that is 0. With
 * CREATES, the user gets the default mailboxes now. */
int ph_folders_find_default(struct ph_folders *folders, struct ph_bytes shown, unsigned use, bool creates,
                            struct ph_bytes *out_name, struct ph_error *err) PH_MUST_USE;
/* Creates and subscribes the mailbox, with USE unless that is 0. PH_ENOTFOUND: the name is invalid. */
int ph_folders_create(struct ph_folders *folders, struct ph_bytes shown, unsigned use,
                      struct ph_bytes *out_name, struct ph_error *err) PH_MUST_USE;
/* Finds the mailbox for spam, and creates it if there is none. */
int ph_folders_junk(struct ph_folders *folders, struct ph_bytes *out_name, struct ph_error *err) PH_MUST_USE;

#endif
