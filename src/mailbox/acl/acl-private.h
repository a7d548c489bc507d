/* SPDX-License-Identifier: Apache-2.0 */
/* What acl.c, which changes the lists, needs of entries.c, which reads them. */
#ifndef PH_MAILBOX_ACL_PRIVATE_H
#define PH_MAILBOX_ACL_PRIVATE_H

#include "mailbox/acl/acl.h"
#include "mailbox/acl/group_rights.h"
#include "store/mailbox/acl.h"

#define PH_ACL_ANYONE PH_BYTES("anyone")

static inline bool ph_acl_is_negative(struct ph_bytes identifier)
{
    return ph_bytes_starts(identifier, PH_BYTES("-"));
}

static inline struct ph_bytes ph_acl_whom(struct ph_bytes identifier)
{
    return ph_acl_is_negative(identifier) ? ph_bytes_from(identifier, 1) : identifier;
}

/* Returns the address or the id in IDENTIFIER, which is not "anyone". */
static inline struct ph_bytes ph_acl_holder_in(struct ph_bytes identifier)
{
    struct ph_bytes holder = ph_acl_whom(identifier);
    (void)ph_acl_is_group(identifier, &holder);
    return holder;
}

/* Finds the stored form of the IDENTIFIER that a caller wrote about a mailbox of OWNER. */
int ph_acl_resolve(struct ph_mailboxes *mailboxes, struct ph_bytes identifier, struct ph_id owner,
                   struct ph_arena *arena, struct ph_bytes *out_stored, struct ph_error *err) PH_MUST_USE;
/* Finds USER's mailbox NAME, and checks that ACCESS has RIGHTS to it. */
int ph_acl_find(struct ph_mailboxes *mailboxes, const struct ph_access *access, struct ph_id user,
                struct ph_bytes name, unsigned rights, struct ph_arena *arena, struct ph_mailbox_row *out_row,
                struct ph_error *err) PH_MUST_USE;

struct ph_acl_reading {
    struct ph_arena *arena;
    struct ph_acl_row *rows; /* by malloc */
    size_t count;
    size_t room;
};

/* For ph_store_acl_list. CTX is the struct above. */
int ph_acl_add_row(const struct ph_acl_row *row, void *ctx);

#endif
