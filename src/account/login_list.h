/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A bounded list of one account's logins. Logins with the same address, protocol and credential are one entry, so adding an entry
 * twice changes nothing. A full list drops the oldest entry of the client that has the most. A client is an IPv4 address or an
 * IPv6 /64, so one client cannot push out the others.
 *
 * A zeroed list is empty. It owns the texts of its entries. Threads: one at a time. Nothing here blocks.
 */
#ifndef PH_AUTH_LOGIN_LIST_H
#define PH_AUTH_LOGIN_LIST_H

#include "base/arena.h"
#include "base/array.h"
#include "net/address.h"

enum { PH_LOGIN_LIST_MAX = 50 };

struct ph_login_entry {
    uint64_t first_ms; /* Unix time */
    uint64_t last_ms;
    struct ph_address peer;     /* the port is ignored; PH_ADDRESS_UNIX: unknown */
    struct ph_bytes protocol;   /* one word */
    struct ph_bytes credential; /* auth/access.h; one line */
};

struct ph_login_list {
    PH_ARRAY(struct ph_login_entry) entries; /* the latest first */
};

void ph_login_list_fini(struct ph_login_list *list);

/* Returns whether the list had no such entry. */
bool ph_login_list_add(struct ph_login_list *list, const struct ph_login_entry *entry);

/* Returns the stored form: a line "FIRST LAST ADDRESS PROTOCOL CREDENTIAL" for each entry. */
struct ph_bytes ph_login_list_format(const struct ph_login_list *list, struct ph_arena *arena);
/* Adds the entries of TEXT whose last login is not before SINCE_MS. Skips malformed lines, and reads no more than a full list has. */
void ph_login_list_parse(struct ph_login_list *list, struct ph_bytes text, uint64_t since_ms);

#endif
